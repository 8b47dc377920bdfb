//! Turns a backup into the data of the first node of a new cluster. Verification does the same in a scratch directory.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use muster_core::{LogPosition, State};
use muster_proto::layout::DataDir;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{
    BackupHeader, CancelMode, CancelReason, CancelRun, Command, LogEntry, SealRun, SetBackupSchedule, SetToken,
    WorkerLost,
};
use muster_proto::version::DATA_DIR_FORMAT;
use muster_raft::{Disk, NodeAddress, RealDisk, offline, write_atomically};

use crate::error::cannot;
use crate::read::{Contents, read};

/// Content of the format file during a restore. Every version of muster refuses such a directory, and quotes this.
const UNFINISHED: &str = "unfinished restore: repeat it";

/// Options of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The first node of the new cluster.
    pub node: NodeAddress,
    /// Cancel unfinished runs instead of resuming them.
    pub cancel_runs: bool,
    /// Revoke all tokens that the cluster kept.
    pub revoke_tokens: bool,
    /// Current Unix time.
    pub wall_ms: u64,
}

/// Restores a backup into a directory without data. The caller holds its lock.
///
/// # Errors
/// `AlreadyExists` if the directory has data; `InvalidData` if the backup is damaged. A restore that failed or was
/// killed can be repeated, and no coordinator starts with its leftovers.
pub fn restore(input: &mut dyn Read, data: &DataDir, options: &Restore) -> io::Result<Contents> {
    let unwritable = cannot("write to", data.root().display());
    let is_unfinished = fs::read(data.format()).is_ok_and(|text| text == UNFINISHED.as_bytes());
    for dir in [data.raft(), data.blobs(), data.archives()] {
        if !dir.try_exists().map_err(&unwritable)? {
            continue;
        }
        if is_unfinished {
            fs::remove_dir_all(&dir).map_err(&unwritable)?;
        } else if fs::read_dir(&dir).map_err(&unwritable)?.next().is_some() {
            let root = data.root().display();
            let text = format!("{root} already has data: move it away, or choose an empty --data-dir");
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
        }
    }
    // syncfs reports only errors that happen after the directory was opened.
    let root = File::open(data.root()).map_err(&unwritable)?;
    write_atomically(&RealDisk, &data.format(), |out| out.write_all(UNFINISHED.as_bytes()))?;
    let (contents, mut state) = read(input, Some(data))?;
    begin_cluster(&data.raft(), &mut state, &contents.header, options)?;
    rustix::fs::syncfs(root).map_err(|error| unwritable(error.into()))?;
    write_atomically(&RealDisk, &data.format(), |out| writeln!(out, "{DATA_DIR_FORMAT}"))?;
    Ok(contents)
}

/// Place for a trial restore.
#[derive(Clone, Copy, Debug)]
pub struct Scratch<'a> {
    /// An existing directory.
    pub dir: &'a Path,
    /// Space that must stay free there.
    pub reserve_bytes: u64,
}

/// Checks every byte of a backup, restores its state aside, and loads that as a starting coordinator does.
///
/// # Errors
/// `InvalidData` if the backup is damaged. Any other error means that it could not be checked.
pub fn verify(input: &mut dyn Read, scratch: Scratch<'_>) -> io::Result<Contents> {
    let (contents, mut state) = read(input, None)?;
    let unusable = cannot("restore the backup for a trial in", scratch.dir.display());
    if RealDisk.free_space_bytes(scratch.dir)? < contents.state_bytes.saturating_add(scratch.reserve_bytes) {
        return Err(unusable(io::ErrorKind::StorageFull.into()));
    }
    let private = Permissions::from_mode(0o700);
    let dir = tempfile::Builder::new().prefix("muster-verify-").permissions(private).tempdir_in(scratch.dir);
    let dir = dir.map_err(&unusable)?;
    let node = NodeAddress { name: "trial".into(), address: String::new() };
    let options = Restore { node, cancel_runs: false, revoke_tokens: false, wall_ms: contents.header.created_ms };
    begin_cluster(dir.path(), &mut state, &contents.header, &options)?;
    let expected = (state.applied(), state.checksum());
    // One state at a time is enough for the memory of a coordinator.
    drop(state);
    let (loaded, at) = offline::read_state(dir.path(), &RealDisk).map_err(io::Error::other).map_err(&unusable)?;
    if (at, loaded.checksum()) != expected {
        return Err(unusable(io::Error::other("the restored state differs; this is a bug in muster")));
    }
    dir.close().map_err(unusable)?;
    Ok(contents)
}

/// Applies the first entry of the new cluster, and writes its store.
fn begin_cluster(raft_dir: &Path, state: &mut State, header: &BackupHeader, options: &Restore) -> io::Result<()> {
    let commands = first_commands(state, options).into_iter().map(|kind| Command { kind: Some(kind) }).collect();
    // The format stays, so that the version that wrote the state can run it again.
    let entry = LogEntry { format: state.format(), elapsed_us: 0, wall_ms: options.wall_ms, commands };
    let applied = state.apply(LogPosition { term: header.term, index: header.index.saturating_add(1) }, entry);
    if let Some(refusal) = applied.replies.into_iter().find_map(Result::err) {
        return Err(io::Error::other(format!("cannot prepare the restored state: {refusal}")));
    }
    DirBuilder::new().recursive(true).mode(0o700).create(raft_dir).map_err(cannot("create", raft_dir.display()))?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    muster_raft::seed(raft_dir, &disk, options.node.clone(), state).map_err(io::Error::other)
}

/// Returns commands that end every wait for the workers and clients of the old cluster.
fn first_commands(state: &State, options: &Restore) -> Vec<Kind> {
    let mut commands = Vec::new();
    for session in state.sessions() {
        let reason = "its cluster was restored from a backup".to_owned();
        commands.push(Kind::WorkerLost(WorkerLost { session: session.id(), reason, preempted: true, left: false }));
    }
    for run in state.live_runs() {
        if options.cancel_runs {
            let (reason, mode) = (CancelReason::Requested.into(), CancelMode::Kill.into());
            commands.push(Kind::CancelRun(CancelRun { run_id: run.id().into(), reason, mode }));
        }
        if !run.sealed() {
            commands.push(Kind::SealRun(SealRun { run_id: run.id().into(), tasks: run.task_count(), partial: true }));
        }
    }
    if options.revoke_tokens {
        commands.extend(state.tokens().map(|token| Kind::SetToken(SetToken { name: token.name.clone(), token: None })));
    }
    if let schedule @ Some(_) = state.backups().and_then(|backups| backups.schedule) {
        // This makes the first backup of the new cluster due at once.
        commands.push(Kind::SetBackupSchedule(SetBackupSchedule { schedule }));
    }
    commands
}
