//! Stores how the framework of a run ended on this worker. The result is stored as the output of a task that does not
//! exist. The client that submitted the run reads it there, through the current leader.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_proto::layout::{DataDir, SESSION_END_INDEX};
use muster_proto::session_end::{BUNDLE_ATTEMPT, SessionEnd, bundle_beside};
use muster_proto::v1::{RunnersEnded, TaskRef};
use tokio::sync::oneshot;

use crate::limits::SESSION_END_BYTES_MAX;

/// A suite that was loaded before its run was open. Another process waits for its end.
pub(super) struct Prepared {
    /// Key of the run; 0 until it is open.
    pub(super) run: u64,
    pub(super) ended: oneshot::Sender<RunnersEnded>,
}

/// Stores the end of a framework in the background, then informs the process that waits for it. A framework that was
/// never started has no end to store. `is_owed`: it has run tests, even if this keeper does not know that.
pub(super) fn keep(data: &DataDir, mut ended: RunnersEnded, prepared: Option<Prepared>, is_owed: bool) {
    let was_started = is_owed || prepared.is_some() || !ended.output_path.is_empty();
    let asker = prepared.map(|prepared| {
        ended.run = prepared.run;
        prepared.ended
    });
    let [path, bundle] =
        [0, BUNDLE_ATTEMPT].map(|attempt| data.output(TaskRef::at(ended.run, SESSION_END_INDEX), attempt));
    tokio::task::spawn_blocking(move || {
        if was_started
            && ended.run != 0
            && let Err(error) = write(&path, &bundle, &ended)
        {
            tracing::error!(%error, path = %path.display(), "cannot save how the framework of a run ended");
        }
        // The receiver may no longer be interested.
        asker.map(|asker| asker.send(ended));
    });
}

/// Writes the file atomically: a reader finds all of it, or no file. The `bundle` is in its place before that.
fn write(path: &Path, bundle: &Path, ended: &RunnersEnded) -> io::Result<()> {
    let printed = match &ended.output_path[..] {
        [] => Vec::new(),
        output => printed(Path::new(OsStr::from_bytes(output)), ended.output_from)?,
    };
    let end = SessionEnd { printed, exit_code: ended.exit_code, signal: ended.signal };
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    let left = bundle_beside(Path::new(OsStr::from_bytes(&ended.output_path)));
    if left.is_absolute() && left.exists() {
        std::fs::rename(left, bundle)?;
    } else if bundle.exists() {
        // It is of an earlier end, and must not pass for this one's.
        std::fs::remove_file(bundle)?;
    }
    let new = path.with_extension("new");
    std::fs::write(&new, end.to_bytes())?;
    std::fs::rename(new, path)
}

/// Returns the printed output, or only its end if it is long.
fn printed(path: &Path, from: u64) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let begin = from.max(file.metadata()?.len().saturating_sub(SESSION_END_BYTES_MAX));
    file.seek(SeekFrom::Start(begin))?;
    let mut bytes = Vec::new();
    file.take(SESSION_END_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_session_end_output_is_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let (from, to) = (dir.path().join("printed"), dir.path().join("output/7/end"));
        std::fs::write(&from, "loading\ncoverage 50 %\n").expect("writable");
        let output_path = from.as_os_str().as_bytes().to_vec().into();
        let ended = RunnersEnded { exit_code: 1, output_path, output_from: 8, ..Default::default() };
        let bundle = dir.path().join("output/7/bundle");
        std::fs::write(bundle_beside(&from), "reports").expect("writable");
        for is_there in [true, false] {
            write(&to, &bundle, &ended).expect("writable");
            assert_eq!(bundle.exists(), is_there);
        }
        let kept = SessionEnd::read(&std::fs::read(&to).expect("it exists")).expect("whole");
        assert_eq!((kept.printed.as_slice(), kept.exit_code, kept.signal), (&b"coverage 50 %\n"[..], 1, 0));
    }
}
