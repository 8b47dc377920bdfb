//! The log that a test harness writes for `--logfile`, with a line for each test that has ended. Tests cannot write to
//! it by printing, so it determines the results. It is a named pipe, so that new lines are noticed at once.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use muster_frameworks::runner_protocol::Outcome;
use rustix::fs::{CWD, FileType, Mode, OFlags, mknodat, open};
use rustix::io::{Errno, read};

use crate::limits::{LOG_ENTRY_BYTES_MAX, READ_BYTES};

/// Contents of a log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) word: Word,
    /// Text after the word.
    pub(super) why: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Word {
    Ok,
    Failed,
    Ignored,
}

impl Word {
    pub(super) fn outcome(self) -> Outcome {
        match self {
            Self::Ok => Outcome::Passed,
            Self::Failed => Outcome::Failed,
            Self::Ignored => Outcome::Skipped,
        }
    }
}

/// The pipe.
pub(super) struct Log {
    path: PathBuf,
    pipe: File,
    unread: Vec<u8>,
}

impl Log {
    /// Creates the pipe.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        mknodat(CWD, path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
        // The pipe is also opened for writing. So it never reaches its end, and neither side waits for the other.
        let pipe = open(path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?;
        Ok(Self { path: path.to_owned(), pipe: File::from(pipe), unread: Vec::new() })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn fd(&self) -> BorrowedFd<'_> {
        self.pipe.as_fd()
    }

    /// Discards what the last process left in the log. It means nothing to the next process.
    pub(super) fn clear(&mut self) -> io::Result<()> {
        self.receive()?;
        self.unread.clear();
        Ok(())
    }

    /// Reads all data that is available.
    pub(super) fn receive(&mut self) -> io::Result<()> {
        let mut bytes = vec![0; READ_BYTES];
        loop {
            match read(&self.pipe, &mut bytes) {
                Ok(0) | Err(Errno::AGAIN) => return Ok(()),
                Ok(count) => self.unread.extend_from_slice(&bytes[..count]),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
            if self.unread.len() > LOG_ENTRY_BYTES_MAX * 2 {
                return Ok(());
            }
        }
    }

    /// Takes the next complete line, without its line end.
    pub(super) fn line(&mut self) -> Option<Vec<u8>> {
        let length = self.unread.iter().position(|byte| *byte == b'\n')?;
        let mut line: Vec<u8> = self.unread.drain(..=length).collect();
        line.pop();
        Some(line)
    }

    /// Takes the next entry about one of the `pending` tests. A reason may have several lines, so an entry ends at the
    /// first line that ends with a test's name.
    pub(super) fn entry(&mut self, pending: &BTreeSet<String>) -> Option<Entry> {
        let mut from = 0;
        while let Some(length) = self.unread[from..].iter().position(|byte| *byte == b'\n') {
            let end = from + length;
            let entry = parse(&self.unread[..end], pending);
            if entry.is_some() || end > LOG_ENTRY_BYTES_MAX || is_whole(&self.unread[..end]) {
                self.unread.drain(..=end);
                if entry.is_some() {
                    return entry;
                }
                from = 0;
            } else {
                from = end + 1;
            }
        }
        None
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        // If this fails, the keeper removes the whole directory later.
        let _ = fs::remove_file(&self.path);
    }
}

fn parse(bytes: &[u8], pending: &BTreeSet<String>) -> Option<Entry> {
    let text = String::from_utf8_lossy(bytes);
    let text = without_time(&text);
    // A name contains no space, unless another kind of harness allows it.
    let name = text.rsplit_once(' ').map(|(_, name)| name).filter(|name| pending.contains(*name));
    let name = name.or_else(|| pending.iter().map(String::as_str).find(|name| ends_with_word(text, name)))?;
    let said = text[..text.len() - name.len()].trim_end();
    let (word, why) = said.split_once(':').unwrap_or((said, ""));
    let word = match word.trim() {
        "ok" => Word::Ok,
        "ignored" => Word::Ignored,
        _ => Word::Failed,
    };
    Some(Entry { name: name.to_owned(), word, why: why.trim().to_owned() })
}

/// Returns true for an entry without a reason. It has one line, whichever test it is about.
fn is_whole(bytes: &[u8]) -> bool {
    ["ok ", "failed ", "ignored "].iter().any(|word| bytes.starts_with(word.as_bytes()))
}

/// Removes the end ` <0.001s>` that `--report-time` adds.
fn without_time(text: &str) -> &str {
    let parts = text.strip_suffix("s>").and_then(|text| text.rsplit_once(" <"));
    parts.filter(|(_, seconds)| seconds.parse::<f64>().is_ok()).map_or(text, |(before, _)| before)
}

fn ends_with_word(text: &str, name: &str) -> bool {
    text.strip_suffix(name).is_some_and(|before| before.ends_with(' '))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn pending() -> BTreeSet<String> {
        ["a::b", "a::c", "d", "with space"].map(str::to_owned).into()
    }

    fn entries(text: &str) -> Vec<(String, Word, String)> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut log = Log::create(&dir.path().join("log")).expect("a pipe");
        let mut writer = File::options().write(true).open(log.path()).expect("it is there");
        writer.write_all(text.as_bytes()).expect("there is room");
        log.receive().expect("readable");
        std::iter::from_fn(|| log.entry(&pending())).map(|entry| (entry.name, entry.word, entry.why)).collect()
    }

    #[test]
    fn each_line_is_a_test_that_has_ended() {
        let read = entries("ok a::b\nfailed a::c\nignored: needs a network d\nok with space\n");
        let expected = [
            ("a::b", Word::Ok, ""),
            ("a::c", Word::Failed, ""),
            ("d", Word::Ignored, "needs a network"),
            ("with space", Word::Ok, ""),
        ];
        assert_eq!(read, expected.map(|(name, word, why)| (name.to_owned(), word, why.to_owned())));
    }

    #[test]
    fn a_reason_may_have_several_lines() {
        let read = entries("failed: expected a panic\nwith `x` a::b\nok d\n");
        assert_eq!(read[0], ("a::b".into(), Word::Failed, "expected a panic\nwith `x`".into()));
        assert_eq!(read[1].0, "d");
    }

    #[test]
    fn reported_times_are_no_part_of_names() {
        let read = entries("ok a::b <0.001s>\nfailed (time limit exceeded) d <12.500s>\n");
        assert_eq!(read, [("a::b".into(), Word::Ok, String::new()), ("d".into(), Word::Failed, String::new())]);
    }

    #[test]
    fn entry_of_a_child_does_not_spoil_the_next() {
        assert_eq!(entries("ok x\nfailed y\nok d\n"), [("d".into(), Word::Ok, String::new())]);
    }

    #[test]
    fn unrelated_or_cut_lines_are_ignored() {
        assert_eq!(entries("ok nobody\nok a::b"), []);
        assert_eq!(entries("what is this d\n")[0].1, Word::Failed, "only `ok` is a pass");
    }
}
