//! The data that all handlers share.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use muster_report::causes::Causes;
use muster_report::timeline::Timeline;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::cache::Cache;
use super::limits::{SCANS_MAX, STREAMS_MAX};
use super::problem::Problem;
use crate::net::places::Places;
use crate::query::QueryError;
use crate::shared::Shared;

/// An unused one-time link.
pub(super) struct Ticket {
    pub(super) hash: String,
    pub(super) session: String,
    pub(super) until: Instant,
}

/// State of the HTTP API on one node. All of it may be lost.
pub(super) struct App {
    pub(super) shared: Arc<Shared>,
    /// False if no coordinator runs, and the state was read from disk.
    pub(super) hosted: bool,
    pub(super) causes: Cache<Causes>,
    pub(super) timelines: Cache<Timeline>,
    /// Sort key and index of the tasks that match a filter.
    pub(super) selections: Cache<Vec<(u64, u32)>>,
    pub(super) streams: Arc<Places>,
    pub(super) tickets: Mutex<VecDeque<Ticket>>,
    scans: Arc<Semaphore>,
}

impl App {
    pub(super) fn new(shared: Arc<Shared>, hosted: bool) -> Self {
        Self {
            shared,
            hosted,
            causes: Cache::default(),
            timelines: Cache::default(),
            selections: Cache::default(),
            streams: Places::new(STREAMS_MAX),
            tickets: Mutex::default(),
            scans: Arc::new(Semaphore::new(SCANS_MAX)),
        }
    }

    /// Does long work on a thread that may block. Also returns the processor time that it took.
    pub(super) async fn scan<T: Send + 'static>(
        self: Arc<Self>,
        work: impl FnOnce(&Shared) -> Result<T, QueryError> + Send + 'static,
    ) -> Result<(T, Duration), Problem> {
        let (shared, permit) = (Arc::clone(&self.shared), Arc::clone(&self.scans).acquire_owned().await);
        let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        let done = tokio::task::spawn_blocking(move || {
            let (_permit, before) = (permit, used());
            work(&shared).map(|value| (value, used().saturating_sub(before)))
        });
        Ok(done.await.map_err(|error| Problem::unavailable(error.to_string()))??)
    }
}
