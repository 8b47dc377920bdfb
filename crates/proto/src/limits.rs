//! Limits on the size and number of sent and stored data. Each name ends with its unit.

/// Largest request or reply on the wire.
pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
/// Largest encoded [`crate::v1::AddTasks`] that a client makes.
pub const ADD_TASKS_BYTES_MAX: usize = 1 << 20;
/// Maximum size of a run's encoded options, most of which are its environment and its test programs. They are sent with
/// summaries and first leases.
pub const RUN_OPTIONS_BYTES_MAX: usize = 2_560 << 10;
/// Most tasks in one run.
pub const RUN_TASKS_MAX: u32 = 1_000_000;
/// Longest run id.
pub const RUN_ID_BYTES_MAX: usize = 64;
/// Lowest number of a group that stays whole. The tasks of such a group run in one process, one after another, in their
/// order.
pub const WHOLE_GROUP_MIN: u32 = 1 << 31;
/// Maximum size of the names of other tests in a lease that checks a failure among them.
pub const COMPANY_BYTES_MAX: usize = 64 << 10;
/// A check repeats tests of other files only if at most so many are listed before its own.
pub const EARLIER_TESTS_MAX: u32 = 10_000;
/// Longest task name. The client cuts longer names and appends a digest.
pub const TASK_NAME_BYTES_MAX: usize = 1024;
/// Longest name by which a runner knows a test. Unlike a task's name, it is never cut.
pub const TASK_ITEM_BYTES_MAX: usize = 16 << 10;
/// Largest encoded task specification.
pub const TASK_SPEC_BYTES_MAX: usize = 256 << 10;
/// Maximum length of the owner and of the reason of a quarantine.
pub const QUARANTINE_TEXT_BYTES_MAX: usize = 512;
/// Size of the beginning of the output that is kept with a failed attempt.
pub const OUTPUT_HEAD_BYTES_MAX: usize = 4 << 10;
/// Size of the end of the output that is kept with a failed attempt.
pub const OUTPUT_TAIL_BYTES_MAX: usize = 4 << 10;
/// Longest message of an attempt.
pub const MESSAGE_TEXT_BYTES_MAX: usize = 1024;
/// Most bytes of pytest's output in a joined end. Every kept run can have one in memory.
pub const JOINED_PRINTED_BYTES_MAX: usize = 2 << 10;
/// Most metrics of one attempt.
pub const METRICS_MAX: usize = 64;
/// Largest metrics file of one attempt.
pub const METRICS_BYTES_MAX: usize = 16 << 10;
/// Maximum length of a metric name and of a metric unit.
pub const METRIC_NAME_BYTES_MAX: usize = 128;
/// Maximum length of a file name in a test's detail, and of the name of its phase.
pub const DETAIL_FILE_BYTES_MAX: usize = 4 << 10;
/// Most properties of one attempt.
pub const PROPERTIES_MAX: usize = 64;
/// Maximum total size of the keys and values of one attempt's properties.
pub const PROPERTIES_BYTES_MAX: usize = 8 << 10;
/// Maximum number of rows in one page of a listing.
pub const PAGE_ROWS_MAX: u32 = 1_000;
/// Maximum number of running tests in one progress message.
pub const PROGRESS_RUNNING_MAX: usize = 8;
/// Maximum number of named failures that wait for their check, in one progress message.
pub const PROGRESS_DOUBTFUL_MAX: usize = 3;
/// Maximum size of one output chunk.
pub const OUTPUT_CHUNK_BYTES_MAX: usize = 64 << 10;
/// Maximum number of blob bytes in one message.
pub const BLOB_CHUNK_BYTES_MAX: usize = 256 << 10;
/// Largest blob.
pub const BLOB_BYTES_MAX: u64 = 1 << 30;
/// Shortest time before coordinators that serve clients may remove an unreferenced blob, in milliseconds. An uploaded
/// blob must be referenced within this time.
pub const BLOB_UNUSED_MS_MIN: u64 = 600_000;
/// Maximum number of blobs in one request, whether asked for or sent.
pub const BLOBS_ASKED_MAX: usize = 8_192;
/// Maximum number of blobs that a worker asks for in one request.
pub const BLOBS_FETCHED_MAX: usize = 512;
/// Most files and links of a workspace.
pub const WORKSPACE_FILES_MAX: usize = 200_000;
/// Maximum total size of the files in a workspace.
pub const WORKSPACE_BYTES_MAX: u64 = 8 << 30;
/// Maximum length of a file's path in a workspace, from the root, and of a link's target.
pub const WORKSPACE_PATH_BYTES_MAX: usize = 4_000;
/// Most trees of a workspace.
pub const WORKSPACE_TREES_MAX: usize = 64;
/// Largest encoded workspace.
pub const WORKSPACE_ENCODED_BYTES_MAX: u64 = 64 << 20;
/// Maximum total size of the files that a worker keeps after tests have changed them.
pub const CHANGED_BYTES_MAX: u64 = 1_000_000_000;
/// Longest command that prepares a workspace.
pub const WORKSPACE_PREPARE_BYTES_MAX: usize = 64 << 10;
/// Maximum number of output parts requested from a worker at the same time. It is low because they share a stream with
/// the worker's heartbeats.
pub const OUTPUT_READS_MAX: usize = 4;
/// Longest time between scheduled backups, in seconds.
pub const BACKUP_EVERY_S_MAX: u64 = 366 * 24 * 3_600;
/// Most backups that retention can keep.
pub const BACKUP_KEEP_MAX: u32 = 10_000;
/// Longest location or error of a backup in the state. No path is longer.
pub const BACKUP_TEXT_BYTES_MAX: usize = 4 << 10;
/// Longest wait for the answer of a worker to an order to restart.
pub const RESTART_ANSWER_MS_MAX: u64 = 15_000;

const _: () = {
    assert!(BLOB_CHUNK_BYTES_MAX < MESSAGE_BYTES_MAX && BLOBS_ASKED_MAX * 64 < MESSAGE_BYTES_MAX);
    assert!(BLOBS_FETCHED_MAX <= BLOBS_ASKED_MAX && WORKSPACE_ENCODED_BYTES_MAX <= BLOB_BYTES_MAX);
    assert!(ADD_TASKS_BYTES_MAX + TASK_SPEC_BYTES_MAX < MESSAGE_BYTES_MAX);
    assert!(OUTPUT_HEAD_BYTES_MAX + OUTPUT_TAIL_BYTES_MAX < TASK_SPEC_BYTES_MAX);
    assert!(TASK_NAME_BYTES_MAX < TASK_ITEM_BYTES_MAX && TASK_ITEM_BYTES_MAX < TASK_SPEC_BYTES_MAX);
    assert!(DETAIL_FILE_BYTES_MAX + PROPERTIES_BYTES_MAX < TASK_SPEC_BYTES_MAX);
};
