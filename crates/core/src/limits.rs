//! Bounds of the replicated state, and how they relate. Each name ends with its unit.

use muster_proto::limits as wire;

/// Most log time that one entry can add. So a pause of the leader does not make everything due at once.
pub const ENTRY_ELAPSED_US_MAX: u64 = 10_000_000;
/// Runs that have not ended.
pub const RUNS_LIVE_MAX: usize = 1_000;
/// Summaries of ended runs. The oldest archived ones are forgotten first.
pub const RUN_SUMMARIES_MAX: usize = 10_000;
/// Most ids of forgotten runs that are remembered, so that these runs are not executed again. At least half as many are
/// kept.
pub const RUNS_FORGOTTEN_MAX: usize = 1_000_000;
/// Tasks that are not archived, over all runs.
pub const TASKS_LIVE_MAX: u64 = 10_000_000;
/// Number of live tasks above which an entry that can end all of them is not applied inline. Each takes about a
/// microsecond.
pub const TASKS_BRIEF_MAX: u64 = 30_000;
/// Output excerpts of failed attempts and properties of tests that are kept in the state, per run. Beyond this limit
/// the output is only in the files, and the properties are dropped.
pub const RUN_KEPT_OUTPUT_BYTES_MAX: u64 = 32 << 20;
/// Maximum time that a cancelled run waits for the rest of its tasks to be submitted, in log time.
pub const CANCELLED_OPEN_MS_MAX: u64 = 60_000;
/// Maximum time that a run without all its tasks waits for a message from its client, in log time. A client that is
/// refused retries for ten minutes. A client that builds test programs sends a message every few minutes.
pub const UNSEALED_SILENT_MS_MAX: u64 = 1_800_000;
/// Ended attempts kept with a task. Older preempted and lost ones are dropped first, but still counted.
pub const TASK_ATTEMPTS_KEPT_MAX: usize = 32;
/// Sessions of workers at one time.
pub const SESSIONS_MAX: usize = 10_000;
/// Workers that are drained by name, connected or not.
pub const WORKERS_DRAINED_MAX: usize = 10_000;
/// Reserved names of disconnected workers with a certificate. The oldest is freed first.
pub const RESERVED_NAMES_MAX: usize = 10_000;
/// Leases that one session may ask for.
pub const SESSION_LEASES_MAX: u32 = 4_096;
/// Lower limit for a session's share of batched tests, in leases for each slot.
pub const BATCHED_SHARE_MIN: u64 = 2;
/// With fewer leases of a suite's whole group, a session gets more of them first. It asks again before so many have ended.
pub const GROUP_LEASES_LOW: u32 = SESSION_LEASES_MAX / 2;
/// Leases that it may hold with the tests of whole groups and programs. A larger program runs in several processes.
pub const SESSION_PROGRAM_LEASES_MAX: u32 = 65_536;
/// Tests of a program that a client can always add in one chunk, even with the longest names.
pub const PROGRAM_UNCUT_TESTS_MAX: usize = 400;
/// Grants in one plan. Its last whole group or program may exceed this.
pub const PLAN_GRANTS_MAX: usize = 4_096;
/// Tests of a suite's group or file that a session gets at once.
pub const STRETCH_TASKS_MAX: u32 = 512;
/// The same while the length of no test is known.
pub const STRETCH_UNKNOWN_TASKS_MAX: u32 = 32;
/// Their expected time. A more urgent run may wait this long for the slot.
pub const STRETCH_WORK_US: u64 = 10_000_000;
/// Tests and groups of a suite that are shorter than this are leased in the listed order.
pub const SUITE_LONG_US: u64 = 1 << 21;
/// Dependencies of one task.
pub const TASK_AFTER_MAX: usize = 1_024;
/// Locks of one task.
pub const TASK_LOCKS_MAX: usize = 16;
/// Longest name of a lock, in bytes.
pub const LOCK_NAME_BYTES_MAX: usize = 128;
/// Time that a run's tasks with locks, or that run alone, wait for a lease of one of them. After that, what they need
/// is reserved for them.
pub const DEMAND_MS: u64 = 10_000;
/// Tasks for which locks or workers are reserved at one time.
pub const DEMANDS_KEPT_MAX: usize = 8;
/// Largest retry budget a run can ask for.
pub const RETRIES_MAX: u32 = 100;
/// Different retry rules that the tasks of one run may have.
pub const RETRY_RULES_MAX: usize = 255;
/// Classes and exit codes that one retry rule may name.
pub const RETRY_EXIT_CODES_MAX: usize = 64;
/// Largest exit code of a process.
pub const EXIT_CODE_MAX: i32 = 255;
/// Failed tasks of a run that may be repeated even if `RETRIED_PERCENT` allows fewer.
pub const RETRIED_TASKS_MIN: u64 = 20;
/// Failed tasks of a run that may be repeated, in percent, unless the run's options set another share.
pub const RETRIED_PERCENT: u32 = 10;
/// Time that a task which ended badly on a worker waits for a different one, in addition to its backoff.
pub const PREFER_ANOTHER_MS: u64 = 30_000;
/// Time that a task which requires another worker waits while there is none, in addition to its backoff.
pub const REQUIRE_ANOTHER_MS: u64 = 60_000;
/// Tasks shorter than this count as equally long. Sharing a process saves them more time than the order by length.
pub const SHORT_TASK_US: u64 = 4_096;
/// Workers with a circuit or a quarantine, connected or not.
pub const CIRCUITS_MAX: usize = 10_000;
/// Number of infrastructure failures in a row, or of tests that passed elsewhere, that opens a worker's circuit. The
/// same number of failures in a row opens a test's circuit.
pub const FAILURE_THRESHOLD: usize = 5;
/// Time that a circuit is open at first. It doubles each time that the worker or test still fails after that.
pub const OPEN_FOR_MS: u64 = 30_000;
/// Maximum time that a circuit is open.
pub const OPEN_FOR_MS_MAX: u64 = 300_000;
/// Leases at one time, in the whole cluster, that test whether a half-open circuit can be closed.
pub const HALF_OPEN_PROBES: u32 = 1;
/// Number of these leases that must pass.
pub const SUCCESSES_TO_CLOSE: u32 = 2;
/// Most workers matching a label set whose circuits may be open or half open at once, in percent.
pub const OPEN_SHARE_PERCENT_MAX: usize = 50;
/// Number of passes of a worker that outweigh one test that failed on it and passed elsewhere.
pub const VOTE_WORN_BY_PASSES: u32 = 4;
/// Longest reason of a circuit or a quarantine, in bytes.
pub const CIRCUIT_REASON_BYTES_MAX: usize = 512;
/// A pass after a failure is checked behind earlier files of the suite, until they add up to this time.
pub const EARLIER_FILES_US: u64 = 30_000_000;
/// Earlier tests in which those files are looked for.
pub const EARLIER_FILES_TESTS_MAX: usize = 10_000;
/// Retried tasks of a run up to which each retry names the tests of its program, even to the worker that has run them.
pub const RETRIES_WITH_COMPANY_MAX: u64 = 50;
/// Time of the earlier tests that are repeated when their group moves to another worker.
pub const MOVED_GROUP_US: u64 = 30_000_000;
/// Tests of other groups after which no further member of such a group is looked for.
pub const MOVED_GROUP_GAP_MAX: usize = 1_000;
/// A list of earlier tests ends once their names have this size. The worker then asks for the rest.
pub const EARLIER_LIST_BYTES: usize = 256 << 10;
/// Failures of a run that another worker may be asked to confirm, even if `CONFIRMATIONS_PERCENT` allows fewer.
pub const CONFIRMATIONS_MIN: u64 = 20;
/// Failures of a run that another worker may be asked to confirm, in percent of the run's tasks.
pub const CONFIRMATIONS_PERCENT: u64 = 5;
/// Different fits that are remembered. Above this number, those without ready tasks are forgotten.
pub const FITS_KEPT: usize = 4_096;
/// Largest weight of a tenant.
pub const TENANT_WEIGHT_MAX: u32 = 1_000;
/// Longest name of a tenant, in bytes.
pub const TENANT_NAME_BYTES_MAX: usize = 128;
/// Tokens that the cluster knows.
pub const TOKENS_MAX: usize = 10_000;
/// Tenants whose weight is not 1.
pub const TENANTS_WEIGHTED_MAX: usize = 1_000;
/// Tenants whose use of the workers is remembered. Those without a run and without a weight of their own are forgotten
/// first.
pub const TENANTS_KEPT_MAX: usize = 4_000;
/// Time that a held lease counts for in advance, in microseconds of one slot. A tenant or run that is behind another
/// one by less than this does not come first because of that.
pub const SHARE_STEP_US: u64 = 1_000_000;
/// Largest lag behind others that counts for a tenant or run, for each part. Any lag beyond it is forgotten. In
/// microseconds of one slot.
pub const SHARE_BEHIND_US_MAX: u64 = 3_600_000_000;
/// Time without any lease after which a run counts as one higher in priority. The increase doubles with each further
/// interval.
pub const AGEING_MS: u64 = 30_000;
/// Shards of the history.
pub const HISTORY_SHARDS: usize = 256;
/// Entries in one shard of the history. The least recently used ones are dropped first.
pub const HISTORY_SHARD_ENTRIES_MAX: usize = 1_024;

