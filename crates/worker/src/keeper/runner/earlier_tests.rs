//! Shared checks on a cluster. They repeat tests that other workers have run, so the coordinator must list those first.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use muster_frameworks::runner_protocol;
use muster_proto::limits::EARLIER_TESTS_MAX;
use muster_proto::v1::{EarlierTest, EarlierTests, ListEarlier, Start, keeper_event};

use super::super::state::{Keeper, Now};
use super::process::held_by;
use super::waiting::{index_of, run_of};
use crate::limits::{
    CHECK_IDLE_MS, EARLIER_ASK_MS, EARLIER_ITEM_BYTES_MAX, EARLIER_WAIT_MS_MAX, URGENT_STREAK, URGENT_WAIT_MS_MAX,
};

/// The list of one run, as far as it has arrived.
#[derive(Default)]
struct OfRun {
    tests: Vec<EarlierTest>,
    bytes: usize,
    /// Index of the first test that the list does not cover.
    end: u32,
    /// True if there will be no complete list. Checks then repeat only tests of their own file.
    is_lost: bool,
    /// Time of the first request since the list has last grown.
    stalled_ms: Option<u64>,
    /// Time from which this worker counts as having no more tests, unless one comes.
    idle_ms: u64,
    is_idle: bool,
    /// Number of failures in doubt since the last pass or check.
    streak: u32,
    /// Number of checks that such a streak has made urgent.
    urgent_checks: u32,
    /// Set while a check is urgent: the end of its wait for the list.
    urgent_until_ms: Option<u64>,
    /// Index of the first test that the urgent check does not wait for.
    skipped_from: Option<u32>,
}

impl OfRun {
    fn lacks(&self, index: u32) -> bool {
        !self.is_lost && (self.end..=EARLIER_TESTS_MAX).contains(&index)
    }

    /// Call when a check has got the list. Later ones ask again for what an urgent one has gone without.
    fn end_urgency(&mut self) {
        (self.streak, self.urgent_until_ms) = (0, None);
        if let Some(from) = self.skipped_from.take() {
            self.tests.retain(|test| test.index < from);
            self.bytes = self.tests.iter().map(|test| test.item.len()).sum();
            (self.end, self.stalled_ms) = (from, None);
        }
    }
}

/// Lists by run.
#[derive(Default)]
pub(in super::super) struct Earlier {
    runs: BTreeMap<u64, OfRun>,
    /// Time of the next look; `None` if no check waits.
    pub(super) due_ms: Option<u64>,
}

impl Earlier {
    /// Adds an answer, unless it is a second one to the same request.
    pub(in super::super) fn add(&mut self, list: EarlierTests) {
        let Some(known) = self.runs.get_mut(&list.run).filter(|known| known.end == list.from) else { return };
        known.bytes += list.tests.iter().map(|test| test.item.len()).sum::<usize>();
        known.is_lost |= known.bytes > EARLIER_ITEM_BYTES_MAX;
        known.tests.extend(list.tests);
        if list.end > known.end {
            (known.end, known.stalled_ms) = (list.end, None);
        }
    }

    /// Makes the check urgent after several failures in a row. This worker may be broken, and would take all tests of the
    /// run before the coordinator hears of a failure. The limit grows, because the commit may be broken instead.
    pub(super) fn note_doubt(&mut self, run: u64, now_ms: u64) {
        let known = self.runs.entry(run).or_default();
        (known.streak, known.idle_ms) = (known.streak + 1, now_ms + CHECK_IDLE_MS);
        let most = URGENT_STREAK.saturating_pow(known.urgent_checks + 1);
        if known.streak >= most && known.urgent_until_ms.is_none() {
            known.urgent_checks += 1;
            known.urgent_until_ms = Some(now_ms + URGENT_WAIT_MS_MAX);
        }
    }

    pub(super) fn note_pass(&mut self, run: u64) {
        self.runs.entry(run).and_modify(|known| known.streak = 0);
    }

    /// Returns true if no other test of the run may begin before a shared check.
    pub(super) fn is_urgent(&self, run: u64) -> bool {
        self.runs.get(&run).is_some_and(|known| known.urgent_until_ms.is_some())
    }

    /// Notes that the coordinator lists no tests.
    pub(in super::super) fn give_up(&mut self) {
        self.runs.values_mut().for_each(|known| known.is_lost = true);
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.runs.remove(&run);
    }
}

impl Keeper {
    pub(super) fn repeats_other_workers(&self, run: u64) -> bool {
        self.has_other_workers(run) && self.checks_order(run)
    }

    /// Lets the check that a lost worker owed wait for the earlier tests. Its lease names only files that have passed.
    pub(in super::super) fn share_lost_check(&mut self, start: &mut Start) {
        if start.has_lost_check && self.repeats_other_workers(run_of(start)) {
            start.earlier_files.append(&mut start.files_elsewhere);
            self.check_death(start);
        }
    }

    /// Returns true if the shared check of this test must wait for the coordinator.
    pub(super) fn lacks_earlier_tests(&self, start: &Start) -> bool {
        let known = self.runners.earlier.runs.get(&run_of(start));
        self.repeats_other_workers(run_of(start)) && known.is_none_or(|known| known.lacks(index_of(start)))
    }

    /// Returns true if a shared check would probably be followed by other tests. Each further failure among those would
    /// repeat the earlier tests again.
    pub(super) fn expects_more_tests(&self, run: u64) -> bool {
        let is_idle = self.runners.earlier.runs.get(&run).is_some_and(|known| known.is_idle);
        self.repeats_other_workers(run) && !self.runners.drained.contains(&run) && !is_idle
    }

