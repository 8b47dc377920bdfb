// A run's attempts by slot, with the reasons for the gaps.

import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Api } from "../api";
import { count, duration, visible } from "../format";
import { dark } from "./frame";

type Kind = Api["SegmentKind"];

/** Each kind has its own height and position in the lane, so colour is not needed to tell them apart. */
const KINDS: Record<Kind, { text: string; colour: string; bands: [top: number, height: number][] }> = {
  passed: { text: "ran", colour: "good", bands: [[3, 12]] },
  failed: { text: "failed", colour: "bad", bands: [[0, 18]] },
  startup: { text: "before the first task", colour: "busy", bands: [[7, 4]] },
  waiting: { text: "between tasks", colour: "warn", bands: [[11, 4]] },
  retry: { text: "only retries left", colour: "c5", bands: [[3, 4]] },
  lost: {
    text: "worker lost",
    colour: "bad",
    bands: [
      [5, 2],
      [11, 2],
    ],
  },
  drained: { text: "no task left", colour: "quiet", bands: [[8, 2]] },
  open: {
    text: "no result yet",
    colour: "quiet",
    bands: [
      [3, 1],
      [14, 1],
    ],
  },
};
const WIDTH = 2000;

export function Timeline({ timeline, link }: { timeline: Api["Timeline"]; link?: (index: number) => string }): VNode {
  const { lanes, length_ms, more_lanes } = timeline;
  if (lanes.length === 0) return <p class="quiet">No attempt has ended.</p>;
  const totals = new Map<Kind, number>();
  for (const { kind, from_ms, to_ms } of lanes.flatMap((lane) => lane.segments))
    totals.set(kind, (totals.get(kind) ?? 0) + to_ms - from_ms);
  return (
    <div class="card">
      <div class="timeline" role="img" aria-label={`${count(lanes.length, "slot")} over ${duration(length_ms * 1e3)}`}>
        {lanes.map(({ worker, segments }, at) => [
          <small key={`name ${at}`}>{lanes[at - 1]?.worker !== worker && visible(worker)}</small>,
          <Lane key={at} segments={segments} length={length_ms} link={link} />,
        ])}
        <small class="axis">
          {[0, 0.5, 1].map((part) => (
            <span key={part}>{part ? duration(length_ms * part * 1e3) : 0}</span>
          ))}
        </small>
      </div>
      <ul class="legend">
        {[...totals].map(([kind, ms]) => (
          <li key={kind}>
            <Lane segments={[{ kind, from_ms: 0, to_ms: ms, attempts: 0 }]} length={ms} /> {KINDS[kind].text}{" "}
            {duration(ms * 1e3)}
          </li>
        ))}
      </ul>
      {more_lanes > 0 && <p>Not shown: {count(more_lanes, "slot")}.</p>}
    </div>
  );
}

function Lane({
  segments,
  length,
  link,
}: {
  segments: Api["Segment"][];
  length: number;
  link?: (index: number) => string;
}): VNode {
  const canvas = useRef<HTMLCanvasElement>(null);
  const [pointed, setPointed] = useState<Api["Segment"]>();
  useEffect(() => dark.subscribe(() => draw(canvas.current, segments, length)), [segments, length]);
  const point = (event: MouseEvent): void => {
    const ms = (event.offsetX / (canvas.current?.clientWidth ?? 1)) * length;
    setPointed(segments.find((segment) => segment.to_ms >= ms));
  };
  const target = pointed?.task != null && link?.(pointed.task);
  const what = pointed?.attempts
    ? `${pointed.attempts > 1 ? count(pointed.attempts, "attempt") : `task ${pointed.task}`}: `
    : "";
  const title = pointed && `${what}${KINDS[pointed.kind].text}, ${duration((pointed.to_ms - pointed.from_ms) * 1e3)}`;
  return (
    <canvas
      ref={canvas}
      width={WIDTH}
      height={18}
      title={title}
      style={{ cursor: target ? "pointer" : "" }}
      onMouseMove={point}
      onClick={() => target && location.assign(target)}
    />
  );
}

function draw(canvas: HTMLCanvasElement | null, segments: Api["Segment"][], length: number): void {
  const context = canvas?.getContext("2d");
  if (!context) return;
  const style = getComputedStyle(document.documentElement);
  const scale = WIDTH / Math.max(length, 1);
  context.clearRect(0, 0, WIDTH, 18);
  // Failures come last, so that nothing covers a short one.
  for (const kind of [...Object.keys(KINDS).filter((kind) => kind !== "failed"), "failed"] as Kind[]) {
    context.fillStyle = style.getPropertyValue(`--${KINDS[kind].colour}`);
    for (const { from_ms, to_ms } of segments.filter((segment) => segment.kind === kind)) {
      const width = Math.max(to_ms - from_ms, 1) * scale;
      const shown = width > 14 ? width - 2 : Math.max(Math.ceil(width), kind === "failed" ? 5 : 1);
      for (const [top, height] of KINDS[kind].bands) context.fillRect(Math.floor(from_ms * scale), top, shown, height);
    }
  }
}
