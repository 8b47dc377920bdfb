//! Limits of the worker and its keeper. The unit is at the end of each name.

use muster_frameworks::limits::RUNNER_FRAME_BYTES_MAX;
use muster_proto::limits::{MESSAGE_BYTES_MAX, METRICS_BYTES_MAX, TASK_SPEC_BYTES_MAX};

/// Maximum number of slots of one worker.
pub const SLOTS_MAX: u32 = 4_096;
/// Largest frame between a worker and its keeper. It contains a run's environment or a start request.
pub const FRAME_BYTES_MAX: usize = 8 << 20;
/// Number of bytes that are read at a time from the other side.
pub(crate) const READ_BYTES: usize = 64 << 10;
/// Maximum size of frames that the keeper has not read yet. With more than that, the keeper is considered stuck.
pub(crate) const KEEPER_BACKLOG_BYTES_MAX: usize = 256 << 20;
/// Number of programs per run whose location in `PATH` is remembered.
pub(crate) const PROGRAMS_FOUND_MAX: usize = 1_024;
/// Maximum size of the complete output of one attempt. An attempt that prints more is killed.
pub const OUTPUT_BYTES_MAX: u64 = 1 << 30;
/// Interval between checks of the output sizes, and of everything else that causes no event.
pub(crate) const WATCH_MS: u64 = 1_000;
/// Maximum time that the keeper delays reports of ended attempts while it has other attempts to start. Each report
/// wakes the worker, the coordinator and the log. The ends are already in the spool.
pub(crate) const DELIVER_WAIT_MS: u64 = 5;
/// The same while `DELIVER_DEEP_PER_SLOT_MIN` tests of a suite wait for each slot.
pub(crate) const DELIVER_DEEP_WAIT_MS: u64 = 50;
pub(crate) const DELIVER_DEEP_PER_SLOT_MIN: usize = 64;
/// Minimum number of waiting attempts per slot. With fewer, the keeper reports at once, so that it gets more attempts
/// in time.
pub(crate) const DELIVER_QUEUE_PER_SLOT_MIN: usize = 2;
/// Time that leftover processes of an ended attempt have to end by themselves before they get SIGTERM.
pub(crate) const SURVIVORS_SETTLE_MS: u64 = 50;
/// Time between two rounds of SIGKILL for a process tree that keeps forking; doubles up to `KILL_AGAIN_MS_MAX`.
pub(crate) const KILL_AGAIN_MS: u64 = 10;
/// See `KILL_AGAIN_MS`.
pub(crate) const KILL_AGAIN_MS_MAX: u64 = 1_000;
/// A spool file that has grown larger than this is rewritten without the records that are durable elsewhere.
pub(crate) const SPOOL_BYTES_MAX: u64 = 1 << 20;
/// Largest record in a spool.
pub(crate) const SPOOL_RECORD_BYTES_MAX: usize = 64 << 10;
/// Maximum time that the successor of a dead worker waits for the old keeper to end by itself.
pub const KEEPER_END_MS_MAX: u64 = 10_000;
/// Maximum time that the successor waits after it has killed that keeper, and for killed leftovers to exit.
pub const KEEPER_KILLED_MS_MAX: u64 = 5_000;
/// Number of keepers that may die in one session before the worker gives up.
pub const KEEPER_DEATHS_MAX: u32 = 5;
/// Maximum number of unsent messages for the coordinator. With more than that, the worker drops the stream and dials
/// again.
pub(crate) const OUTGOING_MESSAGES_MAX: usize = 1_024;
/// Time that a coordinator has to answer before the worker tries the next one; grows up to `DIAL_MS_MAX`.
pub(crate) const DIAL_MS_MIN: u64 = 500;
/// See `DIAL_MS_MIN`.
pub(crate) const DIAL_MS_MAX: u64 = 8_000;
/// Time after which a worker that waits for an answer checks whether its coordinator has a working leader.
pub(crate) const ANSWER_LATE_MS: u64 = 200;
/// Times after that at which it checks the other coordinators, unless its own has answered.
pub(crate) const PROBE_OTHERS_MS: [u64; 6] = [100, 175, 250, 400, 700, 1_200];
/// Time after which these checks begin again.
pub(crate) const PROBE_ROUND_MS: u64 = 2_000;
/// Wait before the first redial; grows with the outage, up to `RECONNECT_MS_MAX`. Half of it is random.
pub(crate) const RECONNECT_MS_MIN: u64 = 10;
/// See `RECONNECT_MS_MIN`.
pub(crate) const RECONNECT_MS_MAX: u64 = 2_000;
/// Maximum time that a worker waits after an orderly end until its departure is recorded.
pub(crate) const LEAVE_MS_MAX: u64 = 2_000;
/// Maximum time that the messenger of a killed worker tries to reach a coordinator. The worker's leases take about as
/// long to expire.
pub(crate) const MESSENGER_MS_MAX: u64 = 15_000;
/// Maximum number of tries.
pub(crate) const FAREWELL_TRIES_MAX: usize = 64;
/// Pause between two tries.
pub(crate) const FAREWELL_PAUSE_MS: u64 = 100;
/// Maximum time that one coordinator may take to record the farewell.
pub(crate) const FAREWELL_ANSWER_MS_MAX: u64 = 5_000;
/// Maximum time between the keeper noticing the exit of the worker's process and the machine showing it.
pub(crate) const WORKER_END_MS_MAX: u64 = 1_000;
/// Maximum time that a shutdown waits for the last reports to be durable. The grace period of stopped attempts is
/// added.
pub const SHUTDOWN_MS_MAX: u64 = 10_000;
/// Maximum size of a metrics file; the rest is ignored.
pub(crate) const METRICS_READ_BYTES_MAX: u64 = METRICS_BYTES_MAX as u64;
/// Maximum number of invalid lines of a metrics file that are quoted.
pub(crate) const METRICS_BAD_LINES_QUOTED_MAX: usize = 3;
/// Time between two attempts to remove a control group whose processes were killed.
pub(crate) const CGROUP_LOOK_MS: u64 = 2;
/// Maximum size of outputs of finished runs that a worker keeps for later readers.
pub(crate) const KEPT_BYTES_MAX: u64 = 10 << 30;
/// Maximum age of these outputs, in seconds.
pub(crate) const KEPT_S_MAX: u64 = 7 * 24 * 60 * 60;
/// Interval between checks of the kept data, in milliseconds.
pub(crate) const KEPT_LOOK_MS: u64 = 300_000;
/// Maximum size of the reports of earlier sessions in one message.
pub(crate) const LEFT_OVER_BYTES_MAX: usize = 1 << 20;
/// Number of runs whose end a reader may wait for, the newest ones.
pub(crate) const KNOWN_RUNS_MAX: usize = 4096;
/// Number of output parts that are read at the same time for readers. The coordinator requests no more at once.
pub(crate) const OUTPUT_READS_MAX: usize = muster_proto::limits::OUTPUT_READS_MAX;
/// Maximum size of one part of an output.
pub(crate) const OUTPUT_PART_BYTES_MAX: usize = muster_proto::limits::OUTPUT_CHUNK_BYTES_MAX;
/// With less free space than this on the disk of the outputs, the disk may be the cause of a failure.
pub(crate) const OUTPUT_DISK_FREE_BYTES_MIN: u64 = 64 << 10;
/// Maximum size of frames that a runner has not read yet. With more than that, the runner is disconnected. All tests of
/// a large program are sent at once.
pub(crate) const RUNNER_BACKLOG_BYTES_MAX: usize = 256 << 20;
/// Maximum number of connections that have not identified themselves yet.
pub(crate) const RUNNER_STRANGERS_MAX: usize = 64;
/// Maximum time that a forked runner may take to connect.
pub(crate) const RUNNER_CONNECT_MS_MAX: u64 = 60_000;
/// Maximum time that an idle runner may take to connect again after it has lost its connection.
pub(crate) const RUNNER_RECONNECT_MS_MAX: u64 = 2_000;
/// Maximum time that a runner may delay a teardown until it knows its next test. Usually it is told earlier.
pub(crate) const RUNNER_HOLD_MS_MAX: u64 = 1_000;
/// Time for which the only process of a suite waits for the lease of its next test, before it runs later ones.
pub(crate) const GAP_WAIT_MS_MAX: u64 = RUNNER_HOLD_MS_MAX * 9 / 10;
/// Maximum time that a runner waits for the next expected test of its group. It is longer than the delay from a change
/// of leaders or a busy disk.
pub(crate) const GROUP_WAIT_MS_MAX: u64 = 10_000;
/// Amount of work of a suite that a runner gets at once. It is small, so that the rest can be divided until the end.
pub(crate) const STRETCH_US: u64 = 20_000;
/// Maximum number of tests that are handed over at once.
pub(crate) const STRETCH_TESTS_MAX: usize = 64;
/// Maximum number of tests of unknown length that are handed over at once.
pub(crate) const STRETCH_UNKNOWN_TESTS_MAX: usize = 8;
/// A runner gets more tests when it has only this number left.
pub(crate) const STRETCH_LOW: usize = 1;
/// A part of a suite that lies behind a runner must be this many times as large as one ahead, to be taken over first.
pub(crate) const STRETCH_AHEAD_FACTOR: u64 = 4;
/// The runner that takes over the end of the list gets half of the work, and one of this many parts more.
pub(crate) const STRETCH_LEAD_PARTS: u64 = 16;
/// A test or whole group is long if it takes at least one of this many parts of a runner's share, and [`STRETCH_LONG_US`].
pub(crate) const STRETCH_LONG_PARTS: u64 = 4;
/// Shortest test or whole group that is worth a new process, if it would end last.
pub(crate) const STRETCH_LONG_US: u64 = 100_000;
/// Time that it takes to end a runner and to start another one in its slot.
pub(crate) const STRETCH_RENEWAL_US: u64 = 100_000;
/// Most work that other slots leave to a runner which would repeat it to check a failure.
pub(crate) const CATCH_UP_US_MAX: u64 = 5_000_000;
/// Time that a test may hold up those behind it in its runner, if another slot could run them.
pub(crate) const RECALL_MS: u64 = 30;
/// Part of a head start that always passes before other slots join, however slow the first tests are.
pub(crate) const HEAD_START_WARM_UP_PERCENT: u64 = 40;
/// Number of failures of a file that checks in the listed order must confirm before further ones are final at once.
pub(crate) const CHECKED_FAILURES_MAX: u32 = 20;
/// On a cluster, a shared check begins once the worker has had no other test of its run for this time.
pub(crate) const CHECK_IDLE_MS: u64 = 250;
/// Longest time that such a check waits for earlier tests on other workers.
pub(crate) const EARLIER_WAIT_MS_MAX: u64 = 30_000;
/// After so many failures in a row, the check comes before further tests. The next limits are its powers.
pub(crate) const URGENT_STREAK: u32 = 5;
/// Longest time that it waits for earlier tests then. All slots of the run are idle meanwhile.
pub(crate) const URGENT_WAIT_MS_MAX: u64 = 5_000;
/// Pause between two requests for earlier tests.
pub(crate) const EARLIER_ASK_MS: u64 = 50;
/// Size of the names of those tests. They must fit into a frame even if each character is escaped.
pub(crate) const EARLIER_ITEM_BYTES_MAX: usize = 1 << 20;
/// Number of a run's crashes out of the listed order that are reported before their check.
pub(crate) const CRASHES_REPORTED_MAX: usize = 3;
/// Number of a run's checks of crashes that may crash too. Each costs a process that repeats the earlier tests.
pub(crate) const CRASHED_CHECKS_MAX: u32 = 3;
/// Time that a test runs before the keeper looks whether its process is deadlocked.
pub(crate) const DEADLOCK_MS: u64 = 3_000;
/// Time that a test may go on after its server has failed. Some tests sleep, and then look whether it has.
pub(crate) const FAILED_SERVER_MS: u64 = 10_000;
/// The same if all signs of that agree.
pub(crate) const PORT_IN_USE_MS: u64 = 2_000;
/// Number of a run's tests that get stuck in one of these ways before its slots get no new runners.
pub(crate) const STUCK_TESTS_MAX: u32 = 2;
/// Size of the end of a test's output that is searched for the error of such a server.
pub(crate) const IN_USE_BYTES_MAX: u64 = 64 << 10;
/// Time between SIGTERM and SIGKILL for the processes that a test program leaves behind at its death.
pub(crate) const LEFTOVERS_GRACE_MS: u64 = 2_000;
/// Time after which the next tests begin although such a process is left. It may belong to another user.
pub(crate) const LEFTOVERS_WAIT_MS_MAX: u64 = 5_000;
/// Most checks of one test after a kill. The tests of a check may kill it each time, as by running out of memory.
pub(crate) const COMPANY_CHECKS_MAX: u32 = 3;
/// Most tests of a program that are checked after its own crash or timeout, or as retries. Each may cost a process.
pub(crate) const CHECKED_TESTS_MAX: usize = 100;
/// Most of these after which a skip is still checked. The other checks are left for failures.
pub(crate) const CHECKED_SKIPS_MAX: usize = CHECKED_TESTS_MAX / 2;
/// Most time of a program's tests that is spent again on a result that is likely true: a retry's pass, or a skip.
pub(crate) const QUICK_PROGRAM_US: u64 = 10_000_000;
/// Number of runners of a suite for each slot, after which one is replaced only if it is [`SUITE_TURN_MS`] old.
pub(crate) const QUICK_RENEWALS_PER_SLOT: usize = 8;
/// Time that tests wait for their run to be cancelled after the framework has ended its session. After that they are
/// run.
pub const SESSION_OVER_MS: u64 = 1_000;
/// Time for which no task starts after a failure that may end its run, if the coordinator does not answer.
pub(crate) const FAILURE_ANSWER_MS_MAX: u64 = 3_000;
/// Time that a test may go on after failures have ended its run. Also the pause between two requests to interrupt it.
pub(crate) const INTERRUPT_MS: u64 = 500;
/// The same if the last failure still needs a check, which waits for that test. The test runs again if the check passes.
pub(crate) const INTERRUPT_FOR_CHECK_MS: u64 = 2_000;
/// Time for which a run may keep the only slot while other runs wait for it. A whole group may take longer.
pub(crate) const SUITE_TURN_MS: u64 = 2_000;
/// Cost of a cut that divides a group, as an equal amount of badly divided work. The group's fixtures are made twice.
pub(crate) const STRETCH_CUT_US: u64 = 5_000;
/// Time in which a rustdoc that is no longer needed can end by itself, and so remove its temporary files.
pub(crate) const COMPILE_AHEAD_END_MS: u64 = 300;
/// Maximum time that a runner may take to tear down shared fixtures.
pub(crate) const RUNNER_STOP_MS_MAX: u64 = 300_000;
/// Maximum time that a template may take for the end of its framework.
pub(crate) const TEMPLATE_FINISH_MS_MAX: u64 = 300_000;
/// Number of consecutive runners of a run that may end before they have run a test. Many slots raise it.
pub(crate) const RUNNER_DEATHS_IDLE_MAX: u32 = 3;
/// Maximum size of the stored properties of a test, keys and values together.
pub(crate) const RUNNER_PROPERTIES_BYTES_MAX: usize = 16 << 10;
/// Maximum size of the text of Rust's test harness that the keeper reads to explain a failure.
pub(crate) const HARNESS_TEXT_BYTES_MAX: u64 = 1 << 20;
/// Maximum size of runner output outside of a test's capture that is copied into the test's output.
pub(crate) const RUNNER_PRINTED_BYTES_MAX: u64 = 64 << 20;
/// Longest path of a unix socket that every system accepts.
pub(crate) const SOCKET_PATH_BYTES_MAX: usize = 100;

