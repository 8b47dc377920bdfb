//! Tracks free slots and GPUs. A process in a slot can take several slots, and GPUs for its exclusive use. It holds
//! them until all of its processes have exited, whatever happens to its lease.

use super::needs::{Held, Needs};
use super::state::{Keeper, Slot};

/// Result of the check for free slots and GPUs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartCheck {
    Enough,
    TooFewSlots,
    TooFewGpus,
}

impl Slot {
    pub(super) fn is_free(&self) -> bool {
        self.attempt.is_none() && self.runner.is_none()
    }
}

impl Keeper {
    pub(super) fn room_for(&self, needs: Needs) -> StartCheck {
        // A task that needs more slots than there are gets all of them.
        if needs.slots.min(self.slots.len()) > self.free_slots() {
            StartCheck::TooFewSlots
        } else if needs.gpus > self.free_gpus().count() {
            StartCheck::TooFewGpus
        } else {
            StartCheck::Enough
        }
    }

    fn held(&self) -> impl Iterator<Item = &Held> {
        self.slots.iter().filter(|slot| !slot.is_free()).map(|slot| &slot.held)
    }

    fn free_slots(&self) -> usize {
        let taken: usize = self.held().map(|held| held.slots).sum();
        self.slots.len().saturating_sub(taken)
    }

    pub(super) fn free_gpus(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.options.gpus.count()).filter(|place| !self.held().any(|held| held.gpus.contains(place)))
    }

    /// Reserves slots and GPUs for the next process in this free slot.
    pub(super) fn hold(&mut self, slot: usize, needs: Needs) {
        let gpus = self.free_gpus().take(needs.gpus).collect();
        self.slots[slot].held = Held { slots: needs.slots, gpus };
    }

    /// Returns the GPU variables for the process in this slot: none if it holds no GPU.
    pub(super) fn gpu_variables(&self, slot: usize) -> Vec<(&'static str, Option<String>)> {
        let gpus = &self.slots[slot].held.gpus;
        if gpus.is_empty() { Vec::new() } else { self.options.gpus.only(gpus.iter().copied()).variables() }
    }
}
