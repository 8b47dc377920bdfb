//! A process that has loaded a suite and cannot be forked offers to run all its tests. This module weighs that offer.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::limits::WHOLE_GROUP_MIN;
use serde::Deserialize;

/// Frame that accepts an offer. Closing the connection declines it.
pub const ACCEPTANCE: &[u8] = b"\0\0\0\x11{\"type\":\"accept\"}";

/// Terms of an offer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Offer {
    /// Time that it took to load the suite. Each runner would need that again.
    pub load_ms: u64,
    /// Number of runners that the suite would get.
    pub slots: u32,
    /// Positions of the items that are marked to be skipped.
    pub skipped: BTreeSet<usize>,
}

/// A test that is going to run.
#[derive(Clone, Copy, Debug)]
pub struct Expected {
    /// Its group; 0 = none.
    pub group: u32,
    /// Its duration in earlier runs, if that is known.
    pub us: Option<u64>,
}

impl Offer {
    /// Returns true if several runners cannot save as much time as they need to load the suite. With `pinned`, no group
    /// is divided.
    pub fn is_quicker(&self, tests: &[Expected], pinned: bool) -> bool {
        let parts = indivisible_parts(tests, pinned);
        let known = || parts.iter().flatten().copied();
        let total = known().fold(0, u64::saturating_add);
        let saved_us = match parts.len() - known().count() {
            0 => total - known().fold(total / u64::from(self.slots.max(1)), u64::max),
            // At best, all other tests run beside the unknown part.
            1 => total,
            // Each of them could take minutes.
            _ => return false,
        };
        saved_us / 1_000 <= self.load_ms
    }
}

/// Returns the duration of each test or group that one runner must run alone.
fn indivisible_parts(tests: &[Expected], pinned: bool) -> Vec<Option<u64>> {
    let (mut single, mut groups) = (Vec::new(), BTreeMap::new());
    for test in tests {
        if test.group >= WHOLE_GROUP_MIN || (pinned && test.group > 0) {
            let sum = groups.entry(test.group).or_insert(Some(0u64));
            *sum = sum.zip(test.us).map(|(sum, us)| sum.saturating_add(us));
        } else {
            single.push(test.us);
        }
    }
    single.extend(groups.into_values());
    single
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLASS: u32 = WHOLE_GROUP_MIN + 1;

    /// Loading takes 2 s. Each test is a group and its seconds.
    fn is_quicker(slots: u32, tests: &[(u32, Option<u64>)], pinned: bool) -> bool {
        let test =
            |(group, seconds): &(u32, Option<u64>)| Expected { group: *group, us: seconds.map(|s| s * 1_000_000) };
        let offer = Offer { load_ms: 2_000, slots, ..Offer::default() };
        offer.is_quicker(&Vec::from_iter(tests.iter().map(test)), pinned)
    }

    #[test]
    fn more_slots_save_more() {
        assert!(is_quicker(2, &[(0, Some(1)); 4], false));
        assert!(!is_quicker(4, &[(0, Some(1)); 4], false));
        assert!(!is_quicker(2, &[(0, Some(1)); 5], false));
    }

    #[test]
    fn long_part_limits_what_slots_save() {
        assert!(is_quicker(8, &[(0, Some(60)), (0, Some(1))], false));
        assert!(is_quicker(8, &[(CLASS, Some(30)), (0, Some(1)), (CLASS, Some(30))], false));
        assert!(!is_quicker(8, &[(CLASS, Some(30)), (CLASS + 1, Some(30))], false));
    }

    #[test]
    fn only_one_part_may_be_unknown() {
        assert!(is_quicker(2, &[(CLASS, None), (CLASS, Some(9)), (CLASS, None), (0, Some(1))], false));
        assert!(!is_quicker(2, &[(0, None), (0, Some(3))], false));
        assert!(!is_quicker(2, &[(0, None), (0, None)], false));
    }

    #[test]
    fn group_of_a_fixture_counts_only_if_pinned() {
        assert!(!is_quicker(2, &[(1, None), (1, None)], false));
        assert!(is_quicker(2, &[(1, None), (1, None)], true));
        assert!(!is_quicker(2, &[(0, None), (0, None)], true));
    }

    #[test]
    fn acceptance_is_one_frame() {
        let (length, message) = ACCEPTANCE.split_first_chunk().expect("a length");
        assert_eq!(u32::from_be_bytes(*length) as usize, message.len());
    }
}
