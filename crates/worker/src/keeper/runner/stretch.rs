//! Chooses the next tests of a loaded suite for a runner. Pure.
//!
//! A runner executes the suite in the listed order, as the framework itself does. A runner that is new, or that reaches
//! tests another runner has begun, takes over part of the largest remaining stretch. The part is chosen so that both
//! runners finish at the same time. So no runner waits, and there are few cuts. A long test or class that would end
//! after all others begins a part. Going back in the list costs a new process, so parts that lie ahead are preferred.

use std::ops::Bound::{Excluded, Unbounded};

use super::front;
use super::gap::Gap;
use super::waiting::{Pace, Stand, Waiting, end_of_group, index_at};
use crate::limits::{
    STRETCH_AHEAD_FACTOR, STRETCH_RENEWAL_US, STRETCH_TESTS_MAX, STRETCH_UNKNOWN_TESTS_MAX, STRETCH_US,
};

/// Returns the positions of the next tests for a runner that stands at `own`. `others` are the other runners of the
/// suite.
pub(super) fn next(waiting: &Waiting, own: Stand, others: &[Stand], pace: Pace) -> Vec<u64> {
    let from = match own.keeps_order {
        true => front::in_order(waiting, own, others),
        false => going_on(waiting, own, others).or_else(|| taking_over(u64::MAX, waiting, own, others, pace)),
    };
    let Some(from) = from else { return Vec::new() };
    let mut places = batch(waiting, from, others, pace);
    if own.keeps_order {
        let listed = places.iter().zip(index_at(from)..).take_while(|(place, index)| index_at(**place) == *index);
        places.truncate(listed.count());
    } else if front::has_leader(waiting, others) && front::first_free(waiting).is_none_or(|free| from < free) {
        places.retain(|place| *place < end_of_group(from));
    }
    places
}

/// Returns tests before the position `end` that the runner can take over, wherever it stands.
pub(super) fn earlier(end: u64, waiting: &Waiting, own: Stand, others: &[Stand], pace: Pace) -> Vec<u64> {
    if own.keeps_order || front::has_leader(waiting, others) {
        return Vec::new();
    }
    let others: Vec<Stand> = others.iter().filter(|other| other.at < Some(end)).copied().collect();
    let from = taking_over(end, waiting, own, &others, pace);
    let places = from.map_or_else(Vec::new, |from| batch(waiting, from, &others, pace));
    places.into_iter().take_while(|place| *place < end).collect()
}

/// Returns true if the waiting tests can be divided among `count` runners.
pub(super) fn has_parts(waiting: &Waiting, pace: Pace, count: usize) -> bool {
    let groups = waiting.values().map(|start| start.group);
    let mut last = None;
    let parts = groups.filter(|group| !pace.together(last.replace(*group).unwrap_or(0), *group));
    parts.take(count).count() == count
}

/// Returns true if the `others` will finish all waiting tests before a new process could help.
pub(super) fn is_nearly_done(waiting: &Waiting, others: &[Stand], pace: Pace) -> bool {
    // An idle owner may need a new process itself, and then both would wait.
    let ends_soon =
        |gap: &Gap| gap.owner.is_some_and(|owner| owner.busy_us > 0 && owner.busy_us + gap.us < STRETCH_RENEWAL_US);
    Gap::all(waiting, others, pace).iter().all(ends_soon)
}

/// Returns the next test after the runner's last one, unless another runner has begun there.
fn going_on(waiting: &Waiting, own: Stand, others: &[Stand]) -> Option<u64> {
    let at = own.at?;
    let (next, _) = waiting.range((Excluded(at), Unbounded)).next()?;
    let is_anothers = others.iter().filter_map(|other| other.at).any(|other| at < other && other < *next);
    let is_reserved = front::has_leader(waiting, others) && front::is_reserved(waiting, at, *next);
    (!is_anothers && !is_reserved).then_some(*next)
}

