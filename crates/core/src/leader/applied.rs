//! Handles the outcome of an entry. Workers get their messages first, because they wait for tasks. Then the origins of
//! the commands get their answers.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{Drained, ReportsDone, Revoke, RunsEnded};

use super::pending::Origin;
use super::{Action, Caller, CloseReason, Leader, Notice, Now, Unanswered, phases};
use crate::{Applied, Effect, Refusal, Reply, State};

impl<C: Caller> Leader<C> {
    /// Handles the oldest entry in flight, which is durable on a majority and applied.
    pub fn entry_applied(&mut self, now: Now<'_>, applied: Applied) {
        let origins = self.in_flight.pop_front().map(|entry| entry.origins).unwrap_or_default();
        debug_assert_eq!(origins.len(), applied.replies.len(), "one reply for each command");
        self.inform_workers(now, &applied.effects);
        self.actions.push_back(Action::Publish(applied.effects));
        for (origin, reply) in origins.into_iter().zip(applied.replies) {
            self.answer(now, origin, reply);
        }
        self.repeat_hellos();
        self.plan_due = true;
    }

    /// Handles the oldest entry in flight, which may or may not be in the log.
    pub fn entry_failed(&mut self, now: Now<'_>) -> Unanswered<C> {
        let origins = self.in_flight.pop_front().map(|entry| entry.origins).unwrap_or_default();
        self.fail(now, origins)
    }

    /// Returns the callers of the newest entry in flight, with `None` for commands that have no caller.
    pub fn newest_callers(&self) -> impl Iterator<Item = Option<&C>> {
        let origins = self.in_flight.back().into_iter().flat_map(|entry| &entry.origins);
        origins.map(|origin| if let Origin::Caller(caller) = origin { Some(caller) } else { None })
    }

    /// Sends the effects to workers, with one message of each kind for each session.
    fn inform_workers(&mut self, now: Now<'_>, effects: &[Effect]) {
        let mut leases: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut revokes: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let mut ended_runs = Vec::new();
        for effect in effects {
            match *effect {
                Effect::Dispatch { session, task, token, .. } => leases.entry(session).or_default().push((token, task)),
                Effect::Revoke { session, token, kill } => revokes.entry((session, kill)).or_default().push(token),
                Effect::WorkerJoined { session } => self.track(now, session),
                Effect::RunEnded { run } => ended_runs.push(run),
                _ => {}
            }
        }
        leases.iter().for_each(|(session, granted)| self.send_leases(now.state, *session, granted));
        for ((session, kill_running), tokens) in revokes {
            self.send(session, Message::Revoke(Revoke { tokens, kill_running }));
        }
        for effect in effects {
            if let Effect::SessionEnded { session, worker, reason, attempts, left } = effect {
                let leases = *attempts as usize + self.end_session(now, *session, reason);
                let (worker, reason) = (worker.clone(), reason.clone());
                self.notify(Notice::SessionEnded { session: *session, worker, reason, leases, left: *left });
            }
        }
        self.send_drained(now.state, &leases.values().flatten().map(|(_, task)| task.run).collect());
        self.send_ended(&ended_runs);
    }

    /// Tells the holders of a run's leases that no other task of it waits. A worker that receives a lease assumes that
    /// more may follow, so this is repeated for the runs in `granted`.
    fn send_drained(&mut self, state: &State, granted: &BTreeSet<u64>) {
        if self.sessions.is_empty() {
            return self.drained.clear();
        }
        let before = std::mem::replace(&mut self.drained, phases::drained(state));
        let news = self.drained.iter().copied().filter(|run| !before.contains(run) || granted.contains(run)).collect();
        for (session, runs) in phases::holders_of(state, &news) {
            self.send(session, Message::Drained(Drained { runs }));
        }
    }

    /// Tells the workers that know these runs that they have ended.
    fn send_ended(&mut self, ended: &[u64]) {
        if ended.is_empty() {
            return;
        }
        for info in self.sessions.values_mut() {
            let Some(stream) = info.stream else { continue };
            let runs: Vec<_> = ended.iter().copied().filter(|run| info.sent.forget(*run)).collect();
            if !runs.is_empty() {
                self.actions.push_back(Action::Send { stream, message: Message::RunsEnded(RunsEnded { runs }) });
            }
        }
    }

    fn answer(&mut self, now: Now<'_>, origin: Origin<C>, reply: Result<Reply, Refusal>) {
        match (origin, reply) {
            (Origin::Caller(caller), answer) => self.actions.push_back(Action::Answer { caller, answer }),
            (Origin::Hello { stream }, Ok(reply)) => {
                let Reply::WorkerRegistered { session, existed } = reply else {
                    unreachable!("register_worker has one kind of reply")
                };
                self.welcome(now, stream, session, existed);
            }
            (Origin::Reports { stream, seq }, Ok(_)) => {
                if let Some(open) = self.streams.get_mut(&stream) {
                    open.reports_in_flight -= 1;
                    self.actions.push_back(Action::Send { stream, message: Message::ReportsDone(ReportsDone { seq }) });
                }
            }
            (Origin::Hello { stream } | Origin::Reports { stream, .. }, Err(refusal)) => {
                self.close(now, stream, CloseReason::Refused(refusal));
            }
            (Origin::Expiry { session, tokens }, Ok(_)) => self.expired(now, session, tokens),
            (Origin::Expiry { session, .. }, Err(_)) => self.resume(now, session),
            (Origin::Lost { session }, Err(refusal)) => {
                self.end_session(now, session, &refusal.to_string());
            }
            (Origin::Farewell { session, stream }, _) => {
                self.goodbye(now, stream, format!("session {session} has ended"))
            }
            (Origin::LeftOver { worker }, Ok(Reply::AttemptsEnded { accepted, .. })) if accepted > 0 => {
                self.notify(Notice::Recovered { worker, attempts: accepted });
            }
            (
                Origin::Lost { .. } | Origin::LeftOver { .. } | Origin::Spool { .. } | Origin::Grants | Origin::Time,
                _,
            ) => {}
        }
    }

    /// Gives up commands that were not recorded. Workers send theirs again on their next stream.
    pub(super) fn fail(&mut self, now: Now<'_>, origins: Vec<Origin<C>>) -> Unanswered<C> {
        let mut unanswered = Unanswered { callers: Vec::new(), streams: Vec::new() };
        for origin in origins {
            let (session, stream) = match origin {
                Origin::Caller(caller) => {
                    unanswered.callers.push(caller);
                    continue;
                }
                Origin::Hello { stream } | Origin::Reports { stream, .. } => (None, Some(stream)),
                Origin::Expiry { session, .. } | Origin::Lost { session } | Origin::Spool { session } => {
                    (Some(session), None)
                }
                Origin::Farewell { session, stream } => (Some(session), Some(stream)),
                Origin::LeftOver { .. } | Origin::Grants | Origin::Time => continue,
            };
            if let Some(session) = session {
                // This node may not lead any more, so it must not renew leases by answering a heartbeat.
                let _heartbeat = self.liveness.settled(session, now.ms());
            }
            if let Some(stream) = stream {
                self.stream_closed(now, stream);
                unanswered.streams.push(stream);
            }
        }
        unanswered
    }
}
