//! Writes the output of tests to their files, without the harness's verdicts.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// The output files, of which at most one is open.
pub(super) struct OutputFiles<'a> {
    paths: BTreeMap<&'a str, &'a Path>,
    open: Option<(&'a str, io::BufWriter<File>)>,
    held: Option<Held<'a>>,
}

/// A line that ends with a verdict, and the empty lines after it. The verdict is the test's own text if more follows.
struct Held<'a> {
    name: &'a str,
    line: Vec<u8>,
    empty_lines: usize,
}

impl<'a> OutputFiles<'a> {
    pub(super) fn new(tests: impl Iterator<Item = (&'a str, &'a Path)>) -> Self {
        Self { paths: tests.collect(), open: None, held: None }
    }

    /// Returns `name` if that test has a file.
    pub(super) fn name(&self, name: &str) -> Option<&'a str> {
        self.paths.get_key_value(name).map(|(name, _)| *name)
    }

    /// Returns true if the last lines are like those with which the harness ends its last test.
    pub(super) fn may_be_over(&self) -> bool {
        self.held.as_ref().is_some_and(|held| held.empty_lines > 0)
    }

    /// Adds a line that follows `test NAME ... `. The harness's verdict is left out.
    pub(super) fn add_raw(&mut self, name: &'a str, line: &[u8]) -> io::Result<()> {
        if let Some(mut held) = self.held.take_if(|held| held.name == name) {
            if line == b"\n" {
                held.empty_lines += 1;
                self.held = Some(held);
                return Ok(());
            }
            self.write(name, &held.line)?;
            (0..held.empty_lines).try_for_each(|_| self.write(name, b"\n"))?;
        }
        if before_verdict(line).is_none() {
            return self.add(name, line);
        }
        self.drop_verdict()?;
        self.held = Some(Held { name, line: line.to_vec(), empty_lines: 0 });
        Ok(())
    }

    pub(super) fn add(&mut self, name: &'a str, bytes: &[u8]) -> io::Result<()> {
        self.drop_verdict()?;
        self.write(name, bytes)
    }

    fn drop_verdict(&mut self) -> io::Result<()> {
        let Some(Held { name, line, .. }) = self.held.take() else { return Ok(()) };
        let own = before_verdict(&line).filter(|own| !own.is_empty());
        own.map_or(Ok(()), |own| self.write(name, &[own, b"\n"].concat()))
    }

    fn write(&mut self, name: &'a str, bytes: &[u8]) -> io::Result<()> {
        let Some(path) = self.paths.get(name).copied() else { return Ok(()) };
        if self.open.as_ref().is_none_or(|(open, _)| *open != name) {
            self.flush()?;
            let file = File::options().create(true).append(true).open(path)?;
            self.open = Some((name, io::BufWriter::new(file)));
        }
        self.open.as_mut().map_or(Ok(()), |(_, file)| file.write_all(bytes))
    }

    pub(super) fn close(&mut self) -> io::Result<()> {
        self.drop_verdict()?;
        self.flush()
    }

    fn flush(&mut self) -> io::Result<()> {
        self.open.take().map_or(Ok(()), |(_, mut file)| file.flush())
    }
}

/// Returns the start of a line that ends as the harness ends a test.
pub(super) fn before_verdict(line: &[u8]) -> Option<&[u8]> {
    let line = line.strip_suffix(b"\n")?;
    // `--report-time` adds ` <0.001s>`.
    let time_at = line.ends_with(b"s>").then(|| line.windows(2).rposition(|pair| pair == b" <")).flatten();
    let line = &line[..time_at.unwrap_or(line.len())];
    line.strip_suffix(b"ok").or_else(|| line.strip_suffix(b"FAILED"))
}
