//! Stores an attempt's output in a scratch file of its slot. The file is moved into its place once it has content.
//!
//! Most passing tests print nothing. For them the same open file is reused, so no file is created and no name is
//! changed. It is reused only if no process of the previous attempt can still write to it.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The output of tests may contain private data of the user.
const FILE_MODE: u32 = 0o600;

/// The output file of a slot, for one attempt at a time.
#[derive(Debug)]
pub(crate) struct Scratch {
    path: PathBuf,
    file: Option<File>,
    /// Path that the open file was moved to.
    placed: Option<PathBuf>,
}

/// Result of storing an attempt's output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredOutput {
    pub(crate) bytes: u64,
    /// True if the output could not be stored.
    pub(crate) error: bool,
}

impl Scratch {
    /// Creates the output file's handle for `slot`. The file is beside the spool.
    pub(crate) fn new(spool: &Path, slot: usize) -> Self {
        Self { path: spool.with_extension(format!("slot{slot}")), file: None, placed: None }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the file for the next attempt, empty and open for appending.
    pub(crate) fn open(&mut self) -> io::Result<BorrowedFd<'_>> {
        if self.file.is_none() {
            // A process that an earlier keeper left may still have a file of this name open, so a new file is created.
            match fs::remove_file(&self.path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let file = OpenOptions::new().create_new(true).append(true).mode(FILE_MODE).open(&self.path)?;
            self.file = Some(file);
        }
        self.file.as_ref().map(AsFd::as_fd).ok_or_else(|| io::Error::other("no output file"))
    }

    /// Returns the number of bytes written so far.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        self.file.as_ref().map_or(Ok(0), |file| Ok(file.metadata()?.len()))
    }

    /// Moves the file to `path` if it is not empty, so that it can be read while it grows.
    pub(crate) fn place(&mut self, path: &Path) -> io::Result<()> {
        if self.placed.is_some() || self.bytes()? == 0 { Ok(()) } else { self.move_to(path) }
    }

    fn move_to(&mut self, path: &Path) -> io::Result<()> {
        match fs::rename(&self.path, path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs::create_dir_all(path.parent().unwrap_or(path))?;
                fs::rename(&self.path, path)?;
            }
            moved => moved?,
        }
        self.placed = Some(path.into());
        Ok(())
    }

    /// Stores the output after the attempt has ended. `reusable` means that no remaining process could still write to
    /// the file.
    pub(crate) fn finish(&mut self, path: &Path, reusable: bool) -> StoredOutput {
        let kept = self.bytes().and_then(|bytes| {
            if bytes > 0 && self.placed.is_none() {
                self.move_to(path)?;
            }
            Ok(StoredOutput { bytes, error: false })
        });
        let kept = kept.unwrap_or(StoredOutput { bytes: 0, error: true });
        if kept != StoredOutput::default() || self.placed.is_some() || !reusable {
            self.discard();
        }
        kept
    }

    /// Closes the file, and removes it unless it was moved.
    pub(crate) fn discard(&mut self) {
        if self.file.take().is_some() && self.placed.take().is_none() {
            // If this fails, the next `open` fails with the same error and reports it.
            let _ = fs::remove_file(&self.path);
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.discard();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::MetadataExt;

    use super::*;

    struct Slot {
        dir: tempfile::TempDir,
        scratch: Scratch,
    }

    impl Slot {
        fn new() -> Self {
            let dir = tempfile::tempdir().expect("a directory");
            let scratch = Scratch::new(&dir.path().join("1.spool"), 0);
            Self { dir, scratch }
        }

        fn open(&mut self) -> File {
            File::from(self.scratch.open().expect("opened").try_clone_to_owned().expect("cloned"))
        }

        fn target(&self) -> PathBuf {
            self.dir.path().join("output/9/0.1.out")
        }
    }

    #[test]
    fn silent_attempt_leaves_no_file() {
        let mut slot = Slot::new();
        let first = slot.open().metadata().expect("there").ino();
        let target = slot.target();
        assert_eq!(slot.scratch.finish(&target, true), StoredOutput::default());
        assert!(!target.exists());
        let before = slot.scratch.open().expect("opened").as_raw_fd();
        assert_eq!(slot.scratch.open().expect("opened").as_raw_fd(), before);
        assert_eq!(slot.open().metadata().expect("there").ino(), first);
    }

    #[test]
    fn next_attempt_gets_new_output_file() {
        let mut slot = Slot::new();
        let target = slot.target();
        let mut writer = slot.open();
        writer.write_all(b"hello").expect("written");
        assert_eq!(slot.scratch.finish(&target, true), StoredOutput { bytes: 5, error: false });
        slot.open();
        writer.write_all(b" again").expect("a survivor writes");
        assert_eq!(fs::read(&target).expect("there"), b"hello again");
        assert_eq!(slot.scratch.bytes().expect("open"), 0, "and not into the next one's");
    }

    #[test]
    fn growing_output_is_readable_early() {
        let mut slot = Slot::new();
        let target = slot.target();
        let mut writer = slot.open();
        slot.scratch.place(&target).expect("nothing to do");
        assert!(!target.exists(), "nothing in it yet");
        writer.write_all(b"one").expect("written");
        slot.scratch.place(&target).expect("moved");
        writer.write_all(b"two").expect("written");
        assert_eq!(fs::read(&target).expect("there"), b"onetwo");
        assert_eq!(slot.scratch.finish(&target, true).bytes, 6);
        assert_eq!(fs::read(&target).expect("there"), b"onetwo");
    }

    #[test]
    fn scratch_with_writer_is_not_reused() {
        let mut slot = Slot::new();
        let mut writer = slot.open();
        slot.scratch.finish(&slot.target(), false);
        slot.open();
        writer.write_all(b"late").expect("a survivor writes");
        assert_eq!(slot.scratch.bytes().expect("open"), 0);
    }

    #[test]
    fn unmovable_output_is_reported() {
        let mut slot = Slot::new();
        let in_the_way = slot.dir.path().join("file");
        fs::write(&in_the_way, "").expect("written");
        slot.open().write_all(b"x").expect("written");
        assert!(slot.scratch.finish(&in_the_way.join("0.1.out"), true).error);
    }
}
