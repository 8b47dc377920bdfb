//! The waiting tests of a loaded suite, where its runners stand, and how long its tests take. Pure.

use std::collections::BTreeMap;

use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::Start;

use crate::limits::STRETCH_US;

/// Tests of a suite that no runner has yet, by their position in the listing. Tests of a group that stays whole follow
/// each other.
pub(super) type Waiting = BTreeMap<u64, Start>;

/// Returns the position of a test. `begin` is the first index of its group if that stays whole, otherwise its own.
pub(super) fn place_of(begin: u32, index: u32) -> u64 {
    u64::from(begin) << 32 | u64::from(index)
}

/// Returns the index of the test at this position.
pub(super) fn index_at(place: u64) -> u32 {
    place as u32
}

pub(super) fn begin_at(place: u64) -> u32 {
    (place >> 32) as u32
}

/// Returns a position behind this test and the rest of its whole group, and before all later tests.
pub(super) fn end_of_group(place: u64) -> u64 {
    place_of(begin_at(place), u32::MAX)
}

/// Position of a runner in its suite.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stand {
    /// Position of the last test that the runner got; `None` if the runner is new.
    pub(super) at: Option<u64>,
    /// Group of that test.
    pub(super) group: u32,
    /// True if it has not torn down what that group shares.
    pub(super) has_fixtures: bool,
    /// Duration of the first test of that group in this runner; 0 if it is unknown.
    pub(super) opening_us: u64,
    /// The part of it in which fixtures were set up, if that is known.
    pub(super) setup_us: Option<u64>,
    /// Time until the runner has finished the tests that it was given.
    pub(super) busy_us: u64,
    /// Index of a test that the runner will check after the earlier ones; 0 if there is none.
    pub(super) goal: u32,
    /// Lowest index of the tests that it has not ended, within the ordered part of the runner that asks.
    pub(super) first_held: Option<u32>,
    /// True if it must not pass a test that has not ended.
    pub(super) keeps_order: bool,
    /// True if it has taken a shared database before other tests needed it.
    pub(super) has_database: bool,
    /// The order counts from this position on. Earlier tests were still open when it took the database.
    pub(super) ordered_from: u64,
    /// Position of the rest of a group that it has left during its head start, and that need not wait for earlier tests.
    pub(super) returns_to: Option<u64>,
}

impl Stand {
    /// Returns true if the runner could go on to this test without another setup of its group.
    pub(super) fn is_set_up_for(&self, place: u64, start: &Start) -> bool {
        self.has_fixtures && self.group == start.group && self.at.is_some_and(|at| at < place)
    }
}

/// Known facts about the duration of tests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Pace {
    /// Average duration of the ended tests; 0 = none has ended.
    pub(super) average_us: u64,
    /// True if all groups stay whole, whatever their numbers.
    pub(super) groups_pinned: bool,
}

impl Pace {
    /// Returns the expected duration of a test. While nothing is known, two tests fill a batch.
    pub(super) fn of(&self, start: &Start) -> u64 {
        [start.expected_us, self.average_us].into_iter().find(|us| *us > 0).unwrap_or(STRETCH_US / 2)
    }

    /// Returns true if both tests belong to one group that is never divided.
    pub(super) fn together(&self, one: u32, other: u32) -> bool {
        one == other && one > 0 && (self.groups_pinned || one >= WHOLE_GROUP_MIN)
    }
}

pub(super) fn run_of(start: &Start) -> u64 {
    start.task.unwrap_or_default().run
}

pub(super) fn index_of(start: &Start) -> u32 {
    start.task.unwrap_or_default().index
}

/// Returns the part of a test's name that identifies its file.
pub(super) fn file_of(start: &Start) -> &str {
    // Quicker than a search for a string, which has to be prepared each time.
    let end = start.item.as_bytes().windows(2).position(|pair| pair == b"::");
    &start.item[..end.unwrap_or(start.item.len())]
}
