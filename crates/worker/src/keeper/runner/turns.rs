//! The tests of a suite's whole group run one after another, even if they cannot share a process.

use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::process::held_by;
use super::waiting::{Waiting, run_of};

fn is_retry(start: &Start) -> bool {
    start.attempt > 1
}

impl Keeper {
    /// Returns true if a runner outside slot `own` has a test of the same group, and they share amounts or one is a
    /// retry. Other tests of a group get no second runner.
    pub(super) fn waits_for_its_turn(&self, start: &Start, own: Option<usize>) -> bool {
        let run = run_of(start);
        if !(self.stays_whole(run, start.group) && self.is_suite(run)) {
            return false;
        }
        let others = self.slots.iter().enumerate().filter(|(slot, _)| Some(*slot) != own);
        let runners = others.filter_map(|(_, slot)| slot.runner.as_ref()).filter(|runner| runner.run == run);
        let mut members = runners.flat_map(held_by).filter(|other| other.group == start.group);
        members.any(|other| (start.has_amounts && other.has_amounts) || is_retry(start) || is_retry(other))
    }

    /// Returns the waiting tests without the retries that must wait, if one of those is among the slot's `next` tests.
    pub(super) fn without_early_retries(&self, slot: usize, waiting: &Waiting, next: &[u64]) -> Option<Waiting> {
        let is_early = |start: &Start| is_retry(start) && self.waits_for_its_turn(start, Some(slot));
        let others = waiting.iter().filter(|(_, start)| !is_early(start));
        let has_one = next.iter().filter_map(|place| waiting.get(place)).any(is_early);
        has_one.then(|| others.map(|(place, start)| (*place, start.clone())).collect())
    }
}
