//! One process of a program, from its start to its end.

use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use muster_frameworks::runner_protocol::{Item, Program};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::Signal;

use crate::runner::{OWN_VARIABLES, Runner};
use crate::watch::Watch;

/// A running process.
pub(crate) struct Process {
    child: Child,
    watch: Watch,
    /// True if the process was waited for. Its id may then belong to another process.
    waited: bool,
}

/// Exit code or signal with which a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// `None` if a signal ended it.
    pub(crate) code: Option<i32>,
    /// 0 = none.
    pub(crate) signal: u32,
    pub(crate) core_dumped: bool,
}

impl End {
    /// Returns true if the program exited or had a fault. Other signals come from outside, as when memory runs out.
    pub(crate) fn is_own(self) -> bool {
        let faults = [Signal::ABORT, Signal::SEGV, Signal::BUS, Signal::ILL, Signal::FPE, Signal::TRAP];
        self.code.is_some() || faults.iter().any(|fault| fault.as_raw().unsigned_abs() == self.signal)
    }
}

impl Process {
    /// Starts `program` with `args` after its own arguments. `alone`: the only test of the process, if there is just
    /// one.
    pub(crate) fn start(program: &Program, args: &[&str], alone: Option<&Item>, output: File) -> io::Result<Self> {
        let mut command = command(program, args, alone)?;
        command.stdout(output.try_clone()?).stderr(output);
        Self::spawn(command)
    }

    /// Starts `program` with separate files for standard output and standard error.
    pub(crate) fn start_apart(program: &Program, alone: Option<&Item>, output: File, errors: File) -> io::Result<Self> {
        let mut command = command(program, &[], alone)?;
        command.stdout(output).stderr(errors);
        Self::spawn(command)
    }

    fn spawn(mut command: Command) -> io::Result<Self> {
        let child = command.spawn()?;
        let watch = Watch::new(child.id())?;
        Ok(Self { child, watch, waited: false })
    }

    /// Waits for the end of the process. Kills it if the keeper is disconnected, because then the result is no longer
    /// needed.
    pub(crate) fn end(&mut self, runner: &Runner) -> io::Result<End> {
        self.end_within(runner, None)
    }

    /// Like `end`, but also kills the process if it takes longer than `time_max`.
    pub(crate) fn end_within(&mut self, runner: &Runner, time_max: Option<Duration>) -> io::Result<End> {
        let end = self.try_end(runner, time_max)?;
        self.kill();
        end.map_or_else(|| self.wait(), Ok)
    }

    /// Like `end`, but returns `None` if the process is still running after `time_max`.
    pub(crate) fn try_end(&mut self, runner: &Runner, time_max: Option<Duration>) -> io::Result<Option<End>> {
        let until = time_max.map(|time_max| Instant::now() + time_max);
        loop {
            let left = until.map(|until| until.saturating_duration_since(Instant::now()));
            let left = left.map(Timespec::try_from).transpose().map_err(io::Error::other)?;
            let mut fds = [
                PollFd::from_borrowed_fd(self.fd(), PollFlags::IN),
                PollFd::from_borrowed_fd(runner.link().fd(), PollFlags::RDHUP),
            ];
            match poll(&mut fds, left.as_ref()) {
                Ok(0) => return Ok(None),
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            let [ended, link] = fds.map(|fd| !fd.revents().is_empty());
            if link {
                self.kill();
                return Err(io::Error::other("the keeper has exited"));
            }
            if ended {
                return self.wait().map(Some);
            }
        }
    }

    /// Returns a file descriptor that is readable once the process has ended.
    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.watch.fd()
    }

    /// Kills it.
    pub(crate) fn kill(&self) {
        if !self.waited {
            self.watch.kill();
        }
    }

    /// Waits for the end of the process.
    pub(crate) fn wait(&mut self) -> io::Result<End> {
        self.waited = true;
        Ok(End::of(self.child.wait()?))
    }
}

fn command(program: &Program, args: &[&str], alone: Option<&Item>) -> io::Result<Command> {
    let (name, own) = program.argv.split_first().ok_or_else(|| io::Error::other("the program has no name"))?;
    let mut command = Command::new(name);
    command.args(own).args(args).current_dir(&program.cwd).stdin(Stdio::null());
    for variable in OWN_VARIABLES {
        command.env_remove(variable);
    }
    if let Some(item) = alone {
        command.env("MUSTER_TASK", &item.item).env("MUSTER_METRICS", &item.metrics);
        command.envs(item.traceparent.as_ref().map(|parent| ("TRACEPARENT", parent)));
    }
    command.envs(program.env.iter().map(|(key, value)| (key, value)));
    Ok(command)
}

impl End {
    fn of(status: ExitStatus) -> Self {
        let signal = status.signal().and_then(|signal| u32::try_from(signal).ok()).unwrap_or(0);
        Self { code: status.code(), signal, core_dumped: status.core_dumped() }
    }
}
