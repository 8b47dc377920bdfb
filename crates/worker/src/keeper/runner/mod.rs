//! Runners: processes that execute many tests, one after another, as described in `docs/runner-protocol.md`.
//!
//! The rest of the keeper treats a runner's process as the attempt of its slot. A template's process is an attempt
//! without a slot. Both are stopped, fenced, killed and cleaned up like any other. Only the handling of their ends
//! differs: [`ends`].

mod adapter_batches;
mod amounts;
mod backlog;
mod batch_hangs;
mod catch_up;
mod choose;
mod compile_ahead;
mod control;
mod crashes;
mod database;
mod deaths;
mod doubt;
mod earlier_tests;
mod early_runners;
mod elsewhere;
mod ends;
mod failure_limit;
mod feed;
mod front;
mod gap;
mod hangs;
mod head_start;
mod hub;
mod interrupted;
mod killed;
mod leftovers;
mod limit;
mod moved_groups;
mod order;
mod parts;
mod pick;
mod process;
mod process_cost;
mod recall;
mod second_load;
mod spare;
mod stretch;
mod stuck;
mod suite;
mod suspects;
mod talk;
mod templates;
mod turns;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::BorrowedFd;

use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::v1::{Start, StopCause};

use backlog::Suites;
pub(super) use choose::Next;
use hub::Hub;
pub(super) use process::Runner;
use process::Template;
use suspects::Suspects;

use super::attempt::Attempt;

/// State of templates and runners that is not kept in the slots.
#[derive(Default)]
pub(super) struct Runners {
    /// Socket for runners, created when it is first needed.
    hub: Option<Hub>,
    /// Templates by run id.
    templates: BTreeMap<String, Template>,
    last_id: u64,
    /// Runs and groups of which more tests will be leased, according to their last lease.
    groups_that_go_on: BTreeSet<(u64, u32)>,
    /// Keys of runs that have no more tests to lease.
    drained: BTreeSet<u64>,
    /// Tokens of tests that were handed to a runner but must no longer run.
    revoked: BTreeSet<u64>,
    /// Runs and tokens of tests that run once more, after the tests that are listed before them.
    doubtful: BTreeMap<(u64, u64), order::Check>,
    /// Runs that a failure in doubt may end.
    stop_early: BTreeSet<u64>,
    /// By run: the failure with which it has as many as it allows.
    last_failures: BTreeMap<u64, failure_limit::LastFailure>,
    /// Runs in which some tests must not run beside others.
    with_locks: BTreeSet<u64>,
    checked: doubt::Checked,
    suspects: Suspects,
    batch_hangs: batch_hangs::BatchHangs,
    process_costs: process_cost::ProcessCosts,
    killed: killed::Killed,
    moved_groups: moved_groups::MovedGroups,
    crashes: crashes::Crashes,
    hangs: hangs::Hangs,
    pub(super) ahead: compile_ahead::Ahead,
    pub(super) earlier: earlier_tests::Earlier,
    pub(super) interrupted: interrupted::Interrupted,
    pub(super) suites: Suites,
}

impl Runners {
    /// Returns a number for a new process.
    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    /// Returns the processes that have no slot.
    pub(super) fn processes(&self) -> impl Iterator<Item = &Attempt> + Clone {
        self.templates.values().flat_map(Template::processes).chain(self.ahead.processes())
    }

    pub(super) fn processes_mut(&mut self) -> impl Iterator<Item = &mut Attempt> {
        self.templates.values_mut().flat_map(Template::processes_mut).chain(self.ahead.processes_mut())
    }

    /// Returns true if a run has a template that was not told to end.
    pub(super) fn has_template(&self, run_id: &str) -> bool {
        self.templates.get(run_id).is_some_and(|template| !template.ending)
    }

    /// Handles a test that has reached its time limit. Returns true if the runner may continue for the grace period,
    /// because other tests have failed and their output is still missing.
    pub(super) fn may_finish(&mut self, runner: &mut Runner, process: &Attempt) -> bool {
        let owes = runner.current.iter().any(|current| current.told.is_some());
        if process.cause() != StopCause::Timeout || runner.stopping || !owes {
            return false;
        }
        runner.stopping = self.hub.as_mut().is_some_and(|hub| hub.tell(runner.id, &KeeperMessage::Stop {}));
        runner.stopping
    }

    /// Returns the descriptors to wait on, each with true if data waits to be written.
    pub(super) fn fds(&self) -> impl Iterator<Item = (BorrowedFd<'_>, bool)> {
        self.hub.iter().flat_map(Hub::fds)
    }

    /// Forgets a run that gets no more tests.
    pub(super) fn forget(&mut self, run: u64) {
        self.suites.forget(run);
        self.drained.remove(&run);
        self.stop_early.remove(&run);
        self.last_failures.remove(&run);
        self.with_locks.remove(&run);
        self.suspects.forget(run);
        self.batch_hangs.forget(run);
        self.process_costs.forget(run);
        self.killed.forget(run);
        self.moved_groups.forget(run);
        self.crashes.forget(run);
        self.hangs.forget(run);
        self.earlier.forget(run);
        self.interrupted.forget(run);
        self.checked.forget(run);
        self.groups_that_go_on.retain(|(of, _)| *of != run);
        self.doubtful.retain(|(of, _), _| *of != run);
    }

    /// Notes that the run has no more tests to lease.
    pub(super) fn is_drained(&mut self, run: u64) {
        self.drained.insert(run);
        self.groups_that_go_on.retain(|(of, _)| *of != run);
    }

    /// Notes that a lease of the run has arrived.
    pub(super) fn has_work(&mut self, start: &Start) {
        let run = start.task.unwrap_or_default().run;
        self.drained.remove(&run);
        self.with_locks.extend((start.has_locks || start.has_amounts).then_some(run));
        if start.group_goes_on {
            self.groups_that_go_on.insert((run, start.group));
        } else if start.group > 0 {
            self.groups_that_go_on.remove(&(run, start.group));
        }
    }
}
