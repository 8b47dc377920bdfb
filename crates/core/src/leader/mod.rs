//! The decisions of the leader, without IO. The coordinator and the simulator both run this code.
//!
//! ```text
//! commands and messages -> pending commands -> entries in flight -> applied: send, then answer -> plan -> next entry
//! ```
//!
//! The host calls a method of [`Leader`] for each event, proposes what [`Leader::next_entry`] returns, and carries out
//! each [`Leader::next_action`]. Nothing is sent or answered before its entry is durable on a majority and applied.
//! All state here may be lost: a new leader builds its own from the replicated state.
//!
//! | event | file |
//! |---|---|
//! | the log has room for an entry | `next_entry.rs` |
//! | an entry was applied, or has failed | `applied.rs` |
//! | a worker connects or disconnects | `streams.rs` |
//! | a worker sends a message | `worker_messages.rs` |
//! | a worker is silent, or has exited | `lost_workers.rs`, by the rules of [`liveness`] |

mod action;
mod applied;
mod deadlines;
mod dispatch;
mod doubts;
pub mod expiry;
pub mod limits;
pub mod liveness;
pub mod load;
pub mod lost_results;
mod lost_workers;
mod moving;
mod next_entry;
mod pending;
mod phases;
pub mod recall;
mod reports;
mod streams;
mod worker_messages;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use muster_proto::v1::command::Kind;

use crate::State;
pub use action::{Action, Caller, CloseReason, Notice, Unanswered};
use doubts::Doubts;
pub use expiry::expire_leases;
pub use liveness::{Liveness, Timing, Verdicts};
pub use load::{Gauges, Level, Load, Usage};
pub use lost_results::results_missing;
use next_entry::InFlight;
pub use next_entry::{Batching, Proposal};
use pending::{Origin, Pending};
pub use recall::{Recall, Recalls};
pub use reports::finish_attempts;
use streams::{SessionInfo, Stream};
pub use worker_messages::WorkerInput;

/// The applied state and the time of an event.
#[derive(Clone, Copy, Debug)]
pub struct Now<'a> {
    /// State of this node. It may include entries that the leader still counts as in flight.
    pub state: &'a State,
    /// Time on this node's monotonic clock.
    pub time: Duration,
}

impl Now<'_> {
    fn ms(self) -> u64 {
        u64::try_from(self.time.as_millis()).unwrap_or(u64::MAX)
    }
}

/// The leader's state. It outlives a term, because entries in flight do.
#[derive(Debug)]
pub struct Leader<C> {
    timing: Timing,
    batching: Batching,
    /// The current term, while this node leads.
    term: Option<u64>,
    /// Id by which workers recognise the cluster.
    cluster: String,
    pending: Pending<C>,
    in_flight: VecDeque<InFlight<C>>,
    last_entry_at: Duration,
    /// True if log time must advance, even without another command.
    time_is_due: bool,
    /// True if a change may let the scheduler grant more leases.
    plan_due: bool,
    streams: BTreeMap<u64, Stream>,
    sessions: BTreeMap<u64, SessionInfo>,
    /// Sessions that were ending when a new stream sent a hello for them, each with that stream.
    waiting_hellos: Vec<(u64, u64)>,
    liveness: Liveness,
    recalls: Recalls,
    doubts: Doubts,
    /// Runs without tasks that wait for a lease. Workers that hold leases of these runs know that.
    drained: BTreeSet<u64>,
    load: Load,
    actions: VecDeque<Action<C>>,
}

impl<C: Caller> Leader<C> {
    /// Creates the state of a node that does not lead yet.
    pub fn new(timing: Timing, batching: Batching) -> Self {
        Self {
            timing,
            batching,
            term: None,
            cluster: String::new(),
            pending: Pending::new(batching.commands_max),
            in_flight: VecDeque::new(),
            last_entry_at: Duration::ZERO,
            time_is_due: false,
            plan_due: false,
            streams: BTreeMap::new(),
            sessions: BTreeMap::new(),
            waiting_hellos: Vec::new(),
            liveness: Liveness::new(timing),
            recalls: Recalls::default(),
            doubts: Doubts::default(),
            drained: BTreeSet::new(),
            load: Load::default(),
            actions: VecDeque::new(),
        }
    }

    /// Starts to lead, after [`Leader::end_term`] if this node led before. Every session gets a full time to live.
    pub fn begin_term(&mut self, now: Now<'_>, term: u64, cluster: String) {
        (self.term, self.cluster, self.plan_due) = (Some(term), cluster, true);
        self.sessions = now.state.sessions().map(|session| (session.id(), SessionInfo::of(session))).collect();
        let lifetimes = now.state.sessions().map(|session| (session.id(), session.lease_ttl_ms()));
        self.liveness.became_leader(now.ms(), lifetimes);
        self.drained = phases::drained(now.state);
        self.recalls.begin_term();
        // The previous leader has already counted the time in which this node followed.
        self.last_entry_at = now.time;
    }

    /// Stops leading. Gives up all streams, and all commands that are not in flight.
    pub fn end_term(&mut self, now: Now<'_>) -> Unanswered<C> {
        self.term = None;
        self.waiting_hellos.clear();
        let origins = self.pending.take_origins();
        let mut unanswered = self.fail(now, origins);
        for stream in self.streams.keys().copied().collect::<Vec<_>>() {
            self.stream_closed(now, stream);
            unanswered.streams.push(stream);
        }
        unanswered
    }

    /// Queues a client's command. A cancel goes before the others, and is never refused.
    ///
    /// # Errors
    /// Returns the caller and the reason if the queue is full.
    pub fn submit(&mut self, time: Duration, kind: Kind, caller: C) -> Result<(), (C, String)> {
        if matches!(kind, Kind::CancelRun(_)) {
            self.submit_first(kind, caller);
            return Ok(());
        }
        self.pending.push_or_refuse(kind, caller, time).map_or(Ok(()), Err)
    }

    /// Queues a command before those of clients.
    pub fn submit_first(&mut self, kind: Kind, caller: C) {
        self.pending.push(kind, Origin::Caller(caller));
    }

    /// Returns the next job for the host.
    pub fn next_action(&mut self) -> Option<Action<C>> {
        self.actions.pop_front()
    }

    /// Returns the load level of this node, with its reason.
    pub fn load(&self) -> &Load {
        &self.load
    }

    /// Updates the load level. Returns true if it has changed.
    pub fn observe_load(&mut self, gauges: &Gauges) -> bool {
        let changed = self.load.observe(gauges);
        self.plan_due |= changed;
        changed
    }

    /// Returns the used share of the queue for clients' commands, in thousandths.
    pub fn queue_permille(&self) -> u64 {
        self.pending.permille()
    }

    /// Returns the waiting time of the oldest client command or entry in flight.
    pub fn longest_wait(&self, time: Duration) -> Duration {
        let oldest = self.in_flight.front().map(|entry| entry.since);
        let since = oldest.into_iter().chain(self.pending.waits_since()).min();
        since.map_or(Duration::ZERO, |since| time.saturating_sub(since))
    }

    fn notify(&mut self, notice: Notice) {
        self.actions.push_back(Action::Notify(notice));
    }
}
