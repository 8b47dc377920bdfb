//! The main loop of the leader: one closed [`Event`] enum, one loop.
//!
//! ```text
//! events -> commands that wait -> entries in flight -> applied: effects, then replies -> plan -> next entry
//! ```
//!
//! Commands that arrive while [`ENTRIES_IN_FLIGHT_MAX`] entries are in flight go into the next entry. Small client
//! commands already wait for the next entry while one is in flight. No timer delays a batch. Entries land in the order
//! in which they were proposed. Grants are planned from landed entries, so none are planned while other grants are in
//! flight. All other commands are checked when they are applied.
//! **Persist, then send, then reply**: an entry is durable on a majority and applied when it lands; only then do
//! the workers receive leases and revocations ([`crate::leader::effects`]). After that, callers and workers learn that their
//! requests and reports are recorded ([`crate::leader::replies`]).
//!
//! The loop never waits for a worker, a watcher or a file: it sends into bounded queues without waiting, and
//! watches read the state themselves.

use crate::leader::event::{Event, Landed};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{BoxFuture, OptionFuture};
use futures::stream::{BoxStream, FuturesOrdered};
use muster_core::explain::Stranded;
use muster_core::leader::{Level, Load, Recall, Recalls};
use muster_core::schedule;
use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Sent;
use muster_proto::v1::{AdvanceTime, Command, GrantLeases, LogEntry, Revoke};
use muster_proto::version::LOG_ENTRY_FORMAT;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tonic::Status;

use crate::api::refusal::{End, Failure};
use crate::clock::SteadyWall;
use crate::config::LocalRecovery;
use crate::consensus::{Consensus, Leadership, ProposeError};
use crate::leader::archiver::Archiver;
use crate::leader::deadlines;
use crate::leader::leader_change::TakeOver;
use crate::leader::pending::{Origin, Pending, ReplySender};
use crate::leader::worker_sessions::{Sessions, phases};
use crate::limits::{
    ARCHIVE_SHUTDOWN_MS_MAX, ENTRIES_IN_FLIGHT_MAX, ENTRY_BYTES_MAX, ENTRY_CALLERS_BYTES_BUSY_MAX,
    INBOX_BATCH_EVENTS_MAX, SHUTDOWN_MS_MAX,
};
use crate::net::forward::retryable;
use crate::shared::Shared;

/// Sources of events for the main loop.
pub(crate) struct Sources {
    inbox: mpsc::Receiver<Event>,
    urgent: mpsc::Receiver<Event>,
    flights: FuturesOrdered<BoxFuture<'static, Landed>>,
    ticks: Interval,
    time_due: Option<Instant>,
    leadership: BoxStream<'static, Leadership>,
    failed: BoxFuture<'static, String>,
}

impl Sources {
    pub(crate) fn new(
        consensus: &dyn Consensus,
        inbox: mpsc::Receiver<Event>,
        urgent: mpsc::Receiver<Event>,
        tick: Duration,
    ) -> Self {
        let mut ticks = tokio::time::interval(tick);
        // After a pause, the loop skips the ticks that it missed.
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            inbox,
            urgent,
            flights: FuturesOrdered::new(),
            ticks,
            time_due: None,
            leadership: consensus.leadership(),
            failed: consensus.failed(),
        }
    }

    async fn next(&mut self) -> Event {
        let flying = !self.flights.is_empty();
        let time_due = OptionFuture::from(self.time_due.map(tokio::time::sleep_until));
        tokio::select! {
            biased;
            why = &mut self.failed => Event::Failed(why),
            Some(entry_applied) = self.flights.next(), if flying => Event::Landed(entry_applied),
            Some(now) = self.leadership.next() => Event::Leadership(now),
            _ = self.ticks.tick() => Event::Tick,
            Some(()) = time_due, if !flying => {
                self.time_due = None;
                Event::TimeDue
            }
            event = self.urgent.recv() => event.unwrap_or(Event::Shutdown),
            event = self.inbox.recv() => event.unwrap_or(Event::Shutdown),
        }
    }

    /// Returns the next event that already waits in the inbox, if any.
    fn next_waiting(&mut self) -> Option<Event> {
        self.urgent.try_recv().or_else(|_| self.inbox.try_recv()).ok()
    }
}

/// Entry in flight.
struct InFlightEntry {
    /// Origins of the entry's commands, which wait for its outcome.
    origins: Vec<Origin>,
    since: Instant,
}

