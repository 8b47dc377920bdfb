//! The directories in which builds of Go keep their test programs. A run that outlives its command still needs them.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use muster_frameworks::go::link;
use muster_frameworks::{Framework, described};
use muster_proto::v1::{ListRunsRequest, RunSummary, Verdict};

use crate::host::{ProjectDir, Session};
use crate::limits::{GO_BUILDS_KEPT_MAX, GO_PROGRAM_UNUSED_MAX};

/// Directory of all builds, inside the data directory.
const HOME: &str = "go";
/// File in a build's directory. The process that builds holds its lock.
const LOCK: &str = "lock";

/// The directory of this command's build. Without [`Build::keep`], a new one is removed when this value is dropped.
pub(crate) struct Build {
    dir: PathBuf,
    /// `None` if the directory belongs to a run.
    lock: Option<File>,
}

impl Build {
    /// Returns the directory of `held` if that run is live, and otherwise a new one.
    ///
    /// # Errors
    /// When the directory cannot be created.
    pub(super) fn open(place: &ProjectDir, held: Option<&RunSummary>) -> io::Result<Self> {
        if let Some(dir) = held.filter(|run| run.verdict() == Verdict::Unspecified).and_then(dir_of) {
            return fs::create_dir_all(&dir).map(|()| Self { dir, lock: None });
        }
        let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
        let dir = place.data.root().join(HOME).join(format!("{now_ms:015}-{}", std::process::id()));
        fs::create_dir_all(&dir)?;
        let lock = File::create(dir.join(LOCK))?;
        lock.lock()?;
        Ok(Self { dir: dir.canonicalize()?, lock: Some(lock) })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Keeps the programs for a run, and removes old builds in the background.
    pub(crate) fn keep(mut self, session: Arc<Session>) {
        // The run is not open yet, so the lock stays until this process ends.
        std::mem::forget(self.lock.take());
        if let Some(home) = self.dir.parent() {
            tokio::spawn(remove_old(home.to_owned(), session));
        }
    }
}

impl Drop for Build {
    fn drop(&mut self) {
        if self.lock.is_some() {
            // If this fails, a later run removes the directory.
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

/// Returns the directory in which the runners of a run find its programs.
fn dir_of(run: &RunSummary) -> Option<PathBuf> {
    let programs = &run.options.as_ref()?.runner.as_ref()?.programs;
    programs.iter().find(|program| program.dialect == described::DIALECT)?.argv.first().map(PathBuf::from)
}

/// Removes what no run needs. If a step fails, or this process ends first, the next run does the rest.
async fn remove_old(home: PathBuf, session: Arc<Session>) {
    // The locks come first: a build whose command has ended cannot get a run afterwards.
    let mut old = old_builds(&home);
    if !old.is_empty() {
        let Some(needed) = of_live_runs(&session).await else { return };
        old.retain(|dir| !needed.iter().any(|needed| needed.file_name() == dir.file_name()));
    }
    // The runtime would wait for a thread of its own, and freeing large programs takes a while.
    let _ = std::thread::Builder::new().name("old builds".to_owned()).spawn(move || {
        for dir in old {
            let _ = fs::remove_dir_all(dir);
        }
        link::forget_unused(&home, GO_PROGRAM_UNUSED_MAX);
    });
}

/// Returns the builds before the newest few whose commands have ended, oldest first.
fn old_builds(home: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(home).into_iter().flatten().flatten();
    let mut builds: Vec<PathBuf> =
        entries.filter(|entry| entry.file_name() != link::LATEST).map(|entry| entry.path()).collect();
    // The names begin with the time.
    builds.sort();
    builds.truncate(builds.len().saturating_sub(GO_BUILDS_KEPT_MAX));
    builds.retain(|dir| match File::open(dir.join(LOCK)) {
        Ok(lock) => lock.try_lock_shared().is_ok(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    });
    builds
}

/// Returns the builds of all live runs, or `None` if not all are known.
async fn of_live_runs(session: &Session) -> Option<Vec<PathBuf>> {
    let client = session.client().await.ok()?;
    let live = client.list(ListRunsRequest { live_only: true, ..ListRunsRequest::default() }).await;
    let mut needed = Vec::new();
    for run in live.ok().filter(|live| !live.more)?.runs {
        if run.options.is_some_and(|options| options.framework == Framework::Go.name()) {
            // A list of runs lacks their programs.
            needed.extend(dir_of(&client.get(&run.run_id).await.ok()?));
        }
    }
    Some(needed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_and_locked_builds_are_not_old() {
        let home = tempfile::tempdir().expect("a temporary directory");
        let build = |number: usize| home.path().join(format!("{number:015}-1"));
        for dir in (0..3 + GO_BUILDS_KEPT_MAX).map(build).chain([home.path().join(link::LATEST)]) {
            fs::create_dir(dir).expect("writable");
        }
        File::create(build(0).join(LOCK)).expect("writable");
        let held = File::create(build(1).join(LOCK)).expect("writable");
        held.lock().expect("nobody has it");
        assert_eq!(old_builds(home.path()), [build(0), build(2)]);
    }
}
