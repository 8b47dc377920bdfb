//! Chooses the next waiting test for a runner. Pure.

use std::collections::{BTreeSet, VecDeque};

use muster_frameworks::adapter::Dialect;
use muster_frameworks::programs;
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::{Start, TestProgram};

use super::super::needs::Needs;
use crate::limits::RUNNER_BATCH_US_MIN;

/// A runner that asks for tests.
pub(super) struct Asking<'a> {
    pub(super) run: u64,
    /// Slots and GPUs of the runner. Its tests need exactly these.
    pub(super) needs: Needs,
    /// Group of the runner's last test; 0 = none.
    pub(super) group: u32,
    /// True if more tests of its group are on the way.
    pub(super) stays: bool,
    /// Groups that are pinned to this runner.
    pub(super) begun: &'a BTreeSet<u32>,
    /// Groups that are pinned to other runners of the run, or that those runners executed last.
    pub(super) taken: &'a BTreeSet<u32>,
    /// True if each group stays in one process.
    pub(super) pinned: bool,
}

/// Returns the position of the runner's next test. First choice is a test of its own group. If more of that group is on
/// the way, there is no other choice. Second choice is the first test that has no group, or whose group is pinned to
/// this runner or is not taken. Last choice is the last test of a group that may be divided, which is furthest from
/// what other runners do now.
pub(super) fn pick(queue: &VecDeque<Start>, asking: &Asking<'_>) -> Option<usize> {
    let mine = |start: &&Start| {
        start.task.unwrap_or_default().run == asking.run && is_shared(start) && Needs::of(start) == asking.needs
    };
    let position = |fits: &dyn Fn(&Start) -> bool| queue.iter().position(|start| mine(&start) && fits(start));
    let own = || position(&|start| start.group != 0 && start.group == asking.group);
    let begun = |start: &Start| asking.begun.contains(&start.group);
    let fresh = || position(&|start| start.group == 0 || begun(start) || !asking.taken.contains(&start.group));
    let divides = |start: &&Start| !asking.pinned && start.group < WHOLE_GROUP_MIN;
    let stolen = || queue.iter().rposition(|start| mine(&start) && divides(&start));
    own().or_else(|| if asking.stays { None } else { fresh().or_else(stolen) })
}

/// Number of parts per slot into which the waiting work is divided. A batch is one part. So batches get smaller towards
/// the end, and all slots finish at about the same time.
pub(super) const PARTS_PER_SLOT: u64 = 2;

/// Returns the positions of a batch: the test at `first`, and later tests of the same program. The batch is at most one
/// of `parts` parts of the run's waiting work, but parts are not made shorter than [`RUNNER_BATCH_US_MIN`]. The names
/// of its tests have at most `bytes_max` bytes together. Tests of unknown length count as average.
pub(super) fn share(queue: &VecDeque<Start>, first: usize, takes: usize, parts: u64, bytes_max: usize) -> Vec<usize> {
    let Some(head) = queue.get(first) else { return Vec::new() };
    let run = head.task.unwrap_or_default().run;
    let waiting = || queue.iter().filter(move |start| start.task.unwrap_or_default().run == run && is_shared(start));
    let known = waiting().filter(|start| start.expected_us > 0);
    let (count, sum_us) = known.fold((0u64, 0u64), |(count, sum), start| (count + 1, sum + start.expected_us));
    let average_us = sum_us.checked_div(count).unwrap_or(1).max(1);
    let length_us = |start: &Start| if start.expected_us > 0 { start.expected_us } else { average_us };
    let least_us = if count > 0 { RUNNER_BATCH_US_MIN } else { 0 };
    let part_us = waiting().map(length_us).sum::<u64>().div_ceil(parts.max(1)).max(least_us);
    let belongs = |start: &Start| {
        let same = (start.task.unwrap_or_default().run, start.group) == (run, head.group);
        same && is_shared(start) && program_of(start) == program_of(head) && Needs::of(start) == Needs::of(head)
    };
    let (mut chosen, mut chosen_us, mut bytes) = (vec![first], length_us(head), head.item.len());
    for (at, start) in queue.iter().enumerate().filter(|(at, start)| *at != first && belongs(start)) {
        bytes += start.item.len();
        let full = chosen.len() >= takes || bytes > bytes_max;
        if full || chosen_us + length_us(start) > part_us {
            break;
        }
        chosen.push(at);
        chosen_us += length_us(start);
    }
    chosen.sort_unstable();
    chosen
}

/// Returns the limit for a batch of this program. A runner gives nothing back, so the tests for its next process could
/// neither move to a free slot nor be cancelled.
pub(super) fn tests_per_process_max(program: &TestProgram) -> usize {
    let of_adapter = || Dialect::read(&program.dialect).and_then(|dialect| dialect.batch);
    if program.alone { 1 } else { of_adapter().unwrap_or(usize::MAX) }
}

/// Returns the name of the test's program; empty if the run has no programs.
pub(super) fn program_of(start: &Start) -> &str {
    programs::of_item(&start.item).0
}