/// The leader's soft state and its event loop.
pub(crate) struct MainLoop {
    pub(crate) shared: Arc<Shared>,
    pub(crate) recovery: Arc<dyn LocalRecovery>,
    pub(crate) pending: Pending,
    pub(crate) sessions: Sessions,
    pub(crate) archiver: Archiver,
    pub(crate) leadership: Leadership,
    /// Name of the last leader other than this node.
    pub(crate) last_leader: Option<String>,
    /// Change of leaders that made this node the leader, while its cost is not fully known.
    pub(crate) taking_over: Option<TakeOver>,
    /// True if a change may let the scheduler grant more leases.
    pub(crate) plan_due: bool,
    /// Leases that were recalled from workers to give their tasks to idle slots.
    pub(crate) recalls: Recalls,
    /// Runs without tasks that wait for a lease. Workers that hold leases of these runs have been told.
    pub(crate) drained: BTreeSet<u64>,
    /// Tasks that no worker can run. Clients that watch their runs have been told.
    pub(crate) stranded: BTreeSet<Stranded>,
    /// Entries in flight, each with the origins that wait for it.
    in_flight: VecDeque<InFlightEntry>,
    /// Load level of this node.
    pub(crate) load: Load,
    /// When this node last tried to hand over leadership because it lacked space.
    pub(crate) handed_over_at: Option<Instant>,
    /// Index of the last entry that landed.
    landed_at: u64,
    time_is_due: bool,
    last_entry_at: Duration,
    wall: SteadyWall,
    /// Deadline for unfinished archives after a request to stop.
    closing_until: Option<Instant>,
}

impl MainLoop {
    pub(crate) fn new(shared: Arc<Shared>, recovery: Arc<dyn LocalRecovery>, last_entry_at: Duration) -> Self {
        let config = &shared.config;
        Self {
            archiver: Archiver::new(Arc::clone(&shared)),
            sessions: Sessions::new(config.timing(), Arc::clone(&config.clock), Arc::clone(&shared.present)),
            shared,
            recovery,
            pending: Pending::default(),
            leadership: Leadership::default(),
            last_leader: None,
            taking_over: None,
            plan_due: false,
            recalls: Recalls::default(),
            drained: BTreeSet::new(),
            stranded: BTreeSet::new(),
            in_flight: VecDeque::new(),
            load: Load::default(),
            handed_over_at: None,
            landed_at: 0,
            time_is_due: false,
            last_entry_at,
            wall: SteadyWall::default(),
            closing_until: None,
        }
    }

    /// Runs until the coordinator ends, and tells all waiting callers the reason.
    pub(crate) async fn run(mut self, mut sources: Sources) {
        let end = loop {
            let event = sources.next().await;
            if let Err(end) = self.handle_batch(event, &mut sources) {
                break end;
            }
            while sources.flights.len() < ENTRIES_IN_FLIGHT_MAX {
                let Some(flight) = self.propose_next() else { break };
                sources.flights.push_back(flight);
            }
            if self.may_close() {
                break End::ShuttingDown;
            }
            sources.time_due = self.time_due();
        };
        self.finish(end, sources).await;
    }

    /// Handles an event and all events that already wait in the inbox, so that the next entry contains all their
    /// commands.
    fn handle_batch(&mut self, event: Event, sources: &mut Sources) -> Result<(), End> {
        self.handle(event)?;
        for _ in 1..INBOX_BATCH_EVENTS_MAX {
            let Some(event) = sources.next_waiting() else { break };
            self.handle(event)?;
        }
        Ok(())
    }

    fn handle(&mut self, event: Event) -> Result<(), End> {
        match event {
            Event::Propose { kind, reply } => self.accept(kind, reply),
            Event::Worker(event) => self.worker_event(event),
            Event::ReadOutput(wanted) => self.sessions.read_output(wanted),
            Event::SpoolRead { session, reports } => self.spool_read(session, reports),
            Event::Archived { run, digest } => self.archived(run, digest),
            Event::Landed(entry_applied) => self.entry_applied(entry_applied)?,
            Event::Tick => {
                self.shared.counters.turned(self.shared.config.clock.monotonic());
                self.weigh_load();
                self.tick();
            }
            Event::TimeDue => self.time_is_due = true,
            Event::Leadership(now) => self.lead(now),
            Event::Failed(why) => return Err(End::Failed(why)),
            Event::Shutdown => self.close(),
        }
        Ok(())
    }

    fn close(&mut self) {
        let limit = Duration::from_millis(ARCHIVE_SHUTDOWN_MS_MAX);
        self.closing_until.get_or_insert_with(|| Instant::now() + limit);
    }

    /// Returns true if a stop was requested, and either all ended runs are archived or that takes too long.
    fn may_close(&self) -> bool {
        self.closing_until.is_some_and(|until| self.archiver.is_idle() || until <= Instant::now())
    }

