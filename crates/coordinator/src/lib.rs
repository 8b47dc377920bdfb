//! The coordinator: it connects clients and workers with the replicated log.
//!
//! | module | job |
//! |---|---|
//! | [`net`] | the port, routing of requests, forwarding to the leader, limits under load |
//! | [`auth`] | identity and permissions of callers, audit trail |
//! | [`api`] | the table of methods, and one file for each |
//! | [`leader`] | the main loop: log entries, streams of workers, notes for watchers |
//! | [`query`] | answers to questions, from the state and the archives |
//! | [`watch`], [`output`] | streams of results and of test output to clients |
//! | [`archive`] | files of finished runs |
//! | [`blobs`] | data outside the log, on a majority of the nodes |
//! | [`backups`] | backups for clients, and by schedule |
//! | [`secrets`] | encryption of the environment of runs |
//! | [`comparison`] | the check that all nodes have the same state |
//! | [`pages`] | `/metrics`, `/livez`, `/readyz` |
//! | [`web`] | the HTTP API and the web page |
//!
//! By design, this crate holds no state that a new leader would miss. State here can be lost; lasting state is in the
//! log. `muster_core` does the scheduling, and consensus is behind [`Consensus`].

mod api;
pub mod archive;
mod auth;
mod backups;
mod blobs;
mod checksums;
mod clock;
mod comparison;
mod config;
mod consensus;
mod coordinator;
mod gauges;
mod leader;
pub mod limits;
mod net;
mod output;
mod pages;
pub mod query;
mod roster;
mod secrets;
mod shared;
mod sites;
mod watch;
mod web;

pub use archive::{ArchiveReader, ArchivedRun, DirArchive, NoArchive};
pub use auth::audit::{Audit, AuditRow, audit_rows};
pub use auth::caller::Caller;
pub use auth::guard::Guard;
pub use blobs::maintenance::collect_offline;
pub use clock::{Clock, SystemClock};
pub use config::{Config, LocalRecovery};
pub use consensus::{ClusterChange, Consensus, ConsensusStatus, Leadership, ProposeError};
pub use coordinator::{Coordinator, StartError, start};
pub use gauges::{HostGauges, ProcessGauges};
pub use leader::host_restart::RecoverError;
pub use net::channels::Channels;
pub use net::listen;
pub use net::serve::ServeError;
pub use web::local as local_pages;

/// Generated stubs of package `muster.v1`. The messages are those of `muster_proto::v1`.
#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated from the documented .proto files")]
mod stubs {
    include!(concat!(env!("OUT_DIR"), "/muster.v1.rs"));
}
