//! Limits of the coordinator's queues, buffers, files and waits, and the relations between them. Each name ends with
//! its unit.

use std::time::Duration;

use muster_core::leader::limits as leader;
use muster_core::limits as core;
use muster_proto::limits as wire;
use muster_raft::limits as raft;

/// Maximum number of events that wait for the main loop. Further senders wait.
pub const INBOX_EVENTS_MAX: usize = 4_096;
/// Maximum number of events that the main loop handles before it checks its other sources.
pub const INBOX_BATCH_EVENTS_MAX: usize = 1_024;
/// Maximum number of submissions that are being read or wait for their reply. Further ones are refused and may be
/// retried.
pub const SUBMISSIONS_UNDER_WAY_MAX: usize = 1_024;
/// Their bytes.
pub const SUBMISSION_BYTES_UNDER_WAY_MAX: usize = 128 << 20;
/// Maximum number of unfinished calls, with open streams and replies that the client has not read.
pub const CALLS_MAX: usize = 32_768;
/// Maximum size of the requests that are arriving and the replies that are not sent yet.
pub const CALL_BYTES_MAX: usize = 512 << 20;
/// Size up to which a request or reply does not count for [`CALL_BYTES_MAX`].
pub const CALL_UNCOUNTED_BYTES: usize = 4 << 10;
/// Maximum time for a caller to send a request, in milliseconds.
pub const REQUEST_MS_MAX: u64 = 30_000;
/// Time after which a caller should retry a request that a busy node refused, in milliseconds.
pub const PUSHBACK_MS_BUSY: u64 = 500;
/// Time after which a caller should retry if the node is overloaded, in milliseconds.
pub const PUSHBACK_MS_OVERLOADED: u64 = 1_000;
/// Time after which a caller should retry if the node has no disk space, in milliseconds.
pub const PUSHBACK_MS_FULL: u64 = 2_000;
/// Maximum space that must stay free on a disk for results of running work, in bytes.
pub const DISK_RESERVE_BYTES_MAX: u64 = 256 << 20;
/// Divisor for small disks: one part in this many must stay free.
pub const DISK_RESERVE_SHARE: u64 = 50;
/// Shortest time between two attempts to hand over leadership for lack of space, in milliseconds.
pub const HAND_OVER_MS_MIN: u64 = 10_000;
/// Estimated memory for the result of a task, in addition to the task itself, in bytes.
pub const RESULT_BYTES: u64 = 512;
/// Waiting tasks for each slot below which an overloaded leader still accepts the rest of existing runs.
pub const TASKS_AHEAD: u64 = 4;
/// Factor by which a busy node sends progress and growing outputs less often.
pub const BUSY_PACE: u32 = 10;

/// Maximum number of accepted connections that wait for the server.
pub const ACCEPTED_MAX: usize = 128;
/// Maximum number of connections whose purpose is not yet known.
pub const TCP_CONNECTIONS_MAX: usize = 2_048;
/// Maximum time for a new connection to show its purpose, in milliseconds.
pub const FIRST_BYTES_MS_MAX: u64 = 5_000;
/// Time after which a connection without a certificate is closed unless it has made a permitted call, in milliseconds.
pub const ANONYMOUS_MS_MAX: u64 = 10_000;
/// Maximum number of connections served at one time on the network port. It limits how many silent callers can hold.
pub const SERVED_CONNECTIONS_MAX: usize = 4_096;
/// Maximum number of HTTP/1.1 connections at one time.
pub const HTTP1_CONNECTIONS_MAX: usize = 256;
/// Maximum time for one HTTP/1.1 connection, from its first bytes to the end of the reply, in milliseconds.
pub const HTTP1_CONNECTION_MS_MAX: u64 = 75_000;
/// Maximum time until the headers of an HTTP/1.1 request are complete, in milliseconds.
pub const HTTP1_HEAD_MS_MAX: u64 = 10_000;
/// Maximum size of a request before its body, in bytes.
pub const HTTP1_HEAD_BYTES_MAX: usize = 16 << 10;
/// Time without a turn after which the main loop counts as stuck for good, in milliseconds.
pub const MAIN_LOOP_STILL_MS_MAX: u64 = 10_000;
/// Time for which a removed node is shown.
pub(crate) const REMOVED_SHOWN_MS: u64 = 7 * 24 * 3_600_000;
/// Time between two checks for added and removed nodes.
pub(crate) const ROSTER_CHECK_MS: u64 = 1_000;
/// Maximum time to check whether a node has caught up with its leader, in milliseconds.
pub const READY_MS_MAX: u64 = 5_000;
/// Upper end of the first bucket for the times that entries take, in seconds. Each further bucket is twice as wide.
pub const ENTRY_SECONDS_MIN: f64 = 0.0005;
/// Number of buckets; they cover up to 16 seconds.
pub const ENTRY_SECONDS_BUCKETS: u16 = 16;
/// Idle time after which a connection is probed for a sign of life, in milliseconds.
pub const KEEPALIVE_MS: u64 = 2_000;
/// Maximum time for the answer to such a probe, in milliseconds.
pub const KEEPALIVE_ANSWER_MS_MAX: u64 = 5_000;
/// Maximum time that a request waits for the election of a leader, in milliseconds.
pub const FORWARD_WAIT_MS_MAX: u64 = 3_000;
/// Pause before a request is forwarded again, in milliseconds.
pub const FORWARD_PAUSE_MS: u64 = 5;
/// Maximum number of channels to other coordinators that are kept.
pub const CHANNELS_MAX: usize = 16;

