// A line plot.

import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { dark } from "./frame";

export type PlotData = { title: string; x_label: string; y_label: string; series: Record<string, [number, number][]> };

const COLOURS = ["busy", "warn", "good", "c5", "bad", "c6"];
const DASHES = [
  ["solid", []],
  ["dashed", [8, 5]],
  ["dotted", [2, 4]],
  ["double", [12, 3, 2, 3]],
] as const;
const HEIGHT = 260;

export function Plot({ plot }: { plot: PlotData }): VNode {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const element = box.current as HTMLElement;
    let chart: uPlot | undefined;
    const unsubscribe = dark.subscribe(() => {
      chart?.destroy();
      chart = draw(plot, element);
    });
    const observer = new ResizeObserver(() => chart?.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    return () => {
      unsubscribe();
      observer.disconnect();
      chart?.destroy();
    };
  }, [plot]);
  return (
    <section>
      <h2>{plot.title}</h2>
      <div class="card">
        <div ref={box} class="plot" role="img" aria-label={`${plot.y_label} by ${plot.x_label}`} />
      </div>
    </section>
  );
}

function draw(plot: PlotData, element: HTMLElement): uPlot {
  const colour = (name?: string): string => getComputedStyle(element).getPropertyValue(`--${name}`);
  const axis = (label: string): uPlot.Axis => ({
    label,
    stroke: colour("quiet"),
    grid: { stroke: colour("line"), width: 1 },
    ticks: { show: false },
  });
  const lines = Object.keys(plot.series).map(
    (label, at): uPlot.Series => ({
      label,
      stroke: colour(COLOURS[at % COLOURS.length]),
      dash: [...(DASHES[at % DASHES.length]?.[1] ?? [])],
      width: 2,
      spanGaps: true,
      points: { show: true, size: 5 },
    }),
  );
  const options: uPlot.Options = {
    width: element.clientWidth,
    height: HEIGHT,
    scales: { x: { time: false }, y: { range: (_, __, most) => [0, most * 1.1 || 1] } },
    axes: [
      { ...axis(plot.x_label), incrs: [1, 10, 100, 1e3, 1e4].flatMap((ten) => [ten, 2 * ten, 5 * ten]) },
      axis(plot.y_label),
    ],
    series: [{ label: plot.x_label }, ...lines],
    legend: { live: false, markers: { width: 3, dash: (_, at) => DASHES[(at - 1) % DASHES.length]?.[0] ?? "solid" } },
  };
  const tables = Object.values(plot.series).map(
    (points): uPlot.AlignedData => [points.map(([x]) => x), points.map(([, y]) => y)],
  );
  return new uPlot(options, uPlot.join(tables), element);
}
