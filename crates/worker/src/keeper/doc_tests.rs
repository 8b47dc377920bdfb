//! Gives the failed doc tests of a Rust package a message and a place. Their task is a plain command.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::Path;

use muster_frameworks::parse::libtest_text::doc_failure;
use muster_proto::v1::{KeeperExited, Outcome, StopCause, TestDetail};

use crate::limits::HARNESS_TEXT_BYTES_MAX;

/// Names the failed tests, if rustdoc has listed any in `output`.
pub(super) fn explain(exited: &mut KeeperExited, output: &Path) {
    let by_itself = exited.cause() == StopCause::Unspecified && exited.reported() == Outcome::Unspecified;
    if !by_itself || exited.signal != 0 || exited.exit_code == 0 {
        return;
    }
    // The report says so if the output cannot be read.
    let Some(failure) = end_of(output).ok().as_deref().and_then(doc_failure) else { return };
    exited.set_reported(Outcome::Failed);
    exited.message = failure.message;
    exited.detail = Some(TestDetail { file: failure.file, line: failure.line, ..TestDetail::default() });
}

fn end_of(path: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut end) = (File::open(path)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(HARNESS_TEXT_BYTES_MAX)))?;
    file.take(HARNESS_TEXT_BYTES_MAX).read_to_end(&mut end)?;
    Ok(end)
}