/// Maximum number of worker streams at one time.
pub const CONNECTIONS_MAX: usize = core::SESSIONS_MAX;
/// Maximum number of messages on their way to one worker. A worker that accepts none is disconnected and may reconnect.
pub const SESSION_OUTBOX_MESSAGES_MAX: usize = 1_024;
/// Maximum time for a new stream to send its hello, in milliseconds.
pub const HELLO_MS_MAX: u64 = 10_000;
/// Maximum number of messages about earlier sessions that a worker may send before its hello.
pub const LEFT_OVERS_MAX: usize = 64;
/// Number of ticks of the silence counter in one heartbeat interval.
pub const TICKS_PER_HEARTBEAT: u32 = 4;

/// Maximum number of state checksums that are calculated at one time.
pub const CHECKSUMS_MAX: usize = 1;
/// Maximum number of watches at one time.
pub const WATCHES_MAX: usize = 1_024;
/// Maximum number of clients that add tasks over a stream at one time.
pub const ADD_STREAMS_MAX: usize = 256;
/// Maximum number of chunks of one such stream that wait for the log. No more are read meanwhile.
pub const ADDS_IN_FLIGHT_MAX: usize = 16;

/// Interval at which a leader outside the preferred site checks the other voters.
pub(crate) const SITE_CHECK_MS: u64 = 1_000;

/// Number of checks in a row that a node must pass before leadership returns to it.
pub(crate) const SITE_CHECKS_MIN: u32 = 10;

/// Limit of that number, which doubles with each hand-over.
pub(crate) const SITE_CHECKS_MAX: u32 = 640;

/// Time without a hand-over after which that number is back at its minimum.
pub(crate) const SITE_CALM_MS: u64 = 3_600_000;

/// Maximum number of blobs that one request gets from other nodes at the same time.
pub(crate) const BLOB_PULLS_MAX: usize = 16;
/// Maximum number of messages on their way to one watcher, each of about [`PAGE_BYTES_MAX`] at most.
pub const WATCH_MESSAGES_MAX: usize = 4;
/// Maximum number of rows in one message to a watcher.
pub const WATCH_ROWS_MAX: usize = 1_024;
/// Maximum size of the encoded rows in one message to a watcher, or in a page of a listing.
pub const PAGE_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a row. The outputs of its oldest attempts are removed first.
pub const ROW_BYTES_MAX: usize = 512 << 10;
/// Time during which results are collected before they are sent to a watcher together, in milliseconds.
pub const WATCH_GATHER_MS: u64 = 50;
/// Shortest time between two progress messages, in milliseconds.
pub const PROGRESS_MS_MIN: u64 = 100;
/// Time after which a watcher that accepts no messages is disconnected, in milliseconds.
pub const WATCH_STALL_MS_MAX: u64 = 30_000;
/// Maximum number of notes that a watcher may be behind.
pub const NOTES_MAX: usize = 256;
/// Maximum number of notes on recovery that are kept for later watchers, over all runs.
pub const RECOVERED_NOTES_MAX: usize = 1_024;
/// Maximum number of tasks checked for one page of a listing. The page then ends early and says where to continue.
pub const PAGE_SCAN_TASKS_MAX: u32 = 100_000;

