// The report of `muster bench --html`.

import type { VNode } from "preact";
import { number, words } from "../format";
import { Facts, Mark, Table, Title } from "../parts/basics";
import { Plot, type PlotData } from "../parts/plot";

type Figure = {
  name: string;
  value: number | null;
  unit: string;
  limit: number | null;
  least: number | null;
  trials: number[];
};
export type BenchReport = { bench: string; environment: Record<string, unknown>; figures: Figure[]; plots: PlotData[] };

const rounded = (value: number): string => number(Number(value.toPrecision(3)));

export function BenchPage({ report }: { report: BenchReport }): VNode {
  const facts = Object.entries(report.environment).map(([name, value]) => [
    words(name.replace(/_mib$/, " (MiB)").replace(/_us$/, " (µs)")),
    String(value),
  ]);
  return (
    <>
      <Title text={`muster bench ${report.bench}`} />
      <div class="card">
        <Facts of={Object.fromEntries(facts)} />
      </div>
      {report.plots.map((plot) => Object.keys(plot.series).length > 0 && <Plot key={plot.title} plot={plot} />)}
      <h2>Figures</h2>
      <Table
        rows={report.figures}
        empty="None."
        columns={{
          Figure: ({ name }) => name,
          Value: ({ value, unit }) => (value === null ? "not measured" : `${rounded(value)} ${unit}`),
          Trials: ({ trials }) =>
            trials.length > 1 && `${rounded(Math.min(...trials))} to ${rounded(Math.max(...trials))}`,
          Goal: goal,
        }}
      />
    </>
  );
}

function goal({ value, limit, least }: Figure): VNode | null {
  if (limit === null && least === null) return null;
  const kept = value !== null && value <= (limit ?? value) && value >= (least ?? value);
  return <Mark word={kept ? "kept" : "missed"} before={limit === null ? `at least ${least}:` : `at most ${limit}:`} />;
}
