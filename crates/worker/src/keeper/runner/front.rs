//! The first unfinished tests of a suite. A runner that has a shared database or server gets only those. Pure.
//!
//! Any test may use the data of an earlier one. So that runner never passes a test, and the others make way for it.

use super::waiting::{Stand, Waiting, begin_at, end_of_group, index_at, place_of};

/// Returns the position of the waiting test that is listed first.
pub(super) fn first(waiting: &Waiting) -> Option<u64> {
    first_from(waiting, 0)
}

fn first_from(waiting: &Waiting, from: u64) -> Option<u64> {
    let free = heads(waiting, from).find(|place| !is_begun(*place));
    heads(waiting, from).take_while(|place| is_begun(*place)).chain(free).min_by_key(|place| index_at(*place))
}

/// Returns the first position that is not in the middle of a whole group.
pub(super) fn first_free(waiting: &Waiting) -> Option<u64> {
    heads(waiting, 0).find(|place| !is_begun(*place))
}

/// Returns the position of the first waiting test of each whole group, and of each other test.
fn heads(waiting: &Waiting, begin: u64) -> impl Iterator<Item = u64> {
    let from = |from: u64| waiting.range(from..).next().map(|(place, _)| *place);
    std::iter::successors(from(begin), move |place| from(end_of_group(*place)))
}

pub(super) fn is_begun(place: u64) -> bool {
    begin_at(place) != index_at(place)
}

/// After a recall, a runner may stand before the first test of a group, which it has not begun then.
fn continues_group(at: u64, next: u64) -> bool {
    (place_of(begin_at(next), begin_at(next))..next).contains(&at)
}

/// Returns the next test of a runner that keeps the order; `None` if another runner must end its tests first.
pub(super) fn in_order(waiting: &Waiting, own: Stand, others: &[Stand]) -> Option<u64> {
    let same_group = own.at.map(|at| at + 1).filter(|next| is_begun(*next) && waiting.contains_key(next));
    let same_group = same_group.or(own.returns_to);
    if same_group.is_some() && !own.has_database {
        // It has passed tests already, and those could disturb its class.
        return same_group;
    }
    let first = first_from(waiting, own.ordered_from)?;
    // The runner that stands closest before it goes on with its group.
    let has_group = |at: u64| continues_group(at, first) && own.at.is_none_or(|own| !(at..first).contains(&own));
    let is_earlier =
        |other: &Stand| other.at.is_some_and(has_group) || other.first_held.is_some_and(|held| held < index_at(first));
    (!others.iter().any(is_earlier)).then_some(first)
}

/// Returns true if a runner keeps the order, and no test before its part is waiting. Then the others make way for it.
pub(super) fn has_leader(waiting: &Waiting, others: &[Stand]) -> bool {
    others.iter().any(|other| other.keeps_order && first_free(waiting).is_none_or(|free| free >= other.ordered_from))
}

/// Returns true if the `next` test of a runner that stands `at` is left to the one that keeps the order.
pub(super) fn is_reserved(waiting: &Waiting, at: u64, next: u64) -> bool {
    let is_first = waiting.keys().next() == Some(&next);
    !continues_group(at, next) && (is_first || first_free(waiting).is_none_or(|free| next < free))
}

/// Returns the stands among which the free tests are divided. A runner that keeps the order counts as directly before
/// them. So other runners take over later parts, and no group that it has begun.
pub(super) fn stands(waiting: &Waiting, others: &[Stand]) -> Vec<Stand> {
    let front = Some(first_free(waiting).unwrap_or(u64::MAX).saturating_sub(1));
    let moved = others.iter().map(|other| if other.keeps_order { Stand { at: front, ..*other } } else { *other });
    moved.filter(|other| other.at >= front).collect()
}

#[cfg(test)]
mod tests {
    use muster_proto::limits::WHOLE_GROUP_MIN;
    use muster_proto::v1::Start;

    use super::super::stretch;
    use super::super::waiting::Pace;
    use super::*;

    /// Each test is the first index of its whole group, and its own index.
    fn suite(tests: impl IntoIterator<Item = (u32, u32)>) -> Waiting {
        let test = |(begin, index)| {
            (place_of(begin, index), Start { expected_us: 5_000, group: WHOLE_GROUP_MIN + begin, ..Start::default() })
        };
        tests.into_iter().map(test).collect()
    }

    fn single(indexes: impl Iterator<Item = u32>) -> impl Iterator<Item = (u32, u32)> {
        indexes.map(|index| (index, index))
    }

    fn idle(begin: u32, index: u32) -> Stand {
        Stand { at: Some(place_of(begin, index)), group: WHOLE_GROUP_MIN + begin, ..Stand::default() }
    }

    fn busy(begin: u32, index: u32) -> Stand {
        Stand { first_held: Some(index), busy_us: 5_000, ..idle(begin, index) }
    }

    fn keeping(stand: Stand) -> Stand {
        Stand { keeps_order: true, has_database: true, ..stand }
    }

