//! Kills the processes that a dead keeper left behind. Each process that a keeper starts has a cookie in its
//! environment. A process that removed it, and left both its session *and* its keeper, can be found only with a control
//! group.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::system::process_handle::Handle;
use crate::system::procfs;

/// Name of the variable, including `=`.
pub(crate) const COOKIE_KEY: &[u8] = b"MUSTER_COOKIE=";

/// Returns the cookie's value for attempt `token` of a keeper's `session`. `cookie` is random, because sessions of two
/// data directories have the same numbers.
pub(crate) fn cookie_value(cookie: u64, session: u64, token: u64) -> String {
    format!("{cookie:016x}.{session}.{token}")
}

/// Returns the token from the cookie of a process, if this keeper started it.
pub(crate) fn cookie_token(value: &[u8], cookie: u64, session: u64) -> Option<u64> {
    let prefix = format!("{cookie:016x}.{session}.");
    std::str::from_utf8(value.strip_prefix(prefix.as_bytes())?).ok()?.parse().ok()
}

/// Marks that identify the processes of a dead keeper.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Marks {
    pub(crate) cookie: u64,
    pub(crate) session: u64,
    /// The keeper's pid, which is also its terminal session. Set only while another process cannot have got the same
    /// number.
    pub(crate) keeper: Option<i32>,
}

impl Marks {
    fn fit(&self, pid: i32) -> bool {
        let ours = |value: Vec<u8>| cookie_token(&value, self.cookie, self.session).is_some();
        let stat = || procfs::stat(pid).ok().flatten();
        procfs::environ_value(pid, COOKIE_KEY).is_some_and(ours)
            || self.keeper.is_some_and(|keeper| stat().is_some_and(|stat| stat.session == keeper && !stat.is_over()))
    }
}

/// Kills every process with these marks and waits until they have exited. Returns the number of killed processes.
///
/// # Errors
/// Returns an error if some processes still exist after `wait`, or if `/proc` cannot be read.
pub(crate) fn kill(marks: Marks, wait: Duration) -> io::Result<u32> {
    let deadline = Instant::now() + wait;
    let (mut killed, mut looks) = (0, 0);
    loop {
        let Found { processes, hidden } = find(marks)?;
        if processes.is_empty() {
            // During an exec, a process has no environment for a moment. Some processes never have one.
            looks += 1;
            if !hidden || looks > HIDDEN_LOOKS_MAX {
                return Ok(killed);
            }
            thread::sleep(HIDDEN_LOOK_EVERY);
            continue;
        }
        looks = 0;
        // A process may have exited by itself in the meantime.
        killed += processes.iter().map(|(_, process)| u32::from(process.signal(Signal::KILL))).sum::<u32>();
        if !processes.iter().all(|(_, process)| process.ends_before(deadline)) {
            let pids: Vec<i32> = processes.iter().map(|(pid, _)| *pid).collect();
            return Err(io::Error::other(format!("processes {pids:?} still run after SIGKILL")));
        }
    }
}

/// Maximum number of repeated searches, and the pause between them, while a process may be in an exec.
const HIDDEN_LOOKS_MAX: u32 = 20;
const HIDDEN_LOOK_EVERY: Duration = Duration::from_millis(1);

struct Found {
    processes: Vec<(i32, Handle)>,
    /// True if a process exists whose environment cannot be read.
    hidden: bool,
}

fn find(marks: Marks) -> io::Result<Found> {
    let own = std::process::id() as i32;
    let mut found = Found { processes: Vec::new(), hidden: false };
    for pid in procfs::pids()?.into_iter().filter(|pid| *pid != own) {
        if !marks.fit(pid) {
            found.hidden |= procfs::is_hidden(pid);
            // An exec may have ended between these two reads.
            if !marks.fit(pid) {
                continue;
            }
        }
        // Checks again through a handle, because another process could have got the same number.
        match Handle::of(pid).filter(|_| marks.fit(pid)) {
            Some(handle) => found.processes.push((pid, handle)),
            // It may have begun an exec since then.
            None => found.hidden = true,
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn cookies_of_others_are_not_ours() {
        let value = cookie_value(7, 12, 345);
        assert_eq!(cookie_token(value.as_bytes(), 7, 12), Some(345));
        assert_eq!(cookie_token(value.as_bytes(), 7, 1), None, "session 1 is not session 12");
        assert_eq!(cookie_token(value.as_bytes(), 8, 12), None);
        assert_eq!(cookie_token(b"0000000000000007.12.", 7, 12), None);
    }

    #[test]
    fn only_cookie_processes_are_killed() {
        let start = |cookie: u64| {
            let mut command = Command::new("setsid");
            command.args(["-w", "cat"]).env("MUSTER_COOKIE", cookie_value(cookie, 3, 1)).stdin(Stdio::piped());
            command.spawn().expect("started")
        };
        let (mut ours, mut theirs) = (start(0xfeed_0001), start(0xfeed_0002));
        let marks = Marks { cookie: 0xfeed_0001, session: 3, keeper: None };
        let killed = kill(marks, Duration::from_secs(10)).expect("all gone");
        assert!(killed >= 1);
        assert!(ours.wait().expect("reaped").code().is_none(), "killed by a signal");
        assert!(theirs.try_wait().expect("looked at").is_none(), "still there");
        drop(theirs.stdin.take());
        assert!(theirs.wait().expect("reaped").success());
    }
}
