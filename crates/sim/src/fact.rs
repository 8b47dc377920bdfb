//! Events as the checkers receive them: plain data, so that a test can write a bad history by hand.

use muster_core::{LogPosition, Refusal, Reply};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{
    CircuitState, Ledger, LoadLevel, Outcome, RegisterWorker, RunOptions, RunSummary, TaskRef, TaskResult, TaskSpec,
};

/// Time at which something happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Moment {
    /// Virtual time, in microseconds.
    pub(crate) now_us: u64,
    /// Log time after the last entry, in microseconds. The observer counts it itself.
    pub(crate) log_us: u64,
}

/// The way in which an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum How {
    /// The worker reported the end.
    Reported,
    /// The leader took the lease back because the worker was silent.
    Expired {
        /// Term that the command names. In this term the silence was counted.
        counted: u64,
        /// Term in which the command was applied.
        applied: u64,
    },
    /// The session ended: it was given up, or replaced by another session of the same worker.
    SessionEnded,
}

/// Numbers of attempts that a command ended and did not end. They are either expected from the observed leases or taken
/// from the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Counts {
    /// Number of attempts whose task, token and session are current.
    pub(crate) current: u32,
    /// The others.
    pub(crate) stale: u32,
}

/// Facts that a client was told and may rely on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Acknowledged {
    /// True if the run was opened.
    pub(crate) opened: bool,
    /// Number of tasks in the accepted chunks.
    pub(crate) tasks: u32,
    /// True if the run is sealed.
    pub(crate) sealed: bool,
    /// True if the run is cancelled.
    pub(crate) cancelled: bool,
}

