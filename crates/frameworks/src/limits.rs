//! Limits for reading what to run and how it ended. Each name ends with its unit.

use std::time::Duration;

use muster_proto::limits::{
    DETAIL_FILE_BYTES_MAX, MESSAGE_TEXT_BYTES_MAX, RUN_TASKS_MAX, TASK_ITEM_BYTES_MAX, TASK_NAME_BYTES_MAX,
    TASK_SPEC_BYTES_MAX,
};

/// Longest line of a command file.
pub const LINE_BYTES_MAX: usize = 1 << 20;
/// Largest command file.
pub const COMMAND_FILE_BYTES_MAX: u64 = 512 << 20;
/// Longest name before the suffix that distinguishes equal names.
pub(crate) const NAME_BODY_BYTES_MAX: usize = TASK_NAME_BYTES_MAX - NAME_SUFFIX_BYTES_MAX;
/// Longest such suffix: ` #1000000`.
const NAME_SUFFIX_BYTES_MAX: usize = 12;

/// Bytes of a configuration file that are searched for a section.
pub const CONFIG_FILE_BYTES_MAX: u64 = 1 << 20;
/// Files and directories that are checked to find one with tests.
pub const DETECT_ENTRIES_MAX: usize = 20_000;
/// The same if another framework will run anyway, and the search only gives a hint.
pub const HINT_ENTRIES_MAX: usize = 500;
/// Depth of that search, enough for `python/tests/test_a.py`.
pub const HINT_DEPTH_MAX: usize = 3;
/// Longest wait for an interpreter to report its version.
pub const INTERPRETER_ANSWER_MAX: Duration = Duration::from_secs(30);
/// Bytes that are read of the interpreter's answer.
pub const INTERPRETER_OUTPUT_BYTES_MAX: u64 = 64 << 10;

/// Silence after which muster stops reading the output of processes that a queried program has left running.
pub(crate) const ANSWER_SILENCE_MAX: Duration = Duration::from_millis(500);
/// Interval of the checks on such a program, while it prints nothing.
pub(crate) const ANSWER_LOOK_EVERY: Duration = Duration::from_millis(20);
/// Longest wait for a program to list its tests.
pub const LIST_ANSWER_MAX: Duration = Duration::from_secs(120);
/// Bytes read of such a list.
pub const LIST_BYTES_MAX: u64 = 256 << 20;
/// Size from which a Rust source is not searched for doc tests, but assumed to have some.
pub(crate) const DOC_SOURCE_BYTES_MAX: u64 = 16 << 20;
/// Size of the descriptions of test programs above which their runner gets the variables that they have in common.
pub(crate) const PROGRAMS_PLAIN_BYTES_MAX: usize = 256 << 10;
/// Memory of the machine from which the `go` command may let its heap grow further.
pub(crate) const GO_GC_MEMORY_BYTES_MIN: u64 = 6 << 30;
/// Maximum time for Go to exit after it is told to stop.
pub const STOP_GRACE: Duration = Duration::from_secs(5);

/// Notices that are shown about such entries.
pub(crate) const CONFIG_NOTICES_MAX: usize = 20;
/// Largest retry budget.
pub const RETRIES_MAX: u32 = 100;
/// Adapters in one `muster.toml`.
pub const ADAPTERS_MAX: usize = 100;
/// Longest name of an adapter.
pub const ADAPTER_NAME_BYTES_MAX: usize = 64;
/// Longest command of an adapter with all its arguments, and longest value of a variable.
pub const ADAPTER_COMMAND_BYTES_MAX: usize = 64 << 10;
/// Tests that a command receives at once, unless the adapter sets another number.
pub const ADAPTER_BATCH_DEFAULT: usize = 100;
/// Most tests that a command receives at once.
pub const ADAPTER_BATCH_ITEMS_MAX: usize = 256;
/// Most bytes of ids that a command receives at once. Systems limit the size of a process's arguments.
pub const ADAPTER_BATCH_BYTES_MAX: usize = 512 << 10;
/// Maximum number of bytes shown of a failed listing's output. Only its end is shown.
pub(crate) const ADAPTER_SAID_BYTES_MAX: usize = 8 << 10;

/// Largest message of the runner protocol, and largest part of a list of tests.
pub const RUNNER_FRAME_BYTES_MAX: usize = 8 << 20;
/// Most tests in a list.
pub const LISTING_ITEMS_MAX: usize = RUN_TASKS_MAX as usize;
/// Lines for people that are kept from a list.
pub const LISTING_LINES_MAX: usize = 100;
/// Parts of a suite that could not be loaded and are kept. Further ones are only counted.
pub const LISTING_PROBLEMS_MAX: usize = 100;
/// Bytes of text that are kept for all of these parts together.
pub const LISTING_PROBLEM_BYTES_MAX: usize = 1 << 20;

