//! Runs a program to get an answer, with limits for its time and its output.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::panic::resume_unwind;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use crate::limits::{ANSWER_LOOK_EVERY, ANSWER_SILENCE_MAX};

/// Exit status and outputs of a program that was asked.
pub(crate) struct Answer {
    pub(crate) status: ExitStatus,
    pub(crate) stdout: Vec<u8>,
    pub(crate) stderr: Vec<u8>,
}

/// Starts a program and waits until it exits. A program that takes too long or prints too much is killed. Processes
/// that it leaves running may print more for a moment, but the caller does not wait for them to exit.
///
/// # Errors
/// Fails if the program cannot be started, takes too long (`TimedOut`), or prints too much (`FileTooLarge`).
pub(crate) fn ask(command: &mut Command, time_max: Duration, bytes_max: u64) -> io::Result<Answer> {
    ask_unless(command, time_max, bytes_max, &|| false)
}

/// Works like [`ask`], but also kills the program as soon as `is_stopped` returns true (`Interrupted`).
pub(crate) fn ask_unless(
    command: &mut Command,
    time_max: Duration,
    bytes_max: u64,
    is_stopped: &dyn Fn() -> bool,
) -> io::Result<Answer> {
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let answer = listen(&mut child, time_max, bytes_max, is_stopped);
    if answer.is_err() {
        give_up(&mut child);
    }
    answer
}

fn listen(child: &mut Child, time_max: Duration, bytes_max: u64, is_stopped: &dyn Fn() -> bool) -> io::Result<Answer> {
    let deadline = Instant::now() + time_max;
    let mut stdout = OutputPipe::new(child.stdout.take().map(OwnedFd::from))?;
    let mut stderr = OutputPipe::new(child.stderr.take().map(OwnedFd::from))?;
    // The outputs close a moment before the exit. Without this handle, which sandboxes may forbid, the exit is seen later.
    let exit = pidfd_open(Pid::from_child(child), PidfdFlags::empty()).ok();
    let mut ended: Option<ExitStatus> = None;
    let mut quiet_since = Instant::now();
    loop {
        wait_for(&[&stdout, &stderr], exit.as_ref().filter(|_| ended.is_none()))?;
        if stdout.read(bytes_max)? | stderr.read(bytes_max)? {
            quiet_since = Instant::now();
        }
        if ended.is_none() {
            ended = child.try_wait()?;
            quiet_since = Instant::now();
        }
        let is_all = (stdout.from.is_none() && stderr.from.is_none()) || quiet_since.elapsed() > ANSWER_SILENCE_MAX;
        if let Some(status) = ended.filter(|_| is_all) {
            return Ok(Answer { status, stdout: stdout.bytes, stderr: stderr.bytes });
        }
        if is_stopped() {
            return Err(io::ErrorKind::Interrupted.into());
        }
        if Instant::now() >= deadline {
            let text = format!("it did not end within {} s", time_max.as_secs());
            return Err(io::Error::new(io::ErrorKind::TimedOut, text));
        }
    }
}

/// Waits until output arrives, the program exits, or it is time to check on it.
fn wait_for(outputs: &[&OutputPipe], exit: Option<&OwnedFd>) -> io::Result<()> {
    let open = outputs.iter().filter_map(|output| output.from.as_ref());
    let mut fds: Vec<_> = open.map(|from| PollFd::new(from, PollFlags::IN)).collect();
    fds.extend(exit.map(|exit| PollFd::new(exit, PollFlags::IN)));
    let timeout = Timespec { tv_sec: 0, tv_nsec: ANSWER_LOOK_EVERY.subsec_nanos().into() };
    match poll(&mut fds, Some(&timeout)) {
        Ok(_) | Err(rustix::io::Errno::INTR) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Output stream of the program.
struct OutputPipe {
    /// Pipe of the stream; `None` after it was closed.
    from: Option<File>,
    bytes: Vec<u8>,
}

impl OutputPipe {
    fn new(from: Option<OwnedFd>) -> io::Result<Self> {
        if let Some(from) = &from {
            fcntl_setfl(from, fcntl_getfl(from)? | OFlags::NONBLOCK)?;
        }
        Ok(Self { from: from.map(File::from), bytes: Vec::new() })
    }

    /// Reads the available bytes. Returns true if there were any.
    fn read(&mut self, bytes_max: u64) -> io::Result<bool> {
        let before = self.bytes.len();
        let Some(from) = &mut self.from else { return Ok(false) };
        let left = bytes_max.saturating_sub(before as u64);
        match from.take(left).read_to_end(&mut self.bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            read => {
                read?;
                self.from = None;
            }
        }
        if self.bytes.len() as u64 >= bytes_max {
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("it printed more than {bytes_max} bytes")));
        }
        Ok(self.bytes.len() > before)
    }
}

/// Calls `work` for each of `items`, several at once. The results are in the order of the items.
pub(crate) fn side_by_side<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let workers = thread::available_parallelism().map_or(1, usize::from).min(items.len());
    let next = AtomicUsize::new(0);
    let of_one = || {
        let mut done = Vec::new();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(at) else { return done };
            done.push((at, work(item)));
        }
    };
    let mut done: Vec<(usize, R)> = thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(of_one)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap_or_else(|panic| resume_unwind(panic))).collect()
    });
    done.sort_by_key(|(at, _)| *at);
    done.into_iter().map(|(_, result)| result).collect()
}

fn give_up(child: &mut Child) {
    // The program may have exited already.
    let _ = child.kill();
    let _ = child.wait();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sh(script: &str, time_max: Duration) -> io::Result<Answer> {
        ask(Command::new("sh").args(["-c", script]), time_max, 1_000)
    }

    #[test]
    fn answer_has_outputs_and_exit_code() {
        let answer = sh("echo out; echo err >&2; exit 3", Duration::from_secs(60)).expect("it ends");
        assert_eq!((answer.stdout, answer.stderr, answer.status.code()), (b"out\n".into(), b"err\n".into(), Some(3)));
    }

    #[test]
    fn background_child_delays_no_answer() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let pid = dir.path().join("pid");
        let script = format!("sleep 1000 & echo $! > {}; echo out", pid.display());
        let answer = sh(&script, Duration::from_secs(60)).expect("it ends");
        assert_eq!(answer.stdout, b"out\n");
        let pid = std::fs::read_to_string(pid).expect("written");
        assert!(Command::new("kill").arg(pid.trim()).status().expect("started").success(), "it still runs");
    }

    #[test]
    fn parallel_results_keep_their_order() {
        let items: Vec<u32> = (0..100).collect();
        assert_eq!(side_by_side(&items, |item| item * 2), (0..100).map(|item| item * 2).collect::<Vec<_>>());
        assert!(side_by_side(&[] as &[u32], |_| ()).is_empty());
    }

    #[test]
    fn slow_or_noisy_program_is_killed() {
        let error = sh("exec sleep 1000", Duration::from_millis(10)).err().expect("too long");
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        let error = sh("exec yes", Duration::from_secs(60)).err().expect("too much");
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    }
}
