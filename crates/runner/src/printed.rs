//! Reads the output of this process and of the programs that it starts. The keeper has opened one file, to which all of
//! them append.

use std::cell::OnceCell;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate};

use crate::limits::{PAST_CAPTURE_BYTES_MAX, PRINTED_KEPT_BYTES_MAX};
use crate::relay::Relay;

/// That file.
pub(crate) struct Printed {
    file: File,
    relay: OnceCell<Relay>,
    /// Position up to which the output was accounted for.
    told: u64,
    /// Position up to which disk space was released.
    freed: u64,
}

impl Printed {
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        let file = File::options().read(true).append(true).open(path)?;
        Ok(Self { file, relay: OnceCell::new(), told: 0, freed: 0 })
    }

    /// Returns another descriptor to which a process can print.
    pub(crate) fn descriptor(&self) -> io::Result<File> {
        self.file.try_clone()
    }

    /// The same, but it is a pipe.
    pub(crate) fn pipe(&self) -> io::Result<File> {
        if let Some(relay) = self.relay.get() {
            return relay.descriptor();
        }
        let relay = Relay::to(self.descriptor()?)?;
        self.relay.get_or_init(|| relay).descriptor()
    }

    /// Adds output of a process that belongs to none of its tests.
    pub(crate) fn add(&self, bytes: &[u8]) {
        // This output affects no test's result. A full disk shows up in the outputs of the tests.
        let _ = (&self.file).write_all(bytes);
    }

    pub(crate) fn bytes(&self) -> io::Result<u64> {
        self.relay.get().map_or(Ok(()), Relay::flush)?;
        Ok(self.file.metadata()?.len())
    }

    /// Returns the number of bytes that are accounted for.
    pub(crate) fn told(&self) -> u64 {
        self.told
    }

    /// Marks everything up to `until` as accounted for. The disk space may be released.
    pub(crate) fn account(&mut self, until: u64) {
        self.told = until.max(self.told);
        if self.told - self.freed >= PRINTED_KEPT_BYTES_MAX {
            // If a file system does not support this, the space stays in use until the runner exits.
            let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
            let _ = fallocate(self.file.as_fd(), flags, self.freed, self.told - self.freed);
            self.freed = self.told;
        }
    }

    /// Returns the output of all tests after `from`. If there is much, returns only the end.
    pub(crate) fn last_since(&self, from: u64) -> io::Result<Vec<u8>> {
        self.end_since(from, PAST_CAPTURE_BYTES_MAX)
    }

    /// Returns at most `bytes_max` of the latest output after `from`, as far as its space was not released.
    pub(crate) fn end_since(&self, from: u64, bytes_max: u64) -> io::Result<Vec<u8>> {
        let (until, mut printed) = (self.bytes()?, Vec::new());
        let from = from.max(until.saturating_sub(bytes_max)).max(self.freed);
        self.part(from, until)?.read_to_end(&mut printed)?;
        Ok(printed)
    }

    /// Returns a reader of `from..until`.
    pub(crate) fn part(&self, from: u64, until: u64) -> io::Result<impl Read + use<>> {
        Ok(Part { file: self.file.try_clone()?, at: from, until })
    }
}

/// Reads at its own position. All descriptors share the file's position, and printing processes move it.
struct Part {
    file: File,
    at: u64,
    until: u64,
}

impl Read for Part {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.until.saturating_sub(self.at)).unwrap_or(usize::MAX);
        let len = into.len().min(left);
        let read = self.file.read_at(&mut into[..len], self.at)?;
        self.at += read as u64;
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printing_does_not_disturb_a_reader() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("printed");
        File::create(&path).expect("made");
        let printed = Printed::open(&path).expect("opened");
        let mut program = printed.descriptor().expect("another descriptor");
        program.write_all(b"one two").expect("written");
        let (mut part, mut first, mut rest) = (printed.part(0, 7).expect("a reader"), [0; 3], Vec::new());
        part.read_exact(&mut first).expect("read");
        program.write_all(b" three").expect("written");
        part.read_to_end(&mut rest).expect("read");
        assert_eq!((&first, rest.as_slice()), (b"one", &b" two"[..]));
    }
}