/// Interval between the heartbeats of a worker.
pub const HEARTBEAT_MS: u64 = 1_000;
/// Lifetime of a lease without an answered heartbeat.
pub const LEASE_TTL_MS: u64 = 15_000;
/// Maximum time that a session may be without a stream.
pub const RECONNECT_GRACE_MS: u64 = 5_000;
/// Time between SIGTERM and SIGKILL.
pub const KILL_GRACE_MS: u64 = 5_000;
/// Allowed clock drift, in percent.
pub const CLOCK_DRIFT_PERCENT: u64 = 1;

const _: () = {
    assert!(HEARTBEAT_MS * 5 <= LEASE_TTL_MS, "a lease survives several lost heartbeats");
    assert!(HEARTBEAT_MS < RECONNECT_GRACE_MS && RECONNECT_GRACE_MS < LEASE_TTL_MS);
    assert!(LEASE_TTL_MS * 1_000 > ENTRY_ELAPSED_US_MAX, "one late entry alone cannot outlast a lease");
    assert!(PLAN_GRANTS_MAX >= SESSION_LEASES_MAX as usize);
    assert!(PROGRAM_UNCUT_TESTS_MAX * 2 * wire::TASK_NAME_BYTES_MAX < wire::ADD_TASKS_BYTES_MAX);
    assert!(TASKS_LIVE_MAX >= wire::RUN_TASKS_MAX as u64);
    assert!(RUN_SUMMARIES_MAX >= RUNS_LIVE_MAX);
    assert!(CANCELLED_OPEN_MS_MAX > 2 * LEASE_TTL_MS, "a client has time to find another coordinator");
    assert!(UNSEALED_SILENT_MS_MAX > CANCELLED_OPEN_MS_MAX);
    assert!(RETRY_RULES_MAX <= u8::MAX as usize && RETRIED_PERCENT <= 100);
    assert!(PREFER_ANOTHER_MS > LEASE_TTL_MS, "a busy worker has time to finish a task");
    assert!(REQUIRE_ANOTHER_MS > 2 * LEASE_TTL_MS, "a restarted worker has time to come back");
    assert!(TASK_ATTEMPTS_KEPT_MAX >= 8);
    assert!(TENANTS_KEPT_MAX > RUNS_LIVE_MAX + TENANTS_WEIGHTED_MAX, "there is always a tenant that can be forgotten");
    assert!(SHARE_BEHIND_US_MAX > SHARE_STEP_US && AGEING_MS > LEASE_TTL_MS);
    assert!(CIRCUITS_MAX >= SESSIONS_MAX);
    assert!(OPEN_FOR_MS >= LEASE_TTL_MS && OPEN_FOR_MS < OPEN_FOR_MS_MAX);
    assert!(HALF_OPEN_PROBES >= 1 && SUCCESSES_TO_CLOSE >= 1 && OPEN_SHARE_PERCENT_MAX < 100);
    assert!(
        CONFIRMATIONS_MIN as usize >= FAILURE_THRESHOLD,
        "a faulty worker is detected within the allowed confirmations"
    );
};
