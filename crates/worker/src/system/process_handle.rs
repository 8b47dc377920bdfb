//! A handle for a process that this program did not start, so that a signal never reaches another process with the same
//! id. Some sandboxes forbid the kernel's handles, as Docker did before 20.10. There the start time identifies the
//! process.

use std::os::fd::OwnedFd;
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal};

use crate::system::procfs;

/// Pause between two checks of a process without a kernel handle.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// A handle for a process. See the module's documentation.
pub(crate) struct Handle {
    pid: Pid,
    start_ticks: u64,
    kernels: Option<OwnedFd>,
}

impl Handle {
    /// Returns a handle for the process that has this id now; `None` if there is none.
    pub(crate) fn of(pid: i32) -> Option<Self> {
        let number = Pid::from_raw(pid)?;
        let kernels = match pidfd_open(number, PidfdFlags::empty()) {
            Err(rustix::io::Errno::SRCH) => return None,
            opened => opened.ok(),
        };
        Some(Self { pid: number, start_ticks: procfs::stat(pid).ok()??.start_ticks, kernels })
    }

    /// Returns the start time of the process, in clock ticks since boot.
    pub(crate) fn start_ticks(&self) -> u64 {
        self.start_ticks
    }

    /// Sends a signal. Returns true if the process was still there to get it.
    pub(crate) fn signal(&self, signal: Signal) -> bool {
        match &self.kernels {
            Some(kernels) => pidfd_send_signal(kernels, signal).is_ok(),
            None => !self.is_over() && kill_process(self.pid, signal).is_ok(),
        }
    }

    /// Waits until the process has ended. Returns `false` if it has not ended at `deadline`.
    pub(crate) fn ends_before(&self, deadline: Instant) -> bool {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let Some(kernels) = &self.kernels else {
                if self.is_over() || left.is_zero() {
                    return self.is_over();
                }
                thread::sleep(LOOK_EVERY.min(left));
                continue;
            };
            let timeout = Timespec { tv_sec: left.as_secs() as i64, tv_nsec: left.subsec_nanos().into() };
            match poll(&mut [PollFd::new(kernels, PollFlags::IN)], Some(&timeout)) {
                Err(rustix::io::Errno::INTR) => {}
                // An error could only come from wrong arguments, and these are right.
                ended => return ended.is_ok_and(|count| count > 0),
            }
        }
    }

    fn is_over(&self) -> bool {
        let now = procfs::stat(self.pid.as_raw_nonzero().get()).ok().flatten();
        now.is_none_or(|now| now.start_ticks != self.start_ticks || now.is_over())
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn handle_works_with_or_without_pidfd() {
        for has_handle in [true, false] {
            let mut child = Command::new("sleep").arg("1000").spawn().expect("it starts");
            let mut handle = Handle::of(i32::try_from(child.id()).expect("a number")).expect("it runs");
            if !has_handle {
                handle.kernels = None;
            }
            assert!(!handle.ends_before(Instant::now()));
            assert!(handle.signal(Signal::KILL));
            assert!(handle.ends_before(Instant::now() + Duration::from_secs(60)));
            child.wait().expect("reaped");
            assert!(!handle.signal(Signal::KILL) && Handle::of(i32::MAX).is_none());
        }
    }
}
