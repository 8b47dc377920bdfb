//! Finds in the output of pytest why it could not load a suite.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use crate::limits::{LOAD_ERROR_BYTES_MAX, LOAD_ERROR_TAIL_BYTES};
use crate::printable;

/// Beginnings of the lines that tell an exception, a wrong option, and an unfit interpreter.
const MARKS: [&str; 3] = ["E   ", "ERROR: ", "muster: "];

/// Returns the last error in this output, as one line.
///
/// # Errors
/// Fails if the file cannot be read.
pub fn load_error(output: &Path) -> io::Result<Option<String>> {
    let (mut file, mut tail) = (File::open(output)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOAD_ERROR_TAIL_BYTES)))?;
    file.take(LOAD_ERROR_TAIL_BYTES).read_to_end(&mut tail)?;
    let text = String::from_utf8_lossy(&tail);
    let mut said = text.lines().filter_map(|line| MARKS.iter().find_map(|mark| line.strip_prefix(mark)));
    // The further lines of an exception are indented.
    let last = said.rfind(|line| !line.is_empty() && !line.starts_with(' '));
    Ok(last.map(|line| printable(&line.as_bytes()[..line.len().min(LOAD_ERROR_BYTES_MAX)])))
}
