// The output of an attempt: live, with colours and search.

import Anser from "anser";
import type { ComponentChildren, VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { type Api, get, poll } from "../api";
import { count, visible } from "../format";
import { Command, Tail } from "./basics";

/** Size of the end of an output that is shown. */
const SHOWN_MAX = 1 << 20;
const LINES_STEP = 2000;
const COLOURS = ["black", "red", "green", "yellow", "blue", "magenta", "cyan"];

type Piece = { text: string; classes: string };
type Props = { path: string; attempt: number; ended?: Api["Attempt"]; whole: string };

export function Log({ path, attempt, ended, whole }: Props): VNode {
  const [start] = useState(Math.max((ended?.output_bytes ?? 0) - SHOWN_MAX, 0));
  const [log, setLog] = useState<{ text: string; cut: boolean; live: boolean }>();
  const [error, setError] = useState("");
  const [search, setSearch] = useState("");
  const [limit, setLimit] = useState(LINES_STEP);
  useEffect(() => {
    let [offset, text, cut] = [start, "", start > 0];
    return poll(async (signal) => {
      const part = await get<Api["Output"]>(`${path}/output?attempt=${attempt}&offset=${offset}`, signal);
      cut ||= text.length + part.text.length > SHOWN_MAX;
      [offset, text] = [part.next, (text + part.text).slice(-SHOWN_MAX)];
      setLog({ text, cut, live: part.live });
      setError("");
      if (part.more) return 0;
      return part.live ? 300 : null;
    }, setError);
  }, [path, attempt, start]);

  const kept = error && !log ? [ended?.output_head, ended?.output_tail].filter(Boolean).join("\n[…]\n") : "";
  const text = log?.text ?? kept;
  const all = useMemo(() => parse(text), [text]);
  const [found, shown] = useMemo(() => {
    const pattern = search ? new RegExp(`(${search.replace(/[^\w\s]/g, "\\$&")})`, "i") : null;
    const lines = pattern ? all.filter((line) => pattern.test(line.map((piece) => piece.text).join(""))) : all;
    return [lines.length, lines.slice(-limit).map((line) => [...line.map((piece) => paint(piece, pattern)), "\n"])];
  }, [all, search, limit]);
  return (
    <>
      <div class="controls" aria-busy={!log && !error}>
        <input
          type="search"
          aria-label="Lines that contain"
          placeholder="Lines that contain (press /)"
          onInput={(event) => setSearch(event.currentTarget.value)}
        />
        <span class="quiet">
          {count(found, "line")}
          {log?.live && ", live"}
        </span>
        {found > limit && (
          <button type="button" onClick={() => setLimit(limit * 4)}>
            Show earlier lines
          </button>
        )}
      </div>
      {error && (
        <p class="notice">
          {error}
          {kept && ". Below is the part that the coordinator keeps."}
        </p>
      )}
      {log?.cut && (
        <p>
          Only the last megabyte is shown and searched. All of it: <Command text={whole} />
        </p>
      )}
      {found > 0 && <Tail label="Output">{shown}</Tail>}
    </>
  );
}

/** Splits text into lines of coloured pieces. Only the theme's colours are used, so no text can hide. */
function parse(text: string): Piece[][] {
  const lines: Piece[][] = [[]];
  for (const { content, fg, decorations } of Anser.ansiToJson(text, { use_classes: true, remove_empty: true })) {
    const classes = `c${COLOURS.findIndex((colour) => fg?.endsWith(colour))}${decorations.includes("bold") ? " bold" : ""}`;
    content.split(/\r\n|[\r\n]/).forEach((part, at) => {
      if (at > 0) lines.push([]);
      if (part) lines.at(-1)?.push({ text: visible(part), classes });
    });
  }
  return lines.at(-1)?.length ? lines : lines.slice(0, -1);
}

function paint({ text, classes }: Piece, pattern: RegExp | null): ComponentChildren {
  const parts = pattern ? text.split(pattern) : [text];
  return <span class={classes}>{parts.map((part, at) => (at % 2 ? <mark key={at}>{part}</mark> : part))}</span>;
}
