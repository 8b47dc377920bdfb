//! Recovers the leftovers of a dead worker: its keeper's spool, and any remaining processes.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use muster_proto::layout::DataDir;
use muster_proto::v1::AttemptReport;
use rustix::process::Signal;

use crate::limits::{KEEPER_END_MS_MAX, KEEPER_KILLED_MS_MAX};
use crate::recovery::kill_processes::{self, Marks};
use crate::report;
use crate::spool::{self, Header, SpoolError, is_current};
use crate::system::cgroup;
use crate::system::process_handle::Handle;

/// Recovered data of a dead session.
#[derive(Debug, Default)]
pub struct SpoolRecovery {
    /// Reports of all ended attempts. Some may have been sent before; their token fences them.
    pub reports: Vec<AttemptReport>,
    /// Number of processes of attempts that still existed and were killed.
    pub leftovers_killed: u32,
    /// Number of bytes after the last intact record. The keeper was killed while it wrote them.
    pub ignored_bytes: u64,
}

/// The reason why the results of a dead session cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The spool cannot be read.
    #[error(transparent)]
    Spool(#[from] SpoolError),
    /// The keeper does not exit, even after SIGKILL, because a process that it started cannot be killed.
    #[error(
        "the keeper of session {session} (pid {pid}) still holds its spool after {waited_ms} ms: its attempts may still run"
    )]
    StillHeld {
        /// Session of the dead worker.
        session: u64,
        /// Pid of the keeper; 0 if unknown.
        pid: u32,
        /// Time waited.
        waited_ms: u64,
    },
    /// Processes of the session's attempts do not exit.
    #[error("session {session}: {source}")]
    Leftovers {
        /// Session of the dead worker.
        session: u64,
        /// Remaining processes, and the reason.
        source: io::Error,
    },
}

/// Reads from the spool of `session`, whose worker is dead, which attempts had ended. Makes sure that none of its
/// processes runs any more.
///
/// Waits up to `KEEPER_END_MS_MAX` until the session's keeper has exited, and then kills it. The keeper exits as soon
/// as it has killed all its processes. This function blocks, so do not call it on an async thread. When it returns,
/// outputs of attempts that did not pass are durable. The spool is kept: call [`discard_spool`] once the reports are
/// durable.
///
/// # Errors
/// Returns a [`RecoverError`]. A missing spool is no error: no attempt of that worker has ended.
pub fn recover_spool(data: &DataDir, session: u64) -> Result<SpoolRecovery, RecoverError> {
    let path = data.spool(session);
    let Some(mut file) = lock_dead(&path, session)? else { return Ok(SpoolRecovery::default()) };
    let contents = spool::read(&path, &mut file)?;
    let mut leftovers_killed = 0;
    if let Some(header) = contents.header {
        let marks = Marks { cookie: header.cookie, session, keeper: None };
        leftovers_killed = kill_processes::kill(marks, Duration::from_millis(KEEPER_KILLED_MS_MAX))
            .map_err(|source| RecoverError::Leftovers { session, source })?;
        leftovers_killed +=
            cgroup::kill(&path, header.cookie, Some(header.pid), Duration::from_millis(KEEPER_KILLED_MS_MAX))
                .map_err(|source| RecoverError::Leftovers { session, source })?;
    }
    let composed = report::compose_all(&contents.records, &data.session_metrics(session));
    Ok(SpoolRecovery {
        reports: composed.into_iter().map(|composed| composed.report).collect(),
        leftovers_killed,
        ignored_bytes: contents.ignored_bytes,
    })
}

/// Removes the files of a finished session: spool, scratch files, metrics files.
///
/// # Errors
/// Returns an error if an existing file cannot be removed.
pub fn discard_spool(data: &DataDir, session: u64) -> io::Result<()> {
    let metrics = data.session_metrics(session);
    gone(&metrics, fs::remove_dir_all(&metrics))?;
    discard_beside_spools(data, &format!("{session}."))
}

/// Removes the reports and the output of a dead keeper's runners. The next keeper uses the same names for other ones.
pub(crate) fn discard_runner_files(data: &DataDir, session: u64) -> io::Result<()> {
    discard_beside_spools(data, &format!("{session}.runner"))
}

fn named(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

fn gone(path: &Path, removed: io::Result<()>) -> io::Result<()> {
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(named(path, &error)),
        _ => Ok(()),
    }
}

fn discard_beside_spools(data: &DataDir, prefix: &str) -> io::Result<()> {
    let spools = data.spools();
    let entries = match fs::read_dir(&spools) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries.map_err(|error| named(&spools, &error))?,
    };
    for entry in entries {
        let entry = entry.map_err(|error| named(&spools, &error))?;
        if entry.file_name().as_encoded_bytes().starts_with(prefix.as_bytes()) {
            let path = entry.path();
            let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            gone(&path, removed)?;
        }
    }
    Ok(())
}

/// Returns the locked spool, whose keeper is dead; `None` if there is no spool.
fn lock_dead(path: &Path, session: u64) -> Result<Option<File>, RecoverError> {
    if let Some(locked) = lock_within(path, KEEPER_END_MS_MAX)? {
        return Ok(locked.into_file());
    }
    let mut pid = 0;
    if let Some(header) = header_of(path)? {
        pid = header.pid;
        kill_keeper(header);
        if let Some(locked) = lock_within(path, KEEPER_KILLED_MS_MAX)? {
            return Ok(locked.into_file());
        }
    }
    Err(RecoverError::StillHeld { session, pid, waited_ms: KEEPER_END_MS_MAX + KEEPER_KILLED_MS_MAX })
}

enum Locked {
    File(File),
    Missing,
}

impl Locked {
    fn into_file(self) -> Option<File> {
        match self {
            Self::File(file) => Some(file),
            Self::Missing => None,
        }
    }
}

/// Waits for the lock in a separate thread. The thread ends when the lock is free, even if that is after the time
/// limit.
fn lock_within(path: &Path, wait_ms: u64) -> Result<Option<Locked>, SpoolError> {
    let (sender, receiver) = mpsc::channel();
    let owned = path.to_path_buf();
    thread::spawn(move || sender.send(lock(&owned)));
    match receiver.recv_timeout(Duration::from_millis(wait_ms)) {
        Ok(locked) => locked.map(Some).map_err(|source| SpoolError::Io { path: path.into(), source }),
        Err(_) => Ok(None),
    }
}

fn lock(path: &Path) -> io::Result<Locked> {
    loop {
        let file = match OpenOptions::new().read(true).write(true).open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Locked::Missing),
            file => file?,
        };
        file.lock()?;
        if is_current(path, &file)? {
            return Ok(Locked::File(file));
        }
    }
}

fn header_of(path: &Path) -> Result<Option<Header>, SpoolError> {
    let mut file = File::open(path).map_err(|source| SpoolError::Io { path: path.into(), source })?;
    Ok(spool::read(path, &mut file)?.header)
}

/// Kills exactly this keeper, not another process that has got its pid.
fn kill_keeper(header: Header) {
    let Ok(pid) = i32::try_from(header.pid) else { return };
    if let Some(keeper) = Handle::of(pid).filter(|keeper| keeper.start_ticks() == header.start_ticks) {
        keeper.signal(Signal::KILL);
    }
}
