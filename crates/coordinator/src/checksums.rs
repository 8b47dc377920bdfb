//! Checksums of this node's state at recent entries.

use std::collections::VecDeque;

use tokio::sync::watch;

use crate::limits::CHECKSUMS_KEPT;

struct Checksum {
    index: u64,
    sum: String,
    /// Number of requests that got this checksum.
    answers: usize,
}

/// Checksums of this node's state that other nodes may request, by the index of the entry.
#[derive(Default)]
pub(crate) struct Checksums(watch::Sender<VecDeque<Checksum>>);

impl Checksums {
    /// Returns the checksum for a request.
    pub(crate) fn answer(&self, index: u64) -> Option<String> {
        let mut sum = None;
        self.0.send_modify(|kept| {
            if let Some(checksum) = kept.iter_mut().find(|checksum| checksum.index == index) {
                checksum.answers += 1;
                sum = Some(checksum.sum.clone());
            }
        });
        sum
    }

    pub(crate) fn keep(&self, index: u64, sum: String) {
        self.0.send_modify(|kept| {
            if kept.len() >= CHECKSUMS_KEPT {
                kept.pop_front();
            }
            kept.push_back(Checksum { index, sum, answers: 0 });
        });
    }

    /// Waits until so many requests have got the checksum at an entry.
    pub(crate) async fn until_answered(&self, index: u64, count: usize) {
        let is_answered = |checksum: &Checksum| checksum.index == index && checksum.answers >= count;
        // Waiting fails only without a sender, and `self` is one.
        let _ = self.0.subscribe().wait_for(|kept| kept.iter().any(is_answered)).await;
    }
}
