//! Controls admission to an overloaded node: which requests each load level refuses, and how callers are told.
//!
//! If the load level alone decides, a client's change is refused before it is read. If the run decides, it is refused
//! when the command is checked. A refusal is `RESOURCE_EXHAUSTED` with the time after which to retry
//! ([`muster_proto::RETRY_PUSHBACK`]). Heartbeats, reports, cancels and reads are never refused here.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use muster_core::State;
use muster_core::leader::{Level, Load, Usage};
use muster_core::state::Tenant;
use muster_proto::RETRY_PUSHBACK;
use parking_lot::RwLock;
use tonic::Status;
use tonic::metadata::MetadataValue;

use crate::api::methods::Weight;
use crate::consensus::Consensus;
use crate::limits::{
    BUSY_PACE, PUSHBACK_MS_BUSY, PUSHBACK_MS_FULL, PUSHBACK_MS_OVERLOADED, SUBMISSION_BYTES_UNDER_WAY_MAX,
    SUBMISSIONS_UNDER_WAY_MAX,
};
use crate::net::places::{Place, Places};
use crate::net::retryable;
use crate::pages::counters::Refused;

/// Load level of this node, and the submissions of clients that are in progress.
pub(crate) struct Admission {
    load: RwLock<Load>,
    /// Existing runs get the rest of their tasks even under overload. Workers have little to do, and the runs could not
    /// end otherwise.
    runs_go_on: AtomicBool,
    /// Requests that were refused because of the load.
    pub(crate) refused: Refused,
    /// Submissions that are being read or wait for their reply.
    places: Arc<Places>,
    bytes: Arc<Places>,
    node: String,
}

/// An admitted submission. Dropping it frees its place.
pub(crate) struct Entry {
    place: Place,
    bytes: Option<Place>,
}

impl Admission {
    pub(crate) fn new(node: String) -> Self {
        Self {
            load: RwLock::default(),
            runs_go_on: AtomicBool::new(false),
            refused: Refused::default(),
            places: Places::new(SUBMISSIONS_UNDER_WAY_MAX),
            bytes: Places::new(SUBMISSION_BYTES_UNDER_WAY_MAX),
            node,
        }
    }

    pub(crate) fn load(&self) -> Load {
        self.load.read().clone()
    }

    pub(crate) fn level(&self) -> Level {
        self.load.read().level()
    }

    pub(crate) fn set_load(&self, load: &Load) {
        load.clone_into(&mut self.load.write());
    }

    /// Sets whether existing runs get more tasks under overload; see [`Admission::admit`].
    pub(crate) fn let_runs_go_on(&self, they_do: bool) {
        self.runs_go_on.store(they_do, Ordering::Relaxed);
    }

    /// Returns the factor by which progress and growing outputs are sent less often than usual.
    pub(crate) fn pace(&self) -> u32 {
        if self.level() >= Level::Busy { BUSY_PACE } else { 1 }
    }

