//! All events that can happen in the simulated world.

use muster_core::agent::Input;
use muster_core::{Refusal, Reply};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AttemptReport, RunSummary, coordinator_message, worker_message};

/// Request of a client to the leader.
#[derive(Clone, Debug)]
pub(crate) enum Question {
    /// Requests that a command is put into the log.
    Command(Box<Kind>),
    /// Requests the summary of a run.
    Summary(String),
}

/// Answer of the leader to a client.
#[derive(Clone, Debug)]
pub(crate) enum Answer {
    Command(Result<Reply, Refusal>),
    /// The leader is overloaded and did nothing. The client may repeat the call after `wait_ms`.
    Refused {
        wait_ms: u64,
    },
    Summary(Option<Box<RunSummary>>),
}

/// A client's call. `client` is `None` for intentionally invalid calls, which need no answer.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) client: Option<usize>,
    pub(crate) ticket: u64,
    pub(crate) question: Question,
}

/// Report on behalf of a worker whose process exited, sent once nothing of its session runs any more.
#[derive(Clone, Debug)]
pub(crate) struct Farewell {
    pub(crate) worker: usize,
    pub(crate) session: u64,
    /// Reports that the worker's keeper had recorded.
    pub(crate) reports: Vec<AttemptReport>,
    /// True if the worker shut down normally.
    pub(crate) left: bool,
    /// Number of further tries while no leader can be reached.
    pub(crate) tries: u32,
}

/// An event of the world. `life` and `keeper` name the process for which the event is meant. Later processes ignore it.
#[derive(Debug)]
pub(crate) enum Event {
    /// A client begins, repeats a call, or checks its run again.
    ClientWakes { client: usize, turn: u64 },
    /// A client cancels its run.
    CancelDue { client: usize, number: usize },
    /// A call reaches the current leader.
    CallArrives(Box<Call>),
    /// An answer reaches its client.
    AnswerArrives { client: usize, ticket: u64, answer: Box<Answer> },

    /// An entry is durable on a majority.
    Committed { term: u64, proposal: u64 },
    /// The leader does its periodic checks.
    LeaderTick { term: u64 },
    /// A new leader is elected.
    Elected,
    /// A paused leader continues.
    LeaderWakes { term: u64 },
    /// A deposed leader continues and sends commands based on its old state.
    DeposedWakes { believed: Vec<Kind>, conns: Vec<u64> },
    /// The adversary sends a command to the leader.
    Injected(Box<Kind>),
    /// The archive of a run is written.
    Archived { run_id: String },

    /// A message of a worker arrives.
    ToLeader { conn: u64, said: Box<worker_message::Kind> },
    /// A message for a worker arrives.
    ToWorker { conn: u64, said: Box<coordinator_message::Kind> },
    /// The leader notices that a stream has ended.
    LeaderSeesEnd { conn: u64 },
    /// The worker notices that its stream has ended.
    WorkerSeesEnd { conn: u64 },
    /// A try to report that nothing of a session runs any more.
    Farewell(Box<Farewell>),

    /// A worker's process starts.
    ProcessStarts { worker: usize, life: u64 },
    /// A worker tries to connect to the leader.
    Dial { worker: usize, life: u64 },
    /// A stream is open.
    Connected { worker: usize, life: u64, conn: u64 },
    /// The time for the agent's next action has come.
    AgentTick { worker: usize, life: u64, at_ms: u64 },
    /// A keeper sends a message to its worker.
    KeeperSays { worker: usize, keeper: u64, input: Box<Input> },
    /// An attempt ends by itself.
    TaskEnds { worker: usize, keeper: u64, token: u64 },
    /// An attempt that was asked to stop has exited.
    TaskDies { worker: usize, keeper: u64, token: u64 },
    /// The leases that a keeper knows of may have run out.
    Fence { worker: usize, keeper: u64 },
    /// A keeper has killed all attempts and exited.
    KeeperGone { worker: usize, keeper: u64 },
    /// A session has ended and its attempts were killed. The same process begins a new session.
    Reborn { worker: usize, life: u64 },
    /// A worker's process is paused from now on.
    WorkerSleeps { worker: usize, life: u64 },
    /// A paused worker process continues.
    WorkerWakes { worker: usize, life: u64 },
    /// A paused host continues.
    HostWakes { worker: usize },

    /// A fault strikes.
    Strike { number: usize },
    /// A drained session may get leases again.
    Undrain { session: u64 },
    /// A user trusts the worker with this name again.
    Release { worker: String },
    /// The time for faults is over.
    FaultsEnd,
    /// Faults that do not heal by themselves are repaired.
    Mend,
}
