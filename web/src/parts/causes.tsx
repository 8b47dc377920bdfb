// Failures, grouped by cause.

import type { VNode } from "preact";
import type { Api } from "../api";
import { command, count, number, visible } from "../format";
import { setParams } from "../route";
import { Command, Mark, Tail, toneOf } from "./basics";

export const CAUSES_STEP = 20;

/** `link` is missing in a report, which has no pages for tasks. */
type Context = { run: Api["Run"]; addresses?: string[]; link?: (index: number) => string };

export function Causes({
  causes,
  more,
  ...context
}: Context & { causes: Api["Causes"]; more: () => void }): VNode | null {
  if (causes.total === 0) return null;
  return (
    <section>
      <h2>{count(causes.total, "cause")}</h2>
      {causes.causes.map((cause, at) => (
        <Cause key={cause.id} cause={cause} open={at === 0} {...context} />
      ))}
      {causes.causes.length < causes.total && (
        <button type="button" onClick={more}>
          Show more causes
        </button>
      )}
      {causes.ungrouped > 0 && (
        <p>Not grouped, because there are too many causes: {count(causes.ungrouped, "failure")}.</p>
      )}
    </section>
  );
}

function Cause({ cause, open, run, addresses, link }: Context & { cause: Api["Cause"]; open: boolean }): VNode {
  const facts = [
    cause.count === 1 && visible(cause.examples[0]?.name ?? ""),
    cause.place,
    cause.fixture && `fixture ${cause.fixture}`,
    ...cause.chain.map((error) => `after ${error}`),
    cause.quarantined && "quarantined",
  ];
  const listAll = (): void => {
    setParams({ cause: cause.id, name: "", result: "", state: "" });
    document.getElementById("tasks")?.scrollIntoView();
  };
  return (
    <details class={`card cause edge-${toneOf(cause.result)}`} open={open}>
      <summary>
        <Mark word={cause.result} before={number(cause.count)} /> <code>{cause.title}</code>
        <small>{facts.filter(Boolean).join(" · ")}</small>
      </summary>
      <ul>
        {cause.examples.map(({ index, name }) => (
          <li key={index}>
            <a href={link?.(index)}>{visible(name)}</a>
          </li>
        ))}
      </ul>
      {cause.count > cause.examples.length && (
        <button type="button" onClick={listAll}>
          List all {number(cause.count)}
        </button>
      )}
      {cause.output && <Tail label={`Output of cause ${cause.id}`}>{cause.output}</Tail>}
      {run.exit_code != null && (
        <p>
          Run again: <Command text={command(["rerun", run.run, "--cause", cause.id], addresses)} />
        </p>
      )}
    </details>
  );
}
