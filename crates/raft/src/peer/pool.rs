//! Open connections to other coordinators that wait for the next request.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::watch;

use super::link::Link;

/// Connections by node and purpose.
#[derive(Debug, Default)]
pub(crate) struct Pool(pub(super) Mutex<BTreeMap<(u64, i32), Connections>>);

/// Connections to one node for one purpose.
#[derive(Debug, Default)]
pub(super) struct Connections {
    pub(super) idle: Vec<Link>,
    /// Time at which the latest connection that is not open yet was dialled.
    pub(super) dialled: Option<Instant>,
    /// Reason why the last connection failed. Changes with every attempt.
    pub(super) told: watch::Sender<Option<Arc<io::Error>>>,
}
