//! Children of the keeper that it did not start. The keeper is the subreaper of its attempts, so processes that they
//! leave behind become its children.
//!
//! The kernel lists the children in one file, which is read once after each end of a child. Usually it contains only
//! the roots. If the kernel lacks the file (`CONFIG_PROC_CHILDREN`), the keeper refuses to start.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::process::{Pid, Signal};

use super::attempt::Attempt;
use crate::recovery::kill_processes::{COOKIE_KEY, cookie_token};
use crate::system::process_handle::Handle;
use crate::system::procfs;

/// Owner of an orphaned process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    /// An attempt that is not over.
    Attempt(u64),
    /// An attempt that is over, so the process must be killed.
    Ended,
    /// The process has no mark, so it belongs to one of the attempts that had started by then. `latest` is the last of
    /// them.
    Unknown { latest: u64 },
}

/// All current orphans.
#[derive(Debug)]
pub(crate) struct Orphans {
    children: File,
    buffer: Vec<u8>,
    owners: BTreeMap<i32, Owner>,
    /// True if some orphans are exiting and no longer show a mark. Their attempt is unknown, but they will soon be
    /// gone.
    settling: bool,
    /// True if an orphan without a mark was busy. It may have been in an exec, which hides the mark for a moment.
    starting: bool,
    cookie: u64,
    session: u64,
}

/// Initial size of the buffer for the list of children. It is doubled until the list fits.
const LIST_BYTES: usize = 4 << 10;

impl Orphans {
    pub(crate) fn new(cookie: u64, session: u64) -> io::Result<Self> {
        let pid = std::process::id() as i32;
        let path = procfs::children_path(pid, pid);
        let children = File::open(&path).map_err(|error| {
            let advice =
                "muster needs the kernel's list of child processes (CONFIG_PROC_CHILDREN) to leave no process behind";
            io::Error::new(error.kind(), format!("{}: {error}; {advice}", path.display()))
        })?;
        let (buffer, owners) = (vec![0; LIST_BYTES], BTreeMap::new());
        Ok(Self { children, buffer, owners, settling: false, starting: false, cookie, session })
    }

    fn list(&mut self) -> io::Result<Vec<i32>> {
        loop {
            let mut read = 0;
            loop {
                match self.children.read_at(&mut self.buffer[read..], read as u64)? {
                    0 => break,
                    more => read += more,
                }
            }
            if read < self.buffer.len() {
                return Ok(procfs::parse_pids(&self.buffer[..read]));
            }
            self.buffer.resize(self.buffer.len() * 2, 0);
        }
    }

