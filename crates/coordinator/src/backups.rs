//! Backups of a working cluster. `muster_backup` has the format and the stores.
//!
//! | where | what |
//! |---|---|
//! | [`source`] | this node's state at one entry, written as a backup |
//! | [`export`] | a backup as a stream, for `muster backup create` |
//! | [`take`] | a scheduled backup into this node's store |
//! | [`schedule`] | the leader's part: when, and on which node |
//! | [`service`] | the gRPC service |
//!
//! The store is a setting of each node. No caller can name a path or a server for a node.

mod export;
pub(crate) mod schedule;
pub(crate) mod service;
mod source;
mod take;
