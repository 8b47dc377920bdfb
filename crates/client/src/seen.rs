//! Tracks the log position that a client has seen. A node that serves a stale read first waits until it has reached
//! this position. So a client always sees its own changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use muster_proto::{APPLIED, READ, READ_STALE};
use tonic::Request;
use tonic::metadata::{MetadataMap, MetadataValue};

/// The highest index of a log entry that any answer may include. Clones share the value.
#[derive(Clone, Debug, Default)]
pub(crate) struct SeenIndex(Arc<AtomicU64>);

impl SeenIndex {
    fn note(&self, index: u64) {
        self.0.fetch_max(index, Ordering::Relaxed);
    }
}

/// Read mode of a client: linearizable or stale. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reading {
    pub(crate) seen: SeenIndex,
    /// Lowest log index that a stale answer was complete up to. `None` for linearizable reads.
    stale: Option<Arc<AtomicU64>>,
}

impl Reading {
    /// Creates settings for linearizable reads.
    pub(crate) fn new(seen: SeenIndex) -> Self {
        Self { seen, stale: None }
    }

    /// Returns settings for stale reads, which accept the state of any node.
    pub(crate) fn stale(&self) -> Self {
        Self { seen: self.seen.clone(), stale: Some(Arc::new(AtomicU64::new(u64::MAX))) }
    }

    /// Returns the index of the last entry that all stale answers so far include; `None` if no answer was stale.
    pub(crate) fn stale_as_of(&self) -> Option<u64> {
        let lowest = self.stale.as_ref()?.load(Ordering::Relaxed);
        (lowest < u64::MAX).then_some(lowest)
    }

    /// Creates a request that only reads.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if self.stale.is_some() {
            let seen = self.seen.0.load(Ordering::Relaxed);
            request.metadata_mut().insert(READ, MetadataValue::from_static(READ_STALE));
            request.metadata_mut().insert(APPLIED, MetadataValue::from(seen));
        }
        request
    }

    /// Updates the indexes from the metadata of an answer.
    pub(crate) fn answered(&self, beside: &MetadataMap) {
        let index = beside.get(APPLIED).and_then(|index| index.to_str().ok()?.parse::<u64>().ok());
        let Some(index) = index else { return };
        self.seen.note(index);
        if let Some(lowest) = self.stale.as_ref().filter(|_| beside.get(READ).is_some_and(|how| how == READ_STALE)) {
            lowest.fetch_min(index, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(index: u64, stale: bool) -> MetadataMap {
        let mut beside = MetadataMap::new();
        beside.insert(APPLIED, MetadataValue::from(index));
        if stale {
            beside.insert(READ, MetadataValue::from_static(READ_STALE));
        }
        beside
    }

    #[test]
    fn stale_read_sends_highest_index() {
        let reading = Reading::new(SeenIndex::default());
        reading.answered(&answer(7, false));
        let other = Reading::new(reading.seen.clone());
        other.answered(&answer(5, false));
        assert!(other.request(()).metadata().is_empty(), "a fresh read needs nothing of that");
        let request = other.stale().request(());
        let said = |key| request.metadata().get(key).map(|value| value.to_str().expect("text").to_owned());
        assert_eq!((said(READ).as_deref(), said(APPLIED).as_deref()), (Some(READ_STALE), Some("7")));
    }

    #[test]
    fn stale_as_of_is_oldest_stale_answer() {
        let reading = Reading::default().stale();
        reading.answered(&answer(3, false));
        assert_eq!(reading.stale_as_of(), None);
        reading.answered(&answer(9, true));
        reading.clone().answered(&answer(8, true));
        assert_eq!(reading.stale_as_of(), Some(8));
        assert_eq!(Reading::default().stale_as_of(), None);
    }
}
