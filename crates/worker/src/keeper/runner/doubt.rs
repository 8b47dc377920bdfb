//! Tests that failed out of the listed order or beside other tests, and that run once more in that order.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use muster_proto::v1::Start;

use super::super::state::{Keeper, Slot};
use super::order::Check;
use super::pick::program_of;
use super::process::{Runner, held_by};
use super::suite::ORDINARY;
use super::waiting::{file_of, index_of, run_of};
use crate::limits::CHECKED_FAILURES_MAX;

/// Returns the file or program whose tests a check repeats.
fn scope_of(start: &Start) -> &str {
    if start.company.is_empty() { file_of(start) } else { program_of(start) }
}

/// Returns the names of all tests that run in the check of these tests.
pub(super) fn company_of(checked: &[Start]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    checked.iter().flat_map(|start| &start.company).filter(|name| seen.insert(*name)).cloned().collect()
}

/// Takes the last test of the queue, which is in doubt. If any check of its file is shared, all become so: otherwise
/// the file would be repeated twice.
fn join_checks(doubtful: &mut BTreeMap<(u64, u64), Check>, queue: &VecDeque<Start>) {
    let Some(last) = queue.back() else { return };
    let key = |start: &Start| (run_of(start), start.token);
    let is_of_file =
        |start: &&Start| run_of(start) == run_of(last) && !start.confirms && file_of(start) == file_of(last);
    let mut others = queue.iter().rev().skip(1).filter(is_of_file);
    // The others agree already, so the newest of them speaks for all.
    let is_shared = |start: &Start| doubtful.get(&key(start)).map(|check| check.shared);
    if others.find_map(is_shared).is_some_and(|shared| Some(shared) != is_shared(last)) {
        for start in queue.iter().filter(is_of_file) {
            doubtful.entry(key(start)).and_modify(|check| check.shared = true);
        }
    }
}

/// Number of confirmed failures, by run and file. It is `None` once a test of the file has passed its check.
#[derive(Default)]
pub(super) struct Checked(BTreeMap<u64, BTreeMap<String, Option<u32>>>);

impl Checked {
    pub(super) fn note(&mut self, start: &Start, has_failed: bool) {
        let count = self.0.entry(run_of(start)).or_default().entry(file_of(start).to_owned()).or_insert(Some(0));
        *count = count.filter(|_| has_failed).map(|count| count.saturating_add(1));
    }

