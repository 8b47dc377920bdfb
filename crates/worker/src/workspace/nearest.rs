//! Orders the coordinators by their distance from this worker.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, timeout_at};

use crate::limits::{NEAREST_ROUND_TRIPS_MAX, NEAREST_WAIT_MS_MAX};

/// Returns the numbers below `count`, nearest first. `ping` makes one round trip, and returns true if it succeeded.
/// Coordinators that fail or are much slower than the nearest come last.
pub(super) async fn nearest_first<F: Future<Output = bool>>(count: usize, ping: impl Fn(usize) -> F) -> Vec<usize> {
    let mut round_trips = vec![Duration::MAX; count];
    let mut pings: FuturesUnordered<_> = (0..count).map(|node| measure(node, &ping)).collect();
    let mut until = Instant::now() + Duration::from_millis(NEAREST_WAIT_MS_MAX);
    while count > 1
        && let Ok(Some(measured)) = timeout_at(until, pings.next()).await
    {
        let Some((node, round_trip)) = measured else { continue };
        round_trips[node] = round_trip;
        until = until.min(Instant::now() + round_trip * NEAREST_ROUND_TRIPS_MAX);
    }
    let mut order: Vec<_> = (0..count).collect();
    order.sort_by_key(|node| round_trips[*node]);
    order
}

async fn measure<F: Future<Output = bool>>(node: usize, ping: &impl Fn(usize) -> F) -> Option<(usize, Duration)> {
    // The first call may have to connect, so only the second one shows the distance.
    if !ping(node).await {
        return None;
    }
    let begun = Instant::now();
    ping(node).await.then(|| (node, begun.elapsed()))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    async fn answer_after(ms: u64) -> bool {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        ms > 0
    }

    #[tokio::test(start_paused = true)]
    async fn hung_and_dead_nodes_come_last() {
        let begun = Instant::now();
        assert_eq!(nearest_first(4, |node| answer_after([1_000_000, 0, 8, 5][node])).await, [3, 2, 0, 1]);
        assert_eq!(begun.elapsed(), Duration::from_millis(30));
    }

    #[tokio::test(start_paused = true)]
    async fn open_connection_is_no_advantage() {
        let connecting = Cell::new(3 * 30);
        let ping = |node| answer_after(if node == 0 { 40 } else { 30 + connecting.take() });
        assert_eq!(nearest_first(2, ping).await, [1, 0]);
    }
}
