//! The file with a test's output for users.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use muster_frameworks::parse::{Event, Reader};
use muster_frameworks::runner_protocol::{Item, TestResult};

/// Opens the file for appending.
pub(super) fn open(item: &Item) -> io::Result<File> {
    File::options().create(true).append(true).open(&item.output)
}

/// Appends bytes. Returns whether that worked.
pub(super) fn add(item: &Item, bytes: &[u8]) -> bool {
    bytes.is_empty() || open(item).and_then(|mut output| output.write_all(bytes)).is_ok()
}

/// Appends everything from a reader. Returns whether that worked.
pub(super) fn add_from(item: &Item, mut from: impl Read) -> bool {
    open(item).and_then(|mut output| io::copy(&mut from, &mut output)).is_ok()
}

/// Removes the file, and returns what it had.
pub(super) fn take(item: &Item) -> io::Result<Vec<u8>> {
    match fs::read(&item.output) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.and_then(|bytes| fs::remove_file(&item.output).map(|()| bytes)),
    }
}

/// Sets the size of the output in a result. Removes the file if it is empty.
pub(super) fn measure(item: &Item, result: &mut TestResult) {
    result.output_bytes = fs::metadata(&item.output).map_or(0, |metadata| metadata.len());
    if result.output_bytes == 0 {
        // The file may not exist.
        let _ = fs::remove_file(&item.output);
    }
}

/// A reader that also appends everything it reads to a test's output.
pub(super) struct Tee {
    reader: Box<dyn Reader>,
    output: File,
    lost: Arc<AtomicBool>,
}

impl Tee {
    /// `lost` is set to true if something could not be written.
    pub(super) fn new(reader: Box<dyn Reader>, output: File, lost: Arc<AtomicBool>) -> Self {
        Self { reader, output, lost }
    }
}

impl Reader for Tee {
    fn read(&mut self, bytes: &[u8], events: &mut Vec<Event>) {
        if self.output.write_all(bytes).is_err() {
            self.lost.store(true, Ordering::Relaxed);
        }
        self.reader.read(bytes, events);
    }

    fn settle(&mut self, events: &mut Vec<Event>) {
        self.reader.settle(events);
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        self.reader.end(events);
    }
}
