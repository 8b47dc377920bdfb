//! Data outside the log, stored under the SHA-256 of its content: archives of finished runs, and project files on their
//! way to workers.
//!
//! | where | what |
//! |---|---|
//! | [`store`] | the blobs of this node: files, how much room they take, when they were last asked for |
//! | [`shares`] | how much of the room each tenant has filled |
//! | [`stream`] | a blob as messages: read from a file, written into one |
//! | [`copies`] | the other nodes: as many copies as a majority has, and getting what this node lacks |
//! | [`maintenance`] | copies that are missing, and what nothing refers to any more |
//! | [`service`] | the gRPC service |
//! | [`fetch`] | what workers get |
//!
//! A blob counts as stored once a majority of the voters has it on disk. Then every majority includes a node that has
//! it. Readers check every byte.

pub(crate) mod copies;
pub(crate) mod fetch;
pub(crate) mod maintenance;
pub(crate) mod service;
mod shares;
pub(crate) mod store;
mod stream;
