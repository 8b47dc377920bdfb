// Small parts that many pages use.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { health, type Loaded } from "../api";
import { visible, words } from "../format";

export type Tone = "good" | "bad" | "warn" | "busy" | "quiet";

export const SYMBOLS: Record<Tone, string> = { good: "✓", bad: "✕", warn: "▲", busy: "●", quiet: "○" };
const TONES: [Tone, string[]][] = [
  ["good", ["passed", "healthy", "ready", "leader", "follower", "kept"]],
  [
    "bad",
    [
      "failed",
      "timed_out",
      "crashed",
      "infra",
      "incomplete",
      "lost",
      "env",
      "down",
      "away",
      "stuck",
      "circuit_open",
      "unavailable",
      "missed",
    ],
  ],
  ["warn", ["flaky", "cancelled", "suspect", "degraded", "quarantined", "draining", "circuit_half_open"]],
  ["busy", ["running", "leased"]],
];

export const toneOf = (word: string): Tone => TONES.find(([, known]) => known.includes(word))?.[0] ?? "quiet";

/** A state as symbol, word and colour. */
export function Mark({ word, before }: { word: string; before?: string }): VNode {
  const tone = toneOf(word);
  return (
    <span class={`mark ${tone}`}>
      <span aria-hidden="true">{SYMBOLS[tone]}</span> {before} {words(word)}
    </span>
  );
}

/** The page's heading. It takes the focus, so that keyboards and screen readers begin here. */
export function Title({ text, word }: { text: string; word?: string }): VNode {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    scrollTo(0, 0);
    heading.current?.focus();
  }, []);
  useEffect(() => {
    document.title = `${word ? SYMBOLS[toneOf(word)] : ""} ${visible(text)} · muster`;
  }, [text, word]);
  return (
    <h1 ref={heading} tabIndex={-1}>
      {visible(text)} {word && <Mark word={word} />}
    </h1>
  );
}

/** Shows data once it is there, and any error that the page's top does not show already. */
export function Await<T>({ of, children }: { of: Loaded<T>; children: (data: T) => ComponentChildren }): VNode {
  return (
    <>
      {of.error && of.error !== health.value.error && (
        <p class="notice" role="alert">
          {of.error}
        </p>
      )}
      {of.data
        ? children(of.data)
        : !of.error && (
            <p class="quiet" aria-busy="true">
              Loading…
            </p>
          )}
    </>
  );
}

export function Command({ text }: { text: string }): VNode {
  const [label, setLabel] = useState("Copy");
  const copy = (): Promise<void> =>
    navigator.clipboard.writeText(text).then(
      () => setLabel("Copied"),
      () => setLabel("Not copied"),
    );
  return (
    <span class="command">
      <code>{text}</code>
      {navigator.clipboard && (
        <button type="button" onClick={copy} onBlur={() => setLabel("Copy")}>
          {label}
        </button>
      )}
    </span>
  );
}

type TableProps<T> = { rows: T[]; empty: string; columns: Record<string, (row: T) => ComponentChildren> };

/** A table whose rows become cards on a phone. */
export function Table<T>({ rows, empty, columns }: TableProps<T>): VNode {
  if (rows.length === 0) return <p class="quiet">{empty}</p>;
  const all = Object.entries(columns).filter(([, cell]) => rows.some(cell));
  return (
    <table class="table">
      <thead>
        <tr>
          {all.map(([name]) => (
            <th key={name}>{name}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, at) => (
          <tr key={at}>
            {all.map(([name, cell]) => (
              <td key={name} data-name={name}>
                <div>{cell(row) || null}</div>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export function Facts({ of }: { of: Record<string, ComponentChildren> }): VNode {
  const known = Object.entries(of).filter(([, value]) => value);
  return (
    <dl class="facts">
      {known.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** Text that is scrolled to its end, and stays there while it grows. */
export function Tail({ label, children }: { label: string; children: ComponentChildren }): VNode {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it.
    <section class="tail" tabIndex={0} aria-label={label}>
      <pre>{children}</pre>
    </section>
  );
}
