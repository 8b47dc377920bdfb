//! Computes the number of leases to ask for: the slots, plus a queue that is measured in time.
//!
//! Half-millisecond tasks need a deep queue, or the slots starve during every round trip. Tasks that take minutes need
//! none, or they wait here while another worker is free. So the queue holds a fixed amount of *work*.

use muster_proto::v1::Lease;

use super::limits::{
    AVERAGE_WEIGHT, KEEPER_PER_SLOT_MAX, KEEPER_WORK_US, QUEUE_BATCHED_PER_SLOT_MAX, QUEUE_BATCHED_UNKNOWN_PER_SLOT,
    QUEUE_BATCHED_WORK_US, QUEUE_PER_SLOT_MAX, QUEUE_WORK_PER_START, QUEUE_WORK_US,
};
use crate::schedule::is_of_whole_program;

/// Kind of the latest leases. It determines how many leases to request ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Commands, with one process each.
    Commands,
    /// Tests of runners that learn their next test ahead.
    Tests,
    /// Tests of runners that take many at once. The keeper has all of them and decides how to share them out.
    Batches,
    /// Tests of programs that run whole, each on one slot. A program counts as one lease. None is held in advance,
    /// because it could not move to a free worker.
    Programs,
    /// The same, but they run one at a time. Many take less than a round trip, so one more is requested.
    SerialPrograms,
}

/// Estimates for the work that waits in this worker.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Waiting {
    /// Expected duration of the first waiting attempt, according to history.
    pub(super) expected_us: Option<u64>,
    /// Time for which every slot has been busy with one attempt. If it is long, the waiting work is not short, whatever
    /// ran before.
    pub(super) held_up_us: Option<u64>,
    /// Leases that wait behind one slot's share of their group or file, or for a check. They keep no other slot busy.
    pub(super) deep: u32,
}

/// Leases that the worker wants, and those that it has requested.
#[derive(Debug)]
pub(super) struct Credits {
    slots: u32,
    leases_max: u32,
    /// The same limit for whole programs, and for the leases that wait deep in a group.
    program_leases_max: u32,
    average_us: Option<u64>,
    /// Number of leases that were requested and not yet received, as far as the worker knows.
    outstanding: u32,
    kind: Kind,
    /// Run of the latest lease.
    run: u64,
    /// Time that a process for a batch of that run needs to start; 0 = unknown.
    start_us: u64,
    /// True if suites are loaded here before their runs are opened. No other worker gets their tests.
    alone: bool,
}

impl Credits {
    pub(super) fn new(slots: u32, leases_max: u32) -> Self {
        let leases_max = leases_max.max(slots);
        let (program_leases_max, kind) = (leases_max, Kind::Commands);
        Self {
            slots,
            leases_max,
            program_leases_max,
            average_us: None,
            outstanding: 0,
            kind,
            run: 0,
            start_us: 0,
            alone: false,
        }
    }

    pub(super) fn with_program_leases(self, most: u32) -> Self {
        Self { program_leases_max: self.leases_max.max(most), ..self }
    }

    fn has_programs(&self) -> bool {
        matches!(self.kind, Kind::Programs | Kind::SerialPrograms)
    }

    /// Notes that a suite is being loaded whose tests only this worker will get.
    pub(super) fn expect_suite(&mut self) {
        (self.alone, self.kind) = (true, Kind::Tests);
    }

    /// Adds the duration of an attempt to the average.
    pub(super) fn observe(&mut self, wall_us: u64) {
        let sample = wall_us.max(1);
        self.average_us = Some(match self.average_us {
            None => sample,
            Some(average) => (average.saturating_mul(AVERAGE_WEIGHT).saturating_add(sample)) / (AVERAGE_WEIGHT + 1),
        });
    }

    /// Notes the time that a process for a batch needs to start.
    pub(super) fn observe_start(&mut self, run: u64, start_us: u64) {
        if run == self.run {
            self.start_us = start_us;
        }
    }

    /// Estimates the duration of a task: `expected_us` from history, or the average if that is 0 (unknown).
    pub(super) fn estimate_us(&self, expected_us: u64) -> Option<u64> {
        if expected_us > 0 { Some(expected_us) } else { self.average_us }
    }

