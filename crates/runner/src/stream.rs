//! Runs a process and reads its output from a pipe as it arrives. This is the common part of the dialects whose
//! programs report their progress in their output.
//!
//! Standard output and standard error share the pipe, so that their order is kept. Child processes may hold the pipe
//! open after the process has exited. The runner does not wait for that.

use std::fs::File;
use std::io::{self, PipeReader, Read};
use std::os::fd::OwnedFd;
use std::time::Duration;

use muster_frameworks::parse::{Event, Format, Reader};
use muster_frameworks::runner_protocol::{Item, Program};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionread};
use rustix::pipe::{PIPE_BUF, PipeFlags, fcntl_setpipe_size, pipe_with};

use crate::child::{End, Process};
use crate::limits::{READ_BYTES, WRITES_PIPE_BYTES};
use crate::runner::Runner;

/// A process and its output.
pub(crate) struct Stream {
    process: Process,
    pipe: PipeReader,
    /// True if all writers have closed the pipe.
    closed: bool,
    reader: Box<dyn Reader>,
    buffer: Vec<u8>,
    /// True if each read of the pipe returns exactly one write.
    in_writes: bool,
}

/// Result of waiting for a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// The process continues.
    More,
    /// No output arrived within the time limit.
    Silence,
    /// The process has exited, and all its output was read.
    Over(End),
}

impl Stream {
    /// Starts `program` with `args` after its own arguments. `alone`: the only test for which it runs.
    pub(crate) fn start(program: &Program, args: &[&str], alone: Option<&Item>, format: Format) -> io::Result<Self> {
        let (pipe, output) = io::pipe()?;
        let process = Process::start(program, args, alone, File::from(OwnedFd::from(output)))?;
        Ok(Self::of(process, pipe, format.reader()))
    }

    /// Starts `program`; `reader` gets its output one write at a time. Returns `None` if this system has no pipes that
    /// keep writes separate.
    pub(crate) fn start_in_writes(
        program: &Program,
        alone: Option<&Item>,
        reader: impl FnOnce(usize) -> Box<dyn Reader>,
    ) -> io::Result<Option<Self>> {
        let (pipe, output) = match pipe_with(PipeFlags::CLOEXEC | PipeFlags::DIRECT) {
            Err(Errno::INVAL) => return Ok(None),
            made => made?,
        };
        // Each write uses a page of the pipe. If the pipe cannot be enlarged, the program waits more often.
        let _ = fcntl_setpipe_size(&output, WRITES_PIPE_BYTES);
        let process = Process::start(program, &[], alone, File::from(output))?;
        Ok(Some(Self { in_writes: true, ..Self::of(process, PipeReader::from(pipe), reader(PIPE_BUF)) }))
    }

    fn of(process: Process, pipe: PipeReader, reader: Box<dyn Reader>) -> Self {
        Self { process, pipe, closed: false, reader, buffer: vec![0; READ_BYTES], in_writes: false }
    }

    /// Starts `program` and reads only its standard output, with `reader`. Its standard error goes to `errors`.
    pub(crate) fn start_apart(
        program: &Program,
        alone: Option<&Item>,
        errors: File,
        reader: Box<dyn Reader>,
    ) -> io::Result<Self> {
        let (pipe, output) = io::pipe()?;
        let process = Process::start_apart(program, alone, File::from(OwnedFd::from(output)), errors)?;
        Ok(Self::of(process, pipe, reader))
    }

    /// Waits until the process prints something or exits, for at most `silence_max`. Appends the parsed output to
    /// `events`. If the keeper is disconnected, the process is killed because its results are no longer needed.
    ///
    /// # Errors
    /// Returns an error if the keeper is disconnected or a system call fails.
    pub(crate) fn step(
        &mut self,
        runner: &Runner,
        silence_max: Option<Duration>,
        events: &mut Vec<Event>,
    ) -> io::Result<Step> {
        let (ended, said) = match self.wait(runner, silence_max)? {
            None => {
                self.reader.settle(events);
                return Ok(Step::Silence);
            }
            Some(ready) => ready,
        };
        if ended {
            // All output of the process is in the pipe now. Later output of other processes is ignored.
            self.drain(events)?;
            self.reader.end(events);
            return Ok(Step::Over(self.process.wait()?));
        }
        if said {
            self.read(READ_BYTES, events)?;
            if self.in_writes {
                // Writes are small, so all available ones are read without another wait.
                self.drain(events)?;
            }
        }
        Ok(Step::More)
    }

    /// Lets the reader end tests that it holds, although the process is not silent.
    pub(crate) fn settle(&mut self, events: &mut Vec<Event>) {
        self.reader.settle(events);
    }