/// An observed event.
#[derive(Clone, Debug)]
pub(crate) enum Fact<'a> {
    /// A client's command was applied and answered.
    Submitted {
        /// `open_run`, `add_tasks` or `seal_run`.
        command: &'a Kind,
        /// Answer to the command.
        answer: &'a Result<Reply, Refusal>,
    },
    /// A new run.
    RunOpened {
        /// Its key.
        run: u64,
        /// Its id.
        id: &'a str,
        /// Its project.
        project: &'a str,
        /// Its options.
        options: &'a RunOptions,
    },
    /// A new task.
    TaskAdded {
        /// The new task.
        task: TaskRef,
        /// Specification of the task, as it was submitted.
        spec: &'a TaskSpec,
    },
    /// A new session.
    SessionOpened {
        /// Its number.
        session: u64,
        /// Declaration of the session's worker.
        worker: &'a RegisterWorker,
    },
    /// A session is over.
    SessionEnded {
        /// Its number.
        session: u64,
    },
    /// A session gets no new leases any more, or gets them again.
    Draining {
        /// Its number.
        session: u64,
        /// True if the session gets no new leases.
        draining: bool,
    },
    /// A lease was granted.
    Granted {
        /// On what.
        task: TaskRef,
        /// Fencing token.
        token: u64,
        /// To whom.
        session: u64,
    },
    /// A lease ended.
    AttemptEnded {
        /// On what.
        task: TaskRef,
        /// Fencing token.
        token: u64,
        /// Session that held the lease.
        session: u64,
        /// Outcome of the attempt.
        outcome: Outcome,
        /// Why the lease ended.
        how: How,
    },
    /// A `finish_attempts` was answered.
    ReportsCounted {
        /// Expected numbers.
        expected: Counts,
        /// Numbers in the answer.
        answered: Counts,
    },
    /// An `expire_leases` was answered.
    ExpiriesCounted {
        /// Expected numbers.
        expected: Counts,
        /// Numbers in the answer. After a refusal, all count as stale.
        answered: Counts,
    },
    /// A task is retried after an attempt that did not pass.
    Retried {
        /// The task.
        task: TaskRef,
    },
    /// A failure is final because too many tasks of its run were retried. Reported once per run.
    RetriesSpent {
        /// Key of the run.
        run: u64,
    },
    /// A task failed and must be confirmed by another worker.
    Suspected {
        /// The task.
        task: TaskRef,
    },
    /// No worker is left that could confirm a failure, so any worker may retry the task.
    RetriedUnconfirmed {
        /// The task.
        task: TaskRef,
    },
    /// A failed attempt is blamed on its worker.
    Reclassed {
        /// Task of the attempt.
        task: TaskRef,
        /// Outcome that the worker had reported.
        reported: Outcome,
    },
    /// The circuit of a worker has changed its state.
    CircuitMoved {
        /// Name of the worker.
        worker: &'a str,
        /// New state of the circuit.
        state: CircuitState,
        /// Reason, as users see it.
        reason: &'a str,
    },
    /// A user has quarantined a worker, or ended its quarantine.
    Quarantined {
        /// Name of the worker.
        worker: &'a str,
        /// True if the worker gets no new leases.
        quarantined: bool,
    },
    /// A task has its result.
    Recorded {
        /// The task.
        task: TaskRef,
        /// The result that the state holds.
        result: TaskResult,
    },
    /// A cancel took effect.
    Cancelling {
        /// Key of the run.
        run: u64,
        /// True if running attempts are killed.
        kill: bool,
    },
    /// The last task of a sealed run has its result.
    RunEnded {
        /// Its key.
        run: u64,
        /// Summary of the run, as a client would get it.
        summary: &'a RunSummary,
    },
    /// A run that was changed by an entry, with its state after the entry.
    RunStands {
        /// Its key.
        run: u64,
        /// Its ledger.
        ledger: Ledger,
    },
    /// Two replicas applied the same entry.
    Applied {
        /// Position of the entry.
        at: LogPosition,
        /// True if both replicas gave the same answers.
        same: bool,
    },
    /// The checksums of replicas at the same applied index.
    Checksums {
        /// Applied index of the replicas.
        index: u64,
        /// Checksum of each replica.
        checksums: &'a [u128],
    },
    /// The leader requested the return of leases that wait behind others.
    Recalled {
        /// Number of leases.
        leases: usize,
    },
    /// A client's command has reached the leader.
    Called {
        /// The command.
        command: &'a Kind,
        /// True if the leader refused the command because of its load.
        refused: bool,
    },
    /// The leader proposed leases.
    Planned,
    /// The load level of the leader has changed. A new leader starts with room.
    Level {
        /// Now.
        level: LoadLevel,
    },
    /// A node became leader.
    LeaderElected,
    /// The leader failed. There is no leader until the next election.
    LeaderGone,
    /// The leader is paused.
    LeaderPaused,
    /// It goes on.
    LeaderResumed,
    /// The leader answered a heartbeat or a hello of this session.
    Answered {
        /// Its number.
        session: u64,
    },
    /// The adversary disturbed this worker, its host or its stream.
    Disturbed {
        /// Name of the worker.
        worker: &'a str,
        /// End of the disturbance itself, in virtual time.
        until_us: u64,
    },
    /// A worker began to execute an attempt.
    ExecutionStarted {
        /// Task of the attempt.
        task: TaskRef,
        /// Token of its lease.
        token: u64,
        /// Name of the worker.
        worker: &'a str,
        /// True if the host's clock is within bounds.
        trusted: bool,
    },
    /// All processes of the attempt have ended.
    ExecutionEnded {
        /// Token of its lease.
        token: u64,
        /// Real outcome of the execution.
        outcome: Outcome,
    },
    /// The whole host of this worker was paused. Self-fencing makes no promise for this case.
    HostPaused {
        /// Name of the worker.
        worker: &'a str,
    },
    /// A client saw the end of its run.
    ClientSawEnd {
        /// Id of the run.
        run_id: &'a str,
        /// Exit code of the run, as in the table of exit codes.
        exit_code: u8,
        /// Number of acknowledged tasks that the client submitted. These are all tasks, unless the run was cancelled.
        tasks: u32,
    },
    /// A client asked for a run that it had opened, and got the answer that the run does not exist.
    ClientMissed {
        /// Id of the run.
        run_id: &'a str,
    },
    /// The world has come to rest, or should have. Compares what was acknowledged to a client with the state.
    ClientAtEnd {
        /// Id of the run.
        run_id: &'a str,
        /// Facts that the client was told.
        told: Acknowledged,
        /// Facts that the state holds; `None` if the run does not exist.
        held: Option<Acknowledged>,
        /// True if the client saw the end of its run.
        saw_end: bool,
    },
    /// The time limit was reached, or everything has ended.
    WorldEnded {
        /// End of the last fault, in virtual time.
        last_fault_us: u64,
        /// Number of leases that are still held.
        leases: usize,
        /// Number of attempts that are still executed.
        executions: usize,
        /// Number of runs that have not ended.
        runs: usize,
    },
}
