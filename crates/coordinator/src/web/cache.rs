//! Keeps answers that need a pass over a whole run, so that their cost does not grow with the number of watchers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::limits::{CACHE_COST_MIN, CACHE_REUSE_FACTOR, CACHED_MAX};
use super::problem::Problem;

/// State of a run, as far as an answer depends on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) counts: [u64; 4],
    pub(super) ended: bool,
}

struct Entry<T> {
    value: Arc<T>,
    version: Version,
    reusable_until: Instant,
}

type Slot<T> = Arc<tokio::sync::Mutex<Option<Entry<T>>>>;

/// The most recently used answers of one kind.
pub(super) struct Cache<T>(Mutex<VecDeque<(String, Slot<T>)>>);

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Send + Sync + 'static> Cache<T> {
    /// Returns the kept answer, or else that of `make`, which also tells its cost. An expensive answer about a live
    /// run may be outdated; one about an ended run never is.
    pub(super) async fn get(
        &self,
        key: String,
        version: Version,
        make: impl Future<Output = Result<(T, Duration), Problem>> + Send + 'static,
    ) -> Result<Arc<T>, Problem> {
        let mut slot = self.slot(key).lock_owned().await;
        let fits = |kept: &&Entry<T>| kept.version == version || !version.ended && Instant::now() < kept.reusable_until;
        if let Some(kept) = slot.as_ref().filter(fits) {
            return Ok(Arc::clone(&kept.value));
        }
        // The work outlives a caller that gives up. Otherwise each new try would begin it again.
        let making = tokio::spawn(async move {
            let (value, cost) = make.await?;
            let reuse = if cost < CACHE_COST_MIN { Duration::ZERO } else { cost * CACHE_REUSE_FACTOR };
            let entry = slot.insert(Entry { value: Arc::new(value), version, reusable_until: Instant::now() + reuse });
            Ok(Arc::clone(&entry.value))
        });
        making.await.map_err(|error| Problem::unavailable(error.to_string()))?
    }

    fn slot(&self, key: String) -> Slot<T> {
        let mut slots = self.0.lock();
        let found = slots.iter().position(|(other, _)| *other == key).and_then(|at| slots.remove(at));
        let slot = found.map(|(_, slot)| slot).unwrap_or_default();
        slots.push_front((key, Arc::clone(&slot)));
        slots.truncate(CACHED_MAX);
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn abandoned_work_is_kept() {
        let (cache, version, second) =
            (Cache::default(), Version { counts: [0; 4], ended: true }, Duration::from_secs(1));
        let slow = |value| async move {
            tokio::time::sleep(second * 2).await;
            Ok((value, second))
        };
        assert!(tokio::time::timeout(second, cache.get("run".into(), version, slow(1))).await.is_err());
        assert_eq!(*cache.get("run".into(), version, slow(2)).await.unwrap(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn ended_run_gets_no_outdated_answer() {
        let cache = Cache::default();
        let get = async |count, ended| {
            let make = async move { Ok((count, Duration::from_secs(1))) };
            *cache.get("run".into(), Version { counts: [count; 4], ended }, make).await.unwrap()
        };
        assert_eq!([get(1, false).await, get(2, false).await], [1, 1]);
        tokio::time::advance(Duration::from_secs(1) * CACHE_REUSE_FACTOR).await;
        assert_eq!([get(3, false).await, get(4, true).await], [3, 4]);
    }
}
