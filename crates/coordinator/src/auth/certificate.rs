//! Warns in the log before the node's own certificate expires. A node with an expired certificate can no longer take
//! part in the cluster.

use std::sync::Arc;
use std::time::Duration;

use crate::limits::{CERTIFICATE_LOOKED_AT_MS, CERTIFICATE_WARNING_DAYS};
use crate::shared::Shared;

/// Returns how long the certificate is still valid, in seconds; `None` without a certificate.
pub(crate) fn left_s(shared: &Shared) -> Option<u64> {
    shared.config.tls.as_ref()?.left().map(|left| left.as_secs())
}

/// Checks the certificate until the coordinator ends.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut looks = tokio::time::interval(Duration::from_millis(CERTIFICATE_LOOKED_AT_MS));
    let looked = async {
        loop {
            looks.tick().await;
            let days = left_s(&shared).map(|left| left / (24 * 3_600));
            if let Some(days) = days.filter(|days| *days < CERTIFICATE_WARNING_DAYS) {
                tracing::warn!(
                    "the certificate of {} expires in {days} days: create a new one with muster certs issue",
                    shared.node
                );
            }
        }
    };
    tokio::select! {
        _ = shared.ended() => {}
        () = looked => {}
    }
}
