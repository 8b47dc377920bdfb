//! Tells from `/proc` whether all threads of a process wait for each other.

use std::fs;

use super::procfs;

/// The threads of a process, each with the line that counts how often it has gone to sleep.
///
/// Threads are read one after another, so only two equal readings show that none has woken in between.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Blocked(Vec<(std::ffi::OsString, String)>);

/// Returns `None` if a thread may go on, if a child or an alarm could send a signal, or if the system does not tell.
pub(crate) fn blocked(pid: i32) -> Option<Blocked> {
    let mut threads = Vec::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task")).ok()? {
        let thread = thread.ok()?;
        if !waits_for_own_thread(&fs::read_to_string(thread.path().join("syscall")).ok()?) {
            return None;
        }
        let status = fs::read(thread.path().join("status")).ok()?;
        let status = String::from_utf8_lossy(&status);
        if catches_alarm(&status)? {
            return None;
        }
        let sleeps = status.lines().find(|line| line.starts_with("voluntary_ctxt_switches"))?;
        threads.push((thread.file_name(), sleeps.to_owned()));
    }
    procfs::children(pid).is_empty().then_some(Blocked(threads))
}

fn catches_alarm(status: &str) -> Option<bool> {
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
    Some(u128::from_str_radix(caught.trim(), 16).ok()? >> (libc::SIGALRM - 1) & 1 == 1)
}

/// Returns true for a wait without a time limit on a futex that no other process can wake.
fn waits_for_own_thread(syscall: &str) -> bool {
    let words: Vec<&str> = syscall.split_ascii_whitespace().collect();
    let [number, _address, operation, _value, "0x0", ..] = words[..] else { return false };
    let operation = i32::from_str_radix(operation.trim_start_matches("0x"), 16).unwrap_or(0);
    let command = operation & !(libc::FUTEX_PRIVATE_FLAG | libc::FUTEX_CLOCK_REALTIME);
    number.parse() == Ok(libc::SYS_futex)
        && operation & libc::FUTEX_PRIVATE_FLAG != 0
        && [libc::FUTEX_WAIT, libc::FUTEX_WAIT_BITSET].contains(&command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_endless_private_waits_count() {
        let futex = |operation, limit| format!("{} 0x7f10 {operation} 0x0 {limit} 0x0 0xffffffff\n", libc::SYS_futex);
        assert!(waits_for_own_thread(&futex("0x189", "0x0")) && waits_for_own_thread(&futex("0x80", "0x0")));
        assert!(!waits_for_own_thread(&futex("0x89", "0x7f20")), "it has a time limit");
        assert!(!waits_for_own_thread(&futex("0x109", "0x0")), "another process may wake it");
        assert!(!waits_for_own_thread(&format!("{} 0x3 0x80 0x1 0x0 0x0 0x0\n", libc::SYS_read)));
        assert!(!waits_for_own_thread("running\n") && !waits_for_own_thread("-1 0x7f10 0x7f20\n"));
    }

    #[test]
    fn handler_of_an_alarm_is_seen() {
        let with = |mask| catches_alarm(&format!("SigIgn:\t0000000000002000\nSigCgt:\t{mask}\n"));
        assert_eq!(["0000000100002002", "0000000100004002", "?"].map(with), [Some(true), Some(false), None]);
    }

    #[test]
    fn running_process_is_not_blocked() {
        assert_eq!(blocked(std::process::id().cast_signed()), None);
    }
}
