//! Data formats of muster on the wire, in the log and on disk: ids, commands, API messages, format versions.
//!
//! This crate holds only data. The messages are generated from `proto/muster/v1/*.proto`, which also documents their
//! meaning. The code here is limited to small conversions that every other crate needs. Nothing here reads a clock, a
//! file or a socket.

pub mod blob;
pub mod changes;
pub mod encrypted;
pub mod ids;
pub mod layout;
pub mod limits;
pub mod outcome;
pub mod raw_profiles;
pub mod resource;
pub mod run_size;
pub mod session_end;
pub mod version;
pub mod workspace;

/// Generated messages of package `muster.v1`. The `.proto` files document them.
#[allow(missing_docs, clippy::all, reason = "generated from the documented .proto files")]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/muster.v1.rs"));
}

/// Property of a test that did not fail: the offset from which its output is printed. Reports leave it out.
pub const SHOWN_FROM: &str = "muster.shown_from";
/// Phase of a test that has ended before its own code began.
pub const SETUP_PHASE: &str = "setup";

/// Metadata key of a refusal: the milliseconds after which the caller should retry. The name comes from gRPC.
pub const RETRY_PUSHBACK: &str = "grpc-retry-pushback-ms";
/// Metadata key of a refusal that may not occur on another node, or on the same node a moment later.
pub const RETRY_ELSEWHERE: &str = "muster-not-leader";
/// Metadata key of a read and of its answer that says how fresh the data is: [`READ_STALE`], or linearizable if the key
/// is missing.
pub const READ: &str = "muster-read";
/// Value of [`READ`] for a stale read: the node answers from the entries that it has applied. These include everything
/// that the caller has seen, as given by [`APPLIED`].
pub const READ_STALE: &str = "stale";
/// Metadata key of every answer: the index of the last log entry that the answer can reflect. A stale answer reflects
/// all entries up to it. In a stale read, it is the highest index that the caller has seen.
pub const APPLIED: &str = "muster-applied";

pub use bytes::Bytes;
pub use prost::Message;
