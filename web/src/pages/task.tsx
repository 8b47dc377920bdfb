// Task: its error, attempts, output and earlier results.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type Api, health, useApi } from "../api";
import { command, duration, visible } from "../format";
import { Await, Mark, Table, Title, toneOf } from "../parts/basics";
import { Log } from "../parts/log";
import { historyPath, Outcomes } from "../parts/outcomes";
import { param, runLink, taskLink, testLink, workerLink } from "../route";

export function TaskPage({ id, index }: { id: string; index: number }): VNode {
  const [live, setLive] = useState(true);
  const task = useApi<Api["Why"]>(`runs/${id}/tasks/${index}`, live);
  useEffect(() => setLive(!task.data?.result), [task]);
  return <Await of={task}>{(data) => <Task task={data} />}</Await>;
}

function Task({ task }: { task: Api["Why"] }): VNode {
  const { run, index, attempts } = task;
  const summary = useApi<Api["Run"]>(`runs/${run}`, false);
  const failed = task.cause ? attempts.findLast((attempt) => toneOf(attempt.outcome) === "bad") : undefined;
  const newest = (attempts.at(-1)?.attempt ?? 0) + Number(task.state === "leased");
  const shown = Number(param("attempt")) || failed?.attempt || newest;
  const whole = command(["logs", run, String(index), "--attempt", String(shown)], health.value.data?.addresses);
  return (
    <>
      <p class="quiet">
        <a href={runLink(run)}>Run {run}</a> · task {index}
      </p>
      <Title text={task.name} word={task.result ?? task.state} />
      {failed ? (
        <p class="card edge-bad">
          <code>{ending(failed)}</code>
          <small>{visible([failed.detail?.file, failed.detail?.line].filter(Boolean).join(":"))}</small>
          <a href={`${runLink(run)}?cause=${task.cause}`}>Tasks with this cause</a>
          {task.quarantine && (
            <small>
              Quarantined by {visible(task.quarantine.owner)} until {task.quarantine.until}
            </small>
          )}
        </p>
      ) : (
        <div class="card">
          {task.lines.map((line) => (
            <div key={line}>{visible(line)}</div>
          ))}
        </div>
      )}
      {shown > 0 && (
        <>
          <h2>Output of attempt {shown}</h2>
          <Log
            key={shown}
            path={`runs/${run}/tasks/${index}`}
            attempt={shown}
            ended={attempts.find(({ attempt }) => attempt === shown)}
            whole={whole}
          />
        </>
      )}
      <h2>Attempts</h2>
      <Table
        rows={attempts}
        empty="No attempt has ended."
        columns={{
          Attempt: ({ attempt }) => <a href={`${taskLink(run, index)}?attempt=${attempt}`}>attempt {attempt}</a>,
          Outcome: ({ outcome }) => <Mark word={outcome} />,
          Worker: ({ worker }) => <a href={workerLink(worker)}>{visible(worker)}</a>,
          "Whose fault": fault,
          Took: ({ wall_us }) => duration(wall_us),
          Message: ending,
        }}
      />
      <h2>Last 50 runs</h2>
      <Await of={summary}>{({ project }) => <History project={project} task={task} />}</Await>
    </>
  );
}

function ending({ message, signal, exit_code }: Api["Attempt"]): string {
  if (message) return visible(message);
  if (signal) return `killed by signal ${signal}`;
  return exit_code ? `exit code ${exit_code}` : "";
}

function fault({ outcome, reclassed_from }: Api["Attempt"]): string {
  if (reclassed_from || outcome === "lost") return "the worker's";
  if (outcome === "env") return "the environment's";
  return toneOf(outcome) === "bad" ? "the test's" : "";
}

function History({ project, task }: { project: string; task: Api["Task"] }): VNode {
  const history = useApi<Api["History"]>(historyPath(project, task.name, 50), false, task.result);
  return (
    <>
      <Await of={history}>{(data) => <Outcomes history={data} />}</Await>
      <a href={testLink(project, task.name)}>History of this test</a>
    </>
  );
}
