//! Describes the state of a coordinator for `--output json`.

use muster_proto::v1::StatusReply;
use serde::Serialize;
use utoipa::ToSchema;

use crate::backup_json::BackupsJson;
use crate::json::WorkerJson;
use crate::timing_json::TimingJson;

/// State of a coordinator.
#[derive(Serialize, ToSchema)]
#[schema(as = Status)]
pub struct StatusJson<'a> {
    /// False if no process hosts the data and it was read from disk.
    hosted: bool,
    version: &'a str,
    pid: Option<u32>,
    node: &'a str,
    leader: bool,
    term: u64,
    last_log_index: u64,
    applied_index: u64,
    snapshot_index: u64,
    live_runs: u32,
    slots: u32,
    /// Number of these slots whose workers have no stream. Only the leader knows it.
    slots_away: u32,
    /// Time limits after which a worker is given up; null if no process hosts the data.
    workers: Option<TimingJson>,
    /// Workers that are quarantined or whose circuit is not closed, connected (session above 0) or not.
    circuits: Vec<WorkerJson<'a>>,
    load: LoadJson<'a>,
    /// Time until the node's certificate expires; null if it has none.
    certificate_left_s: Option<u64>,
    /// The schedule and the last backup; null if no process hosts the data, or the node is too old to know.
    backups: Option<BackupsJson>,
}

/// Load of the node that was asked; null if no process hosts.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Load)]
pub struct LoadJson<'a> {
    level: Option<&'static str>,
    /// Reason for the load level.
    reason: &'a str,
    /// Null if the value could not be read.
    memory_bytes: Option<u64>,
    memory_limit_bytes: Option<u64>,
    disk_free_bytes: Option<u64>,
    disk_reserve_bytes: Option<u64>,
    /// Number of requests that were refused because of the load since the node started.
    refused: u64,
}

impl<'a> LoadJson<'a> {
    /// Creates the object from a node's reply.
    pub fn new(status: &'a StatusReply) -> Self {
        let known = |bytes: u64| (bytes > 0).then_some(bytes);
        let disk = known(status.disk_reserve_bytes);
        Self {
            level: crate::json_words::load_level(status.level()),
            reason: &status.level_reason,
            memory_bytes: known(status.memory_bytes),
            memory_limit_bytes: known(status.memory_limit_bytes),
            disk_free_bytes: disk.map(|_| status.disk_free_bytes),
            disk_reserve_bytes: disk,
            refused: status.refused,
        }
    }
}

impl<'a> StatusJson<'a> {
    /// Creates the object from a node's reply.
    pub fn new(status: &'a StatusReply, hosted: bool) -> Self {
        Self {
            hosted,
            version: &status.version,
            pid: (status.pid > 0).then_some(status.pid),
            node: &status.node,
            leader: status.leader,
            term: status.term,
            last_log_index: status.last_log_index,
            applied_index: status.applied_index,
            snapshot_index: status.snapshot_index,
            live_runs: status.live_runs,
            slots: status.slots,
            slots_away: status.slots_away,
            workers: TimingJson::new(status),
            circuits: status.circuits.iter().map(WorkerJson::from).collect(),
            load: LoadJson::new(status),
            certificate_left_s: status.certificate_left_s,
            backups: status.backups.as_ref().map(BackupsJson::new),
        }
    }
}