    fn next(waiting: &Waiting, own: Stand, others: &[Stand]) -> Vec<u32> {
        stretch::next(waiting, own, others, Pace::default()).into_iter().map(index_at).collect()
    }

    #[test]
    fn runner_with_the_database_passes_no_test() {
        let (waiting, own) = (suite(single(51..100)), keeping(idle(9, 9)));
        assert!(next(&waiting, own, &[busy(50, 50)]).is_empty());
        let recalled = Stand { at: Some(place_of(51, 51) - 1), ..own };
        assert!(next(&waiting, recalled, &[busy(50, 50)]).is_empty());
        assert_eq!(next(&waiting, own, &[busy(200, 200)]), [51, 52, 53, 54]);
        assert_eq!(next(&suite(single([3, 4, 6].into_iter())), own, &[busy(5, 5)]), [3, 4]);
    }

    #[test]
    fn earlier_tests_run_beside_an_ordered_part() {
        let waiting = suite(single((5..40).chain(51..60).chain(71..100)));
        let own = Stand { ordered_from: place_of(50, 0), ..keeping(idle(50, 50)) };
        // What lies before its part does not count as held.
        let earlier = Stand { first_held: None, ..busy(4, 4) };
        assert_eq!(next(&waiting, own, &[earlier]), [51, 52, 53, 54]);
        assert_eq!(next(&waiting, busy(4, 4), &[own]), [5, 6, 7, 8]);

        let (waiting, own) = (suite(single((5..40).chain(71..100))), Stand { at: Some(place_of(69, 69)), ..own });
        assert!(next(&waiting, own, &[earlier, busy(70, 70)]).is_empty());
        assert!(next(&suite(single(5..40)), own, &[earlier]).is_empty());
    }

    #[test]
    fn other_runner_makes_way_when_it_is_reached() {
        let owner = [keeping(busy(9, 9))];
        assert_eq!(next(&suite(single((10..20).chain(51..100))), busy(50, 50), &owner)[0], 51);
        assert_eq!(next(&suite(single(51..100)), busy(50, 50), &owner)[0], 75);
    }

    #[test]
    fn whole_group_stays_with_the_runner_that_began_it() {
        let (waiting, owner) = (suite([(5, 7), (5, 8), (9, 9)]), keeping(idle(4, 4)));
        assert!(next(&waiting, owner, &[idle(5, 6)]).is_empty());
        assert_eq!(next(&waiting, idle(5, 6), &[owner]), [7, 8]);
        assert_eq!(next(&waiting, owner, &[]), [7, 8, 9], "that runner has ended");
    }

    #[test]
    fn group_of_several_files_passes_no_file() {
        let mut waiting = suite([(0, 1), (0, 4), (0, 5), (2, 2), (3, 3)]);
        assert_eq!(next(&waiting, keeping(busy(0, 0)), &[]), [1]);
        waiting.remove(&place_of(0, 1));
        assert_eq!(next(&waiting, keeping(busy(0, 1)), &[]), [2, 3]);
        assert_eq!(next(&waiting, keeping(busy(0, 3)), &[]), [2, 3], "after a recall");
        waiting.retain(|place, _| begin_at(*place) == 0);
        assert!(next(&waiting, Stand::default(), &[keeping(busy(3, 3))]).is_empty());
        assert_eq!(next(&waiting, keeping(busy(3, 3)), &[]), [4, 5]);
    }

    #[test]
    fn some_idle_runner_always_gets_a_test() {
        let tests = [(0, 0), (0, 1), (0, 4), (2, 2), (2, 3), (5, 5)];
        // A recall leaves a runner directly before a test.
        let places = tests.map(|(begin, index)| place_of(begin, index));
        let ats: Vec<u64> = places.into_iter().flat_map(|place| [place, place.saturating_sub(1)]).collect();
        let stand = |at: u64| Stand { at: Some(at), ..idle(begin_at(at), 0) };
        for chosen in 1..1 << tests.len() {
            let waiting = suite((0..tests.len()).filter(|bit| chosen >> bit & 1 == 1).map(|bit| tests[bit]));
            for (one, other) in ats.iter().flat_map(|one| ats.iter().map(move |other| (stand(*one), stand(*other)))) {
                for (one, other) in [(keeping(one), other), (keeping(one), keeping(other))] {
                    let is_stuck = next(&waiting, one, &[other]).is_empty() && next(&waiting, other, &[one]).is_empty();
                    assert!(!is_stuck, "{:x?} {one:x?} {other:x?}", waiting.keys());
                }
            }
        }
    }

    #[test]
    fn last_runner_ends_its_class_before_it_goes_back() {
        let last = Stand { keeps_order: true, ..busy(5, 6) };
        assert_eq!(next(&suite([(1, 1), (5, 7)]), last, &[]), [7]);
        assert_eq!(next(&suite([(1, 1), (5, 8)]), last, &[]), [1]);
    }
}
