// Test: its last 100 results, and its durations by kind of machine.

import type { VNode } from "preact";
import { type Api, useApi } from "../api";
import { date, duration, projectName, visible } from "../format";
import { Await, Mark, Table, Title } from "../parts/basics";
import { historyPath, Outcomes } from "../parts/outcomes";
import { Plot } from "../parts/plot";
import { taskLink } from "../route";

export function TestPage({ project, name }: { project: string; name: string }): VNode {
  const history = useApi<Api["History"]>(historyPath(project, name, 100), false);
  return (
    <>
      <p class="quiet">Test of {projectName(project)}</p>
      <Title text={name} />
      <Await of={history}>{(data) => <History history={data} />}</Await>
    </>
  );
}

function History({ history }: { history: Api["History"] }): VNode {
  const machines = new Map<string, [number, number][]>();
  history.results.toReversed().forEach(({ machine, wall_us }, at) => {
    if (wall_us) machines.set(machine, [...(machines.get(machine) ?? []), [at + 1, wall_us / 1e3]]);
  });
  const series = Object.fromEntries(machines);
  return (
    <>
      <Outcomes history={history} />
      {history.results.length > 1 && machines.size > 0 && (
        <Plot plot={{ title: "Durations by kind of machine", x_label: "run, oldest first", y_label: "ms", series }} />
      )}
      <h2>Results</h2>
      <Table
        rows={history.results}
        empty="None."
        columns={{
          Run: ({ run, index }) => <a href={taskLink(run, index)}>{run}</a>,
          Result: ({ result }) => <Mark word={result} />,
          Took: ({ wall_us }) => duration(wall_us),
          Machine: ({ worker, machine }) => (
            <>
              {visible(worker)}
              {machine !== worker && <small>{visible(machine)}</small>}
            </>
          ),
          Started: ({ opened_ms }) => date(opened_ms),
          Cause: ({ cause }) => cause,
        }}
      />
    </>
  );
}