    fn accept(&mut self, kind: Kind, reply: ReplySender) {
        if self.leadership.is_leader {
            if matches!(kind, Kind::CancelRun(_)) {
                return self.pending.push(kind, Origin::Caller(reply));
            }
            if let Some((reply, why)) = self.pending.push_or_refuse(kind, reply, Instant::now()) {
                let refused = self.shared.admission.full(format_args!("{why}"));
                // A caller that has disconnected needs no answer.
                let _ = reply.send(Err(Failure::Coordinator(refused)));
            }
            return;
        }
        // A caller that has disconnected needs no answer.
        let _ = reply.send(Err(Failure::Coordinator(retryable(Status::unavailable(self.no_leader())))));
    }

    fn no_leader(&self) -> String {
        format!("this node is not the leader in term {}; retry, or ask another node", self.leadership.term)
    }

    fn lead(&mut self, now: Leadership) {
        let before = std::mem::replace(&mut self.leadership, now.clone());
        self.shared.set_leadership(now.clone());
        self.shared.counters.led(&now);
        if let Some(leader) = now.leader.as_ref().filter(|leader| leader.name != self.shared.node) {
            self.last_leader = Some(leader.name.clone());
        }
        // Followers also learn about other leaders. Only this node's own term and role matter here.
        if (now.term, now.is_leader) == (before.term, before.is_leader) {
            return;
        }
        if now.is_leader {
            tracing::info!(term = now.term, "this node leads");
            self.shared.read(|state| {
                self.sessions.begin_term(state);
                self.drained = phases::drained(state);
            });
            self.archiver.begin_term();
            self.stranded.clear();
            self.recalls.begin_term();
            self.plan_due = true;
            self.take_over(&now);
            return;
        }
        self.taking_over = None;
        self.archiver.end_term();
        let status = retryable(Status::unavailable(self.no_leader()));
        self.sessions.cut_all(&status);
        let waiting = self.pending.take_origins();
        self.fail(waiting, &Failure::Coordinator(status));
    }

    fn entry_applied(&mut self, entry_applied: Landed) -> Result<(), End> {
        let flight = self.in_flight.pop_front();
        let (origins, since) = flight.map_or_else(|| (Vec::new(), Instant::now()), |one| (one.origins, one.since));
        match entry_applied {
            Ok((at, applied)) => {
                self.shared.counters.entry_applied(since.elapsed());
                if at.index <= std::mem::replace(&mut self.landed_at, at.index) {
                    return Err(End::Failed(format!(
                        "a bug in muster: entry {} was applied after a later one",
                        at.index
                    )));
                }
                fail::fail_point!("coordinator-after-apply");
                self.carry_out(applied.effects);
                if !self.stranded.is_empty() && !self.sessions.is_empty() {
                    // Watchers must learn this before the waiting tasks, and perhaps their run, can end.
                    self.tell_stranded();
                }
                fail::fail_point!("coordinator-before-reply");
                self.settle(origins, applied.replies);
                self.plan_due = true;
                Ok(())
            }
            Err(error) => {
                self.fail(origins, &Failure::from(&error));
                match error {
                    ProposeError::Fatal(why) => Err(End::Failed(why)),
                    ProposeError::Unavailable(_) => Ok(()),
                }
            }
        }
    }

