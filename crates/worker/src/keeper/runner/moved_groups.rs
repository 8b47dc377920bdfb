//! Groups that began in a process that is gone, here or on another worker. Runners repeat those tests before the rest.

use std::collections::{BTreeMap, BTreeSet};

use muster_frameworks::runner_protocol;
use muster_proto::v1::{EarlierTest, Start};

use super::super::state::Keeper;
use super::process::Runner;
use super::waiting::{index_of, run_of};

/// Groups by run and number.
#[derive(Default)]
pub(super) struct MovedGroups {
    /// The tests that the coordinator has named, by index.
    named: BTreeMap<(u64, u32), BTreeMap<u32, EarlierTest>>,
    /// Those whose runner had to make way. The runners of this worker know their tests.
    cut: BTreeSet<(u64, u32)>,
}

impl MovedGroups {
    /// Returns the tests to repeat before this one. Of a group that `previous` in the same batch has begun, these are
    /// the tests between the two.
    pub(super) fn before(&self, start: &Start, previous: Option<&Start>) -> Vec<runner_protocol::EarlierTest> {
        let end = index_of(start);
        let from = previous.map_or(0, |previous| (index_of(previous) + 1).min(end));
        let tests = self.named.get(&(run_of(start), start.group)).into_iter();
        let describe = |test: &EarlierTest| runner_protocol::EarlierTest {
            item: test.item.clone(),
            index: test.index,
            whole_group: test.group,
            wall_us: Some(test.wall_us),
        };
        tests.flat_map(|tests| tests.range(from..end)).map(|(_, test)| describe(test)).collect()
    }

    pub(super) fn was_cut(&self, start: &Start) -> bool {
        self.cut.contains(&(run_of(start), start.group))
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.named.retain(|(of, _), _| *of != run);
        self.cut.retain(|(of, _)| *of != run);
    }
}

impl Keeper {
    /// Call when the slot's runner is to give way, as for a check that cannot wait for the end of its group.
    pub(super) fn note_cut(&mut self, slot: usize) {
        let runner = self.slots[slot].runner.as_ref().filter(|runner| self.must_go_on(runner));
        self.runners.moved_groups.cut.extend(runner.map(|runner| (runner.run, runner.group)));
    }

    /// Returns true if the runner has torn down its fixtures in the middle of its group, because no lease came. The
    /// rest would get new fixtures without the earlier tests, so it needs a new process. A retry has its own rules.
    pub(super) fn has_left_its_group(&self, runner: &Runner) -> bool {
        let Some(suite) = self.runners.suites.known.get(&runner.run).filter(|_| runner.told_drained) else {
            return false;
        };
        let next = self.following(runner).and_then(|place| suite.waiting.get(&place));
        let is_replaceable = !(self.is_whole(runner.run) || runner.has_database || suite.one_runner);
        is_replaceable && self.must_go_on(runner) && next.is_some_and(|next| next.last_failure.is_empty())
    }

    /// Takes the names out of a lease. A local run keeps its data when it is resumed, so tests would add theirs twice.
    pub(in super::super) fn note_moved_group(&mut self, start: &mut Start) {
        if self.program(start).is_some() {
            // The batch of this test repeats them.
            return;
        }
        let tests = std::mem::take(&mut start.group_before);
        if !tests.is_empty() && self.has_other_workers(run_of(start)) {
            let known = self.runners.moved_groups.named.entry((run_of(start), start.group)).or_default();
            known.extend(tests.into_iter().map(|test| (test.index, test)));
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskRef;

    use super::*;

    #[test]
    fn gap_in_a_batch_is_filled() {
        let named = (0..6).map(|index| (index, EarlierTest { index, ..EarlierTest::default() })).collect();
        let groups = MovedGroups { named: [((1, 7), named)].into(), ..MovedGroups::default() };
        let [second, fifth] =
            [1, 4].map(|index| Start { task: Some(TaskRef { run: 1, index }), group: 7, ..Start::default() });
        let before = |start, previous| Vec::from_iter(groups.before(start, previous).iter().map(|test| test.index));
        assert_eq!(before(&second, None), [0]);
        assert_eq!(before(&fifth, Some(&second)), [2, 3]);
        assert!(before(&second, Some(&fifth)).is_empty());
    }
}
