//! Limits of the command line. Each name ends with its unit.

use std::time::Duration;

use bytesize::ByteSize;
use muster_core::limits::UNSEALED_SILENT_MS_MAX;
use muster_proto::limits::TASK_NAME_BYTES_MAX;

/// Longest path of a unix socket that all supported kernels accept, without the final zero byte.
pub(crate) const SOCKET_PATH_BYTES_MAX: usize = 107;
/// Longest wait for another process to report the address where it listens.
pub(crate) const HOST_WAIT_MAX: Duration = Duration::from_secs(30);
/// Pause between two checks of the lock and of `host.json`.
pub(crate) const HOST_POLL: Duration = Duration::from_millis(10);
/// Time to wait for another process before a message about the wait is shown.
pub(crate) const HOST_WAIT_SILENT: Duration = Duration::from_secs(1);
/// Pause between two checks whether runs of other terminals still continue.
pub(crate) const LINGER_POLL: Duration = Duration::from_millis(50);
/// Longest time since the last new task for which an incomplete run still counts as being submitted.
pub(crate) const SUBMISSION_PAUSE_MAX: Duration = Duration::from_secs(2);
/// Largest size of `host.json` and `format` that is read.
pub(crate) const SMALL_FILE_BYTES_MAX: u64 = 16 << 10;
/// Largest size of `.git/config` that is read for the project's name.
pub(crate) const GIT_CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Largest number of letters of a project's name in the name of its data directory, because a socket's path must be
/// short.
pub(crate) const PROJECT_DIR_NAME_CHARS_MAX: usize = 24;
/// Number of project data directories that are checked when data of deleted projects is removed.
pub(crate) const PROJECTS_LOOKED_AT_MAX: usize = 10_000;
/// Time without use after which data of a missing project is removed automatically. The project may only have been
/// moved.
pub(crate) const GONE_PROJECT_KEPT: Duration = Duration::from_hours(30 * 24);

/// Longest total time of all tests for which they run in one process, even without a head start.
pub(crate) const QUICK_TASK_TIME_US_MAX: u64 = 250_000;
/// Number of runs that are searched for one of the same command, newest first.
pub(crate) const QUICK_RUNS_LOOKED_AT: u32 = 20;

/// Width in columns for terminals of unknown width and for output that is not a terminal.
pub(crate) const COLUMNS_DEFAULT: usize = 80;
/// Smallest width in columns at which the live region is drawn.
pub(crate) const COLUMNS_MIN: usize = 20;
/// Longest task name in one line of a report, in columns. Commands can use the task's index instead.
pub(crate) const NAME_COLUMNS_MAX: usize = 400;
/// Time between two redraws of the live region.
pub(crate) const REDRAW_EVERY: Duration = Duration::from_millis(100);
/// Time between two progress lines outside a terminal when the numbers have changed.
pub(crate) const PLAIN_PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// Time between two progress lines outside a terminal when the numbers have not changed.
pub(crate) const PLAIN_PROGRESS_IDLE_EVERY: Duration = Duration::from_secs(30);
/// Number of slowest tests that are listed at the end.
pub(crate) const SLOWEST_MAX: usize = 5;
/// Number of lost attempts that are named for each lost worker. It may hold thousands.
pub(crate) const LOST_ATTEMPTS_SHOWN_MAX: usize = 5;
/// Number of table rows whose columns are aligned together.
pub(crate) const TABLE_ROWS_MAX: usize = 1_000;
/// Longest incomplete line of output that is held back, in bytes.
pub(crate) const OUTPUT_LINE_BYTES_MAX: usize = 1 << 20;
/// Number of names shown for each kind of difference between two selections.
pub(crate) const DIFFERENCES_SHOWN_MAX: usize = 5;
/// Number of attempts to cancel a run while the coordinator cannot accept the request.
pub(crate) const CANCEL_TRIES_MAX: u32 = 20;
/// Pause between two attempts to cancel a run.
pub(crate) const CANCEL_PAUSE: Duration = Duration::from_millis(100);
/// Longest wait for a cancel to be recorded before the user is told that it was requested.
pub(crate) const CANCEL_SILENT_MAX: Duration = Duration::from_millis(200);
/// Longest time that a process continues after SIGTERM and the end of its run. It waits for pytest to finish, or for
/// runs of other terminals.
pub(crate) const TERMINATED_LINGER_MAX: Duration = Duration::from_secs(3);
/// Number of messages for the user that can wait to be shown.
pub(crate) const SAID_LINES_MAX: usize = 64;
/// Number of runs that are searched for a prefix of a run id.
pub(crate) const RUNS_RESOLVED_MAX: u32 = 1_000;

