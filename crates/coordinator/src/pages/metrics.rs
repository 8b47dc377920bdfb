//! `/metrics`, in the text format of Prometheus. Each scrape builds the page anew. It reads the state once, in a short
//! time that does not depend on the number of tasks.
//!
//! A metric without a value has only its header lines. Its value is unknown, or there is nothing to measure.
//! `docs/monitoring.md` lists all metrics, and a test compares the two.

use std::collections::BTreeMap;
use std::fmt;

use muster_core::State;
use muster_core::leader::{Gauges, Level, Usage};
use muster_core::state::{Circuit, Session};
use muster_proto::v1::{CircuitState, Ledger, Outcome, TaskResult, Totals};
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, prometheus_text};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::metrics::{MetricType, TypedMetric};
use prometheus_client::registry::Registry;

use crate::auth::certificate;
use crate::shared::Shared;

/// Returns all current metrics as text.
pub(super) fn text(shared: &Shared) -> String {
    let mut registry = Registry::with_prefix("muster");
    let gauges = shared.counters.gauges();
    of_node(&mut registry, shared, &gauges);
    of_leader(&mut registry, shared, &gauges);
    let seen = shared.read(StateValues::of);
    of_cluster(&mut registry, &seen, shared.config.clock.wall_ms());
    of_totals(&mut registry, &seen.totals);
    of_backups(&mut registry, shared);
    let mut text = String::new();
    prometheus_text::encode(&mut text, &registry).expect("strings take everything");
    text
}

/// Metric with one value per name, in this order.
#[derive(Debug)]
struct By<M> {
    label: &'static str,
    values: Vec<(String, M)>,
}

impl<M: EncodeMetric + TypedMetric> EncodeMetric for By<M> {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (name, value) in &self.values {
            let labels = [(self.label, name.as_str())];
            value.encode(encoder.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        M::TYPE
    }
}

/// Metric that may have no value.
#[derive(Debug)]
struct Maybe(Option<ConstGauge<u64>>);

impl EncodeMetric for Maybe {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.0.as_ref().map_or(Ok(()), |value| value.encode(encoder))
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Gauge
    }
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(value));
}

fn gauges_by<N: Into<String>>(label: &'static str, values: impl IntoIterator<Item = (N, u64)>) -> By<ConstGauge<u64>> {
    By { label, values: values.into_iter().map(|(name, value)| (name.into(), ConstGauge::new(value))).collect() }
}

fn counter(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstCounter::new(value));
}

fn counters_by(label: &'static str, values: impl IntoIterator<Item = (&'static str, u64)>) -> By<ConstCounter<u64>> {
    By { label, values: values.into_iter().map(|(name, value)| (name.into(), ConstCounter::new(value))).collect() }
}

/// Registers the metrics of the node itself, on any node.
fn of_node(registry: &mut Registry, shared: &Shared, gauges: &Gauges) {
    let (status, counters) = (shared.consensus.status(), &shared.counters);
    let build = [("version", env!("CARGO_PKG_VERSION").to_owned()), ("node", status.node)];
    registry.register("build", "Version of muster and name of the node, as labels", Info::new(build));
    let leads = shared.leadership().borrow().is_leader;
    gauge(registry, "leader", "1 where the node leads", leads.into());
    gauge(registry, "leader_known", "1 where the node knows who leads", shared.leads().into());
    gauge(registry, "term", "Term of the latest election that the node knows of", status.term);
    let help = "Leaders that the node has heard of, one for each term";
    registry.register("leaders", help, counters.leaders.clone());
    let help = "For how long the node's certificate is still good";
    registry.register("certificate_left_seconds", help, Maybe(certificate::left_s(shared).map(ConstGauge::new)));
    let help = "Last entry at which the node's state was compared with that of others, and was the same";
    registry.register("state_compared_index", help, counters.compared_index.clone());
    let help = "States of nodes that were found to differ from each other";
    registry.register("states_differ", help, counters.states_differ.clone());
    gauge(registry, "log_last_index", "Last entry in the node's log", status.last_log_index);
    gauge(registry, "log_committed_index", "Last entry that the node knows to be committed", status.committed_index);
    gauge(registry, "log_applied_index", "Last entry that the node has applied", status.applied_index);
    gauge(registry, "log_snapshot_index", "Last entry in the node's snapshot", status.snapshot_index);
    let level = if shared.leads() { shared.admission.level() } else { Level::ReadOnly };
    let help = "How much is left to the node: 0 normal, 1 busy, 2 overloaded, 3 read-only";
    gauge(registry, "load_level", help, number_of(level));
    let (bytes, limit) = (|room: Usage| ConstGauge::new(room.bytes), |room: Usage| ConstGauge::new(room.limit_bytes));
    registry.register("memory_bytes", "Main memory that the process uses", Maybe(gauges.memory.map(bytes)));
    registry.register("memory_limit_bytes", "Main memory that it may use", Maybe(gauges.memory.map(limit)));
    registry.register("disk_free_bytes", "Free on the disk of the node's data", Maybe(gauges.disk.map(bytes)));
    registry.register("disk_reserve_bytes", "What must stay free there", Maybe(gauges.disk.map(limit)));
    let refused = counters_by("reason", shared.admission.refused.by_reason());
    registry.register("requests_refused", "Requests that were refused because of the load, by `reason`", refused);
}