/// Returns true if the test shares its process with others.
pub(super) fn is_shared(start: &Start) -> bool {
    !start.item.is_empty() && !start.isolate
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskRef;

    use super::*;
    use crate::limits::RUNNER_BATCH_ITEM_BYTES_MAX;

    fn share(queue: &VecDeque<Start>, first: usize, takes: usize, parts: u64) -> Vec<usize> {
        super::share(queue, first, takes, parts, RUNNER_BATCH_ITEM_BYTES_MAX)
    }

    /// One slot and no GPU.
    const ONE: Needs = Needs { slots: 1, gpus: 0 };

    fn queue(tests: &[(u64, u32)]) -> VecDeque<Start> {
        let start = |(index, (run, group)): (usize, &(u64, u32))| Start {
            task: Some(TaskRef::at(*run, index as u32)),
            group: *group,
            item: "t".into(),
            ..Default::default()
        };
        tests.iter().enumerate().map(start).collect()
    }

    /// Returns the position of the test that a runner with only these properties gets.
    fn picked(waiting: &VecDeque<Start>, group: u32, taken: &[u32], pinned: bool) -> Option<usize> {
        let (begun, taken) = (BTreeSet::from([group]), taken.iter().copied().collect());
        pick(waiting, &Asking { run: 1, needs: ONE, group, stays: false, begun: &begun, taken: &taken, pinned })
    }

    #[test]
    fn runner_takes_own_then_free_groups() {
        let waiting = queue(&[(2, 9), (1, 5), (1, 7), (1, 0), (1, 7)]);
        assert_eq!(picked(&waiting, 7, &[5], false), Some(2));
        assert_eq!(picked(&waiting, 0, &[5], false), Some(2), "5 is another's");
        assert_eq!(picked(&waiting, 0, &[5, 7], false), Some(3), "of no group");
        assert_eq!(picked(&queue(&[(2, 0)]), 0, &[], false), None, "of another run");
    }

    #[test]
    fn runner_gets_tests_of_equal_needs() {
        let mut waiting = queue(&[(1, 0), (1, 0), (1, 0)]);
        (waiting[0].gpus, waiting[1].slots) = (1, 2);
        let picked = |needs| {
            let (begun, taken) = (BTreeSet::new(), BTreeSet::new());
            let asking = Asking { run: 1, needs, group: 0, stays: false, begun: &begun, taken: &taken, pinned: false };
            pick(&waiting, &asking)
        };
        assert_eq!([ONE, Needs { gpus: 1, ..ONE }, Needs { slots: 2, ..ONE }].map(picked), [Some(2), Some(0), Some(1)]);
        assert_eq!(picked(Needs { gpus: 2, ..ONE }), None);
    }

    #[test]
    fn unpinned_foreign_group_is_shared() {
        let waiting = queue(&[(1, 5), (1, 5), (1, 5)]);
        assert_eq!(picked(&waiting, 3, &[5], false), Some(2));
        assert_eq!(picked(&waiting, 3, &[5], true), None);
        assert_eq!(picked(&waiting, 5, &[5], true), Some(0));
        let whole = queue(&[(1, WHOLE_GROUP_MIN), (1, WHOLE_GROUP_MIN)]);
        assert_eq!(picked(&whole, 3, &[WHOLE_GROUP_MIN], false), None, "whatever the run says");
    }

    #[test]
    fn runner_waits_for_group_then_pinned() {
        let (waiting, begun, taken) = (queue(&[(1, 5), (1, 7)]), BTreeSet::from([3, 7]), BTreeSet::from([5]));
        let asking = Asking { run: 1, needs: ONE, group: 3, stays: true, begun: &begun, taken: &taken, pinned: true };
        assert_eq!(pick(&waiting, &asking), None);
        assert_eq!(pick(&waiting, &Asking { stays: false, ..asking }), Some(1), "5 is another's");
    }

    fn of_programs(tests: &[(&str, u64)]) -> VecDeque<Start> {
        let mut waiting = queue(&vec![(1, 0); tests.len()]);
        for (start, (program, expected_us)) in waiting.iter_mut().zip(tests) {
            (start.item, start.expected_us) = (format!("{program} t"), *expected_us);
        }
        waiting
    }

    #[test]
    fn batch_is_a_share_of_one_program() {
        let unknown = of_programs(&[("a", 0); 40]);
        assert_eq!(share(&unknown, 0, 100, 4), (0..10).collect::<Vec<_>>());
        assert_eq!(share(&unknown, 0, 3, 4), [0, 1, 2], "no more than the runner takes");
        assert_eq!(share(&of_programs(&[("a", 0), ("b", 0), ("a", 0), ("a", 0)]), 2, 100, 2), [0, 2]);
    }

    #[test]
    fn long_tests_get_their_own_batch() {
        let mut tests = vec![("a", 1_000_000), ("a", 900_000)];
        tests.extend([("a", 10_000); 100]);
        let waiting = of_programs(&tests);
        assert_eq!(share(&waiting, 0, 1_000, 4), [0]);
        let short = of_programs(&tests[2..]);
        assert_eq!(share(&short, 0, 1_000, 4).len(), 25);
        assert_eq!(share(&waiting, 0, 1_000, 1).len(), 102, "all that is to run together");
    }

    #[test]
    fn short_tests_are_not_divided() {
        assert_eq!(share(&of_programs(&[("a", 500); 30]), 0, 100, 4).len(), 30);
        assert_eq!(share(&of_programs(&[("a", 500), ("a", 0), ("b", 0)]), 0, 100, 4), [0, 1]);
        assert_eq!(share(&of_programs(&[("a", 0); 30]), 0, 100, 4).len(), 8, "of these nothing is known");
    }

    #[test]
    fn batch_names_fit_into_arguments() {
        let third = "x".repeat(RUNNER_BATCH_ITEM_BYTES_MAX / 3);
        let mut waiting = of_programs(&[("a", 0); 4]);
        for start in &mut waiting {
            start.item.push_str(&third[..third.len() - 10]);
        }
        assert_eq!(share(&waiting, 0, 100, 1), [0, 1, 2]);
        waiting[0].item.push_str(&third.repeat(3));
        assert_eq!(share(&waiting, 0, 100, 1), [0]);
    }

    #[test]
    fn isolated_test_is_never_picked() {
        let mut waiting = queue(&[(1, 0)]);
        waiting[0].isolate = true;
        assert_eq!(picked(&waiting, 0, &[], false), None);
    }
}