/// Maximum number of output streams at one time.
pub const OUTPUT_STREAMS_MAX: usize = 256;
/// Maximum number of chunks on their way to one reader of output.
pub const OUTPUT_CHUNKS_MAX: usize = 4;
/// Interval between checks of a growing output, in milliseconds.
pub const OUTPUT_POLL_MS: u64 = 100;
/// Maximum time for a worker to send one part of an output, including earlier requests, in milliseconds.
pub const OUTPUT_PART_MS_MAX: u64 = 10_000;
/// Maximum time that a reader of output waits for a worker that is expected back, in milliseconds.
pub const OUTPUT_WORKER_MS_MAX: u64 = 5_000;
/// Maximum number of workers listed with a reason when no worker can run a task.
pub const STRANDED_WORKERS_SHOWN_MAX: usize = 4;
/// Maximum number of output parts that wait for a request to their worker. Each reader waits for one.
pub const OUTPUT_PARTS_WAITING_MAX: usize = OUTPUT_STREAMS_MAX;

/// Maximum number of tasks in one block of an archive.
pub const ARCHIVE_BLOCK_TASKS_MAX: usize = 1_024;
/// Size before compression from which a block of an archive is closed.
pub const ARCHIVE_BLOCK_BYTES_MAX: usize = 1 << 20;
/// Largest block that a reader decompresses.
pub const ARCHIVE_BLOCK_DECODED_BYTES_MAX: usize = 32 << 20;
/// Maximum size of the decompressed blocks that stay in memory after single tasks were read from them.
pub const ARCHIVE_BLOCKS_KEPT_BYTES_MAX: usize = 16 << 20;
/// Maximum number of results in one block of the finish order.
pub const ARCHIVE_ORDER_ENTRIES_MAX: usize = 65_536;
/// Maximum number of tasks read from the state at once while an archive is written.
pub const ARCHIVE_PAGE_TASKS_MAX: u32 = 256;
/// Largest archive that a reader loads into memory.
pub const ARCHIVE_BYTES_MAX: usize = 1 << 30;
/// Maximum time that a shutdown waits for an archive that is being written, in milliseconds.
pub const ARCHIVE_SHUTDOWN_MS_MAX: u64 = 2_000;
/// Pause before a finished run's archive is copied to the other nodes again, in milliseconds.
pub const ARCHIVE_RETRY_MS: u64 = 1_000;
/// Pause before archives that failed are written again, in milliseconds.
pub const ARCHIVE_REWRITE_MS: u64 = 60_000;
/// Time that the tasks of a run stay readable if they are too large for an archive, in milliseconds.
pub const ARCHIVE_TOO_LARGE_KEPT_MS: u64 = 3_600_000;
/// Maximum time that a shutdown waits for connections to end, in milliseconds.
pub const SHUTDOWN_MS_MAX: u64 = 2_000;

