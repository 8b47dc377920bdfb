//! Suites that allow fewer runners than there are slots, for example because each runner needs a prepared database.

use super::super::state::Keeper;

impl Keeper {
    /// Returns the number of runners that the run may have at once.
    pub(super) fn runners_max(&self, run: u64) -> usize {
        let limit = self.loaded_by(run).and_then(|template| template.runners_max);
        limit.map_or(usize::MAX, usize::from).min(self.slots.len())
    }

    /// Returns true if only the suite's own limit forbids another runner.
    pub(super) fn is_at_limit(&self, run: u64) -> bool {
        let most = self.runners_max(run);
        most < self.slots.len() && self.runners_of(run).count() >= most
    }

    /// Returns the number by which tests know a new runner in this slot. It is below the limit, and unique in the run.
    pub(super) fn runner_number(&self, run: u64, slot: usize) -> usize {
        let most = self.runners_max(run);
        let is_free = |number: &usize| *number < most && self.runners_of(run).all(|runner| runner.number != *number);
        std::iter::once(slot).chain(0..most).find(is_free).unwrap_or(slot)
    }
}