/// Maximum size of the test names in a batch, unless it has only one test. Programs get the names as arguments. Go
/// programs get them in a single argument, which the system limits to 128 KiB.
pub(crate) const RUNNER_BATCH_ITEM_BYTES_MAX: usize = 64 << 10;
/// The same limit for a program whose tests run in one process. If there are too many names, the program gets them in
/// another way.
pub(crate) const RUNNER_TOGETHER_ITEM_BYTES_MAX: usize = 16 << 20;
/// Maximum size of the test names in one frame of a batch.
pub(crate) const RUNNER_PART_ITEM_BYTES_MAX: usize = 512 << 10;
/// Maximum number of tests in one frame of a batch.
pub(crate) const RUNNER_PART_ITEMS_MAX: usize = 4_096;
/// A batch whose tests are known to take less time than this is not divided, because more starts would cost more than
/// they save.
pub(crate) const RUNNER_BATCH_US_MIN: u64 = 20_000;
/// Work of an adapter's batch, as a multiple of the start time of its process. It is at most one slot's share.
pub(crate) const BATCH_WORK_PER_START: u64 = 8;
/// Lower limit for that multiple at the end of a run, even if other slots are then idle.
pub(crate) const LAST_BATCH_WORK_PER_START: u64 = 2;

/// Default size of the workspace files that a worker keeps for later workspaces.
pub const WORKSPACE_CACHE_BYTES: u64 = 10 << 30;
/// Number of bytes of a file that are copied at a time.
pub(crate) const WORKSPACE_COPY_BYTES: usize = 256 << 10;
/// Maximum size of the files in one request, unless it is a single file.
pub(crate) const WORKSPACE_FETCH_BYTES: u64 = 32 << 20;
/// Maximum number of requests for files, to one coordinator after another, before the worker gives up.
pub(crate) const WORKSPACE_FETCH_TRIES_MAX: u32 = 8;
/// Wait before the second request; doubles.
pub(crate) const WORKSPACE_FETCH_WAIT_MS: u64 = 50;
/// Maximum time that a coordinator may send nothing of a requested file.
pub(crate) const WORKSPACE_STALL_MS_MAX: u64 = 30_000;

