//! Reads and checks a whole backup.

use std::fs::{DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use muster_core::State;
use muster_core::snapshot::SnapshotError;
use muster_proto::Message;
use muster_proto::layout::DataDir;
use muster_proto::v1::{BackupFile, BackupHeader, BackupRecord};

use crate::error::{cannot, damaged};
use crate::files::{Files, Needed};
use crate::frames::{Frame, FrameReader};

/// Summary of an intact backup.
#[derive(Clone, Debug, PartialEq)]
pub struct Contents {
    /// Origin and time.
    pub header: BackupHeader,
    /// Number of runs.
    pub runs: u64,
    /// Number of runs that had not ended.
    pub live_runs: u64,
    /// Number of tasks in all runs.
    pub tasks: u64,
    /// Number of tokens that the cluster kept.
    pub tokens: u64,
    /// Number of archives and project files.
    pub files: u64,
    /// Number of files that were lost before the backup.
    pub missing_files: u64,
    /// Size of the state without compression.
    pub state_bytes: u64,
}

impl Contents {
    /// Returns the record that the cluster keeps of this backup.
    pub fn record(&self, location: String, bytes: u64) -> BackupRecord {
        let BackupHeader { node, index, created_ms, .. } = self.header.clone();
        BackupRecord { location, node, index, created_ms, bytes, missing_files: self.missing_files }
    }
}

/// Returns the state in a backup. Checks its files, and writes them to `data` if given, without fsync.
pub(crate) fn read(input: &mut dyn Read, data: Option<&DataDir>) -> io::Result<(Contents, State)> {
    let mut frames = FrameReader::new(input)?;
    let header = frames.take(Frame::Header)?.ok_or_else(|| damaged("it has no header"))?;
    let header = BackupHeader::decode(header).map_err(damaged)?;
    let state = read_state(&mut frames)?;
    let mut contents = Contents {
        header,
        runs: state.runs().count() as u64,
        live_runs: state.live_runs().count() as u64,
        tasks: state.runs().map(|run| run.ledger().selected).sum(),
        tokens: state.tokens().count() as u64,
        files: 0,
        missing_files: 0,
        state_bytes: frames.bytes(),
    };
    let mut files = Files::of(&state.stored());
    while let Some(mut file) = files.pop() {
        let head = frames.take(Frame::File)?.map(BackupFile::decode).transpose().map_err(damaged)?;
        let head = head.filter(|head| head.digest == file.head.digest);
        if head.ok_or_else(|| damaged("it lacks a file that its state needs"))?.missing {
            contents.missing_files += 1;
            continue;
        }
        read_file(&mut frames, &mut file, data)?;
        files.complete(file).map_err(damaged)?;
        contents.files += 1;
    }
    frames.finish()?;
    Ok((contents, state))
}

fn read_state(frames: &mut FrameReader<'_>) -> io::Result<State> {
    let mut failure = None;
    let records = std::iter::from_fn(|| frames.take(Frame::Record).map_err(|error| failure = Some(error)).ok()?);
    let state = State::from_snapshot_records(records);
    match (failure, state) {
        (Some(error), _) => Err(error),
        (None, Err(error @ SnapshotError::TooNew { .. })) => Err(io::Error::other(error)),
        (None, state) => state.map_err(damaged),
    }
}

fn read_file(frames: &mut FrameReader<'_>, file: &mut Needed, data: Option<&DataDir>) -> io::Result<()> {
    let mut out = match data.map(|data| file.path(data)) {
        Some(path) => {
            let created = create(&path).map_err(cannot("create", path.display()))?;
            Some((created, path))
        }
        None => None,
    };
    while let Some(chunk) = frames.take(Frame::Data)? {
        file.update(&chunk);
        if let Some((out, path)) = &mut out {
            out.write_all(&chunk).map_err(cannot("write", path.display()))?;
        }
    }
    Ok(())
}

fn create(path: &Path) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().expect("it is in a data directory"))?;
    File::create(path)
}
