//! Tests that still run after failures have ended their run. The framework itself may never have begun them.
//!
//! The keeper only sends a signal. The runner knows whether its test comes after the last failure, and when it is safe to
//! interrupt it.

use rustix::process::Signal;

use super::super::orphans::signal_all;
use super::super::state::{Keeper, Now, Slot};
use crate::limits::INTERRUPT_MS;

impl Keeper {
    /// Call when the runner of this slot has reported the last failure that its run allows.
    pub(super) fn plan_interruptions(&mut self, slot: usize, now: Now) {
        let run = self.slots[slot].runner.as_ref().map(|runner| runner.run);
        let runners = self.slots.iter_mut().filter_map(|slot| slot.runner.as_mut());
        for runner in runners.filter(|runner| Some(runner.run) == run) {
            runner.interrupt_ms.get_or_insert(now.monotonic_ms + INTERRUPT_MS);
        }
    }

    /// Sends the signal if that is due. It is repeated, because the test may still be in its setup.
    pub(super) fn ask_to_interrupt(&mut self, slot: usize, now: Now) {
        let Slot { runner: Some(runner), attempt, .. } = &mut self.slots[slot] else { return };
        let Some(due_ms) = runner.interrupt_ms.as_mut().filter(|due_ms| **due_ms <= now.monotonic_ms) else { return };
        *due_ms = now.monotonic_ms + INTERRUPT_MS;
        if let Some(process) = attempt.as_ref().filter(|process| process.root_is_alive() && !runner.current.is_empty())
        {
            signal_all(&[process.pid], Signal::URG);
        }
    }
}
