//! The connection to the keeper: frames of JSON over a unix socket.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;

use muster_frameworks::runner_protocol::{KeeperMessage, RunnerMessage, frame};

/// A connection that is not read while a test runs.
pub(crate) struct Link {
    socket: UnixStream,
    unsent: Vec<u8>,
}

impl Link {
    pub(crate) fn connect(path: &Path) -> io::Result<Self> {
        Ok(Self { socket: UnixStream::connect(path)?, unsent: Vec::new() })
    }

    /// Creates the runner's end of a connection, for tests.
    #[cfg(test)]
    pub(crate) fn of(socket: UnixStream) -> Self {
        Self { socket, unsent: Vec::new() }
    }

    pub(crate) fn fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }

    /// Queues a message; [`Link::flush`] sends it.
    pub(crate) fn say(&mut self, message: &RunnerMessage) -> io::Result<()> {
        frame::put(&mut self.unsent, message).map_err(io::Error::other)
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.socket.write_all(&self.unsent)?;
        self.unsent.clear();
        Ok(())
    }

    /// Waits for the next message. Returns `None` if the keeper is disconnected.
    pub(crate) fn hear(&mut self) -> io::Result<Option<KeeperMessage>> {
        self.flush()?;
        let mut prefix = [0; frame::LENGTH_BYTES];
        match self.socket.read_exact(&mut prefix) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            result => result?,
        }
        let mut text = vec![0; frame::length(prefix).map_err(io::Error::other)?];
        self.socket.read_exact(&mut text)?;
        Ok(Some(serde_json::from_slice(&text)?))
    }
}
