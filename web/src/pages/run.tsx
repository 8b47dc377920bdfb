// Run: verdict, causes, timeline and tasks, kept current by the run's events.

import type { VNode } from "preact";
import { useCallback, useEffect, useState } from "preact/hooks";
import { type Api, get, health, type Pace, POLL_MS, type Row, useApi } from "../api";
import { Await } from "../parts/basics";
import { CAUSES_STEP, Causes } from "../parts/causes";
import { Summary } from "../parts/summary";
import { type RowSource, TaskList } from "../parts/task-list";
import { Timeline } from "../parts/timeline";
import { taskLink } from "../route";

export function RunPage({ id }: { id: string }): VNode {
  return <Await of={useApi<Api["Run"]>(`runs/${id}`, false)}>{(run) => <Run first={run} />}</Await>;
}

function Run({ first }: { first: Api["Run"] }): VNode {
  const run = useEvents(first);
  const [id, live] = [run.run, run.exit_code == null];
  const [limit, setLimit] = useState(CAUSES_STEP);
  const { failed, timed_out, crashed, infra, flaky } = run.ledger;
  const causes = useApi<Api["Causes"]>(
    `runs/${id}/causes?limit=${limit}`,
    live && failed + timed_out + crashed + infra + flaky > 0,
    live,
  );
  const timeline = useApi<Api["Timeline"]>(`runs/${id}/timeline`, live && bySize);
  // pytest may still be writing its reports.
  const whileUnknown = useCallback<Pace<Api["Ends"]>>(
    ({ ends }) =>
      ends.some((end) => !end.failed) ? POLL_MS + Math.min(Math.abs(Date.now() - (run.ended_ms ?? 0)), 600_000) : null,
    [run.ended_ms],
  );
  const ends = useApi(`runs/${id}/ends`, whileUnknown);
  const link = useCallback((index: number) => taskLink(id, index), [id]);
  const source = useCallback<RowSource>(
    async (query, offset, limit, signal) => {
      const page = await get<Api["Tasks"]>(`runs/${id}/tasks?offset=${offset}&limit=${limit}&${query}`, signal);
      return { total: page.total, rows: page.tasks.map(rowOf) };
    },
    [id],
  );
  const addresses = health.value.data?.addresses;
  return (
    <>
      <Summary run={run} ends={ends.data?.ends ?? []} />
      <Await of={ends}>{() => null}</Await>
      <Await of={causes}>
        {(all) => <Causes causes={all} run={run} link={link} addresses={addresses} more={() => setLimit(limit * 3)} />}
      </Await>
      <h2>Timeline</h2>
      <Await of={timeline}>{(data) => <Timeline timeline={data} link={link} />}</Await>
      <TaskList source={source} live={live} link={link} />
    </>
  );
}

/** A large timeline costs the server more, and changes less to the eye. */
const bySize: Pace<Api["Timeline"]> = ({ lanes }) => lanes.reduce((ms, lane) => ms + 4 * lane.segments.length, POLL_MS);

function rowOf(task: Api["Task"]): Row {
  const last = task.attempts.at(-1);
  const worker = task.worker || (last?.worker ?? "");
  return [
    task.index,
    task.name,
    task.result ?? task.state,
    task.attempts.length,
    last?.wall_us ?? null,
    worker,
    task.cause ?? null,
  ];
}

function useEvents(first: Api["Run"]): Api["Run"] {
  const [run, setRun] = useState(first);
  useEffect(() => {
    setRun(first);
    if (first.exit_code != null) return;
    let after = String(first.ledger.selected - first.ledger.unaccounted);
    let events: EventSource;
    let timer = 0;
    const open = (): void => {
      // Browsers allow six HTTP/1.1 connections for all tabs together, so no stream stays open.
      events = new EventSource(`api/v1/runs/${first.run}/events?follow=false&failures=true&after=${after}`);
      events.addEventListener("progress", (event) => {
        after = event.lastEventId;
        setRun(JSON.parse(event.data));
      });
      events.addEventListener("run_ended", (event) => {
        events.close();
        setRun(JSON.parse(event.data));
      });
      // The browser resumes by itself, except after an error status.
      events.onerror = () => {
        if (events.readyState === EventSource.CLOSED) timer = setTimeout(open, POLL_MS);
      };
    };
    open();
    return () => {
      clearTimeout(timer);
      events.close();
    };
  }, [first]);
  return run;
}