/// Maximum time for measuring the distance to the coordinators.
pub(crate) const NEAREST_WAIT_MS_MAX: u64 = 2_000;

/// Time for which a measured coordinator may be overtaken, in its round trips. A nearer one can connect in that time.
pub(crate) const NEAREST_ROUND_TRIPS_MAX: u32 = 4;
/// Maximum number of file parts between a connection and the disk.
pub(crate) const WORKSPACE_CHUNKS_MAX: usize = 16;
/// Maximum number of times that damaged files are fetched again for one workspace.
pub(crate) const WORKSPACE_ROUNDS_MAX: u32 = 3;
/// Time before a workspace that could not be made is tried again.
pub(crate) const WORKSPACE_FAILED_MS: u64 = 2_000;
/// Maximum time that a run waits until an earlier run's directory is removed. Then it can use the same place.
pub(crate) const WORKSPACE_LEAVE_MS_MAX: u64 = 5_000;
/// Maximum time that a command may take to prepare the files of a run.
pub(crate) const PREPARE_MS_MAX: u64 = 1_800_000;
/// Maximum size of the last output that is shown when such a command or git fails.
pub(crate) const PREPARE_OUTPUT_BYTES_MAX: usize = 64 << 10;
/// Number of kept results of such commands.
pub(crate) const PREPARED_KEPT_MAX: usize = 8;
/// Maximum size of the kept output that a framework prints at its end. The last bytes are kept.
pub(crate) const SESSION_END_BYTES_MAX: u64 = 1 << 20;
/// Maximum time for one git command.
pub(crate) const GIT_MS_MAX: u64 = 600_000;
/// Maximum number of submodules of a repository, including nested ones.
pub(crate) const SUBMODULES_MAX: usize = 1_000;