/// Registers the metrics that only a leader has. Other nodes show old values, or none.
fn of_leader(registry: &mut Registry, shared: &Shared, gauges: &Gauges) {
    let (counters, part) = (&shared.counters, |permille: u64| ConstGauge::new(permille as f64 / 1_000.0));
    let help = "Part of the room for commands of clients before the log that is taken";
    registry.register("queue_ratio", help, part(gauges.queue_permille));
    let help = "Part of the room for runs or for tasks that is taken, whichever is more";
    registry.register("state_ratio", help, part(gauges.state_permille));
    let help = "For how long the oldest command of a client, or the oldest entry on its way, has waited";
    registry.register("queue_seconds", help, part(gauges.wait_ms));
    registry.register("entries", "Entries that the node has proposed", counters.entries.clone());
    registry.register("entry_bytes", "Bytes of the commands in them", counters.entry_bytes.clone());
    let help = "From the proposal of an entry until it is on a majority of the disks and applied";
    registry.register("entry_seconds", help, counters.entry_seconds.clone());
}

fn number_of(level: Level) -> u64 {
    match level {
        Level::Unspecified | Level::Normal => 0,
        Level::Busy => 1,
        Level::Overloaded => 2,
        Level::ReadOnly => 3,
    }
}

/// Values from one read of the replicated state.
struct StateValues {
    totals: Totals,
    runs: u64,
    /// Time at which the oldest run with pending tasks and no lease was opened; `u64::MAX` without such a run.
    waiting_since_ms: u64,
    tasks: Ledger,
    slots: u64,
    /// Number of workers in each of [`STANDS`].
    stands: [u64; STANDS.len()],
    /// Number of leases that each worker holds.
    leases: Vec<(String, u64)>,
    /// Circuit state of each worker, including disconnected workers.
    circuits: BTreeMap<String, u64>,
    test_circuits: u64,
}

/// States of a worker, from best to worst. The worst one that applies counts.
const STANDS: [&str; 5] = ["ready", "draining", "circuit_half_open", "circuit_open", "quarantined"];

fn stand_of(state: &State, session: &Session) -> usize {
    let circuit = state.circuit(session.name());
    match circuit.map_or(CircuitState::Closed, Circuit::state) {
        _ if circuit.is_some_and(|circuit| circuit.quarantine().is_some()) => 4,
        CircuitState::Open => 3,
        CircuitState::HalfOpen => 2,
        CircuitState::Closed | CircuitState::Unspecified => usize::from(session.draining()),
    }
}

fn number_of_circuit(circuit: &Circuit) -> u64 {
    match circuit.state() {
        CircuitState::Closed | CircuitState::Unspecified => 0,
        CircuitState::HalfOpen => 1,
        CircuitState::Open => 2,
    }
}

impl StateValues {
    fn of(state: &State) -> Self {
        let mut seen = Self {
            totals: state.totals().clone(),
            runs: 0,
            waiting_since_ms: u64::MAX,
            tasks: Ledger::default(),
            slots: 0,
            stands: [0; STANDS.len()],
            leases: Vec::new(),
            circuits: BTreeMap::new(),
            test_circuits: state.history().broken_count() as u64,
        };
        for run in state.live_runs() {
            let ledger = run.ledger();
            seen.runs += 1;
            if ledger.pending > 0 && ledger.leased == 0 {
                seen.waiting_since_ms = seen.waiting_since_ms.min(run.opened_wall_ms());
            }
            seen.tasks.pending += ledger.pending;
            seen.tasks.suspect += ledger.suspect;
            seen.tasks.leased += ledger.leased;
            seen.tasks.selected += ledger.selected;
        }
        for session in state.sessions() {
            seen.slots += u64::from(session.slots());
            seen.stands[stand_of(state, session)] += 1;
            seen.leases.push((session.name().to_owned(), session.lease_count().into()));
            seen.circuits.insert(session.name().to_owned(), 0);
        }
        for (worker, circuit) in state.circuits().filter(|(_, circuit)| circuit.is_broken()) {
            seen.circuits.insert(worker.to_owned(), number_of_circuit(circuit));
        }
        seen
    }
}

