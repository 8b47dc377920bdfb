//! Groups that began in a process that is gone, usually on another worker. Runners repeat those tests before the rest.

use std::collections::BTreeMap;

use muster_frameworks::runner_protocol;
use muster_proto::v1::{EarlierTest, Start};

use super::super::state::Keeper;
use super::waiting::{index_of, run_of};

/// The tests to repeat, by run, group and index.
#[derive(Default)]
pub(super) struct MovedGroups(BTreeMap<(u64, u32), BTreeMap<u32, EarlierTest>>);

impl MovedGroups {
    /// Returns the tests to repeat before this one.
    pub(super) fn before(&self, start: &Start) -> Vec<runner_protocol::EarlierTest> {
        let tests = self.0.get(&(run_of(start), start.group)).into_iter();
        let describe = |test: &EarlierTest| runner_protocol::EarlierTest {
            item: test.item.clone(),
            index: test.index,
            whole_group: test.group,
            wall_us: Some(test.wall_us),
        };
        tests.flat_map(|tests| tests.range(..index_of(start))).map(|(_, test)| describe(test)).collect()
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.retain(|(of, _), _| *of != run);
    }
}

impl Keeper {
    /// Takes the names out of a lease. A local run keeps its data when it is resumed, so tests would add theirs twice.
    pub(in super::super) fn note_moved_group(&mut self, start: &mut Start) {
        let tests = std::mem::take(&mut start.group_before);
        if !tests.is_empty() && self.has_other_workers(run_of(start)) {
            let known = self.runners.moved_groups.0.entry((run_of(start), start.group)).or_default();
            known.extend(tests.into_iter().map(|test| (test.index, test)));
        }
    }
}
