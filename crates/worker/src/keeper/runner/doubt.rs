//! Tests that failed when run out of the listed order, and that run once more in that order.

use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::stretch::file_of;

fn run_of(start: &Start) -> u64 {
    start.task.unwrap_or_default().run
}

fn index_of(start: &Start) -> u32 {
    start.task.unwrap_or_default().index
}

impl Keeper {
    /// Returns whether the check of a test shares its process with other files; `None` if the test is not in doubt.
    fn shares_check(&self, start: &Start) -> Option<bool> {
        self.runners.doubtful.get(&(run_of(start), start.token)).copied()
    }

    fn are_checked_together(&self, one: &Start, other: &Start) -> bool {
        let both = self.shares_check(one).zip(self.shares_check(other)).filter(|_| run_of(one) == run_of(other));
        both.is_some_and(|shares| shares == (true, true) || file_of(one) == file_of(other))
    }

    /// Returns true if a test is in doubt, and its check cannot begin yet. The check repeats earlier tests, so they must
    /// have ended.
    pub(super) fn check_must_wait(&self, start: &Start) -> bool {
        let Some(shares) = self.shares_check(start) else { return false };
        let run = run_of(start);
        let is_earlier =
            |other: &Start| index_of(other) < index_of(start) && (shares || file_of(other) == file_of(start));
        let mut runners = self.slots.iter().filter_map(|slot| slot.runner.as_ref()).filter(|runner| runner.run == run);
        runners.any(|runner| {
            let mut held =
                runner.current.iter().map(|current| &current.start).chain(&runner.fed).chain(&runner.reserved);
            held.any(is_earlier) || runner.reserved.iter().any(|first| self.are_checked_together(first, start))
        }) || self.runners.suites.tests_of(run).any(is_earlier)
    }

    /// Returns the tests for a runner that was created for this test alone. If the test is in doubt, others in doubt are
    /// added, in listed order. Then the tests that are listed before them run once for all of them.
    pub(super) fn with_others_in_doubt(&mut self, first: Start) -> Vec<Start> {
        if self.shares_check(&first).is_none() {
            return vec![first];
        }
        let queue = std::mem::take(&mut self.queue).into_iter();
        let (mut batch, rest): (Vec<Start>, Vec<Start>) =
            queue.partition(|start| self.are_checked_together(&first, start) && !self.check_must_wait(start));
        self.queue = rest.into();
        batch.push(first);
        batch.sort_by_key(index_of);
        batch
    }
}
