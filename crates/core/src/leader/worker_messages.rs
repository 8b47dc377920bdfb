//! Handles the messages that a worker sends after its hello.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{FinishAttempts, HeartbeatEcho, ListEarlier, Reports, Started};

use super::limits::{EARLY_MESSAGES_MAX, REPORTS_IN_FLIGHT_MAX};
use super::pending::Origin;
use super::reports::hold_to_limits;
use super::{Caller, CloseReason, Leader, Notice, Now};
use crate::earlier;
use crate::state::task::Lease;

/// Message from a worker.
#[derive(Debug)]
pub enum WorkerInput {
    /// Heartbeat that expects an echo. The echo renews leases, so the host drops heartbeats while another leader may
    /// have been elected (rule `self_fencing`).
    Heartbeat(u64),
    /// Reports of ended attempts. The worker expects an answer once they are durable.
    Reports(Reports),
    /// Leases whose attempts have started.
    Started(Started),
    /// Number of further leases that the worker wants.
    Credits(u32),
    /// Request for the tests before one that gets a check.
    ListEarlier(ListEarlier),
}

impl<C: Caller> Leader<C> {
    /// Handles a message, or keeps it until the stream is welcomed.
    pub fn worker_input(&mut self, now: Now<'_>, stream: u64, input: WorkerInput) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        match (open.session, input) {
            (None, input) if open.early.len() < EARLY_MESSAGES_MAX => open.early.push(input),
            (None, _) => self.close(now, stream, CloseReason::TooManyEarlyMessages),
            (Some(session), WorkerInput::Heartbeat(seq)) => self.heartbeat(now, session, seq),
            (Some(_), WorkerInput::Reports(_)) if open.reports_in_flight >= REPORTS_IN_FLIGHT_MAX => {
                self.close(now, stream, CloseReason::TooManyReports);
            }
            (Some(session), WorkerInput::Reports(Reports { seq, mut reports })) => {
                open.reports_in_flight += 1;
                let count = hold_to_limits(&mut reports);
                if count > 0 {
                    self.notify(Notice::ReportsCut { session, count });
                }
                self.record(FinishAttempts { session, reports }, Origin::Reports { stream, seq });
            }
            (Some(session), WorkerInput::Started(started)) => self.started(now, session, &started),
            (Some(session), WorkerInput::Credits(credits)) => {
                self.sessions.entry(session).and_modify(|info| info.credits = credits);
                self.plan_due = true;
            }
            (Some(session), WorkerInput::ListEarlier(request)) => {
                let doubtful_us =
                    |lease: Lease| self.sessions.get(&lease.session)?.doubtful_us.get(&lease.token).copied();
                if let Some(list) = earlier::list(now.state, session, &request, doubtful_us) {
                    self.send(session, Message::Earlier(list));
                }
            }
        }
    }

    /// Queues reports for the log.
    pub(super) fn record(&mut self, finish: FinishAttempts, origin: Origin<C>) {
        let ended = finish.reports.iter().filter_map(|report| Some((report.task?.run, report.token)));
        self.notify(Notice::Reported(ended.collect()));
        self.pending.push(Kind::FinishAttempts(finish), origin);
    }

    fn heartbeat(&mut self, now: Now<'_>, session: u64, seq: u64) {
        if self.liveness.heard(session, seq, now.ms()) {
            self.sessions.entry(session).and_modify(|info| info.expired = 0);
            self.send(session, Message::Echo(HeartbeatEcho { seq }));
        }
    }

    fn started(&mut self, now: Now<'_>, session: u64, started: &Started) {
        let Some(known) = now.state.session(session) else { return };
        let tokens: BTreeSet<_> = started.tokens.iter().collect();
        let attempts: Vec<_> = tokens.into_iter().filter_map(|token| Some((*token, known.leased(*token)?))).collect();
        attempts.iter().for_each(|(token, _)| self.recalls.started(session, *token));
        started.setups.iter().for_each(|setup| self.recalls.set_up(now.state, session, *setup, now.ms()));
        self.plan_due |= !attempts.is_empty();
        if let Some(info) = self.sessions.get_mut(&session).filter(|_| !started.doubtful.is_empty()) {
            info.doubtful_us.extend(started.doubtful.iter().copied().zip(started.doubtful_us.iter().copied()));
            info.doubtful_us.retain(|token, _| known.holds(*token));
        }
        let doubtful: BTreeSet<_> = started.doubtful.iter().copied().collect();
        for (token, task) in attempts.iter().filter(|(token, _)| doubtful.contains(token)) {
            self.recalls.doubted(session, *token);
            self.doubts.note(*task);
        }
        let postponed: BTreeSet<_> = started.postponed.iter().collect();
        let (waiting, attempts): (Vec<_>, _) = attempts.into_iter().partition(|(token, _)| postponed.contains(token));
        self.notify(Notice::Started { session, worker: Arc::clone(&known.name), attempts, doubtful });
        if !waiting.is_empty() {
            self.notify(Notice::Postponed(waiting.into_iter().map(|(token, task)| (task.run, token)).collect()));
        }
    }
}
