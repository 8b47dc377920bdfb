//! Results of applying an entry: replies for the proposer, effects for the leader. Data only.

use muster_proto::v1::{CircuitState, TaskRef};

/// Result of one applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// One reply for each command of the entry, in order.
    pub replies: Vec<Result<Reply, Refusal>>,
    /// Actions that the leader must take now; followers drop them.
    pub effects: Vec<Effect>,
}

/// Reply to a command that took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The command took effect, without further data.
    Done,
    /// `open_run`.
    RunOpened {
        /// True if the same run existed before.
        existed: bool,
        /// Number of tasks in the run.
        tasks: u32,
        /// Number of the first chunk of tasks that is still missing.
        next_seq: u32,
        /// True if no more tasks can be added.
        sealed: bool,
    },
    /// Reply to `add_tasks`.
    TasksAdded {
        /// Number of tasks that the run holds now.
        tasks: u32,
    },
    /// Reply to `cancel_run`.
    RunCancelled {
        /// True if the run had ended before, so that nothing changed.
        already_ended: bool,
    },
    /// Reply to `register_worker`.
    WorkerRegistered {
        /// Replicated number of the session, never reused.
        session: u64,
        /// True if the same session existed before (a reconnect).
        existed: bool,
    },
    /// Reply to `grant_leases`.
    LeasesGranted {
        /// Grants that took effect.
        granted: u32,
        /// Grants that were no longer valid when they were applied.
        refused: u32,
    },
    /// Reply to `finish_attempts`, `expire_leases` and `worker_lost`.
    AttemptsEnded {
        /// Reports that changed the state.
        accepted: u32,
        /// Reports with a token that is not the task's current one.
        stale: u32,
    },
}

/// Reason why a command changed nothing. The text names both sides and is written for users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The run, session or task does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The id is already in use by something else.
    #[error("{0}")]
    AlreadyExists(String),
    /// The command can never be valid.
    #[error("{0}")]
    Invalid(String),
    /// The command does not apply to the present state of the run or session.
    #[error("{0}")]
    Precondition(String),
    /// The command would exceed a limit of `limits.rs`.
    #[error("{0}")]
    Exhausted(String),
}

impl Refusal {
    /// Returns the refusal of a command that the format of its entry does not have.
    pub fn too_new() -> Self {
        Self::Precondition("a coordinator runs an older muster that does not support this: upgrade it first".into())
    }
}

/// Action that the leader must take after apply. The state is correct without it: a new leader derives its own effects
/// from the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send the lease to the session.
    Dispatch {
        /// Session that got the lease.
        session: u64,
        /// Task to run.
        task: TaskRef,
        /// Its fencing token.
        token: u64,
        /// Number of the attempt, from 1.
        attempt: u32,
    },
    /// Take a lease back.
    Revoke {
        /// Session that holds it.
        session: u64,
        /// The lease's token.
        token: u64,
        /// If true, kill the attempt even if it runs. Otherwise the lease is handed back only if it has not started.
        kill: bool,
    },
    /// The session is over: tell the worker.
    SessionEnded {
        /// Session that is over.
        session: u64,
        /// Worker's name.
        worker: String,
        /// For people.
        reason: String,
        /// Number of attempts that were taken from the worker.
        attempts: u32,
        /// True if the worker left in an orderly way and was not lost.
        left: bool,
    },
    /// A failure is final because too many tasks of its run have been repeated. Sent only for the run's first such
    /// failure.
    RetriesSpent {
        /// Key of the run.
        run: u64,
    },
    /// A worker registered.
    WorkerJoined {
        /// Its session.
        session: u64,
    },
    /// A result was recorded: the run's finish order grew by this task.
    Recorded {
        /// Task that got the result.
        task: TaskRef,
    },
    /// An attempt did not pass, and its task continues.
    Retried {
        /// Task that continues.
        task: TaskRef,
        /// The attempt that ended.
        attempt: u32,
    },
    /// An attempt did not pass. This is not final until another worker has executed the task.
    Suspected {
        /// Task that another worker must execute.
        task: TaskRef,
        /// The attempt that failed.
        attempt: u32,
    },
    /// No worker is left that could confirm a failure, so any worker may retry the task.
    RetriedUnconfirmed {
        /// Task that is retried.
        task: TaskRef,
        /// The attempt that failed.
        attempt: u32,
    },
    /// A failed attempt is blamed on its worker and not on the test.
    Reclassed {
        /// Task of the attempt.
        task: TaskRef,
        /// The attempt.
        attempt: u32,
    },
    /// The circuit of a worker changed its state.
    CircuitMoved {
        /// Name of the worker.
        worker: String,
        /// New state of the circuit.
        state: CircuitState,
        /// For people.
        reason: String,
    },
    /// The circuit of a test changed its state.
    TestCircuitMoved {
        /// Task that caused the change.
        task: TaskRef,
        /// New state of the circuit. If it is half open, this task is the one that is retried.
        state: CircuitState,
    },
    /// A user distrusts a worker, or trusts it again.
    QuarantineChanged {
        /// Name of the worker.
        worker: String,
        /// Reason for the distrust, possibly empty. `None`: the worker is trusted again.
        reason: Option<String>,
    },
    /// A worker gets no new leases, or gets them again.
    DrainChanged {
        /// Name of the worker.
        worker: String,
        /// True if the worker gets no new leases.
        draining: bool,
    },
    /// A cancel was accepted.
    Cancelling {
        /// Key of the run.
        run: u64,
    },
    /// The last task of a sealed run has its result.
    RunEnded {
        /// Key of the run.
        run: u64,
    },
}
