//! A pipe whose contents are appended to a file. Test programs print to it, because a shell's `>/dev/stderr` opens their
//! output anew, and would empty a file.

use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread;

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, ioctl_fionbio, ioctl_fionread};
use rustix::pipe::fcntl_setpipe_size;

use crate::limits::{READ_BYTES, RELAY_PAUSE, RELAY_PAUSE_BYTES_MAX, WRITES_PIPE_BYTES};

pub(crate) struct Relay {
    writer: Arc<PipeWriter>,
    shared: Arc<Shared>,
}

struct Shared {
    reader: PipeReader,
    target: Mutex<Target>,
}

struct Target {
    file: File,
    buffer: Vec<u8>,
    /// The first error that was not returned yet. The pipe is still emptied, so that no program waits for ever.
    error: Option<io::Error>,
}

impl Relay {
    pub(crate) fn to(file: File) -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        // If the pipe cannot be enlarged, programs wait more often.
        let _ = fcntl_setpipe_size(&writer, WRITES_PIPE_BYTES);
        let writer = Arc::new(writer);
        let target = Mutex::new(Target { file, buffer: vec![0; READ_BYTES], error: None });
        let shared = Arc::new(Shared { reader, target });
        let (of_thread, weak_writer) = (Arc::clone(&shared), Arc::downgrade(&writer));
        thread::Builder::new().name("relay".to_owned()).spawn(move || {
            if let Err(error) = of_thread.follow(&weak_writer) {
                of_thread.target().error.get_or_insert(error);
            }
        })?;
        Ok(Self { writer, shared })
    }

    pub(crate) fn descriptor(&self) -> io::Result<File> {
        Ok(OwnedFd::from(self.writer.try_clone()?).into())
    }

    /// Returns when the file has all that was printed before this call.
    pub(crate) fn flush(&self) -> io::Result<()> {
        self.shared.copy()?;
        self.shared.target().error.take().map_or(Ok(()), Err)
    }
}

impl Shared {
    fn target(&self) -> MutexGuard<'_, Target> {
        self.target.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Copies until the pipe has no writer.
    fn follow(&self, writer: &Weak<PipeWriter>) -> io::Result<()> {
        loop {
            let mut fds = [PollFd::new(&self.reader, PollFlags::IN)];
            match poll(&mut fds, None) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            // Node.js makes its output non-blocking. All programs share that setting, and would fail on a full pipe.
            writer.upgrade().map_or(Ok(()), |writer| ioctl_fionbio(&*writer, false))?;
            match self.copy()? {
                0 if fds[0].revents().contains(PollFlags::HUP) => return Ok(()),
                // Otherwise each line would wake this thread.
                ..RELAY_PAUSE_BYTES_MAX => thread::sleep(RELAY_PAUSE),
                _ => {}
            }
        }
    }

    /// Copies what is in the pipe now, and returns its size.
    fn copy(&self) -> io::Result<usize> {
        let Target { file, buffer, error } = &mut *self.target();
        let all = usize::try_from(ioctl_fionread(&self.reader)?).map_err(io::Error::other)?;
        for from in (0..all).step_by(READ_BYTES) {
            let part = &mut buffer[..READ_BYTES.min(all - from)];
            (&self.reader).read_exact(part)?;
            if let Err(new) = file.write_all(part) {
                error.get_or_insert(io::Error::new(new.kind(), format!("cannot store the output of tests: {new}")));
            }
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flush_waits_for_all_output() {
        let file = tempfile::tempfile().expect("a file");
        let relay = Relay::to(file.try_clone().expect("another descriptor")).expect("a pipe");
        let (mut program, mut printed) = (relay.descriptor().expect("another descriptor"), 0);
        for bytes in [1, 100, READ_BYTES, 2 * WRITES_PIPE_BYTES + 1, 1] {
            program.write_all(&vec![b'x'; bytes]).expect("written");
            printed += bytes as u64;
            relay.flush().expect("stored");
            assert_eq!(file.metadata().expect("it exists").len(), printed);
        }
    }

    #[test]
    fn pipe_does_not_stay_non_blocking() {
        let relay = Relay::to(tempfile::tempfile().expect("a file")).expect("a pipe");
        let mut program = relay.descriptor().expect("another descriptor");
        ioctl_fionbio(&program, true).expect("it can be set");
        program.write_all(b"x").expect("written");
        while ioctl_fionread(&program).expect("it is a pipe") > 0 {
            thread::yield_now();
        }
        program.write_all(&vec![0; 8 * WRITES_PIPE_BYTES]).expect("it waits for room");
    }

    #[test]
    fn full_disk_is_an_error_and_stops_no_program() {
        let relay = Relay::to(File::options().write(true).open("/dev/full").expect("it exists")).expect("a pipe");
        relay.descriptor().expect("another descriptor").write_all(&vec![0; 2 * WRITES_PIPE_BYTES]).expect("written");
        assert_eq!(relay.flush().expect_err("not stored").kind(), io::ErrorKind::StorageFull);
    }
}
