// The Run page from data inside the file.

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Api, Row } from "../api";
import { CAUSES_STEP, Causes } from "../parts/causes";
import { Summary } from "../parts/summary";
import { type RowSource, TaskList } from "../parts/task-list";
import { Timeline } from "../parts/timeline";

export type RunReport = {
  run: Api["Run"];
  causes: Api["Causes"];
  timeline: Api["Timeline"];
  ends: Api["BadEnd"][];
  rows: Row[];
  addresses: string[];
};

export function ReportPage({ report }: { report: RunReport }): VNode {
  const { run, causes, timeline, rows, addresses } = report;
  const [limit, setLimit] = useState(CAUSES_STEP);
  const source = useMemo(() => sourceOf(rows), [rows]);
  return (
    <>
      <Summary run={run} ends={report.ends} />
      <Causes
        causes={{ ...causes, causes: causes.causes.slice(0, limit) }}
        run={run}
        addresses={addresses}
        more={() => setLimit(limit * 3)}
      />
      <h2>Timeline</h2>
      <Timeline timeline={timeline} />
      <TaskList source={source} live={false} />
    </>
  );
}

function sourceOf(all: Row[]): RowSource {
  let last = { query: "", rows: all };
  return async (query, offset, limit) => {
    if (query !== last.query) last = { query, rows: select(all, Object.fromEntries(new URLSearchParams(query))) };
    return { total: last.rows.length, rows: last.rows.slice(offset, offset + limit) };
  };
}

function select(all: Row[], wanted: Record<string, string>): Row[] {
  const rows = all.filter(
    ([, name, word, , , , cause]) =>
      name.includes(wanted.name ?? "") &&
      word === (wanted.result ?? wanted.state ?? word) &&
      cause === (wanted.cause ?? cause),
  );
  const size = ([, , , attempts, wallUs]: Row): number => (wanted.sort === "attempts" ? attempts : (wallUs ?? 0));
  return wanted.sort ? rows.sort((a, b) => size(b) - size(a)) : rows;
}
