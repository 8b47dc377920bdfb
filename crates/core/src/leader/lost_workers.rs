//! Takes tasks back from workers that are silent or have exited. Results that they left are recorded first, so that
//! finished work is not repeated. `apply/worker_lost.rs` and `apply/expire_leases.rs` queue the other tasks again.

use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{AttemptReport, Farewell, HeartbeatEcho, LeftOver, ProcessIdentity, Revoke, WorkerLost};

use super::pending::Origin;
use super::{Action, Caller, CloseReason, Leader, Notice, Now, expire_leases, finish_attempts};
use crate::State;
use crate::state::Session;

impl<C: Caller> Leader<C> {
    /// Counts the silence of workers. `has_exited` returns true if a process was on this machine and certainly exited.
    pub fn tick(&mut self, now: Now<'_>, has_exited: impl Fn(&ProcessIdentity) -> bool) {
        let Some(term) = self.term else { return };
        let process = |id| now.state.session(id).and_then(Session::process);
        let holds_leases = |id| now.state.session(id).is_some_and(|session| session.lease_count() > 0);
        let verdicts = self.liveness.tick(now.ms(), holds_leases, |id| process(id).is_some_and(&has_exited));
        for session in verdicts.hang_up {
            if let Some(stream) = self.sessions.get(&session).and_then(|info| info.stream) {
                self.close(now, stream, CloseReason::Silent);
            }
        }
        for session in verdicts.expire {
            let expire = expire_leases(now.state, term, &[session]);
            let tokens = expire.expiries.iter().map(|expiry| expiry.token).collect();
            self.pending.push(Kind::ExpireLeases(expire), Origin::Expiry { session, tokens });
        }
        for session in verdicts.gone {
            self.actions.extend(process(session).cloned().map(|process| Action::ReadSpool { session, process }));
        }
        for session in verdicts.lost {
            let seconds = self.liveness.silent_ms(session).unwrap_or(0) as f64 / 1000.0;
            self.give_up(session, format!("no message for {seconds:.1} s"));
        }
        self.repeat_hellos();
        self.recalls.tick(now.state, now.ms());
        self.doubts.forget_ended(now.state);
        self.plan_due = true;
    }

    /// Ends a session whose process has exited, with the reports from its spool.
    pub fn spool_read(&mut self, now: Now<'_>, session: u64, reports: Vec<AttemptReport>) {
        for finish in finish_attempts(session, reports) {
            self.record(finish, Origin::Spool { session });
        }
        self.give_up(session, exited(now.state, session));
    }

    /// Ends a session of which nothing runs any more, so that its tasks need not wait for their leases to expire. The
    /// sender must know the session's nonce. Its stream is closed after the answer.
    pub fn farewell(&mut self, now: Now<'_>, stream: u64, farewell: Farewell, left: Vec<LeftOver>) {
        let Farewell { cluster, worker, session, nonce, in_order } = farewell;
        let matches = |known: &Session| known.name() == worker && known.nonce() == nonce;
        if cluster != self.cluster || !now.state.session(session).is_some_and(matches) {
            return self.goodbye(now, stream, format!("there is no session {session} of worker {worker}"));
        }
        self.record_left_over(now.state, &worker, left);
        self.liveness.ends(session);
        let reason = if in_order { "it was told to stop".to_owned() } else { exited(now.state, session) };
        let lost = WorkerLost { session, reason, preempted: in_order, left: in_order };
        self.pending.push(Kind::WorkerLost(lost), Origin::Farewell { session, stream });
    }

    /// Records results of a worker's earlier sessions. If such a session has ended, its tasks already run again.
    pub(super) fn record_left_over(&mut self, state: &State, worker: &str, left: Vec<LeftOver>) {
        for LeftOver { cluster, session, reports } in left {
            if cluster == self.cluster && state.session(session).is_some_and(|known| known.name() == worker) {
                for finish in finish_attempts(session, reports) {
                    self.record(finish, Origin::LeftOver { worker: worker.to_owned() });
                }
            }
        }
    }

    fn give_up(&mut self, session: u64, reason: String) {
        let lost = WorkerLost { session, reason, preempted: false, left: false };
        self.pending.push(Kind::WorkerLost(lost), Origin::Lost { session });
    }

    /// Tells a worker which leases have expired, before an echo can renew them.
    pub(super) fn expired(&mut self, now: Now<'_>, session: u64, tokens: Vec<u64>) {
        self.sessions.entry(session).and_modify(|info| info.expired += tokens.len());
        self.notify(Notice::Expired { session, leases: tokens.len() });
        self.send(session, Message::Revoke(Revoke { tokens, kill_running: true }));
        self.resume(now, session);
    }

    /// Lets a session continue after an expiry, and answers the heartbeat that arrived meanwhile.
    pub(super) fn resume(&mut self, now: Now<'_>, session: u64) {
        if let Some(seq) = self.liveness.settled(session, now.ms()) {
            self.send(session, Message::Echo(HeartbeatEcho { seq }));
        }
    }

    /// Forgets a session and closes its stream. Returns the number of its leases that had expired before.
    pub(super) fn end_session(&mut self, now: Now<'_>, session: u64, reason: &str) -> usize {
        if let Some(stream) = self.sessions.get(&session).and_then(|info| info.stream) {
            self.goodbye(now, stream, reason.to_owned());
        }
        self.liveness.ended(session);
        self.sessions.remove(&session).map_or(0, |info| info.expired)
    }
}

fn exited(state: &State, session: u64) -> String {
    let process = state.session(session).and_then(Session::process);
    let pid = process.map_or_else(|| "unknown".to_owned(), |process| process.pid.to_string());
    format!("its process (pid {pid}) exited")
}
