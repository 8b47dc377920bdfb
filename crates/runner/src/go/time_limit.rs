//! Time after which a program is killed. Neither Go's `-timeout` nor muster's `--timeout` covers `TestMain` or `init`.

use std::time::{Duration, Instant};

use crate::limits::{GO_BETWEEN_TESTS_MAX, GO_LATE_MAX};

/// Time limit of one process.
#[derive(Clone, Copy, Debug)]
pub(super) enum TimeLimit {
    /// For the whole process, as in `go test`.
    Process {
        began: Instant,
        timeout: Duration,
    },
    /// For the time in which no test begins, ends or is limited by the keeper. That limits only first rounds.
    BetweenTests {
        since: Option<Instant>,
        max: Duration,
    },
    Unlimited,
}

impl TimeLimit {
    /// `of_process` is Go's `-timeout`, or zero if muster has turned that off. `of_test` is `--timeout`, or zero.
    pub(super) fn new(of_process: Option<Duration>, of_test: Duration, now: Instant) -> Self {
        match of_process {
            Some(timeout) if !timeout.is_zero() => Self::Process { began: now, timeout },
            Some(_) if !of_test.is_zero() => {
                Self::BetweenTests { since: Some(now), max: of_test.max(GO_BETWEEN_TESTS_MAX) }
            }
            _ => Self::Unlimited,
        }
    }

    /// Notes whether a test has begun or ended since the last call, and whether the keeper limits one now.
    pub(super) fn note_tests(&mut self, has_moved: bool, is_limited: bool, now: Instant) {
        if let Self::BetweenTests { since, .. } = self {
            *since = (!is_limited).then(|| since.filter(|_| !has_moved).unwrap_or(now));
        }
    }

    /// Returns the time until the process is killed.
    pub(super) fn left(self, now: Instant) -> Option<Duration> {
        let (since, max) = match self {
            Self::Process { began, timeout } => (began, timeout.saturating_add(GO_LATE_MAX)),
            Self::BetweenTests { since, max } => (since?, max),
            Self::Unlimited => return None,
        };
        Some(max.saturating_sub(now.saturating_duration_since(since)))
    }

    /// Returns the reason for the kill.
    pub(super) fn reason(self) -> String {
        match self {
            Self::BetweenTests { max, .. } => {
                format!("no test began or ended for {} s; to allow more, add -- -timeout=0", max.as_secs())
            }
            _ => format!("it still ran {} s after its -timeout", GO_LATE_MAX.as_secs()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const DAY: Duration = Duration::from_hours(24);

    #[test]
    fn timeout_of_tests_limits_only_the_time_between_them() {
        let began = Instant::now();
        let mut limit = TimeLimit::new(Some(Duration::ZERO), SECOND, began);
        limit.note_tests(false, false, began + SECOND);
        assert_eq!(limit.left(began + GO_BETWEEN_TESTS_MAX), Some(Duration::ZERO), "output is no progress");
        limit.note_tests(true, false, began + SECOND);
        assert_eq!(limit.left(began + GO_BETWEEN_TESTS_MAX), Some(SECOND), "a quick test is");
        limit.note_tests(true, true, began + SECOND);
        assert_eq!(limit.left(began + DAY), None);
        limit.note_tests(false, false, began + DAY);
        assert_eq!(limit.left(began + DAY), Some(GO_BETWEEN_TESTS_MAX));
    }

    #[test]
    fn setup_may_take_as_long_as_a_test() {
        let began = Instant::now();
        assert_eq!(TimeLimit::new(Some(Duration::ZERO), DAY, began).left(began), Some(DAY));
    }

    #[test]
    fn user_may_ask_for_no_limit() {
        let began = Instant::now();
        assert_eq!(TimeLimit::new(None, SECOND, began).left(began), None);
        assert_eq!(TimeLimit::new(Some(Duration::ZERO), Duration::ZERO, began).left(began), None);
    }

    #[test]
    fn timeout_of_go_limits_the_whole_process() {
        let began = Instant::now();
        let mut limit = TimeLimit::new(Some(DAY), SECOND, began);
        limit.note_tests(true, true, began + SECOND);
        assert_eq!(limit.left(began + DAY), Some(GO_LATE_MAX));
    }
}
