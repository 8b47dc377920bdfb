//! Bounds of the worker's half of the lease protocol. Each name ends with its unit.

use muster_proto::limits::{MESSAGE_BYTES_MAX, MESSAGE_TEXT_BYTES_MAX, OUTPUT_HEAD_BYTES_MAX, OUTPUT_TAIL_BYTES_MAX};

/// Work that is requested beyond the slots, for each slot. It covers a round trip with a durable write in it.
pub const QUEUE_WORK_US: u64 = 100_000;
/// Most leases queued for each slot, however short the tasks are.
pub const QUEUE_PER_SLOT_MAX: u32 = 64;
/// Same as `QUEUE_WORK_US`, for tests that a runner takes many of at once. Until the end is near, a process for each
/// batch costs more than a good balance saves.
pub const QUEUE_BATCHED_WORK_US: u64 = 2_000_000;
/// Work to hold for each slot, as a multiple of the start time of a batch's process. It is enough for three batches.
pub const QUEUE_WORK_PER_START: u64 = 24;
/// Same as `QUEUE_PER_SLOT_MAX`, for such tests.
pub const QUEUE_BATCHED_PER_SLOT_MAX: u32 = 512;
/// Number of such tests to request for each slot before their length is known.
pub const QUEUE_BATCHED_UNKNOWN_PER_SLOT: u32 = 256;
/// Work that waits inside the keeper for each slot, so that a free slot does not wait for the worker.
pub const KEEPER_WORK_US: u64 = 20_000;
/// Most attempts that wait inside the keeper for each slot.
pub const KEEPER_PER_SLOT_MAX: u32 = 16;
/// Minimum time that a report may wait for others while there is other work in the queue.
pub const REPORT_WAIT_MS: u64 = 4;
/// Maximum time that a report may wait for others. The wait is a quarter of each slot's queued work, within these two
/// limits.
pub const REPORT_WAIT_MS_MAX: u64 = 20;
/// The same for passed tests, while more are queued than `QUEUE_PER_SLOT_MAX`. Only suites queue that many.
pub const REPORT_PASSED_WAIT_MS_MAX: u64 = 100;
/// Most reports in one batch.
pub const REPORTS_BATCH_MAX: usize = 1_024;
/// Largest batch of reports, encoded.
pub const REPORTS_BATCH_BYTES_MAX: usize = 1 << 20;
/// Time after which a running attempt is announced as started. The coordinator learns of shorter ones only by their
/// report.
pub const STARTED_DELAY_MS: u64 = 25;
/// Most heartbeats that are remembered while they wait for their echo.
pub const HEARTBEATS_UNANSWERED_MAX: usize = 64;
/// Heartbeat intervals without an echo after which the worker replaces the stream.
pub const ECHO_WAIT_HEARTBEATS: u64 = 4;
/// Maximum time that a hello may stay unanswered.
pub const WELCOME_WAIT_MS: u64 = 10_000;
/// Allowed relative error between the clocks of two machines, in percent. The worker gives up its leases earlier than
/// the TTL by this much.
pub const CLOCK_ERROR_PERCENT: u64 = 1;
/// Most acknowledged tokens that are remembered. They keep a lease that is delivered again late from being executed
/// again.
pub const ENDED_TOKENS_MAX: usize = 4_096;
/// Number of the newest acknowledged tokens that are sent to a new leader. The leader checks whether it has the
/// acknowledged results.
pub const RECORDED_TOLD_MAX: usize = 256;
/// Runs whose directory and environment are remembered.
pub const CONTEXTS_MAX: usize = 1_024;
/// Weight of history in the moving average of durations: the newest counts 1 / (this + 1).
pub const AVERAGE_WEIGHT: u64 = 7;

const _: () = {
    assert!(REPORTS_BATCH_BYTES_MAX < MESSAGE_BYTES_MAX / 2);
    assert!(OUTPUT_HEAD_BYTES_MAX + OUTPUT_TAIL_BYTES_MAX + MESSAGE_TEXT_BYTES_MAX < REPORTS_BATCH_BYTES_MAX);
    assert!(KEEPER_WORK_US < QUEUE_WORK_US);
    assert!(REPORT_WAIT_MS <= REPORT_WAIT_MS_MAX && REPORT_WAIT_MS_MAX * 1_000 * 4 <= QUEUE_WORK_US);
    assert!(KEEPER_PER_SLOT_MAX < QUEUE_PER_SLOT_MAX);
    assert!(QUEUE_PER_SLOT_MAX < QUEUE_BATCHED_PER_SLOT_MAX && QUEUE_WORK_US < QUEUE_BATCHED_WORK_US);
    assert!(CLOCK_ERROR_PERCENT < 100 && RECORDED_TOLD_MAX <= ENDED_TOKENS_MAX);
};
