//! Reads the lines of a command list as editors and shells write them: any line endings, byte order marks of joined
//! files, and commands that continue on the next line.

use std::path::Path;

use muster_input::text::without_mark;
use muster_proto::limits::RUN_TASKS_MAX;

use crate::command_task::{at, is_open};
use crate::error::{LineProblem, ListError};
use crate::limits::LINE_BYTES_MAX;

/// Line that is not empty, with its number from 1.
pub(crate) struct Line {
    pub(crate) number: usize,
    pub(crate) text: Vec<u8>,
}

/// Returns the lines without blank lines and comments. Every line of `text` ends in a newline.
pub(crate) fn lines_of(path: &Path, text: &[u8]) -> Result<Vec<Line>, ListError> {
    let mut lines: Vec<Line> = Vec::new();
    let mut goes_on = false;
    for (number, raw) in (1..).zip(text.split(|byte| *byte == b'\n').flat_map(split_at_returns)) {
        let raw = if goes_on { raw } else { without_mark(raw) };
        if !goes_on && is_passed_over(raw) {
            continue;
        }
        let (part, goes_on_behind) = match raw.strip_suffix(b"\\") {
            Some(part) if ends_in_pairs(part) => (part, true),
            _ => (raw, false),
        };
        match lines.last_mut().filter(|_| goes_on) {
            Some(line) => line.text.extend_from_slice(part),
            None => lines.push(Line { number, text: part.to_vec() }),
        }
        goes_on = goes_on_behind;
        if lines.len() > RUN_TASKS_MAX as usize {
            return Err(ListError::TooLarge { path: path.into(), max: u64::from(RUN_TASKS_MAX), unit: "commands" });
        }
    }
    for line in &mut lines {
        check(line).map_err(|problem| at(path, line.number, problem))?;
        line.text = line.text.trim_ascii().to_vec();
    }
    lines.retain(|line| !line.text.is_empty());
    Ok(lines)
}

/// Splits a line of a file with mixed line ends. A carriage return in quotes is an argument, and the line stays whole.
fn split_at_returns(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    let splits = line.split(|byte| *byte == b'\r').all(|part| is_passed_over(part) || !is_open(part));
    line.split(move |byte| splits && *byte == b'\r')
}

fn is_passed_over(line: &[u8]) -> bool {
    let text = line.trim_ascii();
    text.is_empty() || text.starts_with(b"#")
}

/// Returns true if the text ends in an even number of backslashes. One more would be alone.
fn ends_in_pairs(text: &[u8]) -> bool {
    text.iter().rev().take_while(|byte| **byte == b'\\').count().is_multiple_of(2)
}

fn check(line: &Line) -> Result<(), LineProblem> {
    if line.text.len() > LINE_BYTES_MAX {
        return Err(LineProblem::TooLong { max: LINE_BYTES_MAX });
    }
    match line.text.iter().position(|byte| *byte == 0) {
        Some(at) => Err(LineProblem::Nul { column: at + 1 }),
        None => Ok(()),
    }
}
