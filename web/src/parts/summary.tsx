// A run's equation, exit code and facts.

import type { VNode } from "preact";
import type { Api } from "../api";
import { count, date, duration, number, projectName, visible, words } from "../format";
import { Facts, Tail, Title, toneOf } from "./basics";

export const RESULTS = ["passed", "flaky", "skipped", "failed", "timed_out", "crashed", "infra", "cancelled"] as const;
const TERMS = [...RESULTS, "leased", "suspect", "pending"] as const;
const EXIT_CODES: Record<number, string> = {
  0: "every task has a result, and no failure counts",
  1: "at least one task failed",
  3: "some results are missing",
  4: "nothing was selected",
  7: "flaky tasks fail this run",
  124: "the deadline of the run passed",
  130: "the run was interrupted or cancelled",
};

export const took = (run: Api["Run"]): string => (run.ended_ms ? duration((run.ended_ms - run.opened_ms) * 1e3) : "");
export const verdict = (run: Api["Run"]): string => (run.exit_code === 7 ? "flaky" : run.verdict);

export function Terms({ ledger }: { ledger: Api["Ledger"] }): VNode {
  const terms = TERMS.filter((term) => ledger[term] > 0 || (term === "passed" && ledger.selected === 0));
  return (
    <>
      {terms.map((term, at) => (
        <span key={term}>
          {at > 0 && " + "}
          <span class={`mark ${toneOf(term)}`}>
            {number(ledger[term])} {words(term)}
          </span>
        </span>
      ))}
    </>
  );
}

function exitCode({ exit_code, verdict }: Api["Run"]): string {
  return exit_code == null ? "The run has not ended." : `Exit code ${exit_code}: ${EXIT_CODES[exit_code] ?? verdict}.`;
}

export function Summary({ run, ends }: { run: Api["Run"]; ends: Api["BadEnd"][] }): VNode {
  const { ledger } = run;
  const end = ends.find(({ failed }) => failed) ?? ends[0];
  return (
    <>
      <Title text={`Run ${run.run}`} word={end?.failed ? "failed" : verdict(run)} />
      <div class="card">
        <p class="equation">
          {number(ledger.selected)} selected = <Terms ledger={ledger} />
        </p>
        <div class="bar" aria-hidden="true">
          {TERMS.map(
            (term) => ledger[term] > 0 && <i key={term} class={toneOf(term)} style={{ flexGrow: ledger[term] }} />,
          )}
        </div>
        <p>
          {end?.failed ? "Exit code 1:" : exitCode(run)} {end?.text}
          {run.cancel_reason && ` It was stopped early (${words(run.cancel_reason)}).`}
          {ledger.quarantined &&
            ` Quarantined: ${count(ledger.quarantined.selected, "task")}, whose failures do not count.`}
        </p>
        {end?.printed && <Tail label="End of pytest">{end.printed}</Tail>}
        <Facts
          of={{
            What: visible(run.description),
            Project: projectName(run.project),
            Started: date(run.opened_ms),
            Took: took(run),
            "Test time": duration(run.task_time_us),
            "Interrupted and repeated": run.attempts_repeated,
          }}
        />
      </div>
    </>
  );
}
