//! Backups in a folder. Only their owner can read them.

use std::fs::{self, DirBuilder, File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use crate::limits::{PARTIAL_IDLE_MAX, UNSYNCED_BYTES_MAX};

/// Beginning of the name of a backup that is being written.
const PARTIAL: &str = ".muster-partial-";

pub(super) struct Folder(pub(super) PathBuf);

impl Folder {
    pub(super) fn list(&self, mut each: impl FnMut(&str, u64) -> io::Result<()>) -> io::Result<()> {
        self.for_each_file(|name, file| each(name, file.len()))
    }

    pub(super) fn get(&self, name: &str) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(File::open(self.0.join(name))?))
    }

    pub(super) fn put(&self, name: &str, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<u64> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        self.for_each_file(|name, file| {
            let is_idle = file.modified()?.elapsed().is_ok_and(|idle| idle > PARTIAL_IDLE_MAX);
            if name.starts_with(PARTIAL) && is_idle { self.remove(name) } else { Ok(()) }
        })?;
        let partial = tempfile::Builder::new().prefix(PARTIAL).tempfile_in(&self.0)?;
        fill(&mut Synced { file: partial.as_file(), unsynced: 0 })?;
        partial.as_file().sync_all()?;
        let file = partial.persist(self.0.join(name))?;
        File::open(&self.0)?.sync_all()?;
        Ok(file.metadata()?.len())
    }

    pub(super) fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.0.join(name)) {
            // Several nodes can share the folder.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn for_each_file(&self, mut each: impl FnMut(&str, Metadata) -> io::Result<()>) -> io::Result<()> {
        for entry in fs::read_dir(&self.0)? {
            let entry = entry?;
            match entry.metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => each(&entry.file_name().to_string_lossy(), file?)?,
            }
        }
        Ok(())
    }
}

/// Syncs a file in steps of [`UNSYNCED_BYTES_MAX`].
struct Synced<'a> {
    file: &'a File,
    unsynced: usize,
}

impl Write for Synced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced >= UNSYNCED_BYTES_MAX {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        self.file.write(bytes).inspect(|written| self.unsynced += written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
