//! Tests of a suite that hold amounts or locks. The next test may get its lease only after their result.

use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::v1::Start;

use super::super::needs::Needs;
use super::super::state::{Keeper, Now};
use super::process::{Runner, held_by};
use super::waiting::{index_of, run_of};

impl Keeper {
    /// Returns the queue position of the first listed test that runs in one process with the one `at`.
    pub(super) fn first_of_group(&self, at: usize) -> usize {
        let kind = |start: &Start| (run_of(start), start.group, start.isolate, Needs::of(start));
        let own @ (run, group, ..) = kind(&self.queue[at]);
        if !(self.is_suite(run) && self.stays_whole(run, group)) {
            return at;
        }
        let alike = self.queue.iter().enumerate().filter(|(_, start)| kind(start) == own);
        alike.min_by_key(|(_, start)| index_of(start)).map_or(at, |(first, _)| first)
    }

    /// Returns the answer for a runner that must not wait for its next test.
    pub(super) fn answer_at_once(&self, runner: &Runner) -> Option<KeeperMessage> {
        let start = &runner.current.front().filter(|_| self.is_suite(runner.run))?.start;
        if start.has_locks && !self.is_whole(runner.run) {
            // A fixture may use what the lock protects, and another process may get the lock next.
            return Some(KeeperMessage::Drained {});
        }
        (start.has_locks || start.has_amounts).then_some(KeeperMessage::Later { token: start.token })
    }

    /// Keeps the only process of a suite from passing tests that still wait for their lease.
    pub(super) fn keep_listed_order(&mut self, slot: usize, next: &mut Vec<u64>, now: Now) {
        let may_lack = |runner: &&Runner| self.is_whole(runner.run) && !self.runners.drained.contains(&runner.run);
        let Some(runner) = self.slots[slot].runner.as_ref().filter(may_lack) else { return };
        let waits = runner.wants && !held_by(runner).any(|start| start.has_locks);
        if let Some(suite) = self.runners.suites.known.get_mut(&runner.run) {
            suite.cut_at_gap(next, runner.at, waits.then_some(now.monotonic_ms));
        }
    }

    /// Returns false if other processes still have what the tests at these `places` of the suite need.
    pub(super) fn provide_amounts(&mut self, slot: usize, run: u64, places: &[u64], now: Now) -> bool {
        let tests = || places.iter().filter_map(|place| self.runners.suites.known.get(&run)?.waiting.get(place));
        let gpus = tests().map(|start| start.gpus as usize).max().unwrap_or(0);
        !tests().any(|start| self.waits_for_its_turn(start, Some(slot))) && self.provide_gpus(slot, gpus, now)
    }

    /// The only process of a suite gets GPUs with the first test that needs them, and keeps them.
    fn provide_gpus(&mut self, slot: usize, gpus: usize, now: Now) -> bool {
        let missing = gpus.saturating_sub(self.slots[slot].held.gpus.len());
        if missing == 0 {
            return true;
        }
        let free: Vec<usize> = self.free_gpus().take(missing).collect();
        if free.len() < missing {
            for other in (0..self.slots.len()).filter(|other| *other != slot) {
                if !self.slots[other].held.gpus.is_empty()
                    && self.slots[other].runner.as_ref().is_some_and(Runner::is_free)
                {
                    self.stop_runner(other, now);
                }
            }
            return false;
        }
        self.slots[slot].held.gpus.extend(free);
        true
    }
}
