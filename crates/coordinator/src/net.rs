//! The way of a request from the port to its method: connections, routing, forwarding, limits under load.

pub(crate) mod admission;
pub(crate) mod codec;
pub(crate) mod forward;
pub mod listen;
pub(crate) mod places;
pub(crate) mod serve;
