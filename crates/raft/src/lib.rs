//! Consensus and durable storage of the replicated state. Only this crate uses the Raft library directly.
//!
//! Other crates use [`start`], which returns a [`RaftHandle`], and [`offline::read_state`], which reads the data
//! directory of a stopped node. A command passes through these files:
//!
//! [`handle`] (propose) -> Raft library -> `log_store` -> `wal` (append, fsync) -> commit -> `state_machine`
//! (apply, under the lock that [`RaftHandle::read`] takes) -> `handle` (reply).
//!
//! Everything relies on the order *persist, then apply, then reply*. The Raft library counts this node only when the
//! completion of an append in `wal` reports that the bytes are on disk. It applies only committed entries, and the
//! reply is sent after applying.
//!
//! One voter and several voters differ only in the membership. The communication between nodes is in `peer`. Two things
//! are deliberately absent: retries of a failed write or fsync (the node stops, see [`RaftHandle::failed`]), and any
//! second way to change the state.

pub mod alone;
mod blocking;
mod close_log;
mod cluster;
mod codec;
mod compaction;
mod completion;
mod damaged;
pub mod disk;
pub mod error;
mod failure;
pub mod fsync_times;
mod handle;
mod held_back;
mod identity;
mod layout;
mod lease;
pub mod limits;
mod log_store;
mod machine;
pub mod mem_disk;
mod membership;
pub mod offline;
mod pace;
mod peer;
mod reads;
mod runtime;
mod seed;
mod snapshot_file;
mod snapshot_store;
mod start;
mod state_machine;
mod type_config;
mod unflushed;
mod vote_file;
mod vote_guard_file;
mod wal;
mod wal_scan;

#[cfg(test)]
mod tests;
mod wal_pointers;

pub use cluster::{ChangeError, Member};
pub use damaged::DamagedFiles;
pub use disk::{Disk, DiskEntry, DiskFile, RealDisk, write_atomically};
pub use error::{ProposeError, ReadError, StartError};
pub use failure::StorageFailure;
pub use fsync_times::fsync_p99;
pub use handle::{Leadership, NodeAddress, RaftHandle, RaftStatus};
pub use mem_disk::MemDisk;
pub use peer::bootstrap::{Formation, PeerAddress};
pub use peer::{Dial, Dialled, PEER_MAGIC, PeerStream};
pub use reads::ReadError as FreshnessError;
pub use seed::seed;
pub use start::{RaftOptions, Timing, start, start_member};
pub use state_machine::Marked;
