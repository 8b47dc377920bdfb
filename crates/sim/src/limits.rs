//! Limits of the simulated world and the relations between them. Each name ends with its unit.

use muster_core::agent::limits::ECHO_WAIT_HEARTBEATS;
use muster_core::leader::limits::TICK_MS;
use muster_core::limits::{CLOCK_DRIFT_PERCENT, HEARTBEAT_MS, KILL_GRACE_MS, LEASE_TTL_MS, RECONNECT_GRACE_MS};

/// Microseconds in a millisecond.
pub const MS: u64 = 1_000;
/// Microseconds in a second.
pub const SECOND: u64 = 1_000 * MS;

/// Maximum number of events of one seed. A world that needs more does not come to rest.
pub const SEED_EVENTS_MAX: u64 = 2_000_000;
/// Number of coordinators that take turns as leader.
pub const NODES: usize = 3;
/// Maximum drift of a clock that is within bounds, in both directions, in parts per million.
pub const DRIFT_PPM_MAX: i64 = 9_000;
/// Maximum drift of clocks that are out of bounds, in parts per million.
pub const WILD_DRIFT_PPM: i64 = 50_000;
/// Maximum delay of a kill by a keeper, on its machine.
pub const KEEPER_LATE_MS_MAX: u64 = 5;
/// Number of times that the end of a worker is reported again while no leader can be reached.
pub const FAREWELL_TRIES: u32 = 16;
/// Longest lease lifetime that a leader sends to its workers. Most leaders send the shortest.
pub const LEASE_TTL_MS_MAX: u64 = LEASE_TTL_MS + 5_000;
/// Time without an answer to a heartbeat after which a worker connects again.
pub const DEAF_STREAM_MS: u64 = ECHO_WAIT_HEARTBEATS * HEARTBEAT_MS;
/// Time without an answer after which a client repeats its call.
pub const CALL_TIMEOUT_MS: (u64, u64) = (500, 3_000);
/// Time after which a client may repeat a call that an overloaded leader refused.
pub const PUSHBACK_MS_OVERLOADED: u64 = 1_000;
/// Time after which a client may repeat a call that a leader without disk space refused.
pub const PUSHBACK_MS_FULL: u64 = 2_000;
/// Chance, in a thousand, that a leader without space finds a successor when it checks its load.
pub const HAND_OVER_PM: u64 = 50;
/// Pause between two requests of a client that follows its run.
pub const WATCH_MS: (u64, u64) = (1_000, 4_000);
/// Number of entries between two full recounts, unless every entry has one.
pub const RECOUNT_ENTRIES: u64 = 256;
/// Maximum number of applied commands that are kept so that the adversary can apply them again.
pub const REPLAYS_KEPT_MAX: usize = 32;
/// Maximum time from the last fault to the end of all work, in addition to the time for the work itself.
pub const HEAL_MS: u64 = 4 * LEASE_TTL_MS_MAX + 4 * KILL_GRACE_MS + 2 * RECONNECT_GRACE_MS + 30_000;
/// Maximum time until an attempt is over after its run was cancelled with a kill. By then its worker has heard of the
/// cancel, has fenced itself, or has been welcomed by a leader that repeated it.
pub const CANCEL_KILL_MS_MAX: u64 = 4 * LEASE_TTL_MS_MAX;
/// Maximum time that an attempt continues after the cluster considers its lease lost. By then its worker has heard of
/// the loss, or its keeper has heard nothing for a lease's lifetime.
pub const ORPHAN_MS_MAX: u64 = LEASE_TTL_MS_MAX + KILL_GRACE_MS;
/// Maximum time between a loss and its cause.
pub const CAUSE_MS_MAX: u64 = 3 * LEASE_TTL_MS_MAX;
/// Time without a leader that a worker must survive without losing anything. It is shorter than the lifetime of a
/// lease.
pub const FAILOVER_MS_MAX: u64 = LEASE_TTL_MS / 2;

/// One in this many seeds also runs a separate world that checks how workers are shared.
pub const SHARING_SEEDS: u64 = 16;

const _: () = {
    assert!(DRIFT_PPM_MAX < CLOCK_DRIFT_PERCENT as i64 * 10_000);
    // Even the slowest worker must fence itself before the fastest leader expires its lease. The possible delay of a
    // keeper is included.
    let fenced_us = LEASE_TTL_MS * 10 * (100 - CLOCK_DRIFT_PERCENT) * 1_000_000 / (1_000_000 - DRIFT_PPM_MAX as u64);
    let expired_us = LEASE_TTL_MS * 10 * (100 + CLOCK_DRIFT_PERCENT) * 1_000_000 / (1_000_000 + DRIFT_PPM_MAX as u64);
    assert!(fenced_us + KEEPER_LATE_MS_MAX * MS < expired_us);
    assert!(TICK_MS < HEARTBEAT_MS);
    assert!(DEAF_STREAM_MS < LEASE_TTL_MS / 2, "a worker finds the new leader within what its lease has left");
    assert!(CAUSE_MS_MAX > LEASE_TTL_MS + RECONNECT_GRACE_MS);
};
