//! The worker's half of the lease protocol, sans IO: [`Input`]s in, [`Action`]s out.
//!
//! One [`Agent`] is one *session*: it begins with a hello, survives any number of lost streams, and ends with
//! a goodbye or a shutdown. The worker's main loop feeds it and carries out its actions, in order; the simulator
//! does the same. It reads no clock: `now_ms` is milliseconds on a clock that also counts suspended time
//! (`CLOCK_BOOTTIME`), never goes back, and is the same one for every call.
//!
//! It decides which leases start when, which go back, and until when they are valid. It also decides how many leases to
//! ask for, and when a report is sent and with which others. It does not start, stop or watch processes; the keeper
//! does. It does not judge how a process ended; the worker's report module does.

mod advance;
mod credits;
mod inputs;
mod lease_table;
pub mod limits;
mod liveness;
mod outbox;
mod slots;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use muster_proto::v1::{AttemptReport, Lease, RegisterWorker, RunContext, coordinator_message, worker_message};

use crate::planted::{self, Bug};
use credits::Credits;
use lease_table::LeaseTable;
use liveness::Liveness;
use outbox::Outbox;

/// Event that the agent must handle.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "handed over one by one, and most of them are reports")]
pub enum Input {
    /// A stream to a coordinator is open.
    Connected,
    /// It is gone.
    Disconnected,
    /// The coordinator sent a message.
    Message(coordinator_message::Kind),
    /// The keeper for this session is ready, and nothing runs in it.
    KeeperReady,
    /// The attempt's process runs.
    Started {
        /// Token of its lease.
        token: u64,
    },
    /// The attempt has set up what its group shares.
    SetUp {
        /// Token of its lease.
        token: u64,
        /// Duration of the setup.
        wall_us: u64,
    },
    /// A process for a batch of this run's tests has ended.
    BatchEnded {
        /// Key of the run.
        run: u64,
        /// Time of such a process without its tests.
        start_us: u64,
    },
    /// The attempt has failed, and the keeper will check that before it ends.
    Doubtful {
        /// Token of its lease.
        token: u64,
        /// Its duration; 0 if it has ended its process.
        wall_us: u64,
    },
    /// The attempt waits for another process, which will start it again.
    Postponed {
        /// Token of its lease.
        token: u64,
    },
    /// All processes of the attempt have exited; its report follows.
    Exited {
        /// Token of its lease.
        token: u64,
        /// Run time of the attempt, in microseconds.
        wall_us: u64,
    },
    /// The keeper gave the attempt back without having started it.
    NotStarted {
        /// Token of its lease.
        token: u64,
    },
    /// The report of an attempt that has ended.
    Report(AttemptReport),
    /// The keeper died, and everything that ran in it was killed.
    KeeperLost {
        /// For people.
        reason: String,
    },
    /// A suite is loaded here before its run is opened: no other worker will get its tests.
    Prepares,
    /// Hand back what has not started, let running attempts end, and finish.
    Retire,
    /// Hand back what has not started, stop the rest, report, and finish.
    Shutdown,
    /// Time has passed.
    Tick,
}

/// Action for the worker to carry out, in the order given.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Send on the stream.
    Send(worker_message::Kind),
    /// Drop the stream and dial again, because nothing was received on it for too long. Use another coordinator if
    /// there is one.
    Reconnect,
    /// The session has this number: start its keeper and answer [`Input::KeeperReady`].
    OpenSession {
        /// Replicated number of the session.
        session: u64,
    },
    /// Remember a run's directory and environment, for later starts.
    Learn(RunContext),
    /// No more leases of this run will be started.
    Forget {
        /// Key of the run.
        run: u64,
    },
    /// No lease of this run waits here or at the coordinator. For now the run has only the attempts that were started.
    /// A later [`Action::Start`] of the run revokes this.
    Drained {
        /// Key of the run.
        run: u64,
    },
    /// Start an attempt, or queue it in the keeper.
    Start(Lease),
    /// Stop an attempt.
    Stop {
        /// Token of its lease.
        token: u64,
        /// Time between SIGTERM and SIGKILL.
        grace_ms: u64,
        /// Do not stop the attempt if it already runs.
        unstarted_only: bool,
    },
    /// The leases are valid until this time. The keeper kills everything that still runs then.
    Renew {
        /// Time on the agent's clock.
        until_ms: u64,
    },
    /// These attempts' reports are durable at the coordinator.
    Acknowledge {
        /// Tokens of their leases.
        tokens: Vec<u64>,
    },
    /// The session is over: kill everything, drop this agent, register anew under a new nonce.
    EndSession {
        /// For people.
        reason: String,
    },
    /// After [`Input::Retire`] or [`Input::Shutdown`]: nothing runs and every report is durable.
    Finished,
}

