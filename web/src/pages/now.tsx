// Now: the verdict, what needs a person, and what runs.

import type { VNode } from "preact";
import { type Api, health, useApi } from "../api";
import { visible } from "../format";
import { Await, Title } from "../parts/basics";
import { RunTable } from "./runs";

export function NowPage(): VNode {
  const live = useApi<Api["Runs"]>("runs?live=true&limit=20", true);
  const latest = useApi<Api["Runs"]>("runs?live=false&limit=5", true);
  return (
    <>
      {health.value.error ? (
        <Title text="The state is unknown." />
      ) : (
        <Await of={health.value}>{(now) => <Verdict now={now} />}</Await>
      )}
      <h2>Unfinished runs</h2>
      <Await of={live}>{({ runs }) => <RunTable runs={runs} empty="None." />}</Await>
      {live.data?.next != null && (
        <p>
          <a href="#/runs">More runs</a>
        </p>
      )}
      <h2>Latest results</h2>
      <Await of={latest}>{({ runs }) => <RunTable runs={runs} empty="None yet. Start a run with muster run." />}</Await>
    </>
  );
}

function Verdict({ now }: { now: Api["Health"] }): VNode {
  return (
    <>
      <Title text={now.sentence} word={now.status.hosted ? now.verdict : undefined} />
      {now.findings.length > 0 && <h2>Needs you</h2>}
      {now.findings.map(({ text, page }) => (
        <p key={text} class="card edge-warn">
          {visible(text)} <a href={`#/${page}`}>See the {page}</a>
        </p>
      ))}
    </>
  );
}
