//! Result of listing the tests of a suite.

use std::time::Duration;

use muster_frameworks::pytest::listing::Listing;
use tokio::net::UnixStream;

/// A suite whose tests were listed.
pub(super) struct Collected {
    pub(super) listing: Listing,
    pub(super) took: Duration,
    /// Name of the worker that listed the tests, if it belongs to a cluster.
    pub(super) on: Option<String>,
    /// Connection to the process that has listed the tests here. After an offer, that process waits until it is closed.
    pub(super) connection: Option<UnixStream>,
}
