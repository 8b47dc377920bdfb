//! The client of a coordinator: submits, watches and reads runs. For the command line and other programs.
//!
//! [`Client`] is a thin, typed wrapper over the generated stub. Operations that need more than one call have their own
//! modules: [`submit`] (a run in chunks), [`watch`] (results with resume), [`output`] (bytes of an attempt's output).
//! Everything that can outlive one connection takes a [`Connector`] from the caller. With it, a command can host a
//! coordinator again when the previous one has exited.

mod access;
mod adding;
pub mod backoff;
mod backups;
mod blobs;
mod breaker;
mod client;
mod connect;
mod connector;
pub mod error;
pub mod limits;
pub mod output;
mod restarts;
mod seen;
pub mod submit;
mod submit_link;
pub mod watch;

pub use access::Access;
pub use backoff::{Backoff, RetryPolicy};
pub use backups::BackupReader;
pub use breaker::{Breaker, Circuit};
pub use client::Client;
pub use connect::{channel_tcp, connect_unix};
pub use connector::Connector;
pub use error::{ClientError, SubmitError};
pub use output::OutputReader;
pub use submit::{Growing, Submitted, submit_run, submit_run_with};
pub use watch::{Watch, watch_run};

/// The generated stubs of package `muster.v1`. The messages are those of `muster_proto::v1`.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated from the documented .proto files")]
mod stubs {
    include!(concat!(env!("OUT_DIR"), "/muster.v1.rs"));
}