    /// Kills the process. It still ends with a [`Step::Over`].
    pub(crate) fn kill(&self) {
        self.process.kill();
    }

    /// Waits for the process. Returns whether it has ended and whether there is output to read, or `None` on timeout.
    fn wait(&self, runner: &Runner, silence_max: Option<Duration>) -> io::Result<Option<(bool, bool)>> {
        let timeout = silence_max.and_then(|most| Timespec::try_from(most).ok());
        let mut fds = [
            PollFd::from_borrowed_fd(self.process.fd(), PollFlags::IN),
            PollFd::from_borrowed_fd(runner.link().fd(), PollFlags::RDHUP),
            PollFd::new(&self.pipe, PollFlags::IN),
        ];
        // A pipe without writers would always be reported as ready.
        let waited = if self.closed { &mut fds[..2] } else { &mut fds[..] };
        match poll(waited, timeout.as_ref()) {
            Ok(0) => return Ok(None),
            Ok(_) => {}
            Err(Errno::INTR) => return Ok(Some((false, false))),
            Err(error) => return Err(error.into()),
        }
        let [process, link, pipe] = fds.map(|fd| !fd.revents().is_empty());
        if link {
            self.kill();
            return Err(io::Error::other("the keeper has exited"));
        }
        Ok(Some((process, pipe && !self.closed)))
    }

    fn drain(&mut self, events: &mut Vec<Event>) -> io::Result<()> {
        let mut left = usize::try_from(ioctl_fionread(&self.pipe)?).unwrap_or(usize::MAX);
        while left > 0 && !self.closed {
            left -= self.read(left, events)?;
        }
        Ok(())
    }

    /// Reads once, at most `most` bytes. The pipe must have data or be at its end.
    fn read(&mut self, most: usize, events: &mut Vec<Event>) -> io::Result<usize> {
        let most = most.min(self.buffer.len());
        match self.pipe.read(&mut self.buffer[..most]) {
            Ok(0) => self.closed = true,
            Ok(count) => {
                self.reader.read(&self.buffer[..count], events);
                return Ok(count);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        Ok(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runner::with_keeper;

    fn shell(script: &str) -> Stream {
        let argv = ["sh", "-c", script].map(str::to_owned).into();
        let program = Program { argv, cwd: "/".into(), ..Program::default() };
        Stream::start(&program, &[], None, Format::Tap).expect("it starts")
    }

    /// Returns all events of a script until it exits.
    fn course(script: &str) -> (Vec<Event>, End) {
        let (runner, _dir, _keeper) = with_keeper();
        rest(&mut shell(script), &runner)
    }

    fn rest(stream: &mut Stream, runner: &Runner) -> (Vec<Event>, End) {
        let mut events = Vec::new();
        loop {
            if let Step::Over(end) = stream.step(runner, None, &mut events).expect("the keeper is there") {
                return (events, end);
            }
        }
    }

    fn ended(events: &[Event]) -> usize {
        events.iter().filter(|event| matches!(event, Event::Ended(_))).count()
    }

    #[test]
    fn output_is_read_to_its_end() {
        let (events, end) = course("echo 1..2; echo ok 1 - a; echo ok 2 - b >&2; exit 3");
        assert_eq!((ended(&events), end.code), (2, Some(3)));
    }

    #[test]
    fn open_pipe_does_not_delay_the_end() {
        let (events, end) = course("echo ok 1 - a; sleep 20 & echo ok 2 - b");
        assert_eq!((ended(&events), end.code), (2, Some(0)));
    }

    #[test]
    fn closed_output_still_awaits_exit() {
        let (events, end) = course("echo ok 1 - a; exec >&- 2>&-; kill -9 $$");
        assert_eq!((ended(&events), end.signal), (1, 9));
    }

    #[test]
    fn silence_is_told_after_its_time() {
        let (runner, _dir, _keeper) = with_keeper();
        let (mut stream, mut events) = (shell("exec sleep 1000"), Vec::new());
        let step = stream.step(&runner, Some(Duration::from_millis(1)), &mut events).expect("the keeper is there");
        assert_eq!((step, events.len()), (Step::Silence, 0));
        stream.kill();
        assert_eq!(rest(&mut stream, &runner).1.signal, 9);
    }

    #[test]
    fn lost_keeper_kills_the_process() {
        let (runner, _dir, keeper) = with_keeper();
        let (mut stream, mut events) = (shell("exec sleep 1000"), Vec::new());
        drop(keeper);
        assert!(stream.step(&runner, None, &mut events).is_err());
    }
}
