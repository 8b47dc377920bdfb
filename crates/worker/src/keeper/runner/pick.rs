//! Chooses the next waiting test for a runner. Pure.

use std::collections::{BTreeSet, VecDeque};

use muster_frameworks::adapter::Dialect;
use muster_frameworks::programs;
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::{Start, TestProgram};

use super::super::needs::Needs;
use super::process_cost::Cost;
use crate::limits::{BATCH_WORK_PER_START, LAST_BATCH_WORK_PER_START, RUNNER_BATCH_US_MIN};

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
const PARTS_PER_SLOT: u64 = 2;

/// How the waiting work of a run is divided into batches.
#[derive(Clone, Copy)]
pub(super) enum Division {
    /// The tests must share one process.
    Whole,
    /// Among this number of slots, with processes of this cost.
    Among { slots: u64, cost: Cost },
}

impl Division {
    /// Returns the most work for one batch. `is_measured` is false if no waiting test has a history.
    fn part_us(self, waiting_us: u64, is_measured: bool) -> u64 {
        let Self::Among { slots, cost } = self else { return u64::MAX };
        let least_us = if is_measured { RUNNER_BATCH_US_MIN } else { 0 };
        let worth_a_start_us = cost.start_us.saturating_mul(BATCH_WORK_PER_START).min(waiting_us.div_ceil(slots));
        // While the loading time is unknown, tests may take far longer than reported, so this lower limit is off.
        let mut last_us = cost.loading_us.map_or(0, |_| cost.start_us.saturating_mul(LAST_BATCH_WORK_PER_START));
        if !is_measured {
            // The slow tests may all be still to come.
            last_us = last_us.min(waiting_us.div_ceil(slots).saturating_mul(2));
        }
        waiting_us.div_ceil(PARTS_PER_SLOT * slots).max(least_us).max(worth_a_start_us).max(last_us)
    }
}

/// Returns the positions of a batch: the test at `first`, and later tests of the same program. The batch is at most one
/// part of the run's waiting work. The names of its tests have at most `bytes_max` bytes together. Tests of unknown
/// length count as average.
pub(super) fn share(
    queue: &VecDeque<Start>,
    first: usize,
    takes: usize,
    division: Division,
    bytes_max: usize,
) -> Vec<usize> {
    let Some(head) = queue.get(first) else { return Vec::new() };
    let run = head.task.unwrap_or_default().run;
    let waiting = || queue.iter().filter(move |start| start.task.unwrap_or_default().run == run && is_shared(start));
    let known = waiting().filter(|start| start.expected_us > 0);
    let (count, sum_us) = known.fold((0u64, 0u64), |(count, sum), start| (count + 1, sum + start.expected_us));
    let cost = if let Division::Among { cost, .. } = division { cost } else { Cost::default() };
    let average_us = sum_us.checked_div(count).unwrap_or(cost.test_us).max(1);
    let own_us = |start: &Start| if start.expected_us > 0 { start.expected_us } else { average_us };
    let length_us = |start: &Start| own_us(start) + cost.loading_us.unwrap_or(0);
    let mut part_us = division.part_us(waiting().map(length_us).sum(), count > 0);
    if cost.start_us > 0 && head.timeout_ms > 0 {
        // A batch that reports nothing within the time limit is stopped, and its tests run alone.
        part_us = part_us.min(head.timeout_ms.saturating_mul(1_000).saturating_sub(cost.start_us) / 2);
    }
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
    if program.alone { 1 } else { adapter_batch(program).unwrap_or(usize::MAX) }
}

/// Returns the `batch` of an adapter whose command takes several tests.
pub(super) fn adapter_batch(program: &TestProgram) -> Option<usize> {
    Dialect::read(&program.dialect).and_then(|dialect| dialect.batch)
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
        let among = Division::Among { slots: parts / PARTS_PER_SLOT, cost: Cost::default() };
        super::share(queue, first, takes, if parts == 1 { Division::Whole } else { among }, RUNNER_BATCH_ITEM_BYTES_MAX)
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
    fn slow_start_makes_batches_larger() {
        let size = |waiting: usize, loading_us: Option<u64>, test_us: u64| {
            let division = Division::Among { slots: 2, cost: Cost { start_us: 1_000_000, loading_us, test_us } };
            super::share(&of_programs(&vec![("a", 0); waiting]), 0, 100, division, RUNNER_BATCH_ITEM_BYTES_MAX).len()
        };
        assert_eq!(size(100, Some(150_000), 50_000), 40, "eight times the start");
        assert_eq!(size(40, Some(150_000), 50_000), 20, "the share of a slot");
        assert_eq!(size(10, Some(150_000), 50_000), 10, "the rest is not worth a start");
        assert_eq!(size(10, None, 50_000), 5, "they may be slow to load");
        assert_eq!(size(8, Some(0), 60_000_000), 2, "long tests are divided as ever");
    }

    #[test]
    fn unknown_tests_are_left_for_many_slots() {
        let cost = Cost { start_us: 1_000_000, loading_us: Some(0), test_us: 1_000 };
        let size = |expected_us| {
            let (waiting, division) = (of_programs(&[("a", expected_us); 80]), Division::Among { slots: 8, cost });
            super::share(&waiting, 0, 100, division, RUNNER_BATCH_ITEM_BYTES_MAX).len()
        };
        assert_eq!([size(0), size(1_000)], [20, 80]);
    }

    #[test]
    fn batch_keeps_within_the_time_limit() {
        let cost = Cost { start_us: 1_000_000, loading_us: Some(0), test_us: 100_000 };
        let mut waiting = of_programs(&[("a", 0); 100]);
        waiting[0].timeout_ms = 3_000;
        let division = Division::Among { slots: 1, cost };
        assert_eq!(super::share(&waiting, 0, 100, division, RUNNER_BATCH_ITEM_BYTES_MAX).len(), 10);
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