    /// Reads the list of children again. `attempts` are those that are not over.
    pub(crate) fn refresh<'a>(&mut self, attempts: impl Iterator<Item = &'a Attempt> + Clone) -> io::Result<()> {
        (self.settling, self.starting) = (false, false);
        let list = self.list()?;
        let is_root = |pid: i32| attempts.clone().any(|attempt| attempt.pid == pid && attempt.root_is_alive());
        let strangers: Vec<i32> = list.into_iter().filter(|pid| !is_root(*pid)).collect();
        if strangers.is_empty() {
            self.owners.clear();
            return Ok(());
        }
        self.owners.retain(|pid, _| strangers.contains(pid));
        for pid in strangers {
            let owner = match self.owners.get(&pid).copied() {
                Some(known @ Owner::Attempt(_)) => known,
                earlier => self.owner(pid, attempts.clone(), earlier),
            };
            if matches!(owner, Owner::Unknown { .. }) {
                self.settling |= procfs::stat(pid).ok().flatten().is_some_and(|stat| stat.is_ending());
            }
            let over = |token| !attempts.clone().any(|attempt| attempt.token == token);
            let owner = match owner {
                Owner::Attempt(token) if over(token) => Owner::Ended,
                Owner::Unknown { latest } if !attempts.clone().any(|attempt| attempt.order <= latest) => Owner::Ended,
                owner => owner,
            };
            self.owners.insert(pid, owner);
        }
        Ok(())
    }

    fn owner<'a>(
        &mut self,
        pid: i32,
        attempts: impl Iterator<Item = &'a Attempt> + Clone,
        earlier: Option<Owner>,
    ) -> Owner {
        let stat = procfs::stat(pid).ok().flatten();
        if let Some(attempt) = attempts.clone().find(|attempt| stat.is_some_and(|stat| stat.group == attempt.pid)) {
            return Owner::Attempt(attempt.token);
        }
        let cookie = procfs::environ_value(pid, COOKIE_KEY);
        if let Some(token) = cookie.and_then(|value| cookie_token(&value, self.cookie, self.session)) {
            let attempt = attempts.clone().find(|attempt| attempt.cookie_token == token);
            return Owner::Attempt(attempt.map_or(token, |attempt| attempt.token));
        }
        self.starting |= stat.is_some_and(|stat| matches!(stat.state, b'R' | b'D'));
        earlier.unwrap_or_else(|| {
            let latest = attempts.map(|attempt| attempt.order).max();
            latest.map_or(Owner::Ended, |latest| Owner::Unknown { latest })
        })
    }

    /// Returns the orphans of the attempt.
    pub(crate) fn of(&self, token: u64) -> impl Iterator<Item = i32> {
        let of = move |owner: Owner| owner == Owner::Attempt(token);
        self.owners.iter().filter(move |(_, owner)| of(**owner)).map(|(pid, _)| *pid)
    }

    /// Returns true if certainly no orphan of the attempt is left.
    pub(crate) fn none_of(&self, attempt: &Attempt) -> bool {
        !self.settling && self.of(attempt.token).next().is_none()
    }

    /// Returns true if the next refresh may find the attempt of another orphan.
    pub(crate) fn any_starting(&self) -> bool {
        self.starting
    }

    /// Returns the orphans of attempts that are over.
    pub(crate) fn ended(&self) -> Vec<i32> {
        self.owners.iter().filter(|(_, owner)| **owner == Owner::Ended).map(|(pid, _)| *pid).collect()
    }

    /// Returns true if an orphan does not belong to a known running attempt.
    pub(crate) fn any_unknown(&self) -> bool {
        self.owners.values().any(|owner| !matches!(owner, Owner::Attempt(_)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }
}

/// Sends `signal` to all processes of the attempt. Returns the number of these processes.
pub(crate) fn signal_tree(attempt: &Attempt, orphans: &[i32], signal: Signal) -> u32 {
    let mut below: Vec<i32> = orphans.to_vec();
    if attempt.root_is_alive() {
        below.extend(procfs::descendants(attempt.pid));
    }
    for orphan in orphans {
        below.extend(procfs::descendants(*orphan));
    }
    below.sort_unstable();
    below.dedup();
    let in_group = |pid: i32| procfs::stat(pid).ok().flatten().is_some_and(|stat| stat.group == attempt.pid);
    let (inside, outside): (Vec<i32>, Vec<i32>) = below.iter().partition(|pid| in_group(**pid));
    // Signals the whole group at once. Its id cannot be reused while the group has a member or the root is not reaped.
    if let Some(group) = Pid::from_raw(attempt.pid).filter(|_| attempt.root_is_alive() || !inside.is_empty()) {
        // The group may have become empty in this moment, which is fine.
        let _ = rustix::process::kill_process_group(group, signal);
    }
    for pid in outside {
        send(pid, signal);
    }
    u32::try_from(below.len()).unwrap_or(u32::MAX)
}

/// Sends `signal` to processes and all their descendants.
pub(crate) fn signal_all(pids: &[i32], signal: Signal) {
    for &pid in pids {
        for below in procfs::descendants(pid) {
            send(below, signal);
        }
        send(pid, signal);
    }
}

/// Sends a signal to a descendant. The keeper does not reap descendants, so their ids may be reused between the check
/// and the signal. Therefore the check is repeated through a handle.
fn send(pid: i32, signal: Signal) {
    if let Some(process) = Handle::of(pid).filter(|_| is_below_us(pid)) {
        process.signal(signal);
    }
}

/// Returns true if the process is a descendant of the keeper.
fn is_below_us(pid: i32) -> bool {
    let own = std::process::id() as i32;
    let mut at = pid;
    while at > 1 {
        match procfs::parent(at) {
            Some(parent) if parent == own => return true,
            Some(parent) => at = parent,
            None => return false,
        }
    }
    false
}