    /// Returns true if the order does not seem to matter in this test's file. Each check repeats the file from its
    /// beginning, so checking all failures of a broken commit would take quadratic time.
    pub(super) fn is_settled(&self, start: &Start) -> bool {
        let count = self.0.get(&run_of(start)).and_then(|files| *files.get(file_of(start))?);
        count.is_some_and(|count| count >= CHECKED_FAILURES_MAX)
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

impl Keeper {
    /// Lets a test run after the earlier tests of its file, or among those of its program, in a new process. They may be
    /// the cause of its failure.
    pub(in super::super) fn check_in_order(&mut self, start: &mut Start) {
        start.isolate = true;
        self.runners.doubtful.insert((run_of(start), start.token), Check { needs_process: true, ..Check::default() });
    }

    /// Queues a test that its runner has doubted.
    pub(super) fn wait_for_check(&mut self, start: Start, check: Check) {
        if self.is_whole(run_of(&start)) {
            return self.wait_in_suite(Start { isolate: false, ..start });
        }
        for runner in self.slots.iter_mut().filter_map(|slot| slot.runner.as_mut()) {
            if runner.run == run_of(&start) && !self.runners.with_locks.contains(&runner.run) {
                runner.catch_up.note_doubt(&start, check);
            }
        }
        self.queue.push_back(Start { isolate: true, ..start });
        join_checks(&mut self.runners.doubtful, &self.queue);
    }

    /// Returns whether the check of a test shares its process with other files; `None` if the test is not in doubt.
    pub(super) fn shares_check(&self, start: &Start) -> Option<bool> {
        self.runners.doubtful.get(&(run_of(start), start.token)).map(|check| check.shared)
    }

    fn are_checked_together(&self, one: &Start, other: &Start) -> bool {
        let check_of = |start: &Start| self.runners.doubtful.get(&(run_of(start), start.token));
        let both = check_of(one).zip(check_of(other)).filter(|_| run_of(one) == run_of(other));
        let is_alike = scope_of(one) == scope_of(other) && one.needs_more == other.needs_more;
        both.is_some_and(|(a, b)| a.runs_later_tests == b.runs_later_tests && ((a.shared && b.shared) || is_alike))
    }

    pub(super) fn runners_of(&self, run: u64) -> impl Iterator<Item = &Runner> {
        self.slots.iter().filter_map(|slot| slot.runner.as_ref()).filter(move |runner| runner.run == run)
    }

    /// Returns true if a test that the check would repeat has not ended.
    pub(super) fn has_earlier_tests(&self, start: &Start, shares: bool) -> bool {
        let run = run_of(start);
        let special = self.queue.iter().filter(|other| other.has_amounts && !other.isolate && run_of(other) == run);
        let mut open = self.runners_of(run).flat_map(held_by).chain(self.runners.suites.tests_of(run)).chain(special);
        open.any(|other| index_of(other) < index_of(start) && (shares || scope_of(other) == scope_of(start)))
    }

    /// Returns true if more tests of this file or program may fail. One check for all of them repeats it only once.
    fn has_later_tests(&self, start: &Start) -> bool {
        let run = run_of(start);
        let mut open = self.runners_of(run).flat_map(held_by).chain(self.runners.suites.tests_of(run));
        let scope = if start.company.is_empty() { file_of } else { program_of };
        !start.confirms && !self.runners.stop_early.contains(&run) && open.any(|other| scope(other) == scope(start))
    }

    /// Returns true if a shared check waits only for other runners. It comes after all other tests, unless its result
    /// could end the run. The first crashes and the first hang count as such results, because a dead runner sends no
    /// `may_stop`.
    fn is_due(&self, start: &Start) -> bool {
        let run = run_of(start);
        let is_first_death = self.runners.crashes.is_reported(start) || self.runners.hangs.is_first(start);
        let stops_early =
            self.runners.stop_early.contains(&run) || is_first_death || self.runners.earlier.is_urgent(run);
        let is_last = self.runners.suites.waiting_of(run) == 0 && !self.expects_more_tests(run);
        (is_last || (stops_early && !self.has_earlier_tests(start, true))) && !self.lacks_earlier_tests(start)
    }

    fn has_shared_check_running(&self, run: u64) -> bool {
        self.runners_of(run).flat_map(held_by).any(|start| self.shares_check(start) == Some(true))
    }

    /// Returns true if the suite's runners must end, and no new ones may begin. A shared check runs alone, because the
    /// failure may have come from a file or port that another process used.
    pub(super) fn makes_way_for_check(&self, run: u64) -> bool {
        let is_shared = |start: &&Start| run_of(start) == run && self.shares_check(start) == Some(true);
        let first = || self.queue.iter().filter(is_shared).min_by_key(|start| index_of(start));
        let is_urgent = |start: &Start| self.runners.earlier.is_urgent(run) && !self.has_earlier_tests(start, true);
        !self.runners.doubtful.is_empty()
            && (self.has_shared_check_running(run)
                || first().is_some_and(|start| self.is_due(start) || is_urgent(start)))
    }

    /// Returns true if a test is in doubt, and its check cannot begin yet.
    pub(super) fn check_must_wait(&self, start: &Start) -> bool {
        let Some(shares) = self.shares_check(start) else { return false };
        let run = run_of(start);
        if shares {
            // An idle runner still has its fixtures. Only those with special needs stay for later tests.
            let is_in_the_way = |slot: &Slot| {
                let runner = slot.runner.as_ref().filter(|runner| runner.run == run);
                runner.is_some_and(|runner| !runner.is_idle() || runner.isolated || slot.held.needs() == ORDINARY)
            };
            return self.slots.iter().any(is_in_the_way) || self.has_ending_spare(run) || !self.is_due(start);
        }
        let mut reserved = self.runners_of(run).flat_map(|runner| &runner.reserved);
        reserved.any(|first| self.are_checked_together(first, start))
            || self.has_shared_check_running(run)
            || self.has_earlier_tests(start, false)
            || self.has_later_tests(start)
    }

    /// Returns true if a test is in doubt, and further leases may come before its check. Idle runners stay for those.
    pub(super) fn check_comes_later(&self, start: &Start) -> bool {
        let must_wait = |shares: bool| if shares { !self.is_due(start) } else { self.check_must_wait(start) };
        !self.runners.drained.contains(&run_of(start)) && self.shares_check(start).is_some_and(must_wait)
    }

    /// Returns the tests for a runner that was created for this test alone. If the test is in doubt, others in doubt are
    /// added, in listed order. Then the tests that are listed before them run once for all of them.
    pub(super) fn with_others_in_doubt(&mut self, first: Start) -> Vec<Start> {
        if self.shares_check(&first).is_none() {
            return vec![first];
        }
        let queue = std::mem::take(&mut self.queue).into_iter();
        let is_alone = self.shares_check(&first) == Some(true);
        let is_ready = |start: &Start| {
            let shares = self.shares_check(start) == Some(true);
            let can_share = !shares || (is_alone && !self.lacks_earlier_tests(start));
            can_share && !self.has_earlier_tests(start, shares) && !self.waits_for_its_turn(start, None)
        };
        let (mut batch, rest): (Vec<Start>, Vec<Start>) =
            queue.partition(|start| self.are_checked_together(&first, start) && is_ready(start));
        self.queue = rest.into();
        batch.push(first);
        batch.sort_by_key(index_of);
        batch
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_of_a_file_join_the_shared_one() {
        let (mut doubtful, mut queue) = (BTreeMap::new(), VecDeque::new());
        let failures =
            [("a.py::t", false), ("b.py::t", false), ("a.py::u", true), ("b.py::u", false), ("a.py::v", false)];
        for (token, (item, shared)) in (1..).zip(failures) {
            doubtful.insert((0, token), Check { shared, ..Check::default() });
            queue.push_back(Start { token, item: item.into(), ..Start::default() });
            join_checks(&mut doubtful, &queue);
        }
        assert_eq!(doubtful.values().map(|check| check.shared).collect::<Vec<_>>(), [true, false, true, false, true]);
    }

    #[test]
    fn file_is_settled_by_failures_without_a_pass() {
        let [a, b, c] = ["a.py::t", "b.py::t", "c.py::t"].map(|item| Start { item: item.into(), ..Start::default() });
        let mut checked = Checked::default();
        checked.note(&b, false);
        for _ in 0..CHECKED_FAILURES_MAX {
            assert!(!checked.is_settled(&a));
            checked.note(&a, true);
            checked.note(&b, true);
        }
        assert_eq!([&a, &b, &c].map(|start| checked.is_settled(start)), [true, false, false]);
    }
}
