//! The worker: executes leased attempts, and makes sure that none of their processes outlives the lease.
//!
//! There are two processes. The *worker* ([`run`], a task inside any host process) talks to the coordinator and makes
//! reports. Its decisions are in [`muster_core::agent`], without IO. The *keeper* ([`keeper_main`], a small separate
//! process) is the parent of every started process. It outlives the worker only until it has killed all of them.
//! Attempts that had ended by then are in the spool, where a successor finds them ([`recover_spool`]).
//!
//! A process can empty its environment and leave both its process group *and* its session. It is found while its keeper
//! lives. After that, it is found only if the kernel allowed the keeper a control group.

mod error;
mod frames;
mod keeper;
pub mod limits;
mod main_loop;
mod metrics;
mod recovery;
mod report;
mod restart;
mod session;
mod spool;
mod system;
mod workspace;

use std::ffi::OsString;

use muster_proto::layout::DataDir;
use muster_proto::v1::{CompileAhead, KeyValue, Prepare, Resource, RunnersEnded};
use tokio::sync::oneshot;
use tonic::metadata::{Ascii, MetadataValue};

pub use error::WorkerError;
pub use keeper::keeper_main;
pub use main_loop::run;
pub use recovery::farewell::{Messenger, deliver};
pub use recovery::local_spool::recover_neighbour;
pub use recovery::spool_reader::{RecoverError, SpoolRecovery, discard_spool, recover_spool};
pub use restart::RestartSender;
pub use spool::SpoolError;
pub use system::cgroup::cgroup_of;
pub use system::gpus::Gpus;
pub use system::process_identity::{Liveness, identity_of, is_of_another_boot, own_identity, process_is_alive};
pub use system::resources::{Detected, detect};

/// Configuration of a worker.
#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// Name of the worker, unique among the coordinator's workers.
    pub name: String,
    /// Authorization that the worker sends to coordinators, if the connection does not identify it.
    pub bearer: Option<MetadataValue<Ascii>>,
    /// Maximum number of attempts at once.
    pub slots: u32,
    /// Number of leases that the worker may hold in addition to its slots.
    pub queue: u32,
    /// Labels that tasks can ask for; see [`detect`].
    pub labels: Vec<KeyValue>,
    /// Resources that attempts hold while they are leased.
    pub resources: Vec<Resource>,
    /// GPUs for attempts that hold some of the resource `gpu`. The amount of `gpu` equals their number.
    pub gpus: Gpus,
    /// Directory for outputs, metrics and spools.
    pub data: DataDir,
    /// True if only this worker uses the data directory, and no coordinator does. The worker then settles the leftovers
    /// of its earlier sessions itself, and limits the data that it keeps.
    pub own_data: bool,
    /// Program and first arguments of a keeper, such as `[current_exe, "keeper"]`.
    pub keeper_command: Vec<OsString>,
    /// Program and first arguments of muster's own runner, such as `[current_exe, "runner"]`.
    pub runner_command: Vec<OsString>,
    /// Program and first arguments of the messenger, which informs coordinators if the worker is killed ([`deliver`]);
    /// empty if none is needed.
    pub messenger_command: Vec<OsString>,
    /// Maximum size of workspace files that are kept for later workspaces.
    pub cache_bytes: u64,
    /// Channel for orders to restart; `None` if the process cannot restart itself.
    pub restarts: Option<RestartSender>,
    /// Returns true if tasks may be able to read the files of a coordinator. Called for each connection.
    pub shares_user: fn() -> bool,
    /// Decrypts the environment of a run, if its client has encrypted it.
    pub reveal: fn(&mut Vec<muster_proto::v1::EnvVar>),
}

/// Requests to a worker from the process that contains it.
#[derive(Debug)]
pub enum Control {
    /// Load the runner of a run that will be opened soon. The worker fills in `{plugin}` in its arguments.
    Prepare {
        /// See there.
        prepare: Box<Prepare>,
        /// Notified when the loaded process has exited, whether too early or as requested. Dropped when that can no
        /// longer be known.
        ended: oneshot::Sender<RunnersEnded>,
    },
    /// Compile the doc tests of a run that will be opened soon.
    CompileAhead(Box<CompileAhead>),
    /// Accept no new leases, return those that have not started, let running attempts end, and then return.
    Retire,
    /// Answer at once, to show that the main loop runs.
    Ping(oneshot::Sender<()>),
    /// End the runners of a run in order. The sender of a prepared run is notified through its `ended`.
    EndRunners {
        /// The run.
        run_id: String,
    },
}

#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated from worker.proto")]
mod rpc {
    include!(concat!(env!("OUT_DIR"), "/client/muster.v1.rs"));
}
