//! Tests that still run after failures have ended their run. The framework itself may never have begun them.
//!
//! The keeper only sends a signal. The runner knows whether its test comes after the last failure, and when it is safe to
//! interrupt it.

use muster_frameworks::runner_protocol::TestResult;
use rustix::process::Signal;

use super::super::orphans::signal_all;
use super::super::state::{Keeper, Now, Slot};
use super::process::Interruption;
use super::waiting::index_of;
use crate::limits::{INTERRUPT_FOR_CHECK_MS, INTERRUPT_MS};

impl Keeper {
    /// Call with each result, while its test is still in flight.
    pub(super) fn plan_interruptions(&mut self, slot: usize, now: Now, result: &TestResult) {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|_| result.interrupts) else { return };
        let Some(failed) = runner.current.front() else { return };
        let (run, after) = (runner.run, index_of(&failed.start));
        let due_ms = now.monotonic_ms + if result.doubtful { INTERRUPT_FOR_CHECK_MS } else { INTERRUPT_MS };
        for runner in self.slots.iter_mut().filter_map(|slot| slot.runner.as_mut()).filter(|other| other.run == run) {
            let planned = runner.interruption.get_or_insert(Interruption { due_ms, after });
            *planned = Interruption { due_ms: due_ms.min(planned.due_ms), after: after.min(planned.after) };
        }
    }

    /// Sends the signal if that is due. It is repeated, because the test may still be in its setup.
    pub(super) fn ask_to_interrupt(&mut self, slot: usize, now: Now) {
        let Slot { runner: Some(runner), attempt, .. } = &mut self.slots[slot] else { return };
        let is_due = |planned: &&mut Interruption| planned.due_ms <= now.monotonic_ms;
        let Some(planned) = runner.interruption.as_mut().filter(is_due) else { return };
        planned.due_ms = now.monotonic_ms + INTERRUPT_MS;
        let is_later = runner.current.front().is_some_and(|test| index_of(&test.start) > planned.after);
        if let Some(process) = attempt.as_ref().filter(|process| is_later && process.root_is_alive()) {
            signal_all(&[process.pid], Signal::URG);
        }
    }
}