    /// Creates the next entry from the waiting commands and newly planned grants.
    fn propose_next(&mut self) -> Option<BoxFuture<'static, Landed>> {
        if !self.leadership.is_leader {
            return None;
        }
        self.plan();
        if self.pending.is_empty() && std::mem::take(&mut self.time_is_due) {
            self.pending.push(Kind::AdvanceTime(AdvanceTime {}), Origin::Time);
        }
        if !self.in_flight.is_empty() && !self.pending.is_worth_an_entry() {
            return None;
        }
        let busy = self.load.level() >= Level::Busy;
        let callers_bytes_max = if busy { ENTRY_CALLERS_BYTES_BUSY_MAX } else { ENTRY_BYTES_MAX };
        let (mut commands, mut origins) = self.pending.take_entry(callers_bytes_max);
        if commands.is_empty() {
            return None;
        }
        if let Some(grants) = self.grant_ahead(&commands) {
            commands.push(Command { kind: Some(Kind::GrantLeases(grants)) });
            origins.push(Origin::Grants);
        }
        self.time_is_due = false;
        self.shared.counters.proposed(self.pending.entry_bytes());
        self.in_flight.push_back(InFlightEntry { origins, since: Instant::now() });
        let entry = self.entry(commands);
        let consensus = Arc::clone(&self.shared.consensus);
        fail::fail_point!("coordinator-before-propose");
        // The future must not yield before the entry is in the log's queue. Otherwise the next entry could overtake it.
        Some(Box::pin(tokio::task::unconstrained(async move { consensus.propose(entry).await })))
    }

    fn entry(&mut self, commands: Vec<Command>) -> LogEntry {
        let now = self.shared.config.clock.monotonic();
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.last_entry_at, now));
        let is_idle = self.shared.read(|state| state.live_runs().next().is_none());
        let wall_ms = self.wall.ms(self.shared.config.clock.as_ref(), is_idle);
        LogEntry {
            format: LOG_ENTRY_FORMAT,
            elapsed_us: u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX),
            wall_ms,
            commands,
        }
    }

    /// Plans grants if something changed. Grants join an entry that is proposed anyway. They get their own entry only
    /// when a worker's queue is empty, because each entry costs a write.
    fn plan(&mut self) {
        let granting = |flight: &InFlightEntry| flight.origins.iter().any(|origin| matches!(origin, Origin::Grants));
        if !self.plan_due || self.in_flight.iter().any(granting) {
            return;
        }
        if self.load.level() == Level::ReadOnly {
            return;
        }
        let credits = self.sessions.credits();
        if credits.is_empty() {
            return;
        }
        let rides_along = !self.pending.is_empty() || self.time_is_due;
        let plan = self.shared.read(|state| {
            let starves = |id: &u64| state.session(*id).is_some_and(|session| session.taken_slots() <= session.slots());
            (rides_along || credits.keys().any(starves)).then(|| schedule::plan(state, &credits))
        });
        let Some(grants) = plan else { return };
        self.plan_due = false;
        for grant in &grants {
            self.sessions.spend_credit(grant.session);
        }
        if grants.is_empty() {
            return self.recall(&credits);
        }
        self.pending.push(Kind::GrantLeases(GrantLeases { grants }), Origin::Grants);
    }

    /// Plans leases of tasks that this entry adds. This requires idle slots, no other waiting tasks, and no entry in
    /// flight that could change either.
    fn grant_ahead(&mut self, commands: &[Command]) -> Option<GrantLeases> {
        if !self.in_flight.is_empty() || self.load.level() == Level::ReadOnly {
            return None;
        }
        let credits = self.sessions.credits();
        if credits.is_empty() {
            return None;
        }
        let grants = self.shared.read(|state| schedule::grant_ahead(state, &credits, commands));
        grants.iter().for_each(|grant| self.sessions.spend_credit(grant.session));
        (!grants.is_empty()).then_some(GrantLeases { grants })
    }

    /// Asks a worker to return leases that wait behind other tasks, if nothing can be granted to idle slots. This
    /// request is not in the log. The worker reports the leases that it returns.
    fn recall(&mut self, credits: &BTreeMap<u64, u32>) {
        let recalls = &mut self.recalls;
        let recall = self.shared.read(|state| recalls.next(state, credits));
        if let Some(Recall { session, tokens }) = recall {
            tracing::debug!(session, leases = tokens.len(), "recalled leases for idle slots");
            self.sessions.send(session, Sent::Revoke(Revoke { tokens, kill_running: false }));
        }
    }

    /// Returns the waiting time of the oldest client command or of the oldest entry in flight.
    pub(crate) fn waits(&self) -> Duration {
        let oldest = self.in_flight.front().map(|flight| flight.since);
        let since = oldest.into_iter().chain(self.pending.waits_since()).min();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns when log time must advance if no other entry advances it.
    fn time_due(&self) -> Option<Instant> {
        if !self.leadership.is_leader {
            return None;
        }
        let (wakeup_ms, log_time_us) = self.shared.read(|state| (state.next_wakeup_ms(), state.log_time().us()));
        let since_entry = self.shared.config.clock.monotonic().saturating_sub(self.last_entry_at);
        deadlines::due_in(wakeup_ms, log_time_us, since_entry).map(|due_in| Instant::now() + due_in)
    }

    /// Tells all waiting callers that the coordinator ends. In an orderly shutdown, it first waits for entries in
    /// flight, so that their callers learn the result.
    async fn finish(mut self, end: End, mut sources: Sources) {
        let limit = Duration::from_millis(SHUTDOWN_MS_MAX);
        if matches!(end, End::ShuttingDown) {
            let until = Instant::now() + limit;
            while let Ok(Some(entry_applied)) = tokio::time::timeout_at(until, sources.flights.next()).await {
                // `entry_applied` reports a failure to the callers in flight. Nothing else remains to be stopped.
                let _ = self.entry_applied(entry_applied);
            }
        }
        tracing::info!(?end, "the coordinator ends");
        let failure = Failure::Coordinator(end.status());
        self.shared.finish(end);
        let in_flight = std::mem::take(&mut self.in_flight).into_iter().flat_map(|flight| flight.origins).collect();
        self.fail(in_flight, &failure);
        let waiting = self.pending.take_origins();
        self.fail(waiting, &failure);
        self.sessions.cut_all(&failure.into());
        self.archiver.stop();
    }
}