/// Bytes of a list of tests that a worker created. The list is stored in the output of an attempt.
pub const LISTED_BYTES_MAX: usize = 512 << 20;
/// Bytes of the framework's own output that are stored before the list: its beginning and its end.
pub const LISTED_PRINTED_BYTES_MAX: usize = 1 << 20;

/// Longest line of a text format that is parsed. The rest of a longer line is treated as output.
pub const TEXT_LINE_BYTES_MAX: usize = 64 << 10;
/// Longest line of a JSON format. libtest writes the whole output of a test into one line.
pub const JSON_LINE_BYTES_MAX: usize = 8 << 20;
/// Output that is held until the outcome of its case is known. If there is more, it is passed on earlier.
pub const CASE_OUTPUT_BYTES_MAX: usize = 64 << 10;
/// Longest id of a case. A longer one is cut and ends in a digest of the whole id.
pub const CASE_ID_BYTES_MAX: usize = TASK_ITEM_BYTES_MAX;
/// Longest message about a case.
pub const CASE_MESSAGE_BYTES_MAX: usize = MESSAGE_TEXT_BYTES_MAX;
/// Longest file name of a case. A longer one is omitted.
pub const CASE_FILE_BYTES_MAX: usize = DETAIL_FILE_BYTES_MAX;
/// Lines that are joined into one message.
pub(crate) const CASE_MESSAGE_LINES_MAX: usize = 16;
/// Test points of one TAP stream whose numbers are checked.
pub const TAP_POINTS_MAX: usize = RUN_TASKS_MAX as usize;
/// Problems that are reported for one stream.
pub const STREAM_PROBLEMS_MAX: usize = 100;
/// Messages of a Go test among which the reason for its failure is searched. The last ones are kept.
pub(crate) const GO_MESSAGES_MAX: usize = 32;
/// Running or paused Go tests for which data is kept. It allows the largest package that gets one process.
pub const GO_TESTS_MAX: usize = 256 << 10;
/// Maximum number of bytes held of a Go program's output after its last test. They are held until it is known that the
/// test does not continue.
pub const GO_BEHIND_BYTES_MAX: usize = 64 << 10;
/// Go packages for which a failed test is remembered.
pub const GO_PACKAGES_MAX: usize = 16 << 10;
/// Largest JUnit file.
pub const JUNIT_BYTES_MAX: usize = 64 << 20;
/// Most elements, texts and comments of a JUnit file.
pub const JUNIT_NODES_MAX: u32 = 4_000_000;

/// End of pytest's output in which the reason for a failed load is searched.
pub const LOAD_ERROR_TAIL_BYTES: u64 = 64 << 10;
/// Length of that reason. It is part of the message of each test.
pub const LOAD_ERROR_BYTES_MAX: usize = 300;
/// Files that decide whether the preparation of a workspace must run again.
pub const WORKSPACE_KEY_FILES_MAX: usize = 64;

const _: () = {
    assert!(ADAPTER_BATCH_DEFAULT <= ADAPTER_BATCH_ITEMS_MAX && ADAPTER_BATCH_BYTES_MAX > TASK_ITEM_BYTES_MAX);
    // The beginning of a long line must be enough to identify its kind.
    assert!(TEXT_LINE_BYTES_MAX > CASE_ID_BYTES_MAX * 2 && JSON_LINE_BYTES_MAX > TEXT_LINE_BYTES_MAX);
    assert!(CASE_ID_BYTES_MAX > CASE_MESSAGE_BYTES_MAX && CASE_FILE_BYTES_MAX < TEXT_LINE_BYTES_MAX);
    // A frame contains a thousand items. The longest items that can be tasks must fit one by one.
    assert!(RUNNER_FRAME_BYTES_MAX > TASK_SPEC_BYTES_MAX * 2);
    assert!(LISTED_BYTES_MAX > RUNNER_FRAME_BYTES_MAX && LISTED_BYTES_MAX > LISTED_PRINTED_BYTES_MAX);
    // A line within the limit may still give a specification that is too large. The error then names the line's number.
    assert!(LINE_BYTES_MAX > TASK_SPEC_BYTES_MAX);
    assert!(NAME_BODY_BYTES_MAX > 100);
};
