//! The keeper's socket for runners and its connections. Nothing here blocks. A runner that does not read, or that sends
//! invalid data, is disconnected, and the owner of its process kills it.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use bytes::BytesMut;
use muster_frameworks::runner_protocol::{Hello, KeeperMessage, RunnerMessage, frame};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, read, write};

use super::super::complain;
use crate::limits::{READ_BYTES, RUNNER_BACKLOG_BYTES_MAX, RUNNER_STRANGERS_MAX, SOCKET_PATH_BYTES_MAX};

/// A connection to a template or runner.
struct Connection {
    socket: UnixStream,
    read: BytesMut,
    unsent: Vec<u8>,
    /// Id of the connected process, once the process has sent it.
    id: Option<u64>,
    open: bool,
}

/// The socket for runners and the connections to it.
pub(crate) struct Hub {
    listener: UnixListener,
    path: PathBuf,
    key: String,
    connections: Vec<Connection>,
}

/// Message from a connection, with the id of its process. `None` stands for the end of the connection.
pub(super) type Incoming = (u64, Option<RunnerMessage>);

impl Hub {
    /// Listens next to the spool, or in a directory for temporary files if that path is too long for a socket. A
    /// process must send `key` before its messages are accepted.
    pub(super) fn new(spool: &Path, key: String) -> io::Result<Self> {
        let beside = spool.with_extension("runners.sock");
        let name = format!("muster-{}-{}.sock", std::process::id(), &key[..8]);
        let fits = |path: &PathBuf| path.as_os_str().len() <= SOCKET_PATH_BYTES_MAX;
        // The user's directory for temporary files can have a path as long as the project's.
        let path = [beside, std::env::temp_dir().join(&name)].into_iter().find(fits);
        let path = path.unwrap_or_else(|| Path::new("/tmp").join(name));
        match std::fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let listener = UnixListener::bind(&path)?;
        listener.set_nonblocking(true)?;
        Ok(Self { listener, path, key, connections: Vec::new() })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Returns the descriptors to wait on, each with true if data waits to be written.
    pub(crate) fn fds(&self) -> impl Iterator<Item = (BorrowedFd<'_>, bool)> {
        let connections = self.connections.iter().map(|at| (at.socket.as_fd(), !at.unsent.is_empty()));
        std::iter::once((self.listener.as_fd(), false)).chain(connections)
    }

    /// Accepts new connections and returns all messages received, in order for each connection.
    pub(super) fn receive(&mut self) -> io::Result<Vec<Incoming>> {
        // This runs for every test, and one poll costs less than a failing call for each socket.
        let mut fds: Vec<_> = self.fds().map(|(fd, _)| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        let is_known = poll(&mut fds, Some(&Timespec::default())).is_ok();
        let mut quiet: Vec<bool> = fds.iter().map(|fd| is_known && fd.revents().is_empty()).collect();
        if !quiet[0] {
            // A process that connects again may have written to its old connection since the poll.
            quiet.clear();
            self.accept()?;
        }
        let mut heard = Vec::new();
        for (connection, at) in self.connections.iter_mut().zip(1..) {
            connection.flush();
            if quiet.get(at) != Some(&true) {
                connection.receive(&self.key, &mut heard);
            }
        }
        self.forget_closed(&mut heard);
        Ok(heard)
    }

    fn accept(&mut self) -> io::Result<()> {
        loop {
            match self.listener.accept() {
                Ok((socket, _)) => {
                    socket.set_nonblocking(true)?;
                    let strangers = self.connections.iter().filter(|connection| connection.id.is_none()).count();
                    if strangers < RUNNER_STRANGERS_MAX {
                        let (read, unsent) = (BytesMut::new(), Vec::new());
                        self.connections.push(Connection { socket, read, unsent, id: None, open: true });
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Reports processes whose last connection has closed. A process may have connected again before its old connection
    /// is seen to close.
    fn forget_closed(&mut self, heard: &mut Vec<Incoming>) {
        let closed: Vec<u64> = self.connections.iter().filter(|at| !at.open).filter_map(|at| at.id).collect();
        self.connections.retain(|connection| connection.open);
        let gone = closed.into_iter().filter(|id| !self.connections.iter().any(|at| at.id == Some(*id)));
        heard.extend(gone.map(|id| (id, None)));
    }

    /// Sends a message to a process. Returns true if the process is connected.
    pub(super) fn tell(&mut self, id: u64, message: &KeeperMessage) -> bool {
        let Some(connection) = self.connections.iter_mut().rev().find(|at| at.id == Some(id) && at.open) else {
            return false;
        };
        if let Err(error) = frame::put(&mut connection.unsent, message) {
            complain(&format!("cannot send to runner {id}: {error}"));
            connection.open = false;
            return false;
        }
        connection.flush() && connection.open
    }

    /// Returns true if the process can read all messages that were sent to it.
    pub(super) fn has_sent_all(&self, id: u64) -> bool {
        self.connections.iter().all(|connection| connection.id != Some(id) || connection.unsent.is_empty())
    }

    /// Forgets a process that has exited.
    pub(super) fn forget(&mut self, id: u64) {
        self.connections.retain(|connection| connection.id != Some(id));
    }
}

impl Drop for Hub {
    fn drop(&mut self) {
        // If this fails, the next keeper of this session removes the file.
        let _ = std::fs::remove_file(&self.path);
    }
}

impl Connection {
    /// Returns false if the process has closed its end. The connection then stays open until its messages are read.
    fn flush(&mut self) -> bool {
        let mut sent = 0;
        while self.open && sent < self.unsent.len() {
            match write(&self.socket, &self.unsent[sent..]) {
                Ok(more) => sent += more,
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => {}
                Err(_) => {
                    self.unsent.clear();
                    return false;
                }
            }
        }
        self.unsent.drain(..sent);
        if self.unsent.len() > RUNNER_BACKLOG_BYTES_MAX {
            complain(&format!("runner {:?} left {} bytes unread: disconnected", self.id, self.unsent.len()));
            self.open = false;
        }
        true
    }

    fn receive(&mut self, key: &str, heard: &mut Vec<Incoming>) {
        while self.open {
            // This runs for every test, so the buffer is not cleared first.
            let mut buffer = [MaybeUninit::uninit(); READ_BYTES];
            let result = read(&self.socket, &mut buffer).map(|(bytes, _)| {
                self.read.extend_from_slice(bytes);
                bytes.len()
            });
            let received = *result.as_ref().unwrap_or(&0);
            match result {
                Ok(0) => self.open = false,
                Ok(_) => self.parse(key, heard),
                Err(Errno::AGAIN) => return,
                Err(Errno::INTR) => {}
                Err(_) => self.open = false,
            }
            if received < READ_BYTES && self.open && received > 0 {
                return;
            }
        }
    }

    fn parse(&mut self, key: &str, heard: &mut Vec<Incoming>) {
        loop {
            match frame::take(&mut self.read) {
                Ok(None) => return,
                Ok(Some(RunnerMessage::Hello(hello))) if hello.key == key => {
                    self.id = Some(hello.id);
                    heard.push((hello.id, Some(RunnerMessage::Hello(hello))));
                }
                Ok(Some(RunnerMessage::Hello(Hello { pid, .. }))) => {
                    complain(&format!("process {pid} does not know the key of the runners: disconnected"));
                    self.open = false;
                    return;
                }
                Ok(Some(said)) => match self.id {
                    Some(id) => heard.push((id, Some(said))),
                    None => {
                        self.open = false;
                        return;
                    }
                },
                Err(error) => {
                    complain(&format!("runner {:?} does not speak the runner protocol: {error}", self.id));
                    self.open = false;
                    return;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn say(socket: &mut UnixStream, json: &str) {
        socket.write_all(&[&(json.len() as u32).to_be_bytes(), json.as_bytes()].concat()).unwrap();
    }

    #[test]
    fn failed_write_loses_no_unread_message() {
        let dir = tempfile::tempdir().unwrap();
        let mut hub = Hub::new(&dir.path().join("spool"), "12345678".into()).unwrap();
        let mut runner = UnixStream::connect(hub.path()).unwrap();
        say(&mut runner, r#"{"type":"hello","role":"runner","id":7,"key":"12345678","pid":1}"#);
        assert_eq!(hub.receive().unwrap().len(), 1);
        say(&mut runner, r#"{"type":"start","token":3}"#);
        runner.shutdown(std::net::Shutdown::Both).unwrap();
        assert!(!hub.tell(7, &KeeperMessage::Drained {}));
        let heard = [hub.receive().unwrap(), hub.receive().unwrap()].into_iter().flatten();
        assert!(matches!(Vec::from_iter(heard)[..], [(7, Some(RunnerMessage::Start { token: 3 })), (7, None)]));
    }
}