/// Returns the first test of the best part of a gap to take over, among the tests before `end`.
fn taking_over(end: u64, waiting: &Waiting, own: Stand, others: &[Stand], pace: Pace) -> Option<u64> {
    let last = others.iter().filter_map(|other| other.at).max();
    // Runners that have no test yet will divide the part again.
    let parts = 2 + others.iter().filter(|other| other.at.is_none()).count() as u64;
    let gaps = Gap::before(end, waiting, own, others, pace);
    let part = |gap: &Gap| gap.part(parts, parts == 2 && gap.owner.is_some_and(|owner| owner.at == last));
    let worth = |us: u64, from: u64| if Some(from) > own.at { us * STRETCH_AHEAD_FACTOR } else { us };
    let (_, from) = gaps.iter().filter_map(part).max_by_key(|(us, from)| (worth(*us, *from), u64::MAX - from))?;
    if last.is_none() {
        // The first runner keeps the listed order, so its failures need no check.
        return Some(from);
    }
    let all_us: u64 = gaps.iter().map(|gap| gap.us).chain(others.iter().map(|other| other.busy_us)).sum();
    let share_us = all_us / (others.len() as u64 + 1);
    let longest_late = |taken: u64| {
        let late = gaps.iter().flat_map(|gap| gap.late_blocks(share_us, taken));
        late.max_by_key(|(us, from)| (*us, u64::MAX - from))
    };
    // A cut at that block must not make a longer one late.
    let late = longest_late(from).filter(|(us, cut)| longest_late(*cut).is_none_or(|(other_us, _)| other_us <= *us));
    Some(late.map_or(from, |(_, cut)| cut))
}

/// Returns the tests from that position on that are handed over at once. They are few, so that the rest can still be
/// divided. They are in the listed order, because an earlier test may need a new process.
fn batch(waiting: &Waiting, from: u64, others: &[Stand], pace: Pace) -> Vec<u64> {
    let until = others.iter().filter_map(|other| other.at).filter(|at| *at > from).min().unwrap_or(u64::MAX);
    let (mut taken, mut taken_us) = (Vec::new(), 0);
    for (index, start) in waiting.range(from..until) {
        let most = if start.expected_us > 0 { STRETCH_TESTS_MAX } else { STRETCH_UNKNOWN_TESTS_MAX };
        let us = pace.of(start);
        let is_full = taken.len() >= most || taken_us + us > STRETCH_US;
        if taken.last().is_some_and(|last| is_full || index_at(*index) < index_at(*last)) {
            break;
        }
        taken.push(*index);
        taken_us += us;
    }
    taken
}

#[cfg(test)]
mod tests {
    use muster_proto::limits::WHOLE_GROUP_MIN;
    use muster_proto::v1::Start;

    use super::*;
    use crate::limits::CATCH_UP_US_MAX;

    const KNOWN: Pace = Pace { average_us: 1_000, groups_pinned: false };

    fn suite(tests: &[(u64, u64, u32)]) -> Waiting {
        let test = |(index, expected_us, group): &(u64, u64, u32)| {
            (*index, Start { expected_us: *expected_us, group: *group, ..Default::default() })
        };
        tests.iter().map(test).collect()
    }

    fn even(count: u64, group: impl Fn(u64) -> u32) -> Waiting {
        suite(&(0..count).map(|index| (index, 1_000, group(index))).collect::<Vec<_>>())
    }

    fn at(at: u64, busy_us: u64) -> Stand {
        Stand { at: Some(at), busy_us, ..Stand::default() }
    }

    fn first(waiting: &Waiting, own: Stand, others: &[Stand]) -> Option<u64> {
        next(waiting, own, others, KNOWN).first().copied()
    }

    #[test]
    fn runner_goes_on_in_the_listed_order() {
        let waiting = even(100, |_| 0);
        assert_eq!(first(&waiting, Stand::default(), &[]), Some(0));
        assert_eq!(first(&waiting, at(4, 0), &[at(50, 0)]), Some(5));
    }

    #[test]
    fn second_runner_starts_near_the_middle() {
        assert_eq!(first(&even(100, |_| 0), Stand::default(), &[at(0, 0)]), Some(44));
        let long_last = suite(&[(0, 1_000, 0), (1, 1_000, 0), (2, 1_000, 0), (3, 90_000, 0)]);
        assert_eq!(first(&long_last, Stand::default(), &[at(0, 0)]), Some(3));
    }

    /// 100 tests of 20 ms, but these take `long_us` each and belong to `group`.
    fn with_long(long: std::ops::Range<u64>, long_us: u64, group: u32) -> Waiting {
        let test = |index| if long.contains(&index) { (index, long_us, group) } else { (index, 20_000, 0) };
        suite(&(1..100).map(test).collect::<Vec<_>>())
    }

