//! Computes the wait before a retry (doubling, bounded, with jitter), and waits.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

use crate::connector::Connector;
use crate::error::ClientError;
use crate::limits::{BACKOFF_MS_MAX, BACKOFF_MS_MIN, OVERLOAD_MS_MAX, RETRIES_MAX};

/// Rules for when to retry and when to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetryPolicy {
    /// First wait.
    pub backoff_min: Duration,
    /// Longest wait.
    pub backoff_max: Duration,
    /// Largest number of retries without progress between them.
    pub retries_max: u32,
    /// Maximum time to retry without progress while a coordinator is overloaded.
    pub overload_max: Duration,
}

impl Default for RetryPolicy {
    fn default() -> Self {
        Self {
            backoff_min: Duration::from_millis(BACKOFF_MS_MIN),
            backoff_max: Duration::from_millis(BACKOFF_MS_MAX),
            retries_max: RETRIES_MAX,
            overload_max: Duration::from_millis(OVERLOAD_MS_MAX),
        }
    }
}

/// Retries of one operation so far. Progress resets them.
#[derive(Clone, Debug)]
pub struct Backoff {
    policy: RetryPolicy,
    retries: u32,
    /// Total wait that overloaded coordinators have asked for.
    pushed_back: Duration,
    pushbacks: u32,
}

impl Backoff {
    /// Starts without a failure.
    pub fn new(policy: RetryPolicy) -> Self {
        Self { policy, retries: 0, pushed_back: Duration::ZERO, pushbacks: 0 }
    }

    /// Resets the retries after an operation made progress.
    pub fn progressed(&mut self) {
        (self.retries, self.pushed_back, self.pushbacks) = (0, Duration::ZERO, 0);
    }

    /// Returns the number of attempts since the last progress.
    fn attempts(&self) -> u32 {
        self.retries + self.pushbacks + 1
    }

    /// Returns the next wait: a random time between half of the doubled wait and all of it. Returns `None` when the
    /// budget is spent.
    fn next(&mut self, random: u64) -> Option<Duration> {
        if self.retries >= self.policy.retries_max {
            return None;
        }
        let doubled = self.policy.backoff_min.saturating_mul(1 << self.retries.min(20));
        self.retries += 1;
        let half = doubled.min(self.policy.backoff_max) / 2;
        Some(half + half.mul_f64(fraction(random)))
    }

    /// Returns the wait that a coordinator asks for, plus up to the same time again, so that not all clients return at
    /// once. Such a refusal is not a connection failure and has its own budget: returns `None` when that is spent.
    fn pushed_back(&mut self, pushback: Duration, random: u64) -> Option<Duration> {
        if self.pushed_back >= self.policy.overload_max {
            return None;
        }
        let wait = pushback + pushback.mul_f64(fraction(random));
        self.pushed_back += wait;
        self.pushbacks += 1;
        Some(wait)
    }
}

impl Backoff {
    /// Waits after a failure, so that the caller can retry over another connection, or returns the error.
    ///
    /// # Errors
    /// Returns the same error if a retry makes no sense, and [`ClientError::GaveUp`] when the budget is spent.
    pub async fn recover(&mut self, connector: &dyn Connector, error: ClientError) -> Result<(), ClientError> {
        let (error, wait) = self.wait_after(error)?;
        connector.retrying(&error, wait);
        tokio::time::sleep(wait).await;
        Ok(())
    }

    /// Returns the time to wait after a failure, together with the error.
    ///
    /// # Errors
    /// Fails in the same cases as [`Backoff::recover`].
    pub fn wait_after(&mut self, error: ClientError) -> Result<(ClientError, Duration), ClientError> {
        if !error.is_retryable() {
            return Err(error);
        }
        let attempts = self.attempts();
        let wait = match error.pushback() {
            Some(pushback) => self.pushed_back(pushback, random_bits()),
            None => self.next(random_bits()),
        };
        match wait {
            Some(wait) => Ok((error, wait)),
            None => Err(ClientError::GaveUp { attempts, last: Box::new(error) }),
        }
    }
}

/// Returns a number in `0.0..1.0`.
fn fraction(random: u64) -> f64 {
    (random >> 11) as f64 / (1u64 << 53) as f64
}

/// Returns random bits for jitter. Not suitable for secrets.
fn random_bits() -> u64 {
    RandomState::new().build_hasher().finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy() -> RetryPolicy {
        RetryPolicy {
            backoff_min: Duration::from_millis(10),
            backoff_max: Duration::from_millis(100),
            retries_max: 6,
            overload_max: Duration::from_secs(10),
        }
    }

    #[test]
    fn backoff_doubles_until_budget_ends() {
        let mut backoff = Backoff::new(policy());
        let waits: Vec<_> = std::iter::from_fn(|| backoff.next(u64::MAX)).map(|wait| wait.as_millis()).collect();
        assert_eq!(waits, [10, 20, 40, 80, 100, 100]);
        assert_eq!(backoff.attempts(), 7);
    }

    #[test]
    fn jitter_takes_away_at_most_half() {
        let mut backoff = Backoff::new(policy());
        assert_eq!(backoff.next(0), Some(Duration::from_millis(5)));
    }

    #[test]
    fn pushback_wait_has_jitter_and_limit() {
        let mut backoff = Backoff::new(policy());
        let second = Duration::from_secs(1);
        assert_eq!(backoff.pushed_back(second, 0), Some(second));
        let longest = backoff.pushed_back(second, u64::MAX).expect("patience is left");
        assert!(longest > second.mul_f64(1.99) && longest <= 2 * second, "{longest:?}");
        let more = std::iter::from_fn(|| backoff.pushed_back(second, 0)).count();
        assert_eq!(more, 7, "ten seconds in all, and what was begun");
        assert!(backoff.next(0).is_some(), "failures have a budget of their own");
        backoff.progressed();
        assert!(backoff.pushed_back(second, 0).is_some());
    }

    #[test]
    fn progress_gives_the_budget_back() {
        let mut backoff = Backoff::new(policy());
        while backoff.next(0).is_some() {}
        backoff.progressed();
        assert_eq!(backoff.next(0), Some(Duration::from_millis(5)));
    }
}