    /// Returns true if the keeper should get one more attempt, which takes `next_us`. Its queue holds `waiting`
    /// attempts that take `waiting_us` in total.
    pub(super) fn keeper_takes(&self, waiting: u32, waiting_us: u64, next_us: Option<u64>) -> bool {
        if self.kind != Kind::Commands {
            return true;
        }
        let work_max = KEEPER_WORK_US.saturating_mul(u64::from(self.slots));
        let fits = |next_us: u64| waiting_us.saturating_add(next_us) <= work_max;
        waiting < self.slots.saturating_mul(KEEPER_PER_SLOT_MAX) && next_us.is_some_and(fits)
    }

    /// Returns the number of leases to hold when there is enough work. While durations are unknown, one lease for each
    /// slot is queued. Runners get one more, because they learn their next test ahead.
    fn target(&self, work: &Waiting) -> u32 {
        if self.has_suite_alone() {
            return self.leases_max;
        }
        let slots = u64::from(self.slots);
        let (ahead, unknown, work_us, per_slot_max) = match self.kind {
            Kind::Commands => (0, 1, QUEUE_WORK_US, QUEUE_PER_SLOT_MAX),
            Kind::Tests => (self.slots, 2, QUEUE_WORK_US, QUEUE_PER_SLOT_MAX),
            Kind::Batches => {
                let work_us = QUEUE_BATCHED_WORK_US.max(self.start_us.saturating_mul(QUEUE_WORK_PER_START));
                (self.slots, QUEUE_BATCHED_UNKNOWN_PER_SLOT, work_us, QUEUE_BATCHED_PER_SLOT_MAX)
            }
            Kind::Programs => return self.slots,
            Kind::SerialPrograms => return 2,
        };
        // All tests of an adapter's batch begin with its process, so each seems to take as long as all.
        let each_us = work.expected_us.or(self.average_us).max(work.held_up_us.filter(|_| self.start_us == 0));
        let queue = match each_us {
            None => self.slots.saturating_mul(unknown),
            Some(each_us) => {
                let deep = work_us.saturating_mul(slots) / each_us.max(1);
                let deepest = self.slots.saturating_mul(per_slot_max);
                u32::try_from(deep).unwrap_or(u32::MAX).min(deepest).max(ahead)
            }
        };
        self.slots.saturating_add(queue).min(self.leases_max)
    }

    /// Returns one slot's share of the leases to hold.
    pub(super) fn share_of_slot(&self, work: &Waiting) -> u32 {
        if self.has_programs() { 1 } else { self.target(work).div_ceil(self.slots.max(1)) }
    }

    /// Returns true if the worker holds so much of its suite that all slots can share the tests of a file.
    pub(super) fn has_suite_alone(&self) -> bool {
        self.alone && self.kind == Kind::Tests
    }

    /// Notes that leases were received.
    pub(super) fn received(&mut self, leases: &[Lease]) {
        self.outstanding = self.outstanding.saturating_sub(u32::try_from(leases.len()).unwrap_or(u32::MAX));
        if let Some(latest) = leases.last() {
            let run = latest.task.unwrap_or_default().run;
            if std::mem::replace(&mut self.run, run) != run {
                self.start_us = 0;
            }
            self.kind = match leases {
                leases if leases.iter().any(is_of_whole_program) => Kind::Programs,
                leases if leases.iter().any(|lease| lease.batched) => Kind::Batches,
                leases if leases.iter().any(|lease| !lease.item.is_empty()) => Kind::Tests,
                _ => Kind::Commands,
            };
        }
    }

    /// Notes that the programs of the latest leases run one at a time.
    pub(super) fn are_serial(&mut self) {
        if self.kind == Kind::Programs {
            self.kind = Kind::SerialPrograms;
        }
    }

    /// Forgets the requested leases, because the stream is closed.
    pub(super) fn stream_lost(&mut self) {
        self.outstanding = 0;
    }

