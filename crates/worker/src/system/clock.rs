//! The two clocks of a worker. Wall-clock time is read only for display.

use rustix::time::{ClockId, Timespec, clock_gettime};

/// Returns milliseconds on the clock that includes suspended time. Leases end on this clock (rule 10, `self_fencing`).
pub(crate) fn boottime_ms() -> u64 {
    micros(clock_gettime(ClockId::Boottime)) / 1_000
}

/// Returns microseconds on the clock that stops while the machine is suspended. Time limits of attempts use this clock.
pub(crate) fn monotonic_us() -> u64 {
    micros(clock_gettime(ClockId::Monotonic))
}

/// Returns Unix time in milliseconds, for display.
pub(crate) fn wall_ms() -> u64 {
    micros(clock_gettime(ClockId::Realtime)) / 1_000
}

fn micros(time: Timespec) -> u64 {
    u64::try_from(time.tv_sec).unwrap_or(0) * 1_000_000 + u64::try_from(time.tv_nsec).unwrap_or(0) / 1_000
}
