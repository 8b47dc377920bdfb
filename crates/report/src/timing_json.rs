//! JSON for the time limits after which a worker is given up.

use muster_core::leader::Timing;
use muster_proto::v1::StatusReply;
use serde::Serialize;
use utoipa::ToSchema;

/// Time limits after which a worker is given up.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Timing)]
pub(super) struct TimingJson {
    heartbeat_ms: u64,
    /// Silence after which a worker loses its leases.
    silence_ms: u64,
    /// Time without a stream after which a worker without leases is given up.
    reconnect_grace_ms: u64,
}

impl TimingJson {
    /// Returns `None` if no process hosts the data or the node runs an earlier version.
    pub(super) fn new(status: &StatusReply) -> Option<Self> {
        let StatusReply { heartbeat_ms, lease_ttl_ms, reconnect_grace_ms, .. } = *status;
        let timing = Timing { heartbeat_ms, lease_ttl_ms, reconnect_grace_ms };
        (lease_ttl_ms > 0).then(|| Self { heartbeat_ms, silence_ms: timing.expiry_ms(), reconnect_grace_ms })
    }
}