/// Maximum length of the name of a site, as for a Kubernetes label.
pub(crate) const SITE_CHARS_MAX: usize = 63;
/// Number of retries of a read-only command when the process that answers it exits.
pub(crate) const READ_TRIES_MAX: u32 = 5;
/// Longest pause before such a retry.
pub(crate) const READ_PAUSE_MAX: Duration = Duration::from_millis(50);
/// Largest number of slots that one process offers.
pub(crate) const SLOTS_MAX: u32 = 4_096;
/// Largest number of `--env` options.
pub(crate) const ENV_OPTIONS_MAX: usize = 1_024;
/// Number of requests that can wait for the worker of this process.
pub(crate) const CONTROL_MAX: usize = 16;

/// Time without output from an exited process after which its output counts as complete.
pub(crate) const COLLECT_DRAIN: Duration = Duration::from_millis(200);
/// Longest wait for a process to exit after it has reported that there is no list.
pub(crate) const COLLECT_END_WAIT_MAX: Duration = Duration::from_secs(1);
/// Longest wait for the cleanup of a process that only lists tests. It may have to stop containers.
pub(crate) const LISTER_END_WAIT_MAX: Duration = Duration::from_secs(30);
/// Number of bytes of a test list that are read at once.
pub(crate) const COLLECT_READ_BYTES: usize = 64 << 10;
/// Number of bytes shown from the end of a framework's output when the framework exits early.
pub(crate) const COLLECT_OUTPUT_BYTES_MAX: u64 = 16 << 10;
/// Number of times that a worker lists the tests of a run if the list is lost before it is read.
pub(crate) const COLLECT_TRIES_MAX: u32 = 3;
/// Largest number of runs that list the tests of one run.
pub(crate) const COLLECT_RUNS_MAX: u32 = 100;
/// Longest wait for a framework to exit after its last test, for example while it writes reports or coverage.
pub(crate) const FINISH_WAIT_MAX: Duration = Duration::from_secs(300);
/// First and longest pause between two questions whether a worker has listed the files that its tests changed.
pub(crate) const CHANGES_POLL: (Duration, Duration) = (Duration::from_millis(2), Duration::from_millis(200));
/// Longest wait for these lists if nobody has asked for a file.
pub(crate) const CHANGES_UNASKED_WAIT_MAX: Duration = Duration::from_secs(10);
/// Time to wait for the framework to exit before a message about the wait is shown.
pub(crate) const FINISH_WAIT_SILENT: Duration = Duration::from_secs(2);
/// Longest wait for another command to join the reports of the workers, and the pause between two looks.
pub(crate) const JOIN_WAIT_MAX: Duration = Duration::from_secs(15);
pub(crate) const JOIN_POLL: Duration = Duration::from_millis(200);
/// Number of bytes shown from the end of the framework's output.
pub(crate) const FINISH_OUTPUT_BYTES_MAX: u64 = 1 << 20;
/// The reports and the coverage of one worker, packed.
pub(crate) const BUNDLE_BYTES_MAX: u64 = 1_000_000_000;
/// First line of such a bundle.
pub(crate) const BUNDLE_HEAD_BYTES_MAX: u64 = 100;
/// Largest output of a failed test that is shown completely. Of a larger output, only the beginning and the end are
/// shown.
pub(crate) const FAILURE_OUTPUT_BYTES_MAX: u64 = 64 << 10;
/// Largest output of a passed test that is shown if the user requests such output.
pub(crate) const PASSED_OUTPUT_BYTES_MAX: u64 = 8 << 20;
/// Number of outputs that are read at once.
pub(crate) const OUTPUTS_AT_ONCE_MAX: usize = 32;
/// After a vain wait for an output, its worker is not asked for this many times as long.
pub(crate) const SILENT_WORKER_PAUSE_FACTOR: u32 = 10;
/// Total size of the complete outputs in a JUnit file. Of further outputs, the file holds only the beginning and the
/// end.
pub(crate) const JUNIT_OUTPUT_BYTES_MAX: u64 = 64 << 20;
/// Largest part of pytest's final output that a JUnit file quotes for an error without a test.
pub(crate) const JUNIT_PRINTED_BYTES_MAX: usize = 256 << 10;
/// Number of different skip reasons that are counted separately.
pub(crate) const SKIP_REASONS_MAX: usize = 1_000;
/// Maximum number of skip reasons that are shown.
pub(crate) const SKIP_REASONS_SHOWN_MAX: usize = 5;
/// Longest time without news from a build before the coordinator is told that more tasks may come.
pub(crate) const GROWING_SILENT_MAX: Duration = Duration::from_secs(300);
/// Number of messages from a build that can wait for the run.
pub(crate) const GROWING_NEWS_MAX: usize = 64;
/// Size of the commands of a run's doc tests that are compiled ahead. They must fit into one message to the keeper.
pub(crate) const COMPILE_AHEAD_BYTES_MAX: usize = 4 << 20;
/// Number of newest builds of Go whose programs are kept. Those of live runs are kept, too.
pub(crate) const GO_BUILDS_KEPT_MAX: usize = 3;
/// Time for which the latest program of a Go package is kept without a run of it.
pub(crate) const GO_PROGRAM_UNUSED_MAX: Duration = Duration::from_hours(7 * 24);

