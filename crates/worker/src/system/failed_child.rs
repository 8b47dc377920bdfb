//! Tells from `/proc` what has become of the programs that a process has started lately.

use std::fs;

use super::procfs;

/// Command lines of the helpers that Python's `multiprocessing` keeps for the whole process.
const HELPERS: [&[u8]; 2] = [b"multiprocessing.resource_tracker", b"multiprocessing.forkserver"];
/// Position of field 52 of `stat`, counted from the field after the name.
const EXIT_STATUS: usize = 49;

/// The processes below one process that have begun since some time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NewChildren {
    pub(crate) any_running: bool,
    /// True if one has exited with an error, and its parent has not asked for that.
    pub(crate) any_failed: bool,
}

/// `since_ms` counts from the boot.
pub(crate) fn new_children(pid: i32, since_ms: u64) -> NewChildren {
    let since_ticks = since_ms * rustix::param::clock_ticks_per_second() / 1_000;
    let mut found = NewChildren::default();
    for child in procfs::descendants(pid) {
        let Some(stat) = procfs::stat(child).ok().flatten() else { continue };
        if stat.start_ticks < since_ticks || (stat.parent == pid && is_helper(child)) {
            continue;
        }
        let line = || fs::read(format!("/proc/{child}/stat")).unwrap_or_default();
        found.any_running |= !stat.is_over();
        found.any_failed |= stat.is_over() && has_error_code(&String::from_utf8_lossy(&line()));
    }
    found
}

fn is_helper(pid: i32) -> bool {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    HELPERS.iter().any(|name| line.windows(name.len()).any(|part| part == *name))
}

/// A signal does not count: tests often kill a server and do not wait for it.
fn has_error_code(stat: &str) -> bool {
    let status = stat.rsplit_once(')').and_then(|(_, fields)| fields.split_ascii_whitespace().nth(EXIT_STATUS));
    let status = status.and_then(|status| status.parse().ok());
    status.is_some_and(|status| libc::WIFEXITED(status) && libc::WEXITSTATUS(status) != 0)
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    use super::*;
    use crate::system::clock;

    /// Python waits for the end of a child without reaping it.
    fn after(child: &str, wait: bool, since_ms: u64) -> NewChildren {
        let code = format!(
            "import os, subprocess, sys\n\
             child = subprocess.Popen({child:?}, shell=True)\n\
             {} and os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)\n\
             print(os.getpid(), flush=True); sys.stdin.read()",
            u8::from(wait)
        );
        let mut python = Command::new("python3");
        let mut python = python.args(["-c", &code]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("ok");
        let mut pid = String::new();
        BufReader::new(python.stdout.take().expect("piped")).read_line(&mut pid).expect("it prints");
        let found = new_children(pid.trim().parse().expect("a number"), since_ms);
        drop(python.stdin.take());
        python.wait().expect("it ends");
        found
    }

    #[test]
    fn only_a_new_error_code_is_a_failure() {
        let gone = NewChildren::default();
        assert_eq!(after("exit 1", true, 0), NewChildren { any_failed: true, ..gone });
        assert_eq!(after("exit 0", true, 0), gone);
        assert_eq!(after("kill -9 $$", true, 0), gone);
        assert_eq!(after("exit 1", true, clock::boottime_ms() + 60_000), gone);
        assert_eq!(after("cat", false, 0), NewChildren { any_running: true, ..gone });
    }
}