    /// Returns the number of requests that were refused because of the load.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.by_reason().map(|(_, count)| count).sum()
    }

    /// Decides by load level, before any part of a request is read. A node that forwards the request to the leader
    /// needs no disk space for it.
    pub(crate) fn admit(&self, weight: Weight, leads: bool) -> Result<(), Status> {
        let load = self.load.read();
        let (shed, pushback_ms) = match load.level() {
            Level::ReadOnly => (leads && weight != Weight::Vital, PUSHBACK_MS_FULL),
            Level::Overloaded => {
                let goes_on = weight == Weight::Addition && self.runs_go_on.load(Ordering::Relaxed);
                (matches!(weight, Weight::Submission | Weight::Addition) && !goes_on, PUSHBACK_MS_OVERLOADED)
            }
            Level::Busy | Level::Normal | Level::Unspecified => (false, 0),
        };
        if shed { Err(self.refuse(&load, "it accepts no new work now", pushback_ms)) } else { Ok(()) }
    }

    /// Reserves a place for a submission that is about to be read.
    pub(crate) fn enter(&self, who: Option<&str>) -> Result<Entry, Status> {
        let place = self.places.take(who);
        let full = || self.full(format_args!("{SUBMISSIONS_UNDER_WAY_MAX} submissions are under way"));
        Ok(Entry { place: place.ok_or_else(full)?, bytes: None })
    }

    /// Counts the bytes read of a submission. Refuses the submission if too many bytes are in progress.
    pub(crate) fn weigh(&self, entry: &mut Entry, bytes: usize) -> Result<(), Status> {
        let full = || self.full(format_args!("too many bytes of submissions are under way"));
        entry.bytes = Some(self.bytes.take_many(entry.place.holder(), bytes).ok_or_else(full)?);
        Ok(())
    }

    /// Checks whether a run of this priority may be opened or get tasks.
    pub(crate) fn admit_priority(&self, priority: i32) -> Result<(), Status> {
        let load = self.load.read();
        if load.level() == Level::Busy && priority < 0 {
            return Err(self.refuse(&load, "it accepts no work with a priority below 0 now", PUSHBACK_MS_BUSY));
        }
        Ok(())
    }

    /// Checks whether this tenant may add tasks. Among several tenants, each has room for its weighted share of all
    /// tasks.
    pub(crate) fn admit_tenant(&self, state: &State, tenant: &str) -> Result<(), Status> {
        let load = self.load.read();
        if load.level() != Level::Busy || !is_above_its_part(state, tenant) {
            return Ok(());
        }
        let what = format!("it accepts no new work of tenant {tenant:?}, which already uses more than its share");
        Err(self.refuse(&load, &what, PUSHBACK_MS_BUSY))
    }

    /// Checks the run's priority and tenant, as [`Admission::admit_priority`] and [`Admission::admit_tenant`] do. A run
    /// that the state does not know is admitted. The state is read only if the load level requires it.
    pub(crate) fn admit_tasks(&self, consensus: &dyn Consensus, run_id: &str) -> Result<(), Status> {
        if self.level() != Level::Busy {
            return Ok(());
        }
        consensus.read(|state| self.admit_tasks_of(state, run_id))
    }

    fn admit_tasks_of(&self, state: &State, run_id: &str) -> Result<(), Status> {
        let Some(run) = state.run_by_id(run_id) else { return Ok(()) };
        self.admit_priority(run.options().priority)?;
        self.admit_tenant(state, run.tenant())
    }

    /// Checks whether the disk has room for uploads of clients, with `coming` bytes on their way. Uploads must not use
    /// the space that has to stay free. Another node may have room.
    pub(crate) fn admit_upload(&self, disk: Option<Usage>, coming: u64) -> Result<(), Status> {
        let Some(Usage { bytes: free, limit_bytes: reserve }) = disk else { return Ok(()) };
        if free >= reserve.saturating_add(coming) {
            return Ok(());
        }
        self.refused.count_full();
        let (node, coming, free, reserve) = (&self.node, coming.div_ceil(1 << 20), free >> 20, reserve >> 20);
        let text = format!(
            "coordinator {node} has no room for {coming} MiB of files: {free} MiB are free on its disk, of which {reserve} MiB \
             must stay free: free some space, or try again later"
        );
        Err(retryable(with_pushback(Status::resource_exhausted(text), PUSHBACK_MS_FULL)))
    }

    /// Returns the refusal for a full queue or for too many requests in progress.
    pub(crate) fn full(&self, why: std::fmt::Arguments<'_>) -> Status {
        self.refused.count_full();
        let text = format!("coordinator {} is overloaded: {why}: try again later", self.node);
        with_pushback(Status::resource_exhausted(text), PUSHBACK_MS_OVERLOADED)
    }

    fn refuse(&self, load: &Load, what: &str, pushback_ms: u64) -> Status {
        self.refused.count_shed(load.level());
        let level = words(load.level());
        let text = format!("coordinator {} is {level}, {what}: {}: try again later", self.node, load.reason());
        with_pushback(Status::resource_exhausted(text), pushback_ms)
    }
}

/// Returns true if the tenant has more than its weighted share of the tasks of all live runs. Only the weights of
/// tenants with live runs count. A tenant without tasks, or without other tenants, is never above its share.
fn is_above_its_part(state: &State, tenant: &str) -> bool {
    let mut tasks: BTreeMap<&str, u64> = BTreeMap::new();
    for run in state.live_runs() {
        *tasks.entry(run.tenant()).or_default() += u64::from(run.task_count());
    }
    let weight = |name: &str| u128::from(state.tenant(name).map_or(1, Tenant::weight));
    let own = u128::from(tasks.get(tenant).copied().unwrap_or(0));
    let all: u128 = tasks.values().map(|tasks| u128::from(*tasks)).sum();
    let weights: u128 = tasks.keys().map(|name| weight(name)).sum();
    tasks.len() > 1 && own * weights > all * weight(tenant)
}

/// Adds the time after which the caller should retry.
pub(crate) fn with_pushback(mut status: Status, pushback_ms: u64) -> Status {
    status.metadata_mut().insert(RETRY_PUSHBACK, MetadataValue::from(pushback_ms));
    status
}

