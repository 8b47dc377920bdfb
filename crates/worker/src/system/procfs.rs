//! Reads process data from `/proc`: identity, parents, environment. Never writes.

use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;

/// Largest environment that is searched for a cookie.
const ENVIRON_BYTES_MAX: u64 = 4 << 20;

/// Fields of `/proc/PID/stat`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stat {
    /// Field 3: `Z` means that the process is dead and not reaped.
    pub(crate) state: u8,
    /// Field 4.
    pub(crate) parent: i32,
    /// Field 5: process group.
    pub(crate) group: i32,
    /// Field 6: terminal session.
    pub(crate) session: i32,
    /// Field 9: the kernel's `PF_` flags.
    pub(crate) flags: u32,
    /// Field 20: number of threads. The first thread counts until the whole process is reaped.
    threads: u32,
    /// Field 22: start time in clock ticks since boot.
    pub(crate) start_ticks: u64,
}

/// Flag of a process that is exiting. It executes nothing any more and has no readable environment.
const PF_EXITING: u32 = 0x4;
/// Flag of a kernel thread.
const PF_KTHREAD: u32 = 0x20_0000;

impl Stat {
    /// Returns true if the process is exiting, which takes only a moment. A first thread that has exited before the
    /// other threads does not count: it can stay a zombie for long.
    pub(crate) fn is_ending(&self) -> bool {
        self.flags & PF_EXITING != 0 && !self.first_thread_is_over()
    }

    /// Returns true if no thread of the process runs any more and all its files are closed. It may not be reaped yet.
    pub(crate) fn is_over(&self) -> bool {
        self.first_thread_is_over() && self.threads <= 1
    }

    fn first_thread_is_over(&self) -> bool {
        matches!(self.state, b'Z' | b'X')
    }
}

/// Returns the `stat` of the process; `None` if it does not exist.
pub(crate) fn stat(pid: i32) -> io::Result<Option<Stat>> {
    match fs::read(format!("/proc/{pid}/stat")) {
        Ok(text) => {
            parse_stat(&text).map(Some).ok_or_else(|| io::Error::other(format!("cannot parse /proc/{pid}/stat")))
        }
        Err(error) if is_gone(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

fn parse_stat(text: &[u8]) -> Option<Stat> {
    // The name is in parentheses and may contain anything, including parentheses.
    let after_name = &text[text.iter().rposition(|byte| *byte == b')')? + 1..];
    let text = std::str::from_utf8(after_name).ok()?;
    let fields: Vec<&str> = text.split_ascii_whitespace().collect();
    Some(Stat {
        state: *fields.first()?.as_bytes().first()?,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        session: fields.get(3)?.parse().ok()?,
        flags: fields.get(6)?.parse().ok()?,
        threads: fields.get(17)?.parse().ok()?,
        start_ticks: fields.get(19)?.parse().ok()?,
    })
}

/// Returns the parent of `pid`; `None` if `pid` does not exist.
pub(crate) fn parent(pid: i32) -> Option<i32> {
    stat(pid).ok().flatten().map(|stat| stat.parent)
}

/// Returns true if the error means that the process ended while it was read.
pub(crate) fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(libc::ESRCH)
}

/// Returns the value of `key` (including `=`) in the environment that the process was started with.
pub(crate) fn environ_value(pid: i32, key: &[u8]) -> Option<Vec<u8>> {
    // Environments of other users' processes cannot be read, but this worker did not start those processes.
    let file = fs::File::open(format!("/proc/{pid}/environ")).ok()?;
    let mut environ = Vec::new();
    file.take(ENVIRON_BYTES_MAX).read_to_end(&mut environ).ok()?;
    environ.split(|byte| *byte == 0).find_map(|entry| entry.strip_prefix(key)).map(<[u8]>::to_vec)
}

/// Returns true if a process that could belong to muster shows neither environment nor arguments. It is in the middle
/// of an exec, unless it has hidden them.
pub(crate) fn is_hidden(pid: i32) -> bool {
    let is_empty = |name: &str| {
        let mut byte = [0];
        fs::File::open(format!("/proc/{pid}/{name}"))
            .and_then(|mut file| file.read(&mut byte))
            .is_ok_and(|read| read == 0)
    };
    let is_program = |stat: Stat| !stat.is_over() && stat.flags & (PF_EXITING | PF_KTHREAD) == 0;
    is_empty("environ") && is_empty("cmdline") && stat(pid).ok().flatten().is_some_and(is_program)
}

/// Returns the pids of all processes.
pub(crate) fn pids() -> io::Result<Vec<i32>> {
    let entries = fs::read_dir("/proc")?;
    Ok(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect())
}

/// Returns the children of all threads of `pid`; empty if it does not exist.
pub(crate) fn children(pid: i32) -> Vec<i32> {
    let Ok(threads) = fs::read_dir(format!("/proc/{pid}/task")) else { return Vec::new() };
    let lists = threads.filter_map(|thread| fs::read(thread.ok()?.path().join("children")).ok());
    lists.flat_map(|list| parse_pids(&list)).collect()
}

/// Returns all descendants of `pid`, without `pid` itself.
pub(crate) fn descendants(pid: i32) -> Vec<i32> {
    let mut found = children(pid);
    let mut next = 0;
    while let Some(&parent) = found.get(next) {
        for child in children(parent) {
            if !found.contains(&child) {
                found.push(child);
            }
        }
        next += 1;
    }
    found
}

/// Parses numbers separated by spaces, as in a `children` file.
pub(crate) fn parse_pids(text: &[u8]) -> Vec<i32> {
    let text = std::str::from_utf8(text).unwrap_or_default();
    text.split_ascii_whitespace().filter_map(|number| number.parse().ok()).collect()
}

/// Returns the path of the list of a thread's children.
pub(crate) fn children_path(pid: i32, thread: i32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}/task/{thread}/children"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_with_parentheses_is_parsed() {
        let line = b"42 (a) b (c) S 1 40 39 0 -1 4194304 1 2 3 4 5 6 7 8 20 0 1 0 987654 1 2 3";
        let found =
            Stat { state: b'S', parent: 1, group: 40, session: 39, flags: 4_194_304, threads: 1, start_ticks: 987_654 };
        assert_eq!(parse_stat(line), Some(found));
        assert_eq!(parse_stat(b"42 no parenthesis"), None);
    }

    #[test]
    fn running_threads_keep_process_alive() {
        let is_over = |state, threads| {
            let line = format!("42 (m) {state} 1 40 39 0 -1 4194308 1 2 3 4 5 6 7 8 20 0 {threads} 0 987654");
            parse_stat(line.as_bytes()).expect("a line").is_over()
        };
        assert_eq!([is_over('Z', 2), is_over('Z', 1), is_over('S', 1)], [false, true, false]);
    }

    #[test]
    fn own_process_data_is_readable() {
        let pid = std::process::id() as i32;
        assert!(stat(pid).expect("readable").is_some_and(|stat| stat.state != b'Z' && stat.start_ticks > 0));
        assert!(pids().expect("readable").contains(&pid));
        assert!(environ_value(pid, b"PATH=").is_some_and(|path| path.contains(&b'/')));
        assert_eq!(environ_value(pid, b"NO_SUCH_VARIABLE_HERE="), None);
    }
}
