//! The main loop: takes events, passes them to the leader, and proposes its entries.
//!
//! The loop never waits for a worker, a watcher or a file. It sends into bounded queues without waiting, and watches
//! read the state themselves.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use muster_core::leader::{Leader, Proposal};
use muster_proto::v1::command::Kind;
use tokio::time::Instant;
use tonic::Status;

use super::event::{EntryOutcome, Event, ReplySender, Sources};
use super::{MainLoop, Sender};
use crate::api::refusal::{End, Failure};
use crate::consensus::{Leadership, ProposeError};
use crate::limits::{ARCHIVE_SHUTDOWN_MS_MAX, INBOX_BATCH_EVENTS_MAX, SHUTDOWN_MS_MAX};
use crate::net::{forward, retryable};

impl MainLoop {
    /// Runs until the coordinator ends, and tells all waiting callers the reason.
    pub(crate) async fn run(mut self, mut sources: Sources) {
        let end = loop {
            let event = sources.next().await;
            if let Err(end) = self.handle_batch(event, &mut sources) {
                break end;
            }
            while let Some(proposal) = self.with_leader(Leader::next_entry) {
                sources.flights.push_back(self.propose(proposal));
            }
            self.carry_out();
            if self.may_close() {
                break End::ShuttingDown;
            }
            sources.time_due = self.with_leader(|leader, now| leader.time_due_in(now)).map(|due| Instant::now() + due);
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

    fn close(&mut self) {
        let limit = Duration::from_millis(ARCHIVE_SHUTDOWN_MS_MAX);
        self.closing_until.get_or_insert_with(|| Instant::now() + limit);
    }

    /// Returns true if a stop was requested, and either all ended runs are archived or that takes too long.
    fn may_close(&self) -> bool {
        self.closing_until.is_some_and(|until| self.archiver.is_idle() || until <= Instant::now())
    }

    fn handle(&mut self, event: Event) -> Result<(), End> {
        match event {
            Event::Propose { kind, reply } => self.accept(kind, reply),
            Event::Worker { stream, event } => self.worker_event(stream, event),
            Event::ReadOutput(wanted) => self.read_output(wanted),
            Event::RestartWorker(request, reply) => self.restart_worker(&request, reply),
            Event::SpoolRead { session, reports } => self.spool_read(session, reports),
            Event::Archived { run, digest } => self.archived(run, digest),
            Event::EntryOutcome(outcome) => self.entry_ended(outcome)?,
            Event::Tick => self.tick(),
            Event::TimeDue => self.leader.advance_time(),
            Event::Leadership(now) => self.lead(now),
            Event::Failed(why) => return Err(End::Failed(why)),
            Event::Shutdown => self.close(),
        }
        self.carry_out();
        Ok(())
    }

    fn tick(&mut self) {
        self.shared.counters.turned(self.shared.config.clock.monotonic());
        self.weigh_load();
        self.check_secrets_key();
        if self.leadership.is_leader {
            let recovery = Arc::clone(&self.recovery);
            self.with_leader(|leader, now| leader.tick(now, |process| recovery.is_gone(process)));
            self.tell_stranded();
            self.archiver.retry_failed();
        }
    }

    fn check_secrets_key(&mut self) {
        let checked = self.shared.read(|state| self.shared.encryption().check(state));
        let was_logged = std::mem::replace(&mut self.lacks_key, checked.is_err());
        let Err(why) = checked else { return };
        if !was_logged {
            tracing::error!("{why}");
        }
        if self.leadership.is_leader {
            self.hand_over("this node lacks the secrets key");
        }
    }

    fn accept(&mut self, kind: Kind, reply: ReplySender) {
        let sender = Sender::Client(reply);
        if !self.leadership.is_leader {
            return self.answer(sender, Err(self.not_leading()));
        }
        if let Err((sender, why)) = self.leader.submit(self.shared.config.clock.monotonic(), kind, sender) {
            self.answer(sender, Err(Failure::Coordinator(self.shared.admission.full(format_args!("{why}")))));
        }
    }

    fn not_leading(&self) -> Failure {
        let text = format!("this node is not the leader in term {}; retry, or ask another node", self.leadership.term);
        Failure::Coordinator(retryable(Status::unavailable(text)))
    }

    fn lead(&mut self, new: Leadership) {
        let before = std::mem::replace(&mut self.leadership, new.clone());
        self.shared.set_leadership(new.clone());
        self.shared.counters.led(&new, self.shared.config.clock.wall_ms());
        if let Some(leader) = new.leader.as_ref().filter(|leader| leader.name != self.shared.node) {
            self.last_leader = Some(leader.name.clone());
        }
        if before.leader.is_some() && new.leader.is_none() {
            forward::connect_ahead(&self.shared);
        }
        // Followers also learn about other leaders. Only this node's own term and role matter here.
        if (new.term, new.is_leader) == (before.term, before.is_leader) {
            return;
        }
        // Even if this node leads again at once, another one may have changed the leases in between.
        self.taking_over = None;
        self.archiver.end_term();
        self.fail(Leader::end_term, &self.not_leading());
        if new.is_leader {
            tracing::info!(term = new.term, "this node leads");
            let cluster = self.shared.cluster();
            self.with_leader(|leader, now| leader.begin_term(now, new.term, cluster));
            self.archiver.enqueue_ended();
            self.stranded.clear();
            self.take_over(&new);
        }
    }

    fn propose(&mut self, Proposal { mut entry, bytes }: Proposal) -> BoxFuture<'static, EntryOutcome> {
        let shared = Arc::clone(&self.shared);
        let is_idle = shared.read(|state| state.live_runs().next().is_none());
        entry.wall_ms = self.wall.ms(shared.config.clock.as_ref(), is_idle);
        shared.counters.proposed(bytes);
        fail::fail_point!("coordinator-before-propose");
        let since = Instant::now();
        // The future must not yield before the entry is in the log's queue. Otherwise the next entry could overtake it.
        Box::pin(tokio::task::unconstrained(async move {
            shared.consensus.propose(entry).await.inspect(|_| shared.counters.entry_applied(since.elapsed()))
        }))
    }

    fn entry_ended(&mut self, outcome: EntryOutcome) -> Result<(), End> {
        match outcome {
            Ok((at, _)) if at.index <= self.applied_index => {
                Err(End::Failed(format!("a bug in muster: entry {} was applied after a later one", at.index)))
            }
            Ok((at, applied)) => {
                self.applied_index = at.index;
                fail::fail_point!("coordinator-after-apply");
                self.with_leader(|leader, now| leader.entry_applied(now, applied));
                Ok(())
            }
            Err(error) => {
                self.fail(Leader::entry_failed, &Failure::from(&error));
                match error {
                    ProposeError::Fatal(why) => Err(End::Failed(why)),
                    ProposeError::Unavailable(_) => Ok(()),
                }
            }
        }
    }

    /// Tells all waiting callers that the coordinator ends. In an orderly shutdown, it first waits for entries in
    /// flight, so that their callers learn the result.
    async fn finish(mut self, end: End, mut sources: Sources) {
        if matches!(end, End::ShuttingDown) {
            let until = Instant::now() + Duration::from_millis(SHUTDOWN_MS_MAX);
            while let Ok(Some(outcome)) = tokio::time::timeout_at(until, sources.flights.next()).await {
                // A failure has been reported to the entry's callers. Nothing else remains to be stopped.
                let _ = self.handle(Event::EntryOutcome(outcome));
            }
        }
        tracing::info!(?end, "the coordinator ends");
        let failure = Failure::Coordinator(end.status());
        self.shared.finish(end);
        for _ in 0..sources.flights.len() {
            self.fail(Leader::entry_failed, &failure);
        }
        self.fail(Leader::end_term, &failure);
        self.archiver.stop();
    }
}
