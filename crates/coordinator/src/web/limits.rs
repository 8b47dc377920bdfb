//! Limits of the HTTP API.

use std::time::Duration;

/// Number of items on a page, unless the request has a `limit`.
pub(super) const PAGE_ITEMS: usize = 100;
/// Maximum `limit`.
pub(super) const PAGE_ITEMS_MAX: usize = 1_000;
/// Maximum size of one range of an output.
pub(super) const OUTPUT_BYTES_MAX: usize = 1 << 20;
/// Maximum wait for the leader's confirmation. The answer is then marked as stale.
pub(super) const FRESH_WAIT_MAX: Duration = Duration::from_millis(700);
/// Maximum wait for the answer of another node.
pub(super) const NODE_WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum time until an answer begins.
pub(super) const ANSWER_WAIT_MAX: Duration = Duration::from_secs(25);
/// Maximum number of event streams. It leaves HTTP/1.1 connections for `/metrics` and `/livez`.
pub(super) const STREAMS_MAX: usize = crate::limits::HTTP1_CONNECTIONS_MAX / 2;
/// Maximum life of an event stream. The reader's access is checked again when it reconnects.
pub(super) const STREAM_LIFE_MAX: Duration = Duration::from_secs(60);
/// Time between two looks of a stream at its run.
pub(super) const STREAM_POLL: Duration = Duration::from_millis(200);
/// Time after which a browser resumes a stream.
pub(super) const STREAM_RETRY: Duration = Duration::from_secs(1);
/// Maximum number of results that a stream checks at once.
pub(super) const STREAM_SCAN_MAX: usize = 50_000;
/// Maximum number of threads that read whole runs at one time.
pub(super) const SCANS_MAX: usize = 3;
/// Maximum number of kept answers of each kind.
pub(super) const CACHED_MAX: usize = 8;
/// A kept answer about a live run is reused for this many times the time that it took.
pub(super) const CACHE_REUSE_FACTOR: u32 = 200;
/// Answers that take less time than this are never reused after their run has changed.
pub(super) const CACHE_COST_MIN: Duration = Duration::from_millis(5);
/// Maximum time for the search through earlier runs.
pub(super) const HISTORY_SEARCH_MAX: Duration = Duration::from_secs(2);
/// Maximum number of kinds of waiting tasks in one answer.
pub(super) const QUEUE_KINDS_MAX: usize = 200;
/// Life of a browser's session.
pub(super) const SESSION_LIFE: Duration = Duration::from_hours(12);
/// Life of a one-time link.
pub(super) const TICKET_LIFE: Duration = Duration::from_secs(300);
/// Maximum number of unused one-time links. A new one displaces the oldest.
pub(super) const TICKETS_MAX: usize = 1_024;
/// Time after the end of a run in which a request waits for the joined end of pytest.
pub(super) const JOIN_WAIT_MAX: Duration = Duration::from_secs(10);
/// Maximum number of workers that one request asks at one time.
pub(super) const ENDS_AT_ONCE_MAX: usize = 32;
