//! Stops a running build.

use std::process::Child;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};

use crate::limits::STOP_GRACE;

/// Stops Go from another thread.
#[derive(Clone, Debug, Default)]
pub struct Stop(Arc<Mutex<Stopping>>);

#[derive(Debug, Default)]
pub(crate) struct Stopping {
    asked: bool,
    pub(crate) go: Option<Child>,
}

impl Stop {
    /// Stops Go, so that it starts no more builds. It may finish the current one.
    pub fn stop(&self) {
        let mut stopping = self.lock();
        stopping.asked = true;
        self.end(&stopping);
    }

    /// Returns true after a call of [`Stop::stop`].
    pub(crate) fn is_asked(&self) -> bool {
        self.lock().asked
    }

    /// Interrupts Go like Ctrl-C, and kills it after a delay. Processes that a shell has started in the background
    /// ignore the interrupt.
    pub(crate) fn end(&self, stopping: &Stopping) {
        signal(stopping, Signal::INT);
        let late = self.clone();
        thread::spawn(move || {
            thread::sleep(STOP_GRACE);
            signal(&late.lock(), Signal::KILL);
        });
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Stopping> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn began(&self, go: Child) {
        let mut stopping = self.lock();
        stopping.go = Some(go);
        if stopping.asked {
            self.end(&stopping);
        }
    }
}

pub(crate) fn signal(stopping: &Stopping, signal: Signal) {
    if let Some(go) = &stopping.go {
        // Go was not waited for, so its process id is still valid, even if it has exited.
        let _ = kill_process(Pid::from_child(go), signal);
    }
}
