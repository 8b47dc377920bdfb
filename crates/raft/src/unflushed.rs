//! Notices a disk that hangs.
//!
//! The library answers heartbeats while entries wait for their fsync. But a node whose disk hangs must not look
//! healthy to the leader.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use crate::limits::QUORUM_LOST_MS;

/// Appends to the log that wait for their fsync.
#[derive(Clone, Debug)]
pub(crate) struct Unflushed(watch::Sender<Waiting>);

#[derive(Debug)]
struct Waiting {
    appends: usize,
    /// Time at which the disk last finished an append, or got one while it was idle.
    since: Instant,
}

impl Waiting {
    fn hangs(&self, now: Instant) -> bool {
        self.appends > 0 && now - self.since >= Duration::from_millis(QUORUM_LOST_MS)
    }
}

impl Unflushed {
    pub(crate) fn new() -> Self {
        Self(watch::Sender::new(Waiting { appends: 0, since: Instant::now() }))
    }

    pub(crate) fn begin(&self, now: Instant) {
        self.0.send_modify(|waiting| {
            if waiting.appends == 0 {
                waiting.since = now;
            }
            waiting.appends += 1;
        });
    }

    pub(crate) fn end(&self, now: Instant) {
        self.0.send_modify(|waiting| *waiting = Waiting { appends: waiting.appends - 1, since: now });
    }

    /// Waits while the disk hangs.
    pub(crate) async fn disk_works(&self) {
        // This cannot fail, because `self` is a sender.
        let _ = self.0.subscribe().wait_for(|waiting| !waiting.hangs(Instant::now())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_disk_without_progress_hangs() {
        let (unflushed, start, limit) = (Unflushed::new(), Instant::now(), Duration::from_millis(QUORUM_LOST_MS));
        let hangs_at = |time| unflushed.0.borrow().hangs(start + time);
        assert!(!hangs_at(9 * limit), "idle");
        unflushed.begin(start + 9 * limit);
        unflushed.begin(start + 9 * limit + limit / 2);
        assert!(!hangs_at(9 * limit + limit / 2));
        assert!(hangs_at(10 * limit), "another append is no progress");
        unflushed.end(start + 11 * limit);
        assert!(!hangs_at(11 * limit + limit / 2), "slow, but it works");
        assert!(hangs_at(12 * limit));
    }
}
