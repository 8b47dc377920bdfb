//! The way of a request from the port to its method: connections, routing, forwarding, limits under load.

pub(crate) mod admission;
mod budget;
pub(crate) mod channels;
pub(crate) mod codec;
pub(crate) mod forward;
pub(crate) mod http;
pub mod listen;
pub(crate) mod places;
mod retryable;
pub(crate) mod router;
pub(crate) mod serve;
pub(crate) mod turns;

pub(crate) use retryable::retryable;