/// Returns the name of a load level for users.
pub(crate) fn words(level: Level) -> &'static str {
    match level {
        Level::Unspecified | Level::Normal => "well",
        Level::Busy => "busy",
        Level::Overloaded => "overloaded",
        Level::ReadOnly => "read-only",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::LogPosition;
    use muster_core::leader::Gauges;
    use muster_proto::v1::command::Kind;
    use muster_proto::v1::{AddTasks, Command, CommandSpec, LogEntry, OpenRun, RunOptions, SetTenant, TaskSpec};
    use muster_proto::version::LOG_ENTRY_FORMAT;
    use tonic::Code;

    fn at(level: Level) -> Admission {
        let mut load = Load::default();
        let memory = |bytes| Some(Usage { bytes, limit_bytes: 1_000 });
        load.observe(&match level {
            Level::Busy => Gauges { memory: memory(700), ..Gauges::default() },
            Level::Overloaded => Gauges { memory: memory(900), ..Gauges::default() },
            Level::ReadOnly => Gauges { disk: Some(Usage { bytes: 0, limit_bytes: 1 }), ..Gauges::default() },
            Level::Normal | Level::Unspecified => Gauges::default(),
        });
        assert_eq!(load.level(), level);
        let admission = Admission::new("n1".into());
        admission.set_load(&load);
        admission
    }

    #[test]
    fn load_levels_shed_more_requests() {
        let shed = |level| {
            let admission = at(level);
            let weights = [Weight::Addition, Weight::Change, Weight::Vital];
            weights.map(|weight| admission.admit(weight, true).is_err())
        };
        assert_eq!(shed(Level::Normal), [false, false, false]);
        assert_eq!(shed(Level::Busy), [false, false, false]);
        assert_eq!(shed(Level::Overloaded), [true, false, false]);
        assert_eq!(shed(Level::ReadOnly), [true, true, false]);
    }

    #[test]
    fn full_follower_forwards_submissions() {
        assert!(at(Level::ReadOnly).admit(Weight::Submission, false).is_ok());
        assert!(at(Level::Overloaded).admit(Weight::Submission, false).is_err(), "it would have to hold it meanwhile");
    }

    #[test]
    fn busy_node_refuses_low_priorities() {
        let refused = |level, priority| at(level).admit_priority(priority).is_err();
        assert!(refused(Level::Busy, -1) && !refused(Level::Busy, 0) && !refused(Level::Normal, -1));
    }

    #[test]
    fn refusal_names_reason_and_delay() {
        let admission = at(Level::Overloaded);
        let status = admission.admit(Weight::Submission, true).expect_err("is refused");
        assert_eq!(status.code(), Code::ResourceExhausted);
        for part in ["coordinator n1 is overloaded", "memory", "try again"] {
            assert!(status.message().contains(part), "{status}");
        }
        let pushback = status.metadata().get(RETRY_PUSHBACK).and_then(|ms| ms.to_str().ok());
        assert_eq!(pushback, Some(PUSHBACK_MS_OVERLOADED.to_string().as_str()));
        assert_eq!(admission.refused(), 1);
    }

    #[test]
    fn answered_submission_frees_places() {
        let admission = at(Level::Normal);
        let mut large = admission.enter(None).expect("room");
        admission.weigh(&mut large, SUBMISSION_BYTES_UNDER_WAY_MAX + 1).expect("alone it is let in, however large");
        let mut small = admission.enter(None).expect("room");
        let refused = admission.weigh(&mut small, 1).expect_err("no room beside it");
        assert_eq!(refused.code(), Code::ResourceExhausted);
        drop((large, small));
        let entries: Vec<_> = (0..SUBMISSIONS_UNDER_WAY_MAX).map(|_| admission.enter(None).expect("room")).collect();
        assert!(admission.enter(None).is_err());
        drop(entries);
        let mut next = admission.enter(None).expect("room again");
        admission.weigh(&mut next, 1).expect("room again");
    }

    /// Creates a state in which each of these tenants has a run with this many tasks.
    fn shared_by(tenants: &[(&str, u32, u32)]) -> State {
        let mut state = State::new();
        let mut index = 0;
        let mut apply = |kind| {
            index += 1;
            let commands = vec![Command { kind: Some(kind) }];
            let entry = LogEntry { format: LOG_ENTRY_FORMAT, commands, ..LogEntry::default() };
            let applied = state.apply(LogPosition { term: 1, index }, entry);
            assert!(applied.replies.iter().all(Result::is_ok), "{:?}", applied.replies);
        };
        for (tenant, weight, tasks) in tenants {
            let options = Some(RunOptions { tenant: (*tenant).into(), ..RunOptions::default() });
            apply(Kind::OpenRun(Box::new(OpenRun { run_id: format!("of-{tenant}"), options, ..OpenRun::default() })));
            apply(Kind::SetTenant(SetTenant { tenant: (*tenant).into(), weight: *weight }));
            let command = Some(CommandSpec { argv: vec!["true".into()], ..CommandSpec::default() });
            let task = |n: u32| TaskSpec { name: n.to_string(), command: command.clone(), ..TaskSpec::default() };
            let tasks = (0..*tasks).map(task).collect();
            apply(Kind::AddTasks(AddTasks { run_id: format!("of-{tenant}"), seq: 0, tasks }));
        }
        state
    }

    #[test]
    fn busy_node_refuses_greedy_tenants() {
        let state = shared_by(&[("a", 1, 30), ("b", 3, 70)]);
        let refused = |level, tenant| at(level).admit_tenant(&state, tenant).is_err();
        assert!(refused(Level::Busy, "a") && !refused(Level::Busy, "b") && !refused(Level::Busy, "c"));
        assert!(!refused(Level::Normal, "a"));
        let admission = at(Level::Busy);
        assert!(admission.admit_tasks_of(&state, "of-a").is_err() && admission.admit_tasks_of(&state, "of-b").is_ok());
        let alone = shared_by(&[("a", 1, 30)]);
        assert!(admission.admit_tenant(&alone, "a").is_ok(), "nobody else wants anything");
    }
}
