//! Bounds of the leader's soft state. Each name ends with its unit.

use crate::limits::{CLOCK_DRIFT_PERCENT, HEARTBEAT_MS, LEASE_TTL_MS, RECONNECT_GRACE_MS};

/// Maximum time between two ticks that is expected of the leader.
pub const TICK_MS: u64 = HEARTBEAT_MS / 2;
/// Most silence that one tick adds, in heartbeats. A leader that did not run between two ticks could not receive
/// anything. So a longer gap says nothing about the workers (etcd #15247: a leader that hangs in fsync wakes and
/// revokes everything).
pub const TICK_GAP_HEARTBEATS_MAX: u64 = 1;
/// Same as `TICK_GAP_HEARTBEATS_MAX`, in milliseconds, for the default heartbeat.
pub const TICK_GAP_COUNTED_MS_MAX: u64 = TICK_GAP_HEARTBEATS_MAX * HEARTBEAT_MS;
/// Heartbeats of silence after which a session gets no new work. It keeps the work it has.
pub const WORKING_SILENCE_HEARTBEATS_MAX: u64 = 3;
/// Same as `WORKING_SILENCE_HEARTBEATS_MAX`, in milliseconds, for the default heartbeat.
pub const WORKING_SILENCE_MS_MAX: u64 = WORKING_SILENCE_HEARTBEATS_MAX * HEARTBEAT_MS;
/// Ticks for which leases that were asked back are expected to return. Meanwhile the same number of idle slots asks for
/// nothing else.
pub const RECALL_ANSWER_TICKS_MAX: u32 = 2;
/// Ticks for which every gauge must be well below the mark of a level before the coordinator leaves that level.
pub const CALM_TICKS: u32 = 8;
/// Memory use at which a coordinator is busy, in thousandths of what it may use.
pub const MEMORY_PERMILLE_BUSY: u64 = 700;
/// Memory use at which a coordinator is overloaded, in the same unit.
pub const MEMORY_PERMILLE_OVERLOADED: u64 = 850;
/// Fill level of the queue before the log at which a coordinator is busy, in thousandths.
pub const QUEUE_PERMILLE_BUSY: u64 = 250;
/// Fill level of this queue at which a coordinator is overloaded, in thousandths.
pub const QUEUE_PERMILLE_OVERLOADED: u64 = 500;
/// Waiting time of the oldest command at which a coordinator is busy, in milliseconds.
pub const WAIT_MS_BUSY: u64 = 500;
/// Waiting time of the oldest command at which a coordinator is overloaded, in milliseconds.
pub const WAIT_MS_OVERLOADED: u64 = 2_000;
/// Runs or tasks in the state at which a coordinator is busy, in thousandths of what it can hold.
pub const STATE_PERMILLE_BUSY: u64 = 800;
/// Runs or tasks in the state at which a coordinator is overloaded, in the same unit.
pub const STATE_PERMILLE_OVERLOADED: u64 = 950;
/// Free disk space at which the reserve counts as untouched again, in thousandths of the reserve.
pub const DISK_PERMILLE_LEFT: u64 = 1_250;

/// Maximum number of client commands that wait for the log. Further ones are refused and may be retried. Reports are
/// never refused.
pub const PENDING_COMMANDS_MAX: usize = 8_192;
/// Maximum total size of client commands that wait for the log.
pub const PENDING_BYTES_MAX: usize = 64 << 20;
/// Size from which an entry gets no further command.
pub const ENTRY_BYTES_MAX: usize = 2 << 20;
/// Size from which an entry gets no further client command while this node is busy. Reports of workers must not wait
/// long behind them.
pub const ENTRY_CALLERS_BYTES_BUSY_MAX: usize = 128 << 10;
/// Maximum number of commands in one entry.
pub const ENTRY_COMMANDS_MAX: usize = 4_096;
/// Maximum number of entries that are proposed but not yet applied. While one is applied, the next one is being written
/// to the disks.
pub const ENTRIES_IN_FLIGHT_MAX: usize = 2;
/// Commands of clients wait while an entry is in flight, until together they have this size in bytes. Even a small
/// entry costs all nodes an fsync and several thread switches.
pub const ENTRY_COMPANY_BYTES: usize = 32 << 10;
/// Maximum number of messages that a worker may send before its registration is durable.
pub const EARLY_MESSAGES_MAX: usize = 16;
/// Maximum number of report batches of one stream that wait for the log. A worker that sends more is disconnected.
pub const REPORTS_IN_FLIGHT_MAX: u32 = 16;
/// Maximum size of the encoded leases in one message.
pub const LEASES_MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of runs whose directory and environment a session is known to have. For older runs, they are sent
/// again.
pub const CONTEXTS_TOLD_MAX: usize = 512;
/// Maximum number of ended runs that are reported to a reconnecting worker, newest first.
pub const RUNS_ENDED_TOLD_MAX: usize = 1_024;

/// Number of tasks on each side of a lease that are read to estimate the setup of its group.
pub const MOVING_NEIGHBOURS_MAX: u32 = 512;
/// A setup that takes at most this long never keeps tests of its group from moving to an idle worker.
pub const MOVING_SETUP_CHEAP_US: u64 = 100_000;

const _: () = {
    assert!(ENTRY_BYTES_MAX < PENDING_BYTES_MAX && ENTRY_COMMANDS_MAX <= PENDING_COMMANDS_MAX);
    assert!(ENTRY_COMPANY_BYTES < ENTRY_CALLERS_BYTES_BUSY_MAX && ENTRY_CALLERS_BYTES_BUSY_MAX < ENTRY_BYTES_MAX);
    assert!(MEMORY_PERMILLE_BUSY < MEMORY_PERMILLE_OVERLOADED && MEMORY_PERMILLE_OVERLOADED < 1_000);
    assert!(QUEUE_PERMILLE_BUSY < QUEUE_PERMILLE_OVERLOADED && QUEUE_PERMILLE_OVERLOADED < 1_000);
    assert!(STATE_PERMILLE_BUSY < STATE_PERMILLE_OVERLOADED && STATE_PERMILLE_OVERLOADED < 1_000);
    assert!(WAIT_MS_BUSY < WAIT_MS_OVERLOADED && WAIT_MS_OVERLOADED < RECONNECT_GRACE_MS && DISK_PERMILLE_LEFT > 1_000);
    assert!(TICK_MS * 2 <= TICK_GAP_COUNTED_MS_MAX, "a tick that comes late by one tick is counted whole");
    assert!(TICK_GAP_COUNTED_MS_MAX * 3 < RECONNECT_GRACE_MS, "one long pause ends no grace");
    assert!(WORKING_SILENCE_MS_MAX < LEASE_TTL_MS / 2);
    assert!(CLOCK_DRIFT_PERCENT < 100);
};