    /// Returns the number of leases to request from the coordinator now, or `None` if it is not worth a message. `live`
    /// leases are queued or running, `unacknowledged` ones have ended. `refresh` repeats a request that may have been
    /// lost.
    pub(super) fn ask(&mut self, live: u32, unacknowledged: u32, work: &Waiting, refresh: bool) -> Option<u32> {
        let target = self.target(work);
        let most = match self.has_programs() {
            true => self.program_leases_max,
            // Otherwise a few large classes would leave nothing for the other slots.
            false => self.leases_max.saturating_add(work.deep).min(self.program_leases_max),
        };
        let room = most.saturating_sub(live).saturating_sub(unacknowledged);
        let wanted = target.saturating_sub(live.saturating_sub(work.deep)).min(room);
        let news = wanted.saturating_sub(self.outstanding);
        let low = if self.kind == Kind::Commands { self.slots } else { self.slots.saturating_mul(2) - 1 };
        let (may_lack, enough) = match self.has_suite_alone() {
            true => (live.saturating_sub(work.deep) <= low, target.div_ceil(4).min(self.share_of_slot(work))),
            false => (live <= low || work.deep > 0, target.div_ceil(4)),
        };
        let more = news > 0 && ((may_lack && self.outstanding == 0) || news >= enough);
        let less = self.outstanding > wanted.saturating_mul(2).saturating_add(self.slots);
        if more || less || (refresh && wanted > 0) {
            self.outstanding = wanted;
            return Some(wanted);
        }
        None
    }