    #[test]
    fn long_test_or_class_does_not_end_last() {
        let (new, begun) = (Stand::default(), [at(0, 20_000)]);
        assert_eq!(first(&with_long(45..46, 1_500_000, 0), new, &begun), Some(45));
        assert_eq!(first(&with_long(40..50, 150_000, WHOLE_GROUP_MIN), new, &begun), Some(40));
        let coming = [at(0, 20_000), new, new, new];
        assert_eq!(first(&with_long(90..91, 600_000, 0), new, &coming), Some(90));
    }

    #[test]
    fn late_test_does_not_displace_a_longer_one() {
        let waiting = suite(&[(1, 2_000_000, 0), (2, 3_000_000, 0), (4, 4_000_000, 0)]);
        let others = [at(0, 1_000_000), at(3, 4_000_000), at(5, 4_000_000)];
        assert_eq!(first(&waiting, Stand::default(), &others), Some(4));
    }

    #[test]
    fn long_test_that_ends_in_time_is_no_cut() {
        let (new, begun) = (Stand::default(), [at(0, 20_000)]);
        assert_eq!(first(&with_long(5..6, 500_000, 0), new, &begun), Some(30));
        assert_eq!(first(&with_long(70..71, 500_000, 0), new, &begun), Some(54));
        assert_eq!(first(&with_long(90..91, 9_000_000, 0), new, &[new]), Some(1), "the first runner");
    }

    #[test]
    fn new_runners_get_equal_parts() {
        let coming = Stand::default();
        assert_eq!(first(&even(120, |_| 0), coming, &[at(0, 0), coming, coming, coming, coming]), Some(21));
    }

    #[test]
    fn runner_takes_over_the_larger_part() {
        let mut waiting = even(100, |_| 0);
        waiting.retain(|index, _| (60..100).contains(index));
        assert_eq!(first(&waiting, at(49, 0), &[at(59, 0)]), Some(77));
    }

    #[test]
    fn runner_goes_back_only_for_much_more_work() {
        let others = [at(0, 0), at(89, 0)];
        let mut waiting = even(100, |_| 0);
        waiting.retain(|index, _| !(60..90).contains(index) && *index > 0);
        assert_eq!(first(&waiting, at(70, 0), &others), Some(30));
        waiting.retain(|index, _| !(20..60).contains(index));
        assert_eq!(first(&waiting, at(70, 0), &others), Some(95));
    }

    #[test]
    fn last_quick_tests_get_no_new_process() {
        let is_done = |last_us, owner| is_nearly_done(&suite(&[(5, 1_000, 0), (6, last_us, 0)]), &[owner], KNOWN);
        assert!(is_done(1_000, at(4, 1_000)));
        assert!(!is_done(STRETCH_RENEWAL_US, at(4, 1_000)), "a waiting test is long");
        assert!(!is_done(1_000, at(4, STRETCH_RENEWAL_US)), "the running test is long");
        assert!(!is_done(1_000, at(7, 1_000)), "no runner reaches them");
        assert!(!is_done(1_000, at(4, 0)), "their runner is idle");
    }

    #[test]
    fn runner_keeps_the_tests_before_its_check() {
        let checking = [Stand { goal: 200, ..at(0, 0) }];
        let mut waiting = even(100, |_| 0);
        waiting.remove(&0);
        assert_eq!(first(&waiting, at(300, 0), &checking), None);
        waiting.values_mut().for_each(|start| start.expected_us = CATCH_UP_US_MAX / 10);
        assert!(first(&waiting, at(300, 0), &checking).is_some(), "too long to leave a slot idle");
    }

    #[test]
    fn later_runner_takes_over_earlier_tests() {
        let mut waiting = even(1_000, |_| 0);
        waiting.retain(|index, _| ![0, 100, 500].contains(index));
        let first = |waiting: &Waiting, owner| earlier(100, waiting, at(100, 0), &[owner, at(500, 0)], KNOWN);
        assert_eq!(first(&waiting, at(0, 0)).first(), Some(&44));
        assert!(first(&waiting, Stand { goal: 100, ..at(0, 0) }).is_empty(), "their runner would repeat them");
        waiting.retain(|index, _| *index >= 98);
        assert_eq!(first(&waiting, at(97, 60_000)), [98, 99]);
    }

