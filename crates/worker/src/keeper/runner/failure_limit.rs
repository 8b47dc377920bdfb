//! Tests that still run after failures have ended their run. The framework itself may never have begun them.
//!
//! The keeper only sends a signal. The runner knows whether its test comes after the last failure, and when it is safe to
//! interrupt it.

use std::collections::BTreeSet;
use std::io;

use muster_frameworks::runner_protocol::TestResult;
use muster_proto::v1::{Start, keeper_event};
use rustix::process::Signal;

use super::super::attempt::not_started;
use super::super::orphans::signal_all;
use super::super::state::{Keeper, Now, Slot};
use super::process::Runner;
use super::waiting::{index_of, place_of, run_of};
use crate::limits::{INTERRUPT_FOR_CHECK_MS, INTERRUPT_MS};

/// The failure with which a run has as many as it allows.
#[derive(Default)]
pub(super) struct LastFailure {
    index: u32,
    /// False if it needs a check, which may pass.
    is_final: bool,
    /// Later failures that were given back. If one returns, the run goes on after all, and it gets its check.
    dropped: BTreeSet<u32>,
}

impl Keeper {
    /// Call with each result, while its test is still in flight.
    pub(super) fn note_last_failure(&mut self, slot: usize, result: &TestResult) {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|_| result.interrupts) else { return };
        let Some(failed) = runner.current.front() else { return };
        let (index, is_final) = (index_of(&failed.start), !result.doubtful);
        let known = self.runners.last_failures.entry(runner.run).or_default();
        if !known.is_final || (is_final && index < known.index) {
            (known.index, known.is_final) = (index, is_final);
        }
    }

    /// Gives back the failures that come after the end of their run, so that they are cancelled without a check.
    pub(in super::super) fn drop_later_checks(&mut self) -> io::Result<()> {
        let (last_failures, doubtful) = (&mut self.runners.last_failures, &mut self.runners.doubtful);
        if doubtful.is_empty() || !last_failures.values().any(|last| last.is_final) {
            return Ok(());
        }
        for start in std::mem::take(&mut self.queue) {
            let (key, index) = ((run_of(&start), start.token), index_of(&start));
            let last = last_failures.get_mut(&key.0).filter(|last| last.is_final && last.index < index);
            if doubtful.contains_key(&key) && last.is_some_and(|last| last.dropped.insert(index)) {
                doubtful.remove(&key);
                self.link.push(keeper_event::Kind::Exited(not_started(&start)))?;
            } else {
                self.queue.push_back(start);
            }
        }
        Ok(())
    }

    /// Returns true if the runner may hand a test back because of failures, and not because it lacks a fixture.
    pub(super) fn may_be_interrupted(&self, runner: &Runner) -> bool {
        runner.interrupt_ms.is_some() || self.runners.last_failures.get(&runner.run).is_some_and(|last| last.is_final)
    }

    /// Returns how long the runner's test may go on; `None` if it holds up neither the end of its run nor a check.
    fn patience_ms(&self, runner: &Runner) -> Option<u64> {
        let last = self.runners.last_failures.get(&runner.run)?;
        let index = index_of(&runner.current.front()?.start);
        if last.is_final {
            return (index > last.index).then_some(INTERRUPT_MS);
        }
        let is_held_up = |first: &&Start| index_of(first) < index && !self.has_earlier_tests(first, true);
        self.first_check(runner.run).filter(is_held_up).map(|_| INTERRUPT_FOR_CHECK_MS)
    }

    /// Returns the earliest test of the run that waits for its check.
    fn first_check(&self, run: u64) -> Option<&Start> {
        let checks = self.queue.iter().filter(|start| run_of(start) == run && self.shares_check(start).is_some());
        checks.min_by_key(|start| index_of(start))
    }

    /// Returns the position of a failure that may end the run, while its check waits for all earlier tests.
    pub(super) fn place_of_last_failure(&self, run: u64) -> Option<u64> {
        self.runners.last_failures.get(&run)?;
        let first = self.first_check(run).filter(|first| self.shares_check(first) == Some(true))?;
        Some(place_of(index_of(first), 0))
    }

    /// Sends the signal if that is due. It is repeated, because the test may still be in its setup.
    pub(super) fn ask_to_interrupt(&mut self, slot: usize, now: Now) {
        let patience_ms = self.slots[slot].runner.as_ref().and_then(|runner| self.patience_ms(runner));
        let Slot { runner: Some(runner), attempt, .. } = &mut self.slots[slot] else { return };
        runner.interrupt_ms = patience_ms.map(|ms| runner.interrupt_ms.unwrap_or(u64::MAX).min(now.monotonic_ms + ms));
        if runner.interrupt_ms.is_some_and(|due_ms| due_ms <= now.monotonic_ms) {
            runner.interrupt_ms = Some(now.monotonic_ms + INTERRUPT_MS);
            if let Some(process) = attempt.as_ref().filter(|process| process.root_is_alive()) {
                signal_all(&[process.pid], Signal::URG);
            }
        }
    }
}