    /// Call when a runner gets this batch. Returns the tests that its check may repeat; `None` if it gets no list.
    pub(super) fn begin_check(&mut self, batch: &[Start]) -> Option<Vec<runner_protocol::EarlierTest>> {
        let first = batch.first().filter(|first| self.shares_check(first) == Some(true))?;
        let tests = self.listed_for(run_of(first), batch);
        self.runners.earlier.runs.entry(run_of(first)).and_modify(OfRun::end_urgency);
        tests
    }

    fn listed_for(&self, run: u64, batch: &[Start]) -> Option<Vec<runner_protocol::EarlierTest>> {
        let known = self.runners.earlier.runs.get(&run).filter(|known| !known.is_lost)?;
        let last = batch.iter().map(index_of).max()?;
        let describe = |test: &EarlierTest| runner_protocol::EarlierTest {
            item: test.item.clone(),
            index: test.index,
            whole_group: if self.stays_whole(run, test.group) { test.group } else { 0 },
            wall_us: (!test.ended_process).then_some(test.wall_us),
        };
        Some(known.tests.iter().take_while(|test| test.index <= last).map(describe).collect())
    }

    /// Asks for what the waiting checks lack, at intervals.
    pub(super) fn ask_for_earlier_tests(&mut self, now: Now) -> io::Result<()> {
        if self.runners.earlier.due_ms.is_some_and(|due_ms| now.monotonic_ms < due_ms) {
            return Ok(());
        }
        let shared = self.runners.doubtful.iter().filter(|(_, check)| check.shared);
        let mut runs: BTreeSet<u64> = shared.map(|((run, _), _)| *run).collect();
        runs.retain(|run| self.repeats_other_workers(*run));
        self.runners.earlier.due_ms = (!runs.is_empty()).then_some(now.monotonic_ms + EARLIER_ASK_MS);
        for run in runs {
            if let Some(request) = self.look_at_checks(run, now.monotonic_ms) {
                self.link.push(keeper_event::Kind::ListEarlier(request))?;
            }
        }
        Ok(())
    }

    fn look_at_checks(&mut self, run: u64, now_ms: u64) -> Option<ListEarlier> {
        let open = self.runners_of(run).flat_map(held_by).chain(self.runners.suites.tests_of(run));
        let first_open = open.map(index_of).min();
        // The list leaves out the tests that are open here, although another worker may still take them over.
        let can_ask = |start: &&Start| {
            let is_shared = run_of(start) == run && self.shares_check(start) == Some(true);
            is_shared && index_of(start) < first_open.unwrap_or(u32::MAX).min(EARLIER_TESTS_MAX + 1)
        };
        let last = self.queue.iter().filter(can_ask).map(|start| (index_of(start), start.token)).max();
        let new = || OfRun { idle_ms: now_ms + CHECK_IDLE_MS, ..OfRun::default() };
        let known = self.runners.earlier.runs.entry(run).or_insert_with(new);
        if first_open.is_some() {
            known.idle_ms = now_ms + CHECK_IDLE_MS;
        }
        known.is_idle = known.idle_ms <= now_ms;
        let Some((_, token)) = last.filter(|(index, _)| known.lacks(*index)) else {
            known.stalled_ms = None;
            return None;
        };
        let until_ms = *known.stalled_ms.get_or_insert(now_ms) + EARLIER_WAIT_MS_MAX;
        let skips_open = known.urgent_until_ms.unwrap_or(until_ms).min(until_ms) <= now_ms;
        if skips_open && now_ms < until_ms {
            known.skipped_from.get_or_insert(known.end);
        }
        Some(ListEarlier { token, from: known.end, skips_open })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(from: u32, end: u32, item_bytes: usize) -> EarlierTests {
        let tests = (from..end).map(|index| EarlierTest { item: "x".repeat(item_bytes), index, ..Default::default() });
        EarlierTests { run: 1, from, end, tests: tests.collect() }
    }

    fn after(lists: impl IntoIterator<Item = EarlierTests>) -> OfRun {
        let mut earlier = Earlier { runs: [(1, OfRun::default())].into(), due_ms: None };
        lists.into_iter().for_each(|list| earlier.add(list));
        earlier.runs.remove(&1).expect("it was there")
    }

    #[test]
    fn second_answer_adds_nothing() {
        let known = after([list(0, 2, 1), list(0, 3, 1), list(2, 4, 1)]);
        assert_eq!(known.tests.iter().map(|test| test.index).collect::<Vec<_>>(), [0, 1, 2, 3]);
        assert_eq!([3, 4, EARLIER_TESTS_MAX + 1].map(|index| known.lacks(index)), [false, true, false]);
    }

    #[test]
    fn only_failures_in_a_row_are_urgent() {
        let mut earlier = Earlier::default();
        for _ in 0..2 {
            earlier.note_pass(1);
            (1..URGENT_STREAK).for_each(|_| earlier.note_doubt(1, 0));
        }
        assert!(!earlier.is_urgent(1));
        earlier.note_doubt(1, 0);
        assert!(earlier.is_urgent(1) && !earlier.is_urgent(2));
    }

    #[test]
    fn later_check_asks_for_what_was_skipped() {
        let mut known = OfRun { skipped_from: Some(2), ..after([list(0, 2, 1), list(2, 9, 1)]) };
        known.end_urgency();
        assert_eq!((known.tests.len(), known.bytes, known.lacks(1), known.lacks(2)), (2, 2, false, true));
    }

    #[test]
    fn too_large_list_is_given_up() {
        let known = after([list(0, 1, EARLIER_ITEM_BYTES_MAX), list(1, 2, 1)]);
        assert!(known.is_lost && !known.lacks(9));
    }
}
