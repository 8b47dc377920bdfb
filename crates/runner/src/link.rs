//! The connection to the keeper: frames of JSON over a unix socket.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;

use muster_frameworks::runner_protocol::{KeeperMessage, RunnerMessage, frame};

/// A connection that is not read while a test runs.
pub(crate) struct Link {
    socket: UnixStream,
    unsent: Vec<u8>,
    /// Messages that came before an answer.
    unread: VecDeque<KeeperMessage>,
}

impl Link {
    pub(crate) fn connect(path: &Path) -> io::Result<Self> {
        UnixStream::connect(path).map(Self::of)
    }

    pub(crate) fn of(socket: UnixStream) -> Self {
        Self { socket, unsent: Vec::new(), unread: VecDeque::new() }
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
        self.unread.pop_front().map_or_else(|| self.read(), |message| Ok(Some(message)))
    }

    /// Sends a message, and waits until the keeper has noted it.
    pub(crate) fn ask(&mut self, message: &RunnerMessage) -> io::Result<()> {
        self.say(message)?;
        self.flush()?;
        loop {
            match self.read()?.ok_or_else(|| io::Error::other("the keeper has exited"))? {
                KeeperMessage::Noted {} => return Ok(()),
                other => self.unread.push_back(other),
            }
        }
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    fn read(&mut self) -> io::Result<Option<KeeperMessage>> {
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