const _: () = {
    assert!(GROWING_SILENT_MAX.as_millis() * 3 < UNSEALED_SILENT_MS_MAX as u128, "it can be refused for a while");
    assert!(GO_BUILDS_KEPT_MAX > 0);
    assert!(COLLECT_TRIES_MAX > 0 && COLLECT_TRIES_MAX < COLLECT_RUNS_MAX);
    assert!(COLLECT_DRAIN.as_millis() < COLLECT_END_WAIT_MAX.as_millis());
    assert!(FINISH_WAIT_SILENT.as_millis() < FINISH_WAIT_MAX.as_millis());
    assert!(FAILURE_OUTPUT_BYTES_MAX < JUNIT_OUTPUT_BYTES_MAX);
    assert!(SKIP_REASONS_SHOWN_MAX < SKIP_REASONS_MAX);
    assert!(COLUMNS_MIN < COLUMNS_DEFAULT);
    assert!(NAME_COLUMNS_MAX < TASK_NAME_BYTES_MAX);
    assert!(PLAIN_PROGRESS_EVERY.as_millis() < PLAIN_PROGRESS_IDLE_EVERY.as_millis());
    assert!(HOST_POLL.as_millis() < HOST_WAIT_SILENT.as_millis());
    assert!(HOST_POLL.as_millis() < READ_PAUSE_MAX.as_millis());
    assert!(HOST_WAIT_SILENT.as_millis() < HOST_WAIT_MAX.as_millis());
};
/// Largest number of coordinators in `--cluster`.
pub(crate) const ENDPOINTS_MAX: usize = 32;
/// Number of times that a rolling restart asks a leader to hand over.
pub(crate) const HAND_OVER_TRIES_MAX: u32 = 3;
/// Maximum time that a stopping leader waits for another coordinator to take over.
pub(crate) const HAND_OVER_MAX: Duration = Duration::from_secs(3);
/// Longest wait for the first backup of a new schedule.
pub(crate) const BACKUP_FIRST_MAX: Duration = Duration::from_secs(600);
/// Time between two checks for that backup.
pub(crate) const BACKUP_POLL: Duration = Duration::from_millis(200);
/// Longest time for an installed program to check its settings.
pub(crate) const PREFLIGHT_MAX: Duration = Duration::from_secs(10);
const _: () = assert!(PREFLIGHT_MAX.as_millis() < muster_proto::limits::RESTART_ANSWER_MS_MAX as u128);
/// Bytes that are read of each of its outputs.
pub(crate) const PREFLIGHT_BYTES_MAX: u64 = 4 << 10;
/// Watchdog timeout during a restart in place, which includes reading all data.
pub(crate) const RESTART_WATCHDOG: Duration = Duration::from_secs(600);
/// Orders to restart that can wait while one is checked.
pub(crate) const RESTART_ORDERS_MAX: usize = 1;
/// Time between two checks during a rolling restart.
pub(crate) const ROLLING_POLL: Duration = Duration::from_millis(200);
/// Time for which a cluster must be healthy before the next coordinator restarts.
pub(crate) const ROLLING_STEADY: Duration = Duration::from_secs(1);
/// Longest wait for a worker that is not connected, before it is skipped.
pub(crate) const ROLLING_RECONNECT_MAX: Duration = Duration::from_secs(10);
/// Most workers that are checked or restarted at once.
pub(crate) const ROLLING_WORKERS_MAX: u16 = 128;
/// Largest size of the file given with `--token-file`.
pub(crate) const TOKEN_TEXT_BYTES_MAX: u64 = 4 << 10;
/// Largest number of coordinators of `muster cluster`.
pub(crate) const CLUSTER_COORDINATORS_MAX: u32 = 7;
/// Largest number of workers of `muster cluster`.
pub(crate) const CLUSTER_WORKERS_MAX: u32 = 64;
/// Smallest number of commands of `muster cluster test`. Some must run before the leader is killed, and some after.
pub(crate) const CLUSTER_TEST_TASKS_MIN: i64 = 20;
/// Largest number of commands of `muster cluster test`.
pub(crate) const CLUSTER_TEST_TASKS_MAX: u32 = 100_000;
/// Longest wait until a cluster has a leader and all its workers.
pub(crate) const CLUSTER_UP_MAX: Duration = Duration::from_secs(60);
/// Pause between two checks of a cluster's processes.
pub(crate) const CLUSTER_POLL: Duration = Duration::from_millis(20);
/// Longest wait for a coordinator to answer a status request.
pub(crate) const CLUSTER_ASK_MAX: Duration = Duration::from_secs(2);
/// Longest wait for a process to exit on request before it is killed.
pub(crate) const CLUSTER_END_MAX: Duration = Duration::from_secs(20);
/// Longest wait for a killed process to exit.
pub(crate) const CLUSTER_KILLED_MAX: Duration = Duration::from_secs(10);
/// Longest run of `muster cluster test`.
pub(crate) const CLUSTER_TEST_MAX: Duration = Duration::from_secs(300);
/// Number of ports that are tried before the search for a free one fails.
pub(crate) const CLUSTER_PORT_TRIES_MAX: u32 = 1_000;
/// Largest size of `cluster.json`, and largest part of a log that is read to quote it.
pub(crate) const CLUSTER_FILE_BYTES_MAX: u64 = 1 << 20;
/// Number of log lines that are quoted.
pub(crate) const CLUSTER_LOG_LINES_SHOWN_MAX: usize = 5;

