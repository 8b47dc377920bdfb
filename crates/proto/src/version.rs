//! Versions of all stored and sent formats, with their change log.
//!
//! A reader refuses a version above the one it knows, and names both. Fields are only ever added to messages, so an
//! equal version never needs a migration. A field that changes the effect on the state needs a new version:
//! `apply/format.rs` of the core removes it from older entries.
//!
//! | format | version | since | change |
//! |---|---|---|---|
//! | log entry | 1 | 0.1.0 | first |
//! | log entry | 2 | 0.1.0 | a report can end its run; how a runner starts its programs; causes, not sentences; tokens |
//! | log entry | 3 | 0.1.0 | the schedule of backups, and their outcomes |
//! | log entry | 4 | 0.1.0 | names of certified workers stay reserved; old quarantines make room; encrypted environments |
//! | log entry | 5 | 0.1.0 | a worker is held back only from the runs of its failures; twins; what runners write |
//! | log entry | 6 | 0.1.0 | the joined end of pytest |
//! | log entry | 7 | 0.1.0 | a failure that no other worker can confirm is retried |
//! | log entry | 8 | 0.1.0 | the tests of a whole group share their amounts |
//! | log entry | 9 | 0.1.0 | more leases for large programs; a worker with one slot queues exclusive tasks |
//! | log entry | 10 | 0.1.0 | the lost tests of a framework are retried together |
//! | log entry | 11 | 0.1.0 | a skip or an expected failure does not undo an earlier failure |
//! | log entry | 12 | 0.1.0 | the environment and the programs of an archived run are only in its archive |
//! | snapshot | 1 | 0.1.0 | first |
//! | snapshot | 2 | 0.1.0 | has that of the newest log entry in it |
//! | snapshot | 3 | 0.1.0 | the schedule of backups, and the last backup |
//! | snapshot | 4 | 0.1.0 | reserved names, and the id of the secrets key |
//! | snapshot | 5 | 0.1.0 | follows the log entry |
//! | snapshot | 6 | 0.1.0 | the joined end of pytest |
//! | snapshot | 7 | 0.1.0 | follows the log entry |
//! | snapshot | 8 | 0.1.0 | whether a worker's groups share their amounts |
//! | snapshot | 9 | 0.1.0 | whether a worker queues exclusive tasks |
//! | snapshot | 10 | 0.1.0 | follows the log entry |
//! | snapshot | 11 | 0.1.0 | follows the log entry |
//! | snapshot | 12 | 0.1.0 | follows the log entry |
//! | backup | 1 | 0.1.0 | first |
//! | archive | 1 | 0.1.0 | first |
//! | spool | 1 | 0.1.0 | first |
//! | data directory | 1 | 0.1.0 | first |
//! | NDJSON reports | 1 | 0.1.0 | first |
//! | workspace | 1 | 0.1.0 | first |
//! | list of tests in an output | 1 | 0.1.0 | first |
//! | end of a framework in an output | 1 | 0.1.0 | first |
//! | bundle of a worker's reports | 1 | 0.1.0 | first |
//! | list of changed files | 1 | 0.1.0 | first |

use crate::v1::command::Kind;

/// Version of [`crate::v1::LogEntry`]. Entries are written in the newest version that all members of the cluster can
/// read.
pub const LOG_ENTRY_FORMAT: u32 = 12;
/// Version of snapshot files.
pub const SNAPSHOT_FORMAT: u32 = LOG_ENTRY_FORMAT;
/// Version of backup files.
pub const BACKUP_FORMAT: u32 = 1;
/// Version of a finished run's archive file.
pub const ARCHIVE_FORMAT: u32 = 1;
/// Version of a keeper's spool file.
pub const SPOOL_FORMAT: u32 = 1;
/// Version of the layout of a data directory.
pub const DATA_DIR_FORMAT: u32 = 1;
/// Version of NDJSON and JSON output.
pub const REPORT_FORMAT: u32 = 1;
/// Version of [`crate::v1::Workspace`].
pub const WORKSPACE_FORMAT: u32 = 1;
/// Version of the list of tests that a worker prints.
pub const LISTED_FORMAT: u32 = 1;
/// Version of a worker's record of how a framework ended.
pub const SESSION_END_FORMAT: u32 = 1;
/// Version of the file with a worker's reports and coverage.
pub const BUNDLE_FORMAT: u32 = 1;
/// Version of a worker's list of the files that tests have changed.
pub const CHANGES_FORMAT: u32 = 1;

/// Returns the first format of log entries that has this command.
pub fn first_format(command: &Kind) -> u32 {
    match command {
        Kind::OpenRun(_)
        | Kind::AddTasks(_)
        | Kind::SealRun(_)
        | Kind::CancelRun(_)
        | Kind::ArchiveRun(_)
        | Kind::RegisterWorker(_)
        | Kind::WorkerLost(_)
        | Kind::DrainWorker(_)
        | Kind::GrantLeases(_)
        | Kind::FinishAttempts(_)
        | Kind::ExpireLeases(_)
        | Kind::AdvanceTime(_)
        | Kind::QuarantineWorker(_)
        | Kind::SetTenant(_) => 1,
        Kind::SetToken(_) | Kind::ForgetRuns(_) => 2,
        Kind::SetBackupSchedule(_) | Kind::RecordBackup(_) => 3,
        Kind::FreeWorkerName(_) | Kind::ForgetSecretsKey(_) => 4,
        Kind::SetJoinedEnd(_) => 6,
    }
}
