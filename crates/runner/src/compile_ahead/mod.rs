//! Starts `rustdoc --test` before its turn, and holds its tests back until the keeper sends a byte.
//!
//! The harness prints `running N tests` before it runs any. Its output is a full pipe, so it waits there, and the command
//! needs no change. If the pipe is closed, it ends without running a test.

mod files;

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, ioctl_fionread};
use rustix::pipe::fcntl_getpipe_size;

use crate::limits::READ_BYTES;
use crate::watch::Watch;

/// Runs the command in `words`, and ends as it does.
pub(crate) fn run(mut words: impl Iterator<Item = OsString>) -> io::Result<ExitCode> {
    let program = words.next().ok_or_else(|| io::Error::other("no command was given"))?;
    let args: Vec<OsString> = words.collect();
    let command = || {
        let mut command = Command::new(&program);
        command.args(&args).stdin(Stdio::null());
        command
    };
    let package = std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| ".".into(), PathBuf::from);
    let digest = || files::digest(&package, Path::new("."), &args);
    let before = digest();
    // If it cannot start, the second try below gives the reason.
    let held = before.and_then(|_| Held::start(command()).ok());
    let has_turn = io::stdin().lock().bytes().next().transpose()?.is_some();
    if let Some(mut held) = held {
        // It cannot end without printing, unless it was killed.
        if has_turn && held.child.try_wait()?.is_none() && digest() == before {
            return held.release().and_then(exit_code);
        }
        held.discard()?;
    }
    if !has_turn {
        return Ok(ExitCode::SUCCESS);
    }
    let error = command().exec();
    Err(io::Error::new(error.kind(), format!("cannot start {}: {error}", program.display())))
}

/// A process that cannot print yet.
struct Held {
    child: Child,
    output: PipeReader,
    /// Number of bytes with which the pipe was filled.
    filled: u64,
}

impl Held {
    fn start(mut command: Command) -> io::Result<Self> {
        let (output, mut writer) = io::pipe()?;
        let filled = fcntl_getpipe_size(&writer)?;
        writer.write_all(&vec![0; filled])?;
        let child = command.stdout(writer.try_clone()?).stderr(writer).spawn()?;
        Ok(Self { child, output, filled: filled as u64 })
    }

    fn discard(mut self) -> io::Result<()> {
        drop(self.output);
        self.child.wait().map(drop)
    }

    /// Copies the output until the process has exited. Its leftover processes may keep the pipe open for longer.
    fn release(mut self) -> io::Result<ExitStatus> {
        let watch = Watch::new(self.child.id())?;
        // Without a buffer, nothing is lost if the task is stopped.
        let mut stdout = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        io::copy(&mut (&self.output).take(self.filled), &mut io::sink())?;
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let mut fds =
                [PollFd::from_borrowed_fd(watch.fd(), PollFlags::IN), PollFd::new(&self.output, PollFlags::IN)];
            match poll(&mut fds, None) {
                Err(Errno::INTR) => continue,
                polled => polled?,
            };
            if !fds[0].revents().is_empty() {
                break;
            }
            match self.output.read(&mut buffer)? {
                0 => break,
                count => stdout.write_all(&buffer[..count])?,
            }
        }
        let mut rest = vec![0; usize::try_from(ioctl_fionread(&self.output)?).map_err(io::Error::other)?];
        self.output.read_exact(&mut rest)?;
        stdout.write_all(&rest)?;
        self.child.wait()
    }
}

/// Returns the exit code, or dies of the same signal.
fn exit_code(status: ExitStatus) -> io::Result<ExitCode> {
    status.signal().map(signal_hook::low_level::emulate_default_handler).transpose()?;
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.map(ExitCode::from).ok_or_else(|| io::Error::other(format!("rustdoc ended with {status}")))
}
