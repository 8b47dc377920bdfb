//! The tests of each suite that wait on this worker, and what is known about their durations.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::v1::Start;

use super::process::Opening;
use super::waiting::{Waiting, file_of, index_at, place_of};
use crate::limits::GAP_WAIT_MS_MAX;

/// Weight of the history in the average duration of a suite's tests.
const AVERAGE_WEIGHT: u64 = 7;

/// The tests of one run that wait here for a runner.
#[derive(Default)]
pub(super) struct Suite {
    pub(super) waiting: Waiting,
    /// Moving average of the durations of ended tests, except those that set up a group; 0 if there is none.
    pub(super) average_us: u64,
    /// True if the tests share something that can exist only once on this machine.
    pub(super) one_runner: bool,
    /// The groups that stay whole, by their numbers.
    groups: BTreeMap<u32, WholeGroup>,
    /// The first index of each of them within which other tests are listed.
    pub(super) interleaved: BTreeSet<u32>,
    /// The latest test with which a runner has begun a group.
    opening: Opening,
    /// Number of runners that were made for the suite.
    pub(super) runners: usize,
    /// Time until which no runner gets its tests, on the monotonic clock.
    paused_until_ms: Option<u64>,
    /// Time until which the only process waits for a test that has no lease yet.
    gap_until_ms: Option<u64>,
    /// True once such a wait was in vain.
    skips_gaps: bool,
    pub(super) head_start: Option<HeadStart>,
}

/// The time in which the first runner of a suite is the only one that gets tests.
#[derive(Clone, Copy)]
pub(super) struct HeadStart {
    /// Id of that runner.
    pub(super) runner: u64,
    /// The time in which it must be able to end all tests.
    pub(super) total_ms: u64,
    /// Time of its first test, on the monotonic clock.
    pub(super) began_ms: Option<u64>,
    /// True once other runners get tests. The first one still ends a group that it has left open.
    pub(super) is_over: bool,
}

struct WholeGroup {
    /// Index of its first test.
    begin: u32,
    /// Highest index so far.
    last: u32,
    /// The file of its tests; `None` if they are in several.
    file: Option<String>,
}

impl Suite {
    /// Returns a test's position. If its group stays whole, the test follows the others of the group.
    pub(super) fn place(&mut self, start: &Start, whole: bool) -> u64 {
        let index = start.task.unwrap_or_default().index;
        let mut begin = index;
        if whole {
            let new = || WholeGroup { begin, last: index, file: Some(file_of(start).to_owned()) };
            let group = self.groups.entry(start.group).or_insert_with(new);
            group.file.take_if(|file| file != file_of(start));
            self.interleaved.extend((index.saturating_sub(group.last) > 1).then_some(group.begin));
            (begin, group.last) = (group.begin, group.last.max(index));
        }
        place_of(begin, index)
    }

    /// Returns true if a runner that stands `at` a test of this group has run later tests than the one at `next`. A group
    /// of several files passes the files between them. Classes that interleave do not count: each would cost a process.
    pub(super) fn goes_back(&self, at: u64, group: u32, next: u64) -> bool {
        let has_files = || self.groups.get(&group).is_some_and(|group| group.file.is_none());
        next <= at || (index_at(next) < index_at(at) && has_files())
    }

    /// Ends the `next` tests of a runner that stands `at` before the first one that is missing. A test with a lock gets
    /// its lease only after the previous one has ended. `waits_at_ms` is the time if the runner is waiting.
    pub(super) fn cut_at_gap(&mut self, next: &mut Vec<u64>, at: Option<u64>, waits_at_ms: Option<u64>) {
        let first = at.map_or(0, |at| index_at(at).wrapping_add(1));
        if self.skips_gaps || next.first().is_none_or(|place| index_at(*place) < first) {
            return;
        }
        next.truncate(next.iter().zip(first..).take_while(|(place, index)| index_at(**place) == *index).count());
        let until_ms = self.gap_until_ms.or_else(|| waits_at_ms.map(|now_ms| now_ms + GAP_WAIT_MS_MAX));
        self.gap_until_ms = until_ms.filter(|_| next.is_empty());
    }
}

/// All suites, by run key.
#[derive(Default)]
pub(in super::super) struct Suites {
    pub(super) known: BTreeMap<u64, Suite>,
    /// Run and place of each waiting test, by its token.
    pub(super) places: BTreeMap<u64, (u64, u64)>,
}

impl Suites {
    pub(super) fn add(&mut self, start: Start, place: u64) {
        let run = start.task.unwrap_or_default().run;
        self.places.insert(start.token, (run, place));
        self.known.entry(run).or_default().waiting.insert(place, start);
    }

    pub(in super::super) fn take(&mut self, token: u64) -> Option<Start> {
        let (run, place) = self.places.remove(&token)?;
        self.known.get_mut(&run)?.waiting.remove(&place)
    }

    /// Returns the first index of a test's group if that stays whole, otherwise the test's own.
    pub(super) fn begin_of(&self, start: &Start) -> u32 {
        let task = start.task.unwrap_or_default();
        self.known
            .get(&task.run)
            .and_then(|suite| suite.groups.get(&start.group))
            .map_or(task.index, |group| group.begin)
    }

