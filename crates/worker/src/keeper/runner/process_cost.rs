//! Measures what a process of an adapter costs besides its tests. Jest needs a second to start, so small batches waste
//! most of their time.

use std::collections::BTreeMap;

/// The tests of one batch that have ended.
#[derive(Clone, Copy, Default)]
pub(super) struct Ended {
    count: u64,
    /// Sum of the durations that the framework has reported.
    tests_us: u64,
}

impl Ended {
    pub(super) fn add(&mut self, wall_us: u64) {
        (self.count, self.tests_us) = (self.count + 1, self.tests_us.saturating_add(wall_us));
    }
}

/// Estimates for the processes of one run. All are 0 while nothing is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cost {
    /// Time of a process without its tests.
    pub(super) start_us: u64,
    /// Unreported time for each test, as for loading its file. `None` until batches differ in size.
    pub(super) loading_us: Option<u64>,
    /// Average of the reported durations.
    pub(super) test_us: u64,
}

/// Measurements by run.
#[derive(Default)]
pub(super) struct ProcessCosts(BTreeMap<u64, Measured>);

struct Measured {
    smallest: Sample,
    largest: Sample,
    all: Ended,
}

/// One batch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sample {
    count: u64,
    unreported_us: u64,
}

impl ProcessCosts {
    /// Notes a batch whose process has taken `process_us`.
    pub(super) fn observe(&mut self, run: u64, batch: Ended, process_us: u64) {
        // The framework gives no durations, or has run the tests side by side.
        let Some(unreported_us) = process_us.checked_sub(batch.tests_us).filter(|us| *us > 0) else { return };
        let sample = Sample { count: batch.count, unreported_us };
        let first = Measured { smallest: sample, largest: sample, all: Ended::default() };
        let Measured { smallest, largest, all } = self.0.entry(run).or_insert(first);
        (*smallest, *largest) = (sample.min(*smallest), sample.max(*largest));
        *all = Ended { count: all.count + batch.count, tests_us: all.tests_us.saturating_add(batch.tests_us) };
    }

    pub(super) fn of(&self, run: u64) -> Cost {
        let Some(Measured { smallest, largest, all }) = self.0.get(&run) else { return Cost::default() };
        let more_us = largest.unreported_us.saturating_sub(smallest.unreported_us);
        let loading_us = more_us.checked_div(largest.count - smallest.count);
        let start_us = smallest.unreported_us.saturating_sub(loading_us.unwrap_or(0).saturating_mul(smallest.count));
        Cost { start_us, loading_us, test_us: all.tests_us / all.count.max(1) }
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_sizes_tell_the_start_from_the_loading() {
        let mut costs = ProcessCosts::default();
        costs.observe(1, Ended { count: 1, tests_us: 20 }, 1_120);
        assert_eq!(costs.of(1), Cost { start_us: 1_100, loading_us: None, test_us: 20 });
        costs.observe(1, Ended { count: 11, tests_us: 220 }, 2_320);
        assert_eq!(costs.of(1), Cost { start_us: 1_000, loading_us: Some(100), test_us: 20 });
        assert_eq!(costs.of(2), Cost::default());
    }

    #[test]
    fn overlapping_durations_say_nothing() {
        let mut costs = ProcessCosts::default();
        costs.observe(1, Ended { count: 4, tests_us: 4_000 }, 1_000);
        assert_eq!(costs.of(1), Cost::default());
    }
}
