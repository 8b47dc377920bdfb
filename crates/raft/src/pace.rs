//! The clock that the consensus library uses.
//!
//! The library's timeouts are fixed when it starts, and suit nodes that answer within 60 ms. If answers take longer,
//! this clock runs slower: heartbeats, election timeouts and leases grow together while the node runs. The leader sends
//! its pace with every heartbeat, so that all nodes use the same clock.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use parking_lot::RwLock;

use crate::limits::{DELAYS_KEPT_MS, PACE_MAX_PERCENT, PACE_STEP_PERCENT};

/// Length of all timeouts, in percent of the usual length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pace(u32);

impl Pace {
    pub(crate) const USUAL: Self = Self(100);
    pub(crate) const SLOWEST: Self = Self(PACE_MAX_PERCENT);

    /// Returns the pace that makes `timeout` two and a half times as long as `wait`, if it is shorter.
    pub(crate) fn fitting(wait: Duration, timeout: Duration) -> Self {
        let percent = wait.as_micros() * 250 / timeout.as_micros().max(1);
        let percent = u32::try_from(percent).unwrap_or(u32::MAX).min(PACE_MAX_PERCENT);
        Self(percent.next_multiple_of(PACE_STEP_PERCENT).clamp(Self::USUAL.0, PACE_MAX_PERCENT))
    }

    /// Returns the value for a message. A node that does not know of paces sends 0.
    pub(crate) fn said(self) -> u32 {
        self.0 - Self::USUAL.0
    }

    pub(crate) fn heard(said: u32) -> Self {
        Self(said.saturating_add(Self::USUAL.0).min(PACE_MAX_PERCENT))
    }

    pub(crate) fn stretch(self, duration: Duration) -> Duration {
        duration * self.0 / 100
    }

    fn shrink(self, duration: Duration) -> Duration {
        duration * 100 / self.0
    }
}

struct Clock {
    /// Time at which the clock took this pace.
    since: Instant,
    /// Time that the clock showed at that moment.
    showed: Duration,
    pace: Pace,
    /// The previous pace.
    before: Pace,
}

/// The clock of this process. There is only one, because the library asks for the time without naming a node.
static CLOCK: LazyLock<RwLock<Clock>> = LazyLock::new(|| {
    // The library subtracts from times just after the start, so the clock does not begin at zero.
    let showed = Duration::from_hours(24);
    RwLock::new(Clock { since: Instant::now(), showed, pace: Pace::USUAL, before: Pace::USUAL })
});

impl Clock {
    fn at(&self, now: Instant) -> Duration {
        self.showed + self.pace.shrink(now.saturating_duration_since(self.since))
    }
}

/// Returns the time that the clock shows.
pub(crate) fn now() -> Duration {
    CLOCK.read().at(Instant::now())
}

pub(crate) fn pace() -> Pace {
    CLOCK.read().pace
}

/// From now on.
pub(crate) fn set(pace: Pace) {
    if CLOCK.read().pace == pace {
        return;
    }
    let mut clock = CLOCK.write();
    let now = Instant::now();
    let (showed, before) = (clock.at(now), clock.pace);
    *clock = Clock { since: now, showed, pace, before };
    drop(clock);
    tracing::debug!(percent = pace.0, "timeouts between coordinators");
}

/// Returns the longest time that can have passed since the clock showed `showed`.
pub(crate) fn since(showed: Duration) -> Duration {
    let clock = CLOCK.read();
    let passed = clock.at(Instant::now()).saturating_sub(showed);
    clock.pace.max(clock.before).stretch(passed)
}

/// The longest waits of the last minute. The very longest one is ignored, because every machine pauses now and then.
#[derive(Debug, Default)]
pub(crate) struct Delays {
    began: Option<Instant>,
    /// End of the longest wait in `newer`.
    longest_ended: Option<Instant>,
    newer: [Duration; 2],
    older: [Duration; 2],
}

impl Delays {
    pub(crate) fn note(&mut self, wait: Duration, now: Instant) {
        let kept = Duration::from_millis(DELAYS_KEPT_MS);
        match self.began.map(|began| now.saturating_duration_since(began)) {
            Some(age) if age < kept => {}
            age => {
                let last = std::mem::take(&mut self.newer);
                self.older = if age.is_some_and(|age| age < 2 * kept) { last } else { Default::default() };
                self.began = Some(now);
            }
        }
        let [longest, second] = self.newer;
        // One pause or outage delays many answers, and must count once. TCP delivers them at different times.
        let same_pause = self.longest_ended.is_some_and(|ended| now.saturating_duration_since(ended) < wait * 9 / 10);
        self.newer = [longest.max(wait), if same_pause { second } else { second.max(wait.min(longest)) }];
        if wait > longest {
            self.longest_ended = Some(now);
        }
    }

    pub(crate) fn longest(&self) -> Duration {
        let ([one, second], [other, fourth]) = (self.newer, self.older);
        one.min(other).max(second).max(fourth)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn timeouts_follow_waits_in_bounds() {
        let fitting = |wait| Pace::fitting(wait * MS, 150 * MS).stretch(150 * MS);
        assert_eq!(fitting(0), 150 * MS);
        assert_eq!(fitting(60), 150 * MS);
        assert_eq!(fitting(80), 225 * MS, "in steps, so that it changes seldom");
        assert_eq!(fitting(200), 525 * MS);
        assert_eq!(fitting(5_000), 1_200 * MS);
    }

    #[test]
    fn usual_pace_is_zero_on_the_wire() {
        assert_eq!(Pace::USUAL.said(), 0);
        for percent in [100, 150, 800] {
            assert_eq!(Pace::heard(Pace(percent).said()), Pace(percent));
        }
        assert_eq!(Pace::heard(u32::MAX), Pace(PACE_MAX_PERCENT));
    }

    #[test]
    fn a_single_pause_counts_for_nothing() {
        let (mut delays, begun) = (Delays::default(), Instant::now());
        let half = Duration::from_millis(DELAYS_KEPT_MS);
        delays.note(MS, begun);
        for _peer in 0..4 {
            delays.note(900 * MS, begun + 900 * MS);
        }
        assert_eq!(delays.longest(), MS);
        delays.note(200 * MS, begun + half);
        assert_eq!(delays.longest(), 200 * MS, "one in each half");
        delays.note(MS, begun + 2 * half);
        assert_eq!(delays.longest(), MS);
        delays.note(200 * MS, begun + 2 * half + 200 * MS);
        delays.note(300 * MS, begun + 2 * half + 500 * MS);
        delays.note(MS, begun + 3 * half);
        assert_eq!(delays.longest(), 200 * MS);
        delays.note(MS, begun + 9 * half);
        assert_eq!(delays.longest(), Duration::ZERO);
    }

    #[test]
    fn answers_after_an_outage_count_once() {
        let (mut delays, begun) = (Delays::default(), Instant::now());
        delays.note(400 * MS, begun + 400 * MS);
        delays.note(900 * MS, begun + 1_000 * MS);
        assert_eq!(delays.longest(), Duration::ZERO);
    }

    #[test]
    fn the_clock_never_jumps() {
        let before = now();
        set(Pace(800));
        let slow = now();
        set(Pace::USUAL);
        assert!(before <= slow && slow <= now());
        assert!(since(before) < Duration::from_secs(60));
    }
}