/// State of the stream to the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Link {
    Down,
    Greeting,
    Up,
}

/// Phase of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Working,
    Retiring,
    ShuttingDown,
    Over,
}

/// One session of a worker.
#[derive(Debug)]
pub struct Agent {
    hello: RegisterWorker,
    session: Option<u64>,
    link: Link,
    phase: Phase,
    keeper_ready: bool,
    /// Runs whose context was received, with a counter of use.
    contexts: BTreeMap<u64, u64>,
    /// Runs whose programs run one at a time.
    serial: BTreeSet<u64>,
    context_uses: u64,
    /// Runs for which the coordinator has nothing left to lease. They stay here until the keeper is told.
    drained: BTreeSet<u64>,
    /// Ended runs that still have leases here.
    ended: BTreeSet<u64>,
    book: LeaseTable,
    outbox: Outbox,
    credits: Credits,
    liveness: Liveness,
    actions: VecDeque<Action>,
}

impl Agent {
    /// Creates a session that is about to begin. The same hello is sent on every stream.
    pub fn new(hello: RegisterWorker) -> Self {
        let credits = Credits::new(hello.slots, hello.leases_max).with_program_leases(hello.program_leases_max);
        Self {
            hello,
            session: None,
            link: Link::Down,
            phase: Phase::Working,
            keeper_ready: false,
            contexts: BTreeMap::new(),
            serial: BTreeSet::new(),
            context_uses: 0,
            drained: BTreeSet::new(),
            ended: BTreeSet::new(),
            book: LeaseTable::default(),
            outbox: Outbox::default(),
            credits,
            liveness: Liveness::default(),
            actions: VecDeque::new(),
        }
    }

    /// Handles an input. Call [`Agent::next_action`] afterwards until it returns `None`.
    pub fn handle(&mut self, now_ms: u64, input: Input) {
        if self.phase == Phase::Over {
            return;
        }
        if !planted::is(Bug::ReviveFenced) {
            self.fence(now_ms);
        }
        match input {
            Input::Connected => self.connected(now_ms),
            Input::Disconnected => self.disconnected(),
            Input::Message(message) => self.message(now_ms, message),
            Input::KeeperReady => self.keeper_ready(),
            Input::Started { token } => self.started(now_ms, token),
            Input::SetUp { token, wall_us } => self.book.note_setup(token, wall_us),
            Input::BatchEnded { run, start_us } => self.credits.observe_start(run, start_us),
            Input::Doubtful { token, wall_us } => self.book.doubt(token, wall_us),
            Input::Postponed { token } => self.book.postpone(token),
            Input::Exited { token, wall_us } => self.exited(token, wall_us),
            Input::NotStarted { token } => self.not_started(now_ms, token),
            Input::Report(report) => self.report(now_ms, report),
            Input::KeeperLost { reason } => self.keeper_lost(now_ms, &reason),
            Input::Prepares => self.credits.expect_suite(),
            Input::Retire => self.retire(now_ms),
            Input::Shutdown => self.shut_down(now_ms),
            Input::Tick => {}
        }
        self.advance(now_ms);
    }

    /// Returns the next action for the caller.
    pub fn next_action(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// Returns the time at which [`Input::Tick`] is due if nothing else happens.
    pub fn next_wakeup_ms(&self) -> Option<u64> {
        if self.phase == Phase::Over { None } else { self.next_due_ms() }
    }

    /// Returns the session's number, once the coordinator has sent its welcome.
    pub fn session(&self) -> Option<u64> {
        self.session
    }

    /// Returns the runs that continue, as far as the agent knows, and the runs with leases or unreported attempts here.
    pub fn runs(&self) -> BTreeSet<u64> {
        let given = self.book.given().map(|(_, given)| given.task.run);
        self.contexts.keys().copied().chain(given).collect()
    }

    /// Returns the number of attempts that run or wait inside the keeper.
    pub fn running(&self) -> usize {
        self.book.occupied_count()
    }

    /// Returns the number of leases that wait here.
    pub fn queued(&self) -> usize {
        self.book.held_count()
    }

    /// Returns the number of ended attempts whose report is not durable at the coordinator.
    pub fn unacknowledged(&self) -> usize {
        self.outbox.len()
    }

    fn act(&mut self, action: Action) {
        self.actions.push_back(action);
    }

    fn send(&mut self, message: worker_message::Kind) {
        debug_assert!(self.link != Link::Down, "sending without a stream: {message:?}");
        self.act(Action::Send(message));
    }
}