    #[test]
    fn busy_runner_gives_up_all_tests() {
        let waiting = suite(&[(5, 1_000, 0), (6, 1_000, 0)]);
        assert_eq!(first(&waiting, Stand::default(), &[at(4, 60_000)]), Some(5));
    }

    #[test]
    fn cheap_cut_falls_between_groups() {
        assert_eq!(first(&even(100, |index| 1 + u32::from(index >= 45)), Stand::default(), &[at(0, 0)]), Some(45));
        assert_eq!(first(&even(100, |_| 1), Stand::default(), &[at(0, 0)]), Some(44), "one that is large is divided");
    }

    #[test]
    fn slow_setup_is_repeated_only_for_enough_work() {
        let mut waiting = even(100, |_| 1);
        waiting.remove(&0);
        let owner = |opening_us| [Stand { group: 1, opening_us, ..at(0, 0) }];
        assert_eq!(first(&waiting, Stand::default(), &owner(800_000)), None);
        assert!(first(&waiting, Stand::default(), &owner(20_000)).is_some());
        let slow_test = owner(800_000).map(|owner| Stand { setup_us: Some(20_000), ..owner });
        assert!(first(&waiting, Stand::default(), &slow_test).is_some());
    }

    #[test]
    fn runner_with_the_fixtures_needs_no_setup() {
        let mut waiting = even(100, |_| 1);
        waiting.retain(|index, _| *index > 50);
        let owner = [Stand { group: 1, opening_us: 800_000, ..at(50, 0) }];
        let own = |place, has_fixtures| Stand { group: 1, has_fixtures, ..at(place, 0) };
        assert_eq!(first(&waiting, own(20, true), &owner), Some(72));
        assert_eq!(first(&waiting, own(20, false), &owner), None);
        assert_eq!(first(&waiting, own(120, true), &owner), None, "it would get a new process");
    }

    #[test]
    fn cheap_cut_falls_between_files() {
        let mut waiting = even(100, |_| 0);
        waiting.iter_mut().for_each(|(index, start)| start.item = format!("{}.py::t", *index >= 42));
        assert_eq!(first(&waiting, Stand::default(), &[at(0, 0)]), Some(42));
    }

    #[test]
    fn whole_groups_are_never_divided() {
        let whole = |index| WHOLE_GROUP_MIN + u32::from(index >= 90);
        let begun = Stand { group: WHOLE_GROUP_MIN, ..at(0, 0) };
        let mut waiting = even(100, whole);
        waiting.remove(&0);
        assert_eq!(first(&waiting, Stand::default(), &[begun]), Some(90));
        waiting.retain(|index, _| *index < 90);
        assert_eq!(first(&waiting, Stand::default(), &[begun]), None);
        let pinned = Pace { groups_pinned: true, ..KNOWN };
        let (mut waiting, begun) = (even(10, |_| 7), Stand { group: 7, ..at(0, 0) });
        waiting.remove(&0);
        assert_eq!(next(&waiting, Stand::default(), &[begun], pinned), Vec::<u64>::new());
    }

    #[test]
    fn batch_ends_before_an_earlier_test() {
        let waiting = suite(&[(0, 1_000, WHOLE_GROUP_MIN), (2, 1_000, WHOLE_GROUP_MIN), (1 << 32 | 1, 1_000, 0)]);
        assert_eq!(next(&waiting, Stand::default(), &[], KNOWN), [0, 2]);
    }

    #[test]
    fn returned_tests_go_to_a_free_runner() {
        let waiting = suite(&[(2, 1_000, 0)]);
        assert_eq!(first(&waiting, at(80, 0), &[at(90, 0)]), Some(2));
    }

    #[test]
    fn unknown_lengths_give_small_batches() {
        let waiting = suite(&(0..100).map(|index| (index, 0, 0)).collect::<Vec<_>>());
        assert_eq!(next(&waiting, Stand::default(), &[], Pace::default()), [0, 1]);
        assert_eq!(next(&waiting, Stand::default(), &[], KNOWN).len(), STRETCH_UNKNOWN_TESTS_MAX);
        let long = suite(&[(0, 9_000_000, 0), (1, 9_000_000, 0)]);
        assert_eq!(next(&long, Stand::default(), &[], KNOWN), [0]);
    }
}
