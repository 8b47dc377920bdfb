//! The way of a request from the port to its method: connections, routing, forwarding, limits under load.

pub(crate) mod admission;
pub(crate) mod channels;
pub(crate) mod codec;
pub(crate) mod forward;
pub(crate) mod http;
pub mod listen;
pub(crate) mod places;
mod retryable;
pub(crate) mod router;
pub(crate) mod serve;

pub(crate) use retryable::retryable;
