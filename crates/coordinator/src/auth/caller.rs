//! Identity of a connection, as its certificate or the kernel tells it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use muster_identity::Holder;

use crate::auth::local_user::Stranger;

/// Caller at the other end of a connection, as far as the connection itself identifies it.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    /// Holder to whom the certificate was issued.
    pub certificate: Option<Holder>,
    /// From where.
    pub address: Option<SocketAddr>,
    /// User id of a caller on this machine, on a connection without TLS.
    pub uid: Option<u32>,
    /// Set if the caller is another user of this machine and only the coordinator's own user is served.
    pub stranger: Option<Stranger>,
    /// Set by the first request that is admitted on the connection.
    pub(crate) admitted: Arc<AtomicBool>,
}

impl Caller {
    pub(crate) fn set_admitted(&self) {
        self.admitted.store(true, Ordering::Relaxed);
    }

    pub(crate) fn was_admitted(&self) -> bool {
        self.admitted.load(Ordering::Relaxed)
    }
}