/// Maximum total size of the blobs on a node. Further ones are refused.
pub const BLOBS_BYTES_MAX: u64 = 64 << 30;
/// Maximum number of blobs on a node. Further ones are refused.
pub const BLOBS_MAX: usize = 1_000_000;
/// Part of the room for blobs that any tenant may fill, in percent.
pub const BLOBS_OPEN_PERCENT: u64 = 75;
/// Part of the room for blobs that one tenant may hold to upload beyond that, in percent.
pub const BLOBS_OF_TENANT_PERCENT: u64 = 10;
/// Interval between checks for missing and unneeded blobs, in milliseconds.
pub const BLOBS_TENDED_MS: u64 = 60_000;
/// Time between two checks whether a scheduled backup is due.
pub const BACKUP_CHECK_MS: u64 = 1_000;
/// Longest wait for another node to say that it stays during a restart of this one.
pub const STAYS_WAIT_MS_MAX: u64 = 3_000;
/// Pause before that node is asked again.
pub const STAYS_RETRY_MS: u64 = 100;
/// Time for which a count of the open files is reused, because counting thousands takes milliseconds.
pub const OPEN_FILES_REUSE_MS: u64 = 1_000;
/// Time after which a failed backup is tried again, unless the schedule is faster.
pub const BACKUP_RETRY_MS: u64 = 300_000;
/// Longest wait for one node's scheduled backup. The leader then asks the next node.
pub const BACKUP_MS_MAX: u64 = 2 * 3_600_000;
/// Backups that one node sends to clients at once.
pub const BACKUP_EXPORTS_MAX: usize = 2;
/// Longest time in which a client reads nothing of a backup. It may be uploading a part.
pub const BACKUP_STALL_MS_MAX: u64 = 300_000;
/// Space above the reserve of the data directory that a scheduled backup leaves free.
pub const BACKUP_DISK_MARGIN_BYTES: u64 = 64 << 20;
/// Time that an unreferenced blob is kept after it was last uploaded or requested, in milliseconds.
pub const BLOBS_KEPT_MS: u64 = 24 * 60 * 60 * 1_000;
/// Maximum number of client uploads at one time. The same limit applies separately to copies from other nodes. Further
/// ones are refused and may be retried.
pub const BLOB_UPLOADS_MAX: usize = 64;
/// Maximum number of blob requests that are served at one time. Further ones wait.
pub const BLOB_DOWNLOADS_MAX: usize = 64;
/// Maximum number of chunks of a blob between a disk and a connection.
pub const BLOB_CHUNKS_MAX: usize = 4;
/// Maximum number of blobs of one upload that are made durable together, if each came in one message.
pub const BLOB_BATCH_MAX: usize = 1_024;
/// Total size from which such a group of blobs is written without waiting for more.
pub const BLOB_BATCH_BYTES: usize = 8 << 20;
/// Maximum number of threads that write such a group.
pub const BLOB_WRITERS_MAX: usize = 16;
/// Time without progress after which the transfer of a blob is given up, in milliseconds.
pub const BLOB_STALL_MS_MAX: u64 = 30_000;
/// Maximum time to copy a blob to another node, in milliseconds.
pub const BLOB_COPY_MS_MAX: u64 = 300_000;
/// Initial buffer size for a message whose size is not yet known.
pub const WIRE_BUFFER_BYTES: usize = 512;
/// Size from which buffered messages of a stream are sent.
pub const STREAM_YIELD_BYTES: usize = 32 << 10;
/// Maximum time for another node to report which blobs it lacks, in milliseconds.
pub const BLOB_ASK_MS_MAX: u64 = 5_000;

/// Number of state checksums that are kept for requests of other nodes.
pub(crate) const CHECKSUMS_KEPT: usize = 4;
/// Interval between requests for another node's checksum, which may not exist yet, in milliseconds.
pub(crate) const CHECKSUM_ASKED_EVERY_MS: u64 = 2_000;
/// Maximum time for which a node with a differing state waits for the others to ask, in milliseconds.
pub(crate) const CHECKSUM_LINGER_MS_MAX: u64 = 3 * CHECKSUM_ASKED_EVERY_MS;
/// Maximum time to wait for another node's checksum, in milliseconds.
pub(crate) const CHECKSUM_WAIT_MS_MAX: u64 = 60_000;

/// Maximum share of connections, calls, transfers and their memory for one address or tenant, in percent.
pub(crate) const PLACES_OF_ONE_PERCENT: usize = 75;
/// Interval between checks of the node's certificate, in milliseconds.
pub(crate) const CERTIFICATE_LOOKED_AT_MS: u64 = 6 * 3_600 * 1_000;
/// Number of days before its expiry from which the node's certificate causes warnings.
pub const CERTIFICATE_WARNING_DAYS: u64 = 14;
/// Maximum size of one file of the audit trail.
pub(crate) const AUDIT_FILE_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of files for changes, and separately for refused calls.
pub(crate) const AUDIT_FILES_MAX: usize = 8;
/// Additions of tasks that the audit trail remembers, so that it records each only once.
pub(crate) const AUDIT_ADDITIONS_MAX: usize = 16_384;
/// Maximum number of lines of the audit trail that wait for the disk.
pub(crate) const AUDIT_ROWS_WAITING_MAX: usize = 4_096;