const _: () = {
    assert!(RUNNER_PROPERTIES_BYTES_MAX + 3 * muster_proto::limits::MESSAGE_TEXT_BYTES_MAX < SPOOL_RECORD_BYTES_MAX);
    assert!(RUNNER_FRAME_BYTES_MAX < RUNNER_BACKLOG_BYTES_MAX);
    assert!(RUNNER_PART_ITEM_BYTES_MAX * 8 <= RUNNER_FRAME_BYTES_MAX);
    assert!(RUNNER_TOGETHER_ITEM_BYTES_MAX * 8 <= RUNNER_BACKLOG_BYTES_MAX);
    assert!(TASK_SPEC_BYTES_MAX + MESSAGE_BYTES_MAX < FRAME_BYTES_MAX);
    assert!(FRAME_BYTES_MAX < KEEPER_BACKLOG_BYTES_MAX);
    assert!(SPOOL_RECORD_BYTES_MAX as u64 * 4 <= SPOOL_BYTES_MAX);
    assert!(RECONNECT_MS_MIN < RECONNECT_MS_MAX && KILL_AGAIN_MS < KILL_AGAIN_MS_MAX);
    assert!(LEFT_OVER_BYTES_MAX + SPOOL_RECORD_BYTES_MAX < MESSAGE_BYTES_MAX);
    assert!(KEPT_BYTES_MAX >= OUTPUT_BYTES_MAX && KEPT_LOOK_MS < KEPT_S_MAX * 1_000);
    assert!(SURVIVORS_SETTLE_MS < WATCH_MS);
    assert!(FAREWELL_PAUSE_MS < WORKER_END_MS_MAX && FAREWELL_ANSWER_MS_MAX < MESSENGER_MS_MAX);
};
