//! Limits of the runner. Each name ends with its unit.

use std::time::Duration;

use muster_frameworks::limits::ADAPTER_BATCH_ITEMS_MAX;

/// Maximum number of tests that are requested at once. It allows all tests of a program.
pub(crate) const BATCH_ITEMS_MAX: u32 = 65_536;
/// Number of bytes that are read at a time.
pub(crate) const READ_BYTES: usize = 64 << 10;
/// Size of a pipe to which test programs print.
pub(crate) const WRITES_PIPE_BYTES: usize = 1 << 20;
/// Number of files and directories of a package above which its doc tests are not compiled ahead.
pub(crate) const PACKAGE_ENTRIES_MAX: usize = 20_000;
/// Pause after a program has printed a little, so that more is copied at once.
pub(crate) const RELAY_PAUSE: Duration = Duration::from_micros(100);
/// Size from which there is no such pause, because the pipe could fill up.
pub(crate) const RELAY_PAUSE_BYTES_MAX: usize = 16 << 10;
/// Maximum size of a log entry. Longer data is not treated as an entry.
pub(crate) const LOG_ENTRY_BYTES_MAX: usize = 1 << 20;
/// Size of the parts at the beginning and the end of a failed test's output that are searched for its panic.
pub(crate) const PANIC_SEARCH_BYTES_MAX: u64 = 256 << 10;
/// Size of the output past the capture that is kept of one program, if the user asks for the output of passing tests.
pub(crate) const PAST_CAPTURE_SHOWN_BYTES_MAX: u64 = 4 << 20;
/// Size of the end of a process's output that is searched for the test in flight.
pub(crate) const TAIL_BYTES_MAX: u64 = 256 << 10;
/// Maximum output that bypassed the capture and is added to a failed test that ran beside others. Only the end is kept.
pub(crate) const PAST_CAPTURE_BYTES_MAX: u64 = 64 << 10;
/// Maximum length of a line of the harness. A longer line comes from a test.
pub(crate) const LINE_BYTES_MAX: usize = 64 << 10;
/// Time after which a failed test that runs again only for its output is killed. The keeper no longer limits its time.
pub(crate) const AGAIN_MAX: Duration = Duration::from_secs(60);
/// Time that a runner may take to start its browser or machine, before `--timeout` stops a program without a log.
pub(crate) const HARNESS_START_MAX: Duration = Duration::from_mins(5);
/// Maximum output size at which the harness's own lines are removed, for a test that is alone in its process.
pub(crate) const TRIM_BYTES_MAX: u64 = 1 << 20;
/// Size of accounted output after which its disk space is released.
pub(crate) const PRINTED_KEPT_BYTES_MAX: u64 = 4 << 20;
/// Maximum number of failed cases that one message names.
pub(crate) const NAMES_TOLD_MAX: usize = 10;
/// Time without output after which a passed test is over, although more could be reported about it.
pub(crate) const SETTLE_MAX: Duration = Duration::from_millis(50);
/// Maximum number of unrequested cases that are reported per process.
pub(crate) const STRANGERS_TOLD_MAX: usize = 20;
/// Size of the end of a process's output that is added to each of its tests without any report.
pub(crate) const BATCH_TAIL_BYTES_MAX: u64 = 16 << 10;
/// Maximum output of a test in flight that is held in memory. Longer output is written to its file, even if it may not
/// be wanted.
pub(crate) const HELD_BYTES_MAX: usize = 64 << 10;
/// Maximum output that is kept of one test, the same as for a command.
pub(crate) const OUTPUT_BYTES_MAX: u64 = 1 << 30;
/// Maximum number of bytes kept of a program's output while none of its tests is in flight.
pub(crate) const NOBODYS_BYTES_MAX: usize = 64 << 10;
/// Maximum size of the test names that a Go process gets at once. An argument can have 128 KiB.
pub(crate) const GO_NAMES_BYTES_MAX: usize = 120 << 10;
/// The same for Rust's harness. It gets an argument for each name, and the system may allow only 2 MiB for all.
pub(crate) const LIBTEST_NAMES_BYTES_MAX: usize = 512 << 10;
/// Maximum size of the list of tests that is read from a program with libtest-mimic.
pub(crate) const MIMIC_LIST_BYTES_MAX: usize = 64 << 20;
/// Maximum number of processes of such a program that may die in one batch. Then each remaining test runs alone.
pub(crate) const MIMIC_DEATHS_MAX: u32 = 16;
/// Minimum number of its tests that are worth a shared process. Selecting them takes two more starts.
pub(crate) const MIMIC_SHARED_TESTS_MIN: usize = 4;
/// Maximum time by which a Go program may exceed its `-timeout`, as in `go test`.
pub(crate) const GO_LATE_MAX: Duration = Duration::from_secs(60);
/// Maximum time of a hang that `--timeout` does not cover, without `-timeout`. `go test` kills a program after it.
pub(crate) const GO_BETWEEN_TESTS_MAX: Duration = Duration::from_mins(11);
/// Size of the beginning of a Go file in which the lines that log messages are looked up.
pub(crate) const GO_SOURCE_BYTES_MAX: u64 = 16 << 20;
/// Size of the attributes that the result of a Go test keeps. The keeper has room for these and the package's coverage.
pub(crate) const ATTRIBUTES_BYTES_MAX: usize = 8 << 10;
/// Maximum number of failed subtests that a message names.
pub(crate) const SUBTESTS_NAMED_MAX: usize = 5;
/// Maximum size of the messages of subtests that are held back for one Go test. Later ones are shown with any result.
pub(crate) const SUBTEST_LOGS_BYTES_MAX: usize = 16 << 20;
/// Maximum time for a test to report that it waits for others. After that, it has begun.
pub(crate) const BEGIN_HOLD_MAX: Duration = Duration::from_millis(10);
/// Pause between two checks whether a process that lists tests is still alive.
pub(crate) const LIST_LOOK: Duration = Duration::from_millis(10);
/// Time without data after which the output of an exited listing process counts as complete.
pub(crate) const LIST_DRAIN: Duration = Duration::from_millis(200);
/// Maximum time for a process to exit after it has reported all tests; then it is killed.
pub(crate) const LIST_END_MAX: Duration = Duration::from_secs(1);
/// Longest path of a unix socket that every system accepts.
pub(crate) const SOCKET_PATH_BYTES_MAX: usize = 100;
/// Number of names that are tried for a new directory of the socket.
pub(crate) const SOCKET_TRIES_MAX: u32 = 16;
/// Number of times that a check begins again after a test has ended its process. Each time repeats the earlier tests.
pub(crate) const COMPANY_REPEATS_MAX: u32 = 3;

const _: () = {
    assert!(ADAPTER_BATCH_ITEMS_MAX <= BATCH_ITEMS_MAX as usize);
    assert!(LOG_ENTRY_BYTES_MAX > READ_BYTES);
    assert!(BATCH_ITEMS_MAX > 0 && SOCKET_TRIES_MAX > 0);
    assert!(LIST_LOOK.as_millis() < LIST_DRAIN.as_millis());
    assert!(HELD_BYTES_MAX >= READ_BYTES && (HELD_BYTES_MAX as u64) < OUTPUT_BYTES_MAX);
};