/// Maximum time that the log's wall clock ignores corrections of the system clock while runs continue.
pub(crate) const WALL_CLOCK_KEPT_MAX: Duration = Duration::from_hours(24);

const _: () = {
    assert!(TCP_CONNECTIONS_MAX < SERVED_CONNECTIONS_MAX && HTTP1_CONNECTIONS_MAX < SERVED_CONNECTIONS_MAX);
    assert!(READY_MS_MAX < HTTP1_CONNECTION_MS_MAX, "the caller gets an answer before its connection is closed");
    assert!(ARCHIVE_BYTES_MAX as u64 <= wire::BLOB_BYTES_MAX && wire::BLOB_BYTES_MAX <= BLOBS_BYTES_MAX);
    assert!(BLOB_COPY_MS_MAX < wire::BLOB_UNUSED_MS_MIN && wire::BLOB_UNUSED_MS_MIN <= BLOBS_KEPT_MS);
    assert!(BLOBS_TENDED_MS < BLOBS_KEPT_MS && BLOB_STALL_MS_MAX < BLOB_COPY_MS_MAX);
    assert!(
        leader::ENTRY_BYTES_MAX + wire::MESSAGE_BYTES_MAX < raft::ENTRY_BYTES_MAX,
        "there is always room for one more command"
    );
    assert!(CONNECTIONS_MAX + WATCHES_MAX < CALLS_MAX / 2 && SUBMISSION_BYTES_UNDER_WAY_MAX < CALL_BYTES_MAX);
    assert!(SUBMISSION_BYTES_UNDER_WAY_MAX >= wire::MESSAGE_BYTES_MAX);
    assert!(PUSHBACK_MS_BUSY <= PUSHBACK_MS_OVERLOADED && PUSHBACK_MS_OVERLOADED <= PUSHBACK_MS_FULL);
    assert!(INBOX_BATCH_EVENTS_MAX <= INBOX_EVENTS_MAX);
    assert!(SESSION_OUTBOX_MESSAGES_MAX * 4 >= core::SESSION_LEASES_MAX as usize);
    assert!(
        leader::LEASES_MESSAGE_BYTES_MAX + wire::RUN_OPTIONS_BYTES_MAX + wire::TASK_SPEC_BYTES_MAX
            < wire::MESSAGE_BYTES_MAX
    );
    assert!(PAGE_BYTES_MAX + ROW_BYTES_MAX + wire::TASK_SPEC_BYTES_MAX < wire::MESSAGE_BYTES_MAX);
    assert!(wire::OUTPUT_HEAD_BYTES_MAX + wire::OUTPUT_TAIL_BYTES_MAX < ROW_BYTES_MAX / 4);
    assert!(wire::DETAIL_FILE_BYTES_MAX + wire::PROPERTIES_BYTES_MAX < ROW_BYTES_MAX / 4);
    assert!(WATCH_GATHER_MS < PROGRESS_MS_MIN && PROGRESS_MS_MIN < WATCH_STALL_MS_MAX);
    assert!(ARCHIVE_BLOCK_BYTES_MAX + ROW_BYTES_MAX + wire::TASK_SPEC_BYTES_MAX < ARCHIVE_BLOCK_DECODED_BYTES_MAX);
    assert!(ARCHIVE_ORDER_ENTRIES_MAX * 5 < ARCHIVE_BLOCK_DECODED_BYTES_MAX);
    assert!(ARCHIVE_PAGE_TASKS_MAX as usize <= ARCHIVE_BLOCK_TASKS_MAX);
    assert!(
        leader::RUNS_ENDED_TOLD_MAX >= leader::CONTEXTS_TOLD_MAX
            && leader::RUNS_ENDED_TOLD_MAX * 10 < wire::MESSAGE_BYTES_MAX
    );
    assert!(OUTPUT_POLL_MS < OUTPUT_WORKER_MS_MAX && OUTPUT_PART_MS_MAX < WATCH_STALL_MS_MAX);
    assert!(wire::OUTPUT_CHUNK_BYTES_MAX * wire::OUTPUT_READS_MAX < wire::MESSAGE_BYTES_MAX);
    assert!(TICKS_PER_HEARTBEAT >= 2, "an exited process is noticed well before the next heartbeat");
};
