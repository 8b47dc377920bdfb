//! Tracks the tests that are in flight in a process. A harness does not report when a test begins. But it begins tests
//! in a known order, and the next one as soon as one has ended.

use std::collections::{BTreeMap, VecDeque};
use std::time::Instant;

/// The time when a test began, and how much its process had printed by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Since {
    pub(super) at: Instant,
    pub(super) printed_bytes: u64,
}

/// The tests of a process that have not ended.
#[derive(Debug)]
pub(super) struct Flight {
    /// Maximum number of tests that run at once.
    threads: usize,
    began: Since,
    /// Tests that have not begun, in the order in which they will begin.
    coming: VecDeque<String>,
    running: BTreeMap<String, Since>,
}

impl Flight {
    /// `names` must be in the order in which the harness begins the tests.
    pub(super) fn new(names: impl Iterator<Item = String>, threads: usize, began: Since) -> Self {
        Self { threads: threads.max(1), began, coming: names.collect(), running: BTreeMap::new() }
    }

    /// Returns true if several tests can run at once.
    pub(super) fn is_parallel(&self) -> bool {
        self.threads > 1
    }

    /// Returns the next test that begins now, if a thread is free for it.
    pub(super) fn begin(&mut self, now: Since) -> Option<String> {
        if self.running.len() >= self.threads {
            return None;
        }
        let next = self.coming.pop_front()?;
        self.running.insert(next.clone(), now);
        Some(next)
    }

    /// Removes a test that has ended, and returns when it began.
    pub(super) fn end(&mut self, name: &str) -> Since {
        self.running.remove(name).unwrap_or_else(|| {
            // The harness used a different order.
            self.coming.retain(|coming| coming != name);
            self.began
        })
    }

    /// Returns the names of the running tests.
    pub(super) fn running(&self) -> impl Iterator<Item = &String> {
        self.running.keys()
    }

    /// Returns the names of the tests that have not begun, the next one first.
    pub(super) fn coming(&self) -> impl Iterator<Item = &String> {
        self.coming.iter()
    }

    /// Returns the number of bytes that were printed before any of the running tests began.
    pub(super) fn printed_before(&self) -> Option<u64> {
        self.running.values().map(|since| since.printed_bytes).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn since(printed_bytes: u64) -> Since {
        Since { at: Instant::now(), printed_bytes }
    }

    fn flight(threads: usize) -> Flight {
        Flight::new(["a", "b", "c", "d"].map(str::to_owned).into_iter(), threads, since(0))
    }

    fn begun(flight: &mut Flight, printed_bytes: u64) -> Vec<String> {
        std::iter::from_fn(|| flight.begin(since(printed_bytes))).collect()
    }

    #[test]
    fn the_next_test_begins_when_one_ends() {
        let mut flight = flight(2);
        assert_eq!(begun(&mut flight, 1), ["a", "b"]);
        assert_eq!(flight.end("b").printed_bytes, 1);
        assert_eq!(begun(&mut flight, 7), ["c"]);
        assert_eq!(
            (flight.running().cloned().collect::<Vec<_>>(), flight.printed_before()),
            (vec!["a".into(), "c".into()], Some(1))
        );
    }

    #[test]
    fn test_ending_out_of_order_has_begun() {
        let mut flight = flight(1);
        assert_eq!(begun(&mut flight, 1), ["a"]);
        assert_eq!(flight.end("c").printed_bytes, 0);
        flight.end("a");
        assert_eq!(begun(&mut flight, 2), ["b"]);
        flight.end("b");
        assert_eq!(begun(&mut flight, 3), ["d"]);
    }
}
