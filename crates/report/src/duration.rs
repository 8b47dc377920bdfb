//! Formats durations for people.

use std::time::Duration;

/// Formats a duration with about three digits: `0.004 s`, `1.23 s`, `12.3 s`, `2 m 05 s`, `1 h 02 m`.
pub fn show(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    if seconds < 0.9995 {
        return format!("{seconds:.3} s");
    }
    if seconds < 9.995 {
        return format!("{seconds:.2} s");
    }
    if seconds < 59.95 {
        return format!("{seconds:.1} s");
    }
    let whole = seconds.round() as u64;
    match whole {
        ..3600 => format!("{} m {:02} s", whole / 60, whole % 60),
        _ => format!("{} h {:02} m", whole / 3600, whole % 3600 / 60),
    }
}

/// Formats a duration in microseconds, like [`show`].
pub fn show_us(us: u64) -> String {
    show(Duration::from_micros(us))
}

/// Formats a duration in whole seconds, for values that change while a person reads them: `7 s`, `2 m 05 s`.
pub fn show_coarse(duration: Duration) -> String {
    if duration.as_secs() < 60 { format!("{} s", duration.as_secs()) } else { show(duration) }
}

/// Returns the wall clock time, to calculate ages and to show times to people.
pub fn wall_ms_now() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, millis)
}

/// Formats the time of day in UTC as `07:12:33`.
pub fn show_clock(wall_ms: u64) -> String {
    let seconds = wall_ms / 1_000 % 86_400;
    format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// Returns the milliseconds of a duration from the settings.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_short_and_rounded() {
        let shown: Vec<_> = [4, 999, 1_000, 1_234, 9_994, 9_996, 12_345, 59_940, 59_960, 125_000, 3_599_999, 3_720_000]
            .into_iter()
            .map(|ms| show(Duration::from_millis(ms)))
            .collect();
        assert_eq!(
            shown,
            [
                "0.004 s", "0.999 s", "1.00 s", "1.23 s", "9.99 s", "10.0 s", "12.3 s", "59.9 s", "1 m 00 s",
                "2 m 05 s", "1 h 00 m", "1 h 02 m"
            ]
        );
        assert_eq!(show_coarse(Duration::from_millis(7_900)), "7 s");
    }
}
