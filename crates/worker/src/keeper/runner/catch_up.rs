//! Checks failures in a runner that has run the earlier tests already. It only repeats those in between, while a new
//! process would have to begin with the first.

use std::collections::{BTreeSet, VecDeque};

use muster_proto::v1::Start;

use super::super::state::{Keeper, Now};
use super::order::{Check, reachable};
use super::process::{Runner, held_by};
use super::waiting::{index_at, index_of, run_of};

impl Keeper {
    /// Gives the slot's runner the failures that it can check. Returns true if it must get no other tests now.
    pub(super) fn catch_up(&mut self, slot: usize, now: Now) -> bool {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|runner| !runner.told_drained) else { return false };
        let ahead = self.doubts_ahead(runner);
        let Some(ordered) = runner.catch_up.said else {
            // Other tests would break its order, so it gets none before it asks.
            return !(ahead.is_empty() && runner.catch_up.tokens.is_empty());
        };
        let count = reachable(&ahead, ordered, runner.catch_up.file()).min(runner.takes as usize);
        let tokens: BTreeSet<u64> = ahead[..count].iter().map(|(start, _)| start.token).collect();
        if tokens.is_empty() {
            return false;
        }
        let (taken, rest): (VecDeque<Start>, _) = self.queue.drain(..).partition(|start| tokens.contains(&start.token));
        self.queue = rest;
        let mut batch: Vec<Start> = taken.into_iter().map(|start| Start { isolate: false, ..start }).collect();
        batch.sort_by_key(index_of);
        for start in &batch {
            self.runners.doubtful.remove(&(run_of(start), start.token));
        }
        let at = batch.last().map(|start| self.place_in_suite(start));
        if let Some(runner) = &mut self.slots[slot].runner {
            runner.catch_up.tokens.extend(tokens);
            runner.at = at;
        }
        self.feed(slot, batch, now);
        true
    }

    /// Returns the tests in doubt between the runner and the next test that has not ended, in listed order.
    fn doubts_ahead(&self, runner: &Runner) -> Vec<(&Start, Check)> {
        let Some(last) = runner.at.map(index_at).filter(|_| !self.runners.doubtful.is_empty()) else {
            return Vec::new();
        };
        let goes_on = self.following(runner).is_some_and(|place| index_at(place) == last + 1);
        // Repeated tests take no locks or amounts.
        if goes_on || self.runners.with_locks.contains(&runner.run) {
            return Vec::new();
        }
        let open = self.runners_of(runner.run).flat_map(held_by).chain(self.runners.suites.tests_of(runner.run));
        // No test of a group that stays whole is repeated while another runner is in it.
        let begins = open.filter(|start| index_of(start) > last).map(|start| self.runners.suites.begin_of(start));
        let end = begins.min().unwrap_or(u32::MAX);
        let is_between = |start: &&Start| run_of(start) == runner.run && (last + 1..end).contains(&index_of(start));
        let between = self.queue.iter().filter(is_between);
        let check_of = |start: &Start| self.runners.doubtful.get(&(runner.run, start.token)).copied();
        let mut doubts: Vec<_> = between.filter_map(|start| Some((start, check_of(start)?))).collect();
        doubts.sort_by_key(|(start, _)| index_of(start));
        // A new process will come this way anyway.
        if doubts.iter().any(|(_, check)| check.needs_process) { Vec::new() } else { doubts }
    }
}
