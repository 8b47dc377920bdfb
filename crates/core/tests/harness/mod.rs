//! State with its log, for tests that read like a history.

use std::collections::BTreeMap;

use muster_core::state::Lease;
use muster_core::{Applied, LogPosition, Refusal, Reply, State, invariants, schedule};
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;
use muster_proto::version::LOG_ENTRY_FORMAT;

/// Id of the run that most tests use.
pub(crate) const RUN: &str = "r1";

pub(crate) struct World {
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) elapsed_us: u64,
    /// Format of the entries from now on.
    pub(crate) format: u32,
}

impl World {
    pub(crate) fn new() -> Self {
        Self { state: State::new(), index: 0, term: 1, elapsed_us: 0, format: LOG_ENTRY_FORMAT }
    }

    /// Applies one command in its own entry and checks every rule.
    pub(crate) fn apply(&mut self, kind: Kind) -> Result<Reply, Refusal> {
        self.apply_all(vec![kind]).replies.remove(0)
    }

    pub(crate) fn apply_all(&mut self, kinds: Vec<Kind>) -> Applied {
        self.index += 1;
        let at = LogPosition { term: self.term, index: self.index };
        let commands = kinds.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
        let elapsed_us = std::mem::take(&mut self.elapsed_us);
        let entry = LogEntry { format: self.format, elapsed_us, wall_ms: 1000 + self.index, commands };
        let applied = self.state.apply(at, entry);
        invariants::check(&self.state).expect("every rule holds after every entry");
        applied
    }

    pub(crate) fn open(&mut self, options: RunOptions) -> Result<Reply, Refusal> {
        self.apply(Kind::OpenRun(Box::new(OpenRun {
            run_id: RUN.into(),
            client: "c".into(),
            project: "p".into(),
            options: Some(options),
        })))
    }

    pub(crate) fn add(&mut self, seq: u32, tasks: Vec<TaskSpec>) -> Result<Reply, Refusal> {
        self.apply(Kind::AddTasks(AddTasks { run_id: RUN.into(), seq, tasks }))
    }

    pub(crate) fn seal(&mut self, tasks: u32) -> Result<Reply, Refusal> {
        self.apply(Kind::SealRun(SealRun { run_id: RUN.into(), tasks, partial: false }))
    }

    /// Creates a world with a sealed run of these tasks.
    pub(crate) fn with_run(options: RunOptions, tasks: Vec<TaskSpec>) -> Self {
        let mut world = Self::new();
        let count = u32::try_from(tasks.len()).expect("few");
        world.open(options).expect("opened");
        world.add(0, tasks).expect("added");
        world.seal(count).expect("sealed");
        world
    }

    /// Creates a world with a sealed run of tasks with these names. It has the usual budget for infrastructure
    /// failures.
    pub(crate) fn with_tasks(names: &[&str]) -> Self {
        Self::with_run(
            RunOptions { infra_retries: 3, ..Default::default() },
            names.iter().map(|name| task(name)).collect(),
        )
    }

    pub(crate) fn register(&mut self, name: &str, slots: u32) -> u64 {
        self.register_as(RegisterWorker { name: name.into(), nonce: 7, slots, leases_max: slots, ..Default::default() })
    }

    pub(crate) fn register_as(&mut self, worker: RegisterWorker) -> u64 {
        match self.apply(Kind::RegisterWorker(Box::new(worker))) {
            Ok(Reply::WorkerRegistered { session, .. }) => session,
            other => panic!("not registered: {other:?}"),
        }
    }

    /// Plans for the free leases of every session and applies the plan. Returns the number of grants that took effect.
    pub(crate) fn schedule(&mut self) -> u32 {
        let credits: BTreeMap<u64, u32> = self.state.sessions().map(|session| (session.id(), 1000)).collect();
        let grants = schedule::plan(&self.state, &credits);
        let asked = u32::try_from(grants.len()).expect("few");
        match self.apply(Kind::GrantLeases(GrantLeases { grants })) {
            Ok(Reply::LeasesGranted { granted, refused: 0 }) if granted == asked => granted,
            other => panic!("the plan does not hold: {other:?}"),
        }
    }

    pub(crate) fn grant(&mut self, index: u32, session: u64) -> u32 {
        let grants = vec![Grant { task: Some(TaskRef::at(1, index)), session }];
        match self.apply(Kind::GrantLeases(GrantLeases { grants })) {
            Ok(Reply::LeasesGranted { granted, .. }) => granted,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn lease(&self, index: u32) -> Lease {
        self.state.task(TaskRef::at(1, index)).expect("a task").lease().expect("a lease")
    }

    /// Reports this outcome from the worker that holds the task's lease.
    pub(crate) fn finish(&mut self, index: u32, outcome: Outcome) -> Result<Reply, Refusal> {
        let lease = self.lease(index);
        self.report(lease.session, index, lease.token, outcome)
    }

    pub(crate) fn report(&mut self, session: u64, index: u32, token: u64, outcome: Outcome) -> Result<Reply, Refusal> {
        let mut report =
            AttemptReport { task: Some(TaskRef::at(1, index)), token, wall_us: 1000, ..Default::default() };
        report.set_outcome(outcome);
        self.apply(Kind::FinishAttempts(FinishAttempts { session, reports: vec![report] }))
    }

    pub(crate) fn cancel(&mut self, mode: CancelMode) -> Result<Reply, Refusal> {
        let mut command = CancelRun { run_id: RUN.into(), ..Default::default() };
        command.set_reason(CancelReason::Requested);
        command.set_mode(mode);
        self.apply(Kind::CancelRun(command))
    }

    pub(crate) fn lose(&mut self, session: u64, preempted: bool) -> Result<Reply, Refusal> {
        self.apply(Kind::WorkerLost(WorkerLost { session, reason: "test".into(), preempted, left: false }))
    }

    pub(crate) fn pass_time_ms(&mut self, ms: u64) {
        self.elapsed_us = ms * 1000;
        self.apply(Kind::AdvanceTime(AdvanceTime {})).expect("time passes");
    }

    pub(crate) fn result(&self, index: u32) -> Option<TaskResult> {
        self.state.task(TaskRef::at(1, index)).expect("a task").result()
    }

    pub(crate) fn ledger(&self) -> Ledger {
        self.state.run_by_id(RUN).expect("a run").ledger()
    }

    pub(crate) fn summary(&self) -> RunSummary {
        muster_core::view::run_summary(self.state.run_by_id(RUN).expect("a run"))
    }
}

pub(crate) fn task(name: &str) -> TaskSpec {
    let argv = vec!["true".into()];
    TaskSpec { name: name.into(), command: Some(CommandSpec { argv, ..Default::default() }), ..Default::default() }
}

pub(crate) fn after(name: &str, before: &[u32]) -> TaskSpec {
    TaskSpec { after: before.to_vec(), ..task(name) }
}
