//! A queue for work of which only a few can run at once. One tenant cannot take all turns.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::PLACES_OF_ONE_PERCENT;

/// Turns, given in the order of arrival.
pub(crate) struct Turns {
    all: Arc<Semaphore>,
    share: usize,
    of: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// One turn, held until it is dropped.
pub(crate) struct Turn {
    _permits: (Option<OwnedSemaphorePermit>, OwnedSemaphorePermit),
}

impl Turns {
    pub(crate) fn new(most: usize) -> Self {
        Self { all: Arc::new(Semaphore::new(most)), share: most * PLACES_OF_ONE_PERCENT / 100, of: Mutex::default() }
    }

    /// Waits for a turn. Callers without a name have no individual limit.
    pub(crate) async fn wait(&self, who: Option<&str>) -> Turn {
        let acquire = async |of: Arc<Semaphore>| of.acquire_owned().await.expect("it is never closed");
        let own = match who {
            Some(who) => Some(acquire(self.share_of(who)).await),
            None => None,
        };
        Turn { _permits: (own, acquire(Arc::clone(&self.all)).await) }
    }

    fn share_of(&self, who: &str) -> Arc<Semaphore> {
        let mut of = self.of.lock();
        of.get(who).and_then(Weak::upgrade).unwrap_or_else(|| {
            of.retain(|_, share| share.strong_count() > 0);
            let share = Arc::new(Semaphore::new(self.share));
            of.insert(who.to_owned(), Arc::downgrade(&share));
            share
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn long_queue_of_one_holds_up_nobody_else() {
        let turns = Turns::new(4);
        let held: Vec<_> = std::iter::from_fn(|| turns.wait(Some("greedy")).now_or_never()).collect();
        let mut waiting = turns.wait(Some("greedy")).boxed();
        assert!(held.len() == 3 && (&mut waiting).now_or_never().is_none());
        assert!(turns.wait(Some("other")).now_or_never().is_some());
        drop(held);
        assert!(waiting.now_or_never().is_some());
    }
}
