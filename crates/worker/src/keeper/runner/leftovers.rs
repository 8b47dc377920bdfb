//! Processes that a test program has left behind at its death. A server among them would keep its port from the next one.

use std::io;

use muster_frameworks::runner_protocol::KeeperMessage;
use rustix::process::Signal;

use super::super::orphans::signal_all;
use super::super::state::{Keeper, Now};
use crate::limits::{LEFTOVERS_GRACE_MS, LEFTOVERS_WAIT_MS_MAX};

impl Keeper {
    /// Handles the death of a program in the slot's runner, which now waits for an answer.
    pub(super) fn program_died(&mut self, slot: usize, now: Now) -> io::Result<()> {
        let Some(mut runner) = self.slots[slot].runner.take() else { return Ok(()) };
        self.note_stop(&runner);
        runner.program_died_ms = Some(now.monotonic_ms);
        self.slots[slot].runner = Some(runner);
        self.look_for_orphans(now)?;
        self.signal_leftovers(slot, Signal::TERM);
        Ok(())
    }

    /// Lets the slot's runner go on once the leftovers have ended.
    pub(super) fn await_leftovers(&mut self, slot: usize, now: Now) {
        let place = &mut self.slots[slot];
        let (Some(runner), Some(process)) = (&mut place.runner, &place.attempt) else { return };
        let Some(waited_ms) = runner.program_died_ms.map(|at_ms| now.monotonic_ms.saturating_sub(at_ms)) else {
            return;
        };
        let are_gone = self.orphans.none_of(process) && !self.orphans.any_starting();
        if are_gone || waited_ms >= LEFTOVERS_WAIT_MS_MAX {
            runner.program_died_ms = None;
            let id = runner.id;
            if !self.runners.hub.as_mut().is_some_and(|hub| hub.tell(id, &KeeperMessage::Noted {})) {
                self.runner_is_lost(slot, now);
            }
        } else if waited_ms >= LEFTOVERS_GRACE_MS {
            self.signal_leftovers(slot, Signal::KILL);
        }
    }

    fn signal_leftovers(&self, slot: usize, signal: Signal) {
        let leftovers = self.slots[slot].attempt.iter().flat_map(|process| self.orphans.of(process.token));
        signal_all(&leftovers.collect::<Vec<_>>(), signal);
    }
}
