// Runs, newest first.

import type { VNode } from "preact";
import { type Api, useApi } from "../api";
import { date, projectName, visible } from "../format";
import { Await, Mark, Table, Title } from "../parts/basics";
import { Terms, took, verdict } from "../parts/summary";
import { param, runLink } from "../route";

export function RunsPage(): VNode {
  const cursor = param("cursor");
  const page = useApi<Api["Runs"]>(`runs?limit=50${cursor && `&cursor=${Number(cursor)}`}`, true);
  return (
    <>
      <Title key={cursor} text="Runs" />
      <Await of={page}>
        {({ runs }) => <RunTable runs={runs} empty="There are no runs yet. Start one with muster run." />}
      </Await>
      {page.data?.next != null && (
        <p>
          <a href={`#/runs?cursor=${page.data.next}`}>Older runs</a>
        </p>
      )}
    </>
  );
}

export function RunTable({ runs, empty }: { runs: Api["Run"][]; empty: string }): VNode {
  return (
    <Table
      rows={runs}
      empty={empty}
      columns={{
        Run: (run) => <a href={runLink(run.run)}>{run.run}</a>,
        Verdict: (run) => <Mark word={verdict(run)} />,
        Tasks: (run) => <Terms ledger={run.ledger} />,
        What: (run) => (
          <>
            {visible(run.description)}
            <small>{projectName(run.project)}</small>
          </>
        ),
        Started: (run) => date(run.opened_ms),
        Took: took,
      }}
    />
  );
}
