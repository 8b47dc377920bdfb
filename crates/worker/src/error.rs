//! Reasons why a worker gives up.

use std::io;
use std::path::PathBuf;

/// Reason why a worker gave up. The coordinator takes back its attempts when their leases end, or when its spool is
/// read.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The configuration of the worker cannot work.
    #[error("worker: {0}")]
    Config(String),
    /// The coordinator refuses the worker.
    #[error("the coordinator refuses this worker: {0}")]
    Refused(String),
    /// A directory that the worker needs cannot be created.
    #[error("cannot make {}: {source}", .path.display())]
    Directory {
        /// Path of the directory.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// The worker's keeper cannot be started.
    #[error("cannot start the keeper process '{command}': {source}")]
    KeeperStart {
        /// The program.
        command: String,
        /// The reason.
        source: io::Error,
    },
    /// The worker's keepers die repeatedly.
    #[error("the keeper process died {deaths} times, the last time: {reason}")]
    KeeperDies {
        /// Number of keeper processes that died.
        deaths: u32,
        /// Reason for the last death.
        reason: String,
    },
    /// The worker was told to shut down and could not deliver all results. They are in the spool.
    #[error("shut down with {attempts} attempts not acknowledged by the coordinator")]
    Unreported {
        /// Number of attempts that the coordinator has not acknowledged.
        attempts: usize,
    },
    /// Leftovers of an earlier session cannot be settled: some of its processes may still run.
    #[error("cannot clean up after an earlier session of this worker: {0}")]
    LeftOver(crate::recovery::spool_reader::RecoverError),
    /// The worker was killed, and its messenger could not report that.
    #[error("cannot report the end of session {session}, so its leases will expire: {why}")]
    Farewell {
        /// Number of the session.
        session: u64,
        /// Error from the last coordinator.
        why: String,
    },
    /// The system does not provide the identity of this process.
    #[error("cannot identify this process: {0}")]
    Identity(io::Error),
}