    /// Requests no more leases. Returns the number to send to the coordinator, if it expects another one.
    pub(super) fn withdraw(&mut self) -> Option<u32> {
        (std::mem::take(&mut self.outstanding) > 0).then_some(0)
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskRef;

    use super::*;

    fn settled(slots: u32, leases_max: u32, wall_us: u64) -> Credits {
        let mut credits = Credits::new(slots, leases_max);
        credits.observe(wall_us);
        credits
    }

    fn expected(us: u64) -> Waiting {
        Waiting { expected_us: Some(us), ..Waiting::default() }
    }

    fn held_up(us: u64) -> Waiting {
        Waiting { expected_us: Some(500), held_up_us: Some(us), deep: 0 }
    }

    #[test]
    fn busy_slots_request_no_long_work() {
        let mut credits = settled(2, 1_000, 500);
        assert_eq!(credits.ask(2, 0, &Waiting::default(), false), Some(2 * QUEUE_PER_SLOT_MAX));
        assert_eq!(credits.ask(2, 0, &held_up(20_000), false), Some(10), "what was asked for is taken back");
        assert_eq!(credits.ask(2, 0, &held_up(20_000_000), false), Some(0));
    }

    #[test]
    fn unknown_lengths_queue_one_per_slot() {
        assert_eq!(Credits::new(4, 100).ask(0, 0, &Waiting::default(), false), Some(8));
        assert_eq!(
            Credits::new(4, 6).ask(0, 0, &Waiting::default(), false),
            Some(6),
            "never beyond what was registered"
        );
    }

    #[test]
    fn short_tasks_get_a_deeper_queue() {
        assert_eq!(settled(2, 1_000, 500).ask(0, 0, &Waiting::default(), false), Some(2 + 2 * QUEUE_PER_SLOT_MAX));
        assert_eq!(settled(2, 1_000, 20_000).ask(0, 0, &Waiting::default(), false), Some(2 + 10));
        assert_eq!(settled(2, 1_000, 1_000_000).ask(0, 0, &Waiting::default(), false), Some(2));
    }

    #[test]
    fn task_history_overrides_the_average() {
        assert_eq!(settled(2, 1_000, 500).ask(0, 0, &expected(10_000_000), false), Some(2));
    }

    #[test]
    fn small_credit_changes_are_not_sent() {
        let mut credits = settled(2, 1_000, 500);
        let all = credits.ask(0, 0, &Waiting::default(), false).expect("starving");
        credits.received(&vec![Lease::default(); all as usize]);
        assert_eq!(
            credits.ask(all - 1, 0, &Waiting::default(), false),
            None,
            "one short of a deep queue is not worth a message"
        );
        assert_eq!(credits.ask(all - 40, 0, &Waiting::default(), false), Some(40));
        assert_eq!(credits.ask(all - 41, 0, &Waiting::default(), false), None, "it was just asked for");
        assert_eq!(credits.ask(all - 41, 0, &Waiting::default(), true), Some(41), "repeated with the heartbeat");
    }

    #[test]
    fn unacked_attempts_count_as_leases() {
        let mut credits = Credits::new(2, 4);
        assert_eq!(credits.ask(1, 2, &Waiting::default(), false), Some(1));
        assert_eq!(Credits::new(2, 4).ask(0, 4, &Waiting::default(), false), None);
    }

    #[test]
    fn keeper_queues_only_short_tasks() {
        let credits = settled(2, 1_000, 500);
        assert!(credits.keeper_takes(0, 0, Some(500)));
        assert!(!credits.keeper_takes(2 * KEEPER_PER_SLOT_MAX, 0, Some(500)));
        assert!(!credits.keeper_takes(0, 0, Some(1_000_000)));
        assert!(!credits.keeper_takes(0, 0, None), "of unknown length: it may be long");
    }

    #[test]
    fn long_tests_queue_one_per_slot() {
        let item = Lease { item: "t".into(), ..Lease::default() };
        let mut credits = settled(2, 1_000, 10_000_000);
        credits.received(std::slice::from_ref(&item));
        assert_eq!(credits.ask(2, 0, &Waiting::default(), false), Some(2));
        credits.received(&[item, Lease::default()]);
        assert_eq!(credits.ask(3, 0, &Waiting::default(), false), Some(1), "each one that ends is replaced at once");
        credits.received(&[Lease::default()]);
        assert_eq!(credits.ask(2, 0, &Waiting::default(), false), None, "nothing is kept waiting for a command");
    }

    #[test]
    fn unknown_tests_queue_two_per_slot() {
        let mut credits = Credits::new(2, 100);
        credits.ask(0, 0, &Waiting::default(), false);
        credits.received(&vec![Lease { item: "t".into(), ..Lease::default() }; 4]);
        assert_eq!(credits.ask(4, 0, &Waiting::default(), true), Some(2));
    }

    #[test]
    fn batched_tests_all_go_to_the_keeper() {
        let mut credits = settled(2, 10_000, 100_000);
        credits.received(&[Lease { item: "p t".into(), batched: true, ..Lease::default() }]);
        assert_eq!(credits.ask(0, 0, &Waiting::default(), false), Some(2 + 40));
        assert!(credits.keeper_takes(1_000, 10_000_000, None));
    }

    #[test]
    fn slow_start_of_batches_deepens_the_queue_of_its_run() {
        let lease = |run| Lease { task: Some(TaskRef::at(run, 0)), batched: true, ..Lease::default() };
        let mut credits = settled(2, 10_000, 1_000_000);
        credits.received(&[lease(1)]);
        credits.observe_start(1, 1_000_000);
        assert_eq!(credits.target(&Waiting { held_up_us: Some(9_000_000), ..Waiting::default() }), 2 + 48);
        credits.received(&[lease(2)]);
        credits.observe_start(1, 1_000_000);
        assert_eq!(credits.target(&Waiting::default()), 2 + 4);
    }

    #[test]
    fn long_group_fills_only_one_slot() {
        let mut credits = settled(2, 1_000, 10_000_000);
        credits.received(&[Lease { item: "t".into(), ..Lease::default() }]);
        assert_eq!(credits.share_of_slot(&Waiting::default()), 2);
        assert_eq!(credits.ask(60, 0, &Waiting { deep: 56, ..Waiting::default() }, false), None, "two groups");
        assert_eq!(credits.ask(30, 0, &Waiting { deep: 28, ..Waiting::default() }, false), Some(2), "one group");
    }

    #[test]
    fn nothing_wanted_is_said_once() {
        let mut credits = Credits::new(2, 4);
        credits.ask(0, 0, &Waiting::default(), false);
        assert_eq!(credits.withdraw(), Some(0));
        assert_eq!(credits.withdraw(), None);
    }
}
