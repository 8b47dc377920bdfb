//! The pause before a retry.

use muster_proto::v1::{RunOptions, TaskRef};

use crate::LogPosition;

/// Returns the backoff before retry number `retry` (from 1). It lies between the minimum and twice the minimum, then
/// four times, and so on, up to the maximum. Tasks that failed together are thus not retried together, and none is
/// retried before the minimum.
pub fn backoff_ms(retry: u32, options: &RunOptions, chance: u64) -> u64 {
    let least = options.retry_backoff_ms;
    let most = options.retry_backoff_ms_max.max(least);
    let span = least.saturating_mul(1 << retry.min(20)).clamp(least, most) - least;
    let part = (u128::from(chance) * (u128::from(span) + 1)) >> u64::BITS;
    least + u64::try_from(part).expect("no more than the span")
}

/// Returns the position of a backoff within its span. It behaves like a random number. It is the same on every replica,
/// since all its inputs are in the log.
pub fn chance(at: TaskRef, attempt: u32, entry: LogPosition) -> u64 {
    let parts = [at.run, at.index.into(), attempt.into(), entry.index];
    xxhash_rust::xxh3::xxh3_64(parts.map(u64::to_le_bytes).as_flattened())
}
