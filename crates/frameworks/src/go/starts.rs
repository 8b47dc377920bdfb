//! Reads the recorded starts of programs as soon as they are written. The notes are in a file, and a named pipe beside
//! it (the bell) signals new ones.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::fs::{CWD, FileType, Mode, OFlags, mknodat};

use crate::capture::Start;

/// Returns the path of the file with the notes.
pub(super) fn notes_in(dir: &Path) -> PathBuf {
    dir.join("starts")
}

/// Returns the path of the bell beside the notes.
fn bell_of(notes: &Path) -> PathBuf {
    notes.with_extension("bell")
}

/// Signals that this file has a new note.
pub(super) fn ring(notes: &Path) -> io::Result<()> {
    // If no process reads the pipe any more, opening it must fail instead of blocking.
    let bell = File::options().write(true).custom_flags(OFlags::NONBLOCK.bits().cast_signed()).open(bell_of(notes))?;
    match (&bell).write(b"\n") {
        // The pipe is full of signals, so the reader will wake up anyway.
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(()),
        rung => rung.map(drop),
    }
}

/// Reader for notes that were not read yet.
pub(super) struct Starts {
    notes: BufReader<File>,
    /// Pipe that signals new notes. It is also open for writing, so reading never reaches its end.
    bell: File,
    /// Beginning of a line that is not complete yet.
    begun: Vec<u8>,
}

impl Starts {
    /// Creates the file for the notes, and the bell.
    pub(super) fn create(dir: &Path) -> io::Result<Self> {
        let bell = bell_of(&notes_in(dir));
        let notes = File::options().read(true).write(true).create_new(true).mode(0o600).open(notes_in(dir))?;
        mknodat(CWD, &bell, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
        let bell = File::options().read(true).write(true).open(bell)?;
        Ok(Self { notes: BufReader::new(notes), bell, begun: Vec::new() })
    }

    /// Returns another handle of the bell.
    pub(super) fn bell(&self) -> io::Result<File> {
        self.bell.try_clone()
    }

    /// Waits for the next start. Returns `None` when `over` is set and all starts were read.
    pub(super) fn next(&mut self, over: &AtomicBool) -> io::Result<Option<Start>> {
        loop {
            // `over` is read first, so that notes written before it was set are found.
            let is_over = over.load(Ordering::Acquire);
            self.notes.read_until(b'\n', &mut self.begun)?;
            if self.begun.ends_with(b"\n") {
                let start = Start::read(&self.begun)?;
                self.begun.clear();
                return Ok(Some(start));
            }
            if is_over {
                return Ok(None);
            }
            match self.bell.read(&mut [0; 512]) {
                Err(error) if error.kind() != io::ErrorKind::Interrupted => return Err(error),
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_are_read_exactly_once() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut starts = Starts::create(dir.path()).expect("writable");
        let over = AtomicBool::new(false);
        let note = |text: &[u8]| {
            let notes = File::options().append(true).open(notes_in(dir.path()));
            notes.expect("there").write_all(text).expect("writable");
            ring(&notes_in(dir.path())).expect("somebody listens");
        };
        let line =
            |cwd: &str| serde_json::to_vec(&Start { cwd: cwd.into(), ..Start::default() }).expect("it can be written");
        std::thread::scope(|scope| {
            let taker = scope.spawn(|| {
                std::iter::from_fn(|| starts.next(&over).expect("readable")).map(|start| start.cwd).collect::<Vec<_>>()
            });
            let (first, second) = (line("/a"), line("/b"));
            note(&first[..5]);
            note(&[&first[5..], b"\n", &second].concat());
            note(b"\n");
            over.store(true, Ordering::Release);
            ring(&notes_in(dir.path())).expect("somebody listens");
            assert_eq!(taker.join().expect("no panic"), ["/a", "/b"]);
        });
        drop(starts);
        assert!(ring(&notes_in(dir.path())).is_err(), "nobody waits where nobody listens");
    }
}
