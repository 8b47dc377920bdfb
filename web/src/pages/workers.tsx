// Workers, those with a problem first.

import type { VNode } from "preact";
import { type Api, useApi } from "../api";
import { duration, visible } from "../format";
import { Await, Mark, Table, Title } from "../parts/basics";
import { param, workerLink } from "../route";

export function WorkersPage(): VNode {
  const [name, all] = [param("name"), useApi<Api["Workers"]>("workers", true)];
  const rank = (worker: Api["Worker"]): number => Number(state(worker) === "ready");
  return (
    <>
      <Title text={name ? `Worker ${name}` : "Workers"} />
      <Await of={all}>
        {({ workers }) => (
          <Table
            rows={workers
              .filter((worker) => !name || worker.name === name)
              .sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name, "en", { numeric: true }))}
            empty={name ? "This worker is not connected." : "No worker is connected."}
            columns={{
              Worker: (worker) => <a href={workerLink(worker.name)}>{visible(worker.name)}</a>,
              State: (worker) => <Mark word={state(worker)} />,
              Reason: reason,
              Slots: ({ slots }) => String(slots),
              Leased: ({ leased }) => String(leased),
              Labels: ({ labels, resources }) => (
                <small>
                  {visible(
                    Object.entries({ ...labels, ...resources })
                      .map((pair) => pair.join("="))
                      .join(", "),
                  )}
                </small>
              ),
            }}
          />
        )}
      </Await>
    </>
  );
}

function state(worker: Api["Worker"]): string {
  if (worker.away) return "away";
  if (worker.quarantined) return "quarantined";
  if (worker.circuit !== "closed") return `circuit_${worker.circuit}`;
  return worker.draining ? "draining" : "ready";
}

function reason({ quarantine_reason, circuit_reason, circuit_left_ms }: Api["Worker"]): string {
  const next = circuit_left_ms && `next trial in ${duration(circuit_left_ms * 1e3)}`;
  return visible([quarantine_reason, circuit_reason, next].filter(Boolean).join("; "));
}
