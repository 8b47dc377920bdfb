//! Calculates when an entry is needed only to advance log time, because no other entry does so. Has no side effects.

use std::time::Duration;

use crate::limits::ENTRY_ELAPSED_US_MAX;

/// Returns the time until log time must be advanced; zero means now. The state wakes up at `wakeup_ms`, if at all. Its
/// log time was `log_time_us` after an entry that was made `since_entry` ago.
///
/// An entry advances log time by a bounded step, so a distant wake-up takes several entries.
pub(super) fn due_in(wakeup_ms: Option<u64>, log_time_us: u64, since_entry: Duration) -> Option<Duration> {
    let missing = Duration::from_micros(wakeup_ms?.saturating_mul(1_000).saturating_sub(log_time_us));
    let step = missing.min(Duration::from_micros(ENTRY_ELAPSED_US_MAX));
    Some(step.saturating_sub(since_entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn wakeup_is_due_at_its_log_time() {
        assert_eq!(due_in(None, 0, MS), None);
        assert_eq!(due_in(Some(500), 200_000, 100 * MS), Some(200 * MS));
        assert_eq!(due_in(Some(500), 200_000, 300 * MS), Some(Duration::ZERO));
        assert_eq!(due_in(Some(500), 600_000, MS), Some(Duration::ZERO), "passed already");
    }

    #[test]
    fn distant_wakeup_takes_bounded_steps() {
        let hour_ms = 3_600_000;
        assert_eq!(due_in(Some(hour_ms), 0, 4_000 * MS), Some(6_000 * MS));
        assert_eq!(due_in(Some(hour_ms), 0, 10_000 * MS), Some(Duration::ZERO));
    }
}
