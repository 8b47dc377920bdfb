//! Paths in a data directory. Defines names only and touches no file.

use std::path::{Path, PathBuf};

use crate::blob::BlobDigest;
use crate::v1::TaskRef;

/// Index that no task has. The output of its attempt 0 is what the run's test framework printed at its end on that
/// worker. It also says how the framework ended.
pub const SESSION_END_INDEX: u32 = u32::MAX;

/// Data directory with everything that one project's coordinator keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDir {
    root: PathBuf,
}

impl DataDir {
    /// Creates the layout for the data directory at `root`, an absolute path.
    pub fn new(root: impl Into<PathBuf>) -> Self {
        Self { root: root.into() }
    }

    /// Returns the directory itself.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the lock file. The hosting process locks it exclusively; readers share the lock when no process hosts.
    pub fn lock(&self) -> PathBuf {
        self.root.join("lock")
    }

    /// Returns the file that says why a coordinator must not continue with this data.
    pub fn differs(&self) -> PathBuf {
        self.root.join("differs")
    }

    /// Returns the file that says why a coordinator was halted. It does not start while the file exists.
    pub fn halted(&self) -> PathBuf {
        self.root.join("halted")
    }

    /// Returns the file with the version number of the layout.
    pub fn format(&self) -> PathBuf {
        self.root.join("format")
    }

    /// Returns the file that names the project, if the data directory lies outside of it.
    pub fn project(&self) -> PathBuf {
        self.root.join("project")
    }

    /// Returns the file that names the hosting process and its socket.
    pub fn host(&self) -> PathBuf {
        self.root.join("host.json")
    }

    /// Returns the directory of the consensus store.
    pub fn raft(&self) -> PathBuf {
        self.root.join("raft")
    }

    /// Returns the directory with the complete outputs of all runs.
    pub fn outputs(&self) -> PathBuf {
        self.root.join("output")
    }

    /// Returns the directory with the complete outputs of a run's attempts.
    pub fn run_output(&self, run: u64) -> PathBuf {
        self.outputs().join(run.to_string())
    }

    /// Returns the file with the complete output of one attempt.
    pub fn output(&self, task: TaskRef, attempt: u32) -> PathBuf {
        self.run_output(task.run).join(format!("{}.{attempt}.out", task.index))
    }

    /// Returns the directory with the metrics files of all sessions.
    pub fn all_metrics(&self) -> PathBuf {
        self.root.join("metrics")
    }

    /// Returns the directory with the metrics files of a session's attempts.
    pub fn session_metrics(&self, session: u64) -> PathBuf {
        self.all_metrics().join(session.to_string())
    }

    /// Returns the file to which `$MUSTER_METRICS` of one attempt points.
    pub fn metrics(&self, session: u64, token: u64) -> PathBuf {
        self.session_metrics(session).join(token.to_string())
    }

    /// Returns the directory with the keepers' records of ended attempts.
    pub fn spools(&self) -> PathBuf {
        self.root.join("spool")
    }

    /// Returns the file with the record of ended attempts of one session.
    pub fn spool(&self, session: u64) -> PathBuf {
        self.spools().join(format!("{session}.spool"))
    }

    /// Returns the directory of all blobs. Its subdirectories are named after the first byte of the digests.
    pub fn blobs(&self) -> PathBuf {
        self.root.join("blobs")
    }

    /// Returns the directory of the blobs whose digest begins with this byte.
    pub fn blobs_of(&self, first: u8) -> PathBuf {
        self.blobs().join(format!("{first:02x}"))
    }

    /// One blob.
    pub fn blob(&self, digest: &BlobDigest) -> PathBuf {
        self.blobs_of(digest.bytes()[0]).join(digest.to_string())
    }

    /// Returns the directory of incomplete blobs.
    pub fn blobs_incoming(&self) -> PathBuf {
        self.blobs().join("incoming")
    }

    /// Returns the directory with archives of finished runs that an older muster wrote. Archives are now blobs.
    pub fn archives(&self) -> PathBuf {
        self.root.join("archive")
    }

    /// Returns the file with the archive of one finished run, as an older muster wrote it.
    pub fn archive(&self, run: u64, digest: &[u8]) -> PathBuf {
        let hex: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
        self.archives().join(format!("{run}.{hex}.mar"))
    }

    /// Returns the file that names the cluster to which a worker's data belongs.
    pub fn cluster(&self) -> PathBuf {
        self.root.join("cluster")
    }

    /// Returns the directory with muster's own files for test frameworks.
    pub fn plugins(&self) -> PathBuf {
        self.root.join("plugins")
    }

    /// Returns the path of the saved answer of the Python interpreter about itself. The file is recreated if it is
    /// missing.
    pub fn interpreter(&self) -> PathBuf {
        self.root.join("interpreter")
    }

    /// Returns the directory where a worker keeps files of projects.
    pub fn workspaces(&self) -> PathBuf {
        self.root.join("workspaces")
    }

    /// Returns the directory of the audit records: changes and refusals, with their users.
    pub fn audit(&self) -> PathBuf {
        self.root.join("audit")
    }

    /// Returns the directories with outputs of tests and data of users, which other users must not read.
    pub fn private(&self) -> [PathBuf; 6] {
        [self.raft(), self.outputs(), self.all_metrics(), self.spools(), self.blobs(), self.workspaces()]
    }

    /// Returns the directory in which a coordinator restores a scheduled backup to verify it.
    pub fn backup_trial(&self) -> PathBuf {
        self.tmp().join("backup")
    }

    /// Returns the directory for temporary files that are later moved to their final place.
    pub fn tmp(&self) -> PathBuf {
        self.root.join("tmp")
    }
}
