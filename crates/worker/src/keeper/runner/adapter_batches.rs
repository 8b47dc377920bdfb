//! Tests of an adapter that share a process. They all begin with it, so it is unknown which one is running.

use muster_proto::v1::{Start, StopCause};

use super::super::attempt::Attempt;
use super::super::state::{Keeper, Now};
use super::pick::adapter_batch;
use super::process::Current;
use super::waiting::{index_of, run_of};

impl Keeper {
    /// Returns true if the test's command takes several tests.
    pub(super) fn is_batched(&self, start: &Start) -> bool {
        self.program(start).and_then(adapter_batch).is_some_and(|batch| batch > 1)
    }

    /// Call when a test has ended. The time limits of the others in its batch begin again, because they have only waited.
    pub(super) fn renew_time_limits(&mut self, slot: usize, ended: &Start, now: Now) {
        let is_batched = self.is_batched(ended);
        let Some(runner) = self.slots[slot].runner.as_mut().filter(|_| is_batched) else { return };
        for current in &mut runner.current {
            current.until_ms = current.until_ms.map(|_| now.monotonic_ms.saturating_add(current.start.timeout_ms));
        }
    }

    /// Notes the tests that were in flight when their process ended, if they belong to a batch.
    pub(super) fn note_batch_end(&mut self, in_flight: &[Current], process: &Attempt) {
        let Some(first) = in_flight.first().map(|first| &first.start).filter(|first| self.is_batched(first)) else {
            return;
        };
        for task in in_flight.iter().filter_map(|test| test.start.task) {
            self.runners.batch_hangs.note_cause(task);
        }
        if in_flight.len() > 1 && process.cause() == StopCause::Timeout {
            let indexes = in_flight.iter().map(|test| index_of(&test.start)).collect();
            self.runners.batch_hangs.note(run_of(first), indexes, first.timeout_ms);
        }
    }

    /// Counts a test of a batch. After the last one, returns the time that such a process needs to start, else 0.
    pub(super) fn note_process_cost(&mut self, slot: usize, current: &Current, wall_us: u64) -> u64 {
        let is_batched = self.is_batched(&current.start);
        let Some(runner) = self.slots[slot].runner.as_mut().filter(|_| is_batched) else { return 0 };
        runner.ended.add(wall_us);
        if !runner.is_idle() {
            return 0;
        }
        let process_us = current.elapsed_us();
        self.runners.process_costs.observe(runner.run, std::mem::take(&mut runner.ended), process_us);
        self.runners.process_costs.of(runner.run).start_us
    }
}
