// All tasks of a run. Only the rows in view exist, so their number does not matter.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { POLL_MS, poll, type Row } from "../api";
import { count, duration, visible, words } from "../format";
import { param, setParams } from "../route";
import { Mark } from "./basics";
import { RESULTS } from "./summary";

export type RowPage = { total: number; rows: Row[] };
export type RowSource = (query: string, offset: number, limit: number, signal: AbortSignal) => Promise<RowPage>;
type Props = { source: RowSource; live: boolean; link?: (index: number) => string };

const STATES = ["pending", "leased", "suspect"];
const ROW_PX = 32;
const VISIBLE = 16;
const BLOCK = 50;
/** Browsers limit the height of an element. Beyond this, the list moves faster than its scroll bar. */
const HEIGHT_PX_MAX = 15_000_000;

export function TaskList(props: Props): VNode {
  const set = ["name", "result", "state", "cause", "sort"].filter(param);
  const query = String(new URLSearchParams(set.map((name) => [name, param(name)])));
  const [name, setName] = useState<string>();
  useEffect(() => {
    if (name === undefined) return;
    const timer = setTimeout(() => {
      setParams({ name });
      setName(undefined);
    }, 250);
    return () => clearTimeout(timer);
  }, [name]);
  const show = (word: string): void =>
    setParams(STATES.includes(word) ? { state: word, result: "" } : { state: "", result: word });
  return (
    <section id="tasks">
      <h2>Tasks</h2>
      <div class="controls">
        <input
          type="search"
          aria-label="Name contains"
          placeholder="Name contains (press /)"
          value={name ?? param("name")}
          onInput={(event) => setName(event.currentTarget.value)}
        />
        <select
          aria-label="Result"
          value={param("result") || param("state")}
          onChange={(event) => show(event.currentTarget.value)}
        >
          <option value="">all results</option>
          {[...RESULTS, ...STATES].map((word) => (
            <option key={word} value={word}>
              {words(word)}
            </option>
          ))}
        </select>
        <select
          aria-label="Order"
          value={param("sort")}
          onChange={(event) => setParams({ sort: event.currentTarget.value })}
        >
          <option value="">in listed order</option>
          <option value="duration">slowest first</option>
          <option value="attempts">most attempts first</option>
        </select>
        {param("cause") && (
          <button type="button" onClick={() => setParams({ cause: "" })}>
            One cause only: show all
          </button>
        )}
      </div>
      <Rows key={query} query={query} {...props} />
    </section>
  );
}

function Rows({ source, live, link, query }: Props & { query: string }): VNode {
  const [loaded, setLoaded] = useState<RowPage & { offset: number }>();
  const [error, setError] = useState("");
  const [top, setTop] = useState(0);
  const total = loaded?.total ?? 0;
  const [height, view] = [Math.min(total * ROW_PX, HEIGHT_PX_MAX), VISIBLE * ROW_PX];
  const position = total > VISIBLE ? Math.min(Math.max(top / (height - view), 0), 1) * (total - VISIBLE) : 0;
  const first = Math.floor(position);
  const wanted = useRef(0);
  wanted.current = Math.max(Math.floor(first / BLOCK) - 1, 0) * BLOCK;

  // One request at a time, always for the latest position: fast scrolling must not flood the server.
  useEffect(() => {
    let [offset, due] = [-1, 0];
    return poll(async (signal) => {
      const next = wanted.current;
      if (next !== offset || (live && Date.now() > due)) {
        const page = await source(query, next, 3 * BLOCK, signal);
        setLoaded({ ...page, offset: next });
        setError("");
        // In a long list, the rows in view seldom change.
        [offset, due] = [next, Date.now() + POLL_MS * (page.total > 10_000 ? 4 : 1)];
      }
      return 50;
    }, setError);
  }, [source, query, live]);

  const shown = Array.from({ length: Math.min(VISIBLE + 1, total - first) }, (_, at) => first + at);
  return (
    <div class="list">
      {error && <p class="notice">{error}</p>}
      <div class="row head" aria-busy={!loaded}>
        <span>Result</span>
        <span role="status">{loaded ? count(total, "task") : "Loading…"}</span>
        <span>Worker</span>
        <span>Attempts</span>
        <span>Took</span>
      </div>
      <section
        class="rows"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it.
        tabIndex={0}
        aria-label="Tasks"
        style={{ maxHeight: `${view}px` }}
        onScroll={(event) => setTop(event.currentTarget.scrollTop)}
      >
        <div style={{ height: `${height}px` }}>
          <ul
            style={{
              height: `${Math.min(view, height)}px`,
              transform: `translateY(${Math.round((first - position) * ROW_PX)}px)`,
            }}
          >
            {shown.map((at) => (
              <TaskRow key={at} row={loaded?.rows[at - loaded.offset]} link={link} />
            ))}
          </ul>
        </div>
      </section>
    </div>
  );
}

function TaskRow({ row, link }: { row?: Row; link: Props["link"] }): VNode {
  if (!row) return <li class="row quiet">…</li>;
  const [index, name, word, attempts, wallUs, worker] = row;
  return (
    <li class="row">
      <Mark word={word} />
      <a href={link?.(index)} title={visible(name)}>
        <bdi dir="ltr">{visible(name)}</bdi>
      </a>
      <span>{visible(worker)}</span>
      <span>{attempts}</span>
      <span>{duration(wallUs)}</span>
    </li>
  );
}