/// Longest wait for a coordinator to answer `muster monitor`.
pub(crate) const MONITOR_ASK_MAX: Duration = Duration::from_secs(2);
/// Largest difference between clocks that is not reported. The answers of one check can be seconds apart.
pub(crate) const MONITOR_CLOCK_SKEW_MS_MAX: u64 = 30_000;
/// Share of the limit of open files from which a coordinator is short of them. It gives clients half of the limit.
pub(crate) const MONITOR_OPEN_FILES_PERCENT: u64 = 45;
/// Longest wait for a checksum of a coordinator's state.
pub(crate) const MONITOR_CHECKSUM_MAX: Duration = Duration::from_secs(10);
/// Shortest time between two checksums, because a checksum costs as much as reading the complete state...
pub(crate) const MONITOR_CHECKSUM_EVERY: Duration = Duration::from_secs(30);
/// ...and the shortest time as a multiple of the time that the last checksums took.
pub(crate) const MONITOR_CHECKSUM_REST: u32 = 50;
/// Shortest `--interval`.
pub(crate) const MONITOR_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Longest wait for an election before the monitor reports that there is no leader.
pub(crate) const MONITOR_SETTLE_MAX: Duration = Duration::from_secs(3);
/// Pause between two checks whether the election is over.
pub(crate) const MONITOR_SETTLE_POLL: Duration = Duration::from_millis(50);
/// Number of runs shown, newest first.
pub(crate) const MONITOR_RUNS_MAX: u32 = 20;
/// Number of events that are kept.
pub(crate) const MONITOR_EVENTS_MAX: usize = 200;