/// Registers the current values of the replicated state. They are the same on every node, as far as each node has
/// applied it.
fn of_cluster(registry: &mut Registry, seen: &StateValues, wall_ms: u64) {
    gauge(registry, "runs", "Runs that have not ended", seen.runs);
    let help = "Age of the oldest run that has pending tasks and no leased one";
    gauge(registry, "waiting_run_age_seconds", help, wall_ms.saturating_sub(seen.waiting_since_ms) / 1_000);
    let tasks = &seen.tasks;
    let phases = [
        ("pending", tasks.pending),
        ("leased", tasks.leased),
        ("suspect", tasks.suspect),
        ("ended", tasks.selected.saturating_sub(tasks.unaccounted())),
    ];
    registry.register("tasks", "Tasks of these runs, by `phase`", gauges_by("phase", phases));
    let stands = gauges_by("state", STANDS.into_iter().zip(seen.stands));
    registry.register("workers", "Workers that are connected or expected back, by `state`", stands);
    gauge(registry, "slots", "Slots of these workers", seen.slots);
    let leases = gauges_by("worker", seen.leases.iter().map(|(worker, count)| (worker.as_str(), *count)));
    registry.register("worker_leases", "Leases that they hold, by `worker`", leases);
    let circuits = gauges_by("worker", seen.circuits.iter().map(|(worker, state)| (worker.as_str(), *state)));
    let help = "Where the circuit of a worker stands, by `worker`: 0 closed, 1 half open, 2 open";
    registry.register("worker_circuit", help, circuits);
    gauge(registry, "test_circuits", "Tests whose circuits are open or half open", seen.test_circuits);
}

/// Registers the totals that the replicated state has counted since the first entry.
fn of_totals(registry: &mut Registry, totals: &Totals) {
    let mut ledger = totals.results.unwrap_or_default();
    let results = counters_by("result", TaskResult::ALL.map(|result| (result.word(), *ledger.count_mut(result))));
    registry.register("results", "Results of tasks, by `result`", results);
    let attempts = Outcome::ALL.map(|outcome| (outcome.word(), totals.attempts_ended(outcome)));
    registry.register("attempts", "Attempts that ended, by `outcome`", counters_by("outcome", attempts));
    counter(registry, "leases_granted", "Leases that were granted", totals.leases_granted);
    counter(registry, "leases_expired", "Leases that were taken from silent workers", totals.leases_expired);
    counter(registry, "retries", "Failures after which a task was executed again", totals.retries);
    let refused = [("share", totals.retries_refused_by_share), ("circuit", totals.retries_refused_by_circuit)];
    let help = "Failures that were final because of the run's share of retries or the test's circuit, by `reason`";
    registry.register("retries_refused", help, counters_by("reason", refused));
    counter(registry, "suspects", "Failures of which another worker was asked", totals.suspects);
    counter(registry, "reclassed", "Failed attempts that were laid to their worker", totals.reclassed);
    counter(registry, "worker_circuits_opened", "Openings of circuits of workers", totals.circuits_opened);
    counter(registry, "test_circuits_opened", "Openings of circuits of tests", totals.test_circuits_opened);
}

/// Registers the metrics of backups. They have no value in a cluster that does not use backups.
fn of_backups(registry: &mut Registry, shared: &Shared) {
    let backups = shared.read(|state| state.backups().cloned()).unwrap_or_default();
    let every_s = backups.schedule.map(|schedule| schedule.every_s);
    let last_s = backups.last.map(|last| last.created_ms / 1_000).or_else(|| every_s.map(|_| 0));
    let help = "Unix time of the newest verified backup; 0 with a schedule and no backup yet";
    registry.register("backup_last_success_timestamp_seconds", help, Maybe(last_s.map(ConstGauge::new)));
    registry.register("backup_interval_seconds", "Time between scheduled backups", Maybe(every_s.map(ConstGauge::new)));
    let failed = every_s.map(|_| ConstGauge::new(u64::from(!backups.failure.is_empty())));
    registry.register("backup_failed", "1 if the last scheduled backup failed", Maybe(failed));
}