    pub(super) fn waiting(&self) -> usize {
        self.places.len()
    }

    pub(super) fn waiting_of(&self, run: u64) -> usize {
        self.known.get(&run).map_or(0, |suite| suite.waiting.len())
    }

    /// Returns the waiting tests of a run.
    pub(super) fn tests_of(&self, run: u64) -> impl Iterator<Item = &Start> {
        self.known.get(&run).into_iter().flat_map(|suite| suite.waiting.values())
    }

    pub(super) fn take_run(&mut self, run: u64) -> Vec<Start> {
        let waiting = self.known.get_mut(&run).map(|suite| std::mem::take(&mut suite.waiting)).unwrap_or_default();
        for start in waiting.values() {
            self.places.remove(&start.token);
        }
        waiting.into_values().collect()
    }

    pub(super) fn take_all(&mut self) -> Vec<Start> {
        self.places.clear();
        self.known.values_mut().flat_map(|suite| std::mem::take(&mut suite.waiting).into_values()).collect()
    }

    /// Forgets a run that gets no more tests.
    pub(super) fn forget(&mut self, run: u64) {
        if self.waiting_of(run) == 0 {
            self.known.remove(&run);
        }
    }

    pub(super) fn limit_to_one_runner(&mut self, run: u64) {
        self.known.entry(run).or_default().one_runner = true;
    }

    /// Keeps the waiting tests of a run from all runners until that time.
    pub(super) fn pause(&mut self, run: u64, until_ms: u64) {
        self.known.entry(run).and_modify(|suite| suite.paused_until_ms = Some(until_ms));
    }

    pub(super) fn is_paused(&self, run: u64) -> bool {
        self.known.get(&run).is_some_and(|suite| suite.paused_until_ms.is_some())
    }

    pub(super) fn pauses_end_ms(&self) -> impl Iterator<Item = u64> {
        self.known.values().flat_map(|suite| [suite.paused_until_ms, suite.gap_until_ms]).flatten()
    }

    pub(super) fn end_pauses(&mut self, now_ms: u64) {
        for suite in self.known.values_mut() {
            suite.paused_until_ms.take_if(|until_ms| *until_ms <= now_ms);
            suite.skips_gaps |= suite.gap_until_ms.take_if(|until_ms| *until_ms <= now_ms).is_some();
        }
    }

    pub(super) fn count_runner(&mut self, run: u64) {
        self.known.entry(run).or_default().runners += 1;
    }

    /// Returns the expected duration of a test with which a runner begins its group.
    pub(super) fn opening_us(&self, start: &Start) -> u64 {
        let latest = self.known.get(&start.task.unwrap_or_default().run).map(|suite| suite.opening);
        // In history, only the test that began the group has the time of the setup.
        let latest = latest.filter(|latest| start.expected_us == 0 || latest.group == start.group);
        start.expected_us.max(latest.map_or(0, |latest| latest.us))
    }

    pub(super) fn observe_opening(&mut self, run: u64, opening: Opening) {
        self.known.entry(run).and_modify(|suite| suite.opening = opening);
    }

    /// Records the duration of a test of the run.
    pub(super) fn observe(&mut self, run: u64, wall_us: u64) {
        let Some(suite) = self.known.get_mut(&run) else { return };
        suite.average_us = match suite.average_us {
            0 => wall_us.max(1),
            average => ((average * AVERAGE_WEIGHT + wall_us) / (AVERAGE_WEIGHT + 1)).max(1),
        };
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskRef;

    use super::*;

    #[test]
    fn only_a_group_of_several_files_passes_tests() {
        let goes_back = |last: &str, next| {
            let mut suite = Suite::default();
            let [_, at, next] = [(0, "a.py::t", 7), (2, last, 7), (next, "b.py::t", 0)].map(|(index, item, group)| {
                let start = Start { task: Some(TaskRef::at(1, index)), item: item.into(), group, ..Start::default() };
                suite.place(&start, group > 0)
            });
            suite.goes_back(at, 7, next)
        };
        assert_eq!([goes_back("c.py::t", 1), goes_back("c.py::t", 3), goes_back("a.py::u", 1)], [true, false, false]);
    }

    #[test]
    fn gaps_are_awaited_until_one_stays_open() {
        let mut suites = Suites::default();
        let mut next = |mut places: Vec<u64>, at, now_ms| {
            suites.end_pauses(now_ms);
            suites.known.entry(1).or_default().cut_at_gap(&mut places, at, Some(now_ms));
            places
        };
        assert_eq!(next(vec![0, 2], None, 0), [0]);
        assert!(next(vec![2], Some(0), 0).is_empty());
        assert_eq!(next(vec![1, 2, 4], Some(0), 1), [1, 2]);
        assert!(next(vec![4, 6], Some(2), GAP_WAIT_MS_MAX).is_empty());
        assert_eq!(next(vec![4, 6], Some(2), 2 * GAP_WAIT_MS_MAX), [4, 6]);
    }
}