/// Largest number of repairs per hour that `muster recover` can be configured to do.
pub(crate) const RECOVER_PER_HOUR_MAX: usize = 1_000;
/// Further checks, spread over one interval, that must all call for a repair before the daemon makes it.
pub(crate) const RECOVER_CONFIRMATIONS: u32 = 10;
/// Longest time for the `log` command of a coordinator.
pub(crate) const RECOVER_LOG_COMMAND_MAX: Duration = Duration::from_secs(5);
/// Time before the same repair is repeated. It doubles each time...
pub(crate) const RECOVER_AGAIN_MIN: Duration = Duration::from_secs(30);
/// ...up to this limit.
pub(crate) const RECOVER_AGAIN_MAX: Duration = Duration::from_secs(1_800);
/// Time without the same repair after which the next one counts as the first.
pub(crate) const RECOVER_FORGET: Duration = Duration::from_hours(6);
/// Restarts within [`RECOVER_FLAP_WINDOW`] from which a coordinator counts as flapping.
pub(crate) const RECOVER_FLAP_RESTARTS: usize = 3;
/// Time for which a restart counts.
pub(crate) const RECOVER_FLAP_WINDOW: Duration = Duration::from_secs(600);
/// Longest wait for a change of the members. A new member may have a lot of data to receive.
pub(crate) const RECOVER_CHANGE_MAX: Duration = Duration::from_secs(660);
/// Longest wait for a repair to take effect.
pub(crate) const RECOVER_CHECK_MAX: Duration = Duration::from_secs(10);
/// Pause between two checks whether the repair has taken effect.
pub(crate) const RECOVER_POLL: Duration = Duration::from_millis(100);
/// Largest number of repairs that one `muster recover apply` does.
pub(crate) const RECOVER_STEPS_MAX: usize = 50;
/// Largest log file of a started command before a new file is begun.
pub(crate) const RECOVER_LOG_BYTES_MAX: u64 = 1 << 20;
/// Size from which a process that muster has started moves its log to `NAME.log.old`.
pub(crate) const LOG_FILE_BYTES_MAX: u64 = 8 << 20;
/// Time between two checks of that size.
pub(crate) const LOG_FILE_POLL: Duration = Duration::from_secs(2);
/// Largest entry of the system's user database.
pub(crate) const USER_ENTRY_BYTES_MAX: usize = 64 << 10;
/// Number of bytes at the end of this log that are read to quote its last lines.
pub(crate) const RECOVER_LOG_END_BYTES: u64 = 64 << 10;

/// Threads that serve the connections of a coordinator's port.
pub(crate) const SERVING_THREADS_MAX: usize = 4;
/// Number of connections that can wait for such a thread.
pub(crate) const SERVING_WAITING_MAX: usize = 32;
/// Maximum time that blocking tasks may delay the end of threads.
pub(crate) const THREADS_END_MAX: Duration = Duration::from_millis(100);

/// Largest size of the file given with `--config`.
pub(crate) const CONFIG_FILE_BYTES_MAX: u64 = 64 << 10;
/// Longest incomplete line that is shown while an output is followed.
pub(crate) const BEGUN_LINE_BYTES_MAX: usize = 4 << 10;
/// Number of symbolic links that are followed to find the file to write.
pub(crate) const LINKS_MAX: usize = 40;
/// Smallest memory limit with which a coordinator can work.
pub(crate) const MEMORY_LIMIT_MIN: ByteSize = ByteSize::mib(32);
/// Shortest `--heartbeat-interval`.
pub(crate) const HEARTBEAT_INTERVAL_MS_MIN: u64 = 5;
/// Longest `--heartbeat-interval`.
pub(crate) const HEARTBEAT_INTERVAL_MS_MAX: u64 = 10_000;
/// Shortest election timeout.
pub(crate) const ELECTION_TIMEOUT_MS_MIN: u64 = 15;
/// Longest election timeout.
pub(crate) const ELECTION_TIMEOUT_MS_MAX: u64 = 60_000;
/// Shortest `--worker-timeout`: fifteen heartbeats at intervals of 0.2 seconds.
pub(crate) const WORKER_TIMEOUT_MIN: Duration = Duration::from_secs(3);
/// Longest `--worker-timeout`.
pub(crate) const WORKER_TIMEOUT_MAX: Duration = Duration::from_hours(24);
/// Smallest ratio of `--worker-timeout` to the longest election timeout.
pub(crate) const WORKER_TIMEOUT_ELECTIONS_MIN: u32 = 10;

const _: () = assert!(CLUSTER_ASK_MAX.as_millis() < CLUSTER_UP_MAX.as_millis());
/// Number of bytes of a workspace file that are read at a time.
pub(crate) const WORKSPACE_READ_BYTES: usize = 256 << 10;
/// Threads that read the files of a workspace.
pub(crate) const WORKSPACE_READERS_MAX: usize = 8;
/// Files that a notice about the workspace names.
pub(crate) const WORKSPACE_NAMED_MAX: usize = 5;
/// Largest total size of the files in one request, except for a request with a single file. A majority must store each
/// request in time.
pub(crate) const WORKSPACE_SEND_BYTES: u64 = 256 << 20;
/// Number of file chunks that can wait between the disk and the connection.
pub(crate) const WORKSPACE_SEND_CHUNKS: usize = 64;
/// Size of the beginning of a program that is read to find its requirements.
pub(crate) const WORKSPACE_PROGRAM_HEAD_BYTES: u64 = 64 << 10;
