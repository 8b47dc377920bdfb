// Cluster: the majority, the coordinators, their leaders over time, and the way to repair them.

import type { VNode } from "preact";
import { type Api, health, useApi } from "../api";
import { command, count, date, duration, number } from "../format";
import { Await, Command, Facts, Mark, Table, Title } from "../parts/basics";

export function ClusterPage(): VNode {
  const nodes = useApi<Api["Nodes"]>("nodes", true);
  const cluster = (now: Api["Health"]): VNode =>
    now.addresses.length === 0 ? (
      <p>These runs are stored on one machine, without a cluster.</p>
    ) : (
      <Await of={nodes}>{(all) => <Cluster all={all} now={now} />}</Await>
    );
  return (
    <>
      <Title text="Cluster" />
      <Await of={health.value}>{cluster}</Await>
    </>
  );
}

function majority(spare: number): string {
  if (spare < 0) return `The majority is lost: ${count(-spare, "coordinator")} must come back.`;
  return spare === 0
    ? "If one more coordinator is lost, the cluster stops."
    : `${count(spare, "coordinator")} may still be lost.`;
}

function Cluster({ all, now }: { all: Api["Nodes"]; now: Api["Health"] }): VNode {
  const { nodes, quorum, spare, leaders } = all;
  const last = Math.max(...nodes.map((node) => node.last_log ?? 0));
  const lost = nodes.filter((node) => !node.reachable).map((node) => node.id);
  const backup = now.status.backups?.last;
  const terms = leaders.map((leader, at) => ({ ...leader, until: leaders[at + 1]?.since_ms }));
  return (
    <>
      <div class={`card edge-${spare > 0 ? "good" : spare === 0 ? "warn" : "bad"}`}>
        <p class="equation">{majority(spare)}</p>
        <Facts
          of={{
            "Voters that answer": String(quorum + spare),
            Majority: quorum,
            "Last backup": backup ? `${duration(Math.max(now.now_ms - backup.created_ms, 0) * 1e3)} ago` : "none",
            "Backup error": now.status.backups?.failure,
            "Seen from": now.status.node,
            Version: now.status.version,
          }}
        />
      </div>
      <h2>Coordinators</h2>
      <Table
        rows={nodes.toSorted((a, b) => a.id.localeCompare(b.id))}
        empty="None."
        columns={{
          Node: ({ id, url }) => <a href={`${url}/#/cluster`}>{id}</a>,
          Role: ({ reachable, role, problem }) => (
            <>
              <Mark word={reachable ? role : "unavailable"} />
              <small>{problem}</small>
            </>
          ),
          Term: ({ term }) => term,
          "Entries behind": ({ applied }) => applied != null && number(last - applied),
          "fsync p99": ({ fsync_p99_us }) => duration(fsync_p99_us),
        }}
      />
      <h2>Leaders since {now.status.node} started</h2>
      <Table
        rows={terms.reverse()}
        empty="None."
        columns={{
          Leader: ({ node }) => node,
          Term: ({ term }) => term,
          From: ({ since_ms }) => date(since_ms),
          "Next leader after": ({ since_ms, until }) => until && duration((until - since_ms) * 1e3),
        }}
      />
      <h2>Repair</h2>
      <p>This shows what is wrong and how to repair it, and changes nothing. The file lists your coordinators.</p>
      <Command text="muster recover plan --config cluster.json" />
      {spare < 0 && (
        <p>
          If the others are lost for good, stop this node and type this with its data directory:{" "}
          <Command
            text={command(["recover", "alone", "--config", "cluster.json", "--data-dir", "DIR", "--lost", lost.join()])}
          />
        </p>
      )}
    </>
  );
}
