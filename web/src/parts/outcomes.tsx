// The latest results of a test, oldest first.

import type { VNode } from "preact";
import type { Api } from "../api";
import { count, words } from "../format";
import { taskLink } from "../route";
import { SYMBOLS, toneOf } from "./basics";

export const historyPath = (project: string, name: string, limit: number): string =>
  `history?${new URLSearchParams({ project, name })}&limit=${limit}`;

export function Outcomes({ history }: { history: Api["History"] }): VNode {
  const { results, unsearched, unreadable } = history;
  const passed = results.filter((past) => past.result === "passed").length;
  return (
    <>
      <div class="outcomes">
        {results.toReversed().map(({ run, index, result }) => {
          const label = `run ${run}: ${words(result)}`;
          return (
            <a key={run} class={toneOf(result)} href={taskLink(run, index)} title={label} aria-label={label}>
              {SYMBOLS[toneOf(result)]}
            </a>
          );
        })}
      </div>
      <p class="quiet">
        {results.length > 0
          ? `Passed in ${passed} of ${count(results.length, "run")}; the newest is last.`
          : "No result was found."}
        {unsearched > 0 && ` Not searched for lack of time: ${count(unsearched, "older run")}.`}
        {unreadable > 0 && ` Deleted or unreadable: ${count(unreadable, "run")}.`}
      </p>
    </>
  );
}
