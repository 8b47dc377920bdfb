//! Carries out the decisions of the shared rules about sessions that may have ended: which to answer, which streams to
//! close, and what to tell the workers. The rules are in [`muster_core::leader::Liveness`], which the simulator also
//! uses.

use muster_core::leader::Verdicts;
use muster_proto::v1::coordinator_message::Kind;
use muster_proto::v1::{Goodbye, HeartbeatEcho, ProcessIdentity, RegisterWorker, Revoke};
use tonic::Status;

use super::{Sessions, now_ms};

impl Sessions {
    /// Handles a heartbeat on a session's stream.
    pub(crate) fn heartbeat(&mut self, session: u64, seq: u64) {
        // An echo extends the worker's trust in its leases, so the worker must first learn which ones are gone.
        if self.liveness.heard(session, seq, now_ms(&*self.clock)) {
            if let Some(soft) = self.soft.get_mut(&session) {
                soft.expired = 0;
            }
            self.send(session, Kind::Echo(HeartbeatEcho { seq }));
        }
    }

    /// Handles one tick. Returns each ended session only once, and closes streams that are open but silent.
    pub(crate) fn tick(
        &mut self,
        holds_leases: impl Fn(u64) -> bool,
        is_gone: impl Fn(&ProcessIdentity) -> bool,
    ) -> Verdicts {
        let soft = &self.soft;
        let is_gone = |session: u64| soft.get(&session).and_then(|soft| soft.process.as_ref()).is_some_and(&is_gone);
        let verdicts = self.liveness.tick(now_ms(&*self.clock), holds_leases, is_gone);
        for session in &verdicts.hang_up {
            self.hang_up(*session);
        }
        verdicts
    }

    /// Closes the stream of a worker that may be stuck. Its session keeps its grace period.
    fn hang_up(&mut self, session: u64) {
        let Some(connection) = self.soft.get(&session).and_then(|soft| soft.connection) else { return };
        tracing::warn!(connection, session, "a worker's stream is open but silent: closed it");
        self.refused(connection, Status::deadline_exceeded("no heartbeat for the lease's time to live"));
    }

    /// Marks a session as ending, because nothing of it runs any more. Its end is on its way to the log.
    pub(crate) fn ends(&mut self, session: u64) {
        self.liveness.ends(session);
    }

    /// Tells the worker which leases expired, after the expiry was applied. Then answers its heartbeat.
    pub(crate) fn expired(&mut self, session: u64, tokens: Vec<u64>) {
        if let Some(soft) = self.soft.get_mut(&session) {
            soft.expired += tokens.len();
        }
        self.send(session, Kind::Revoke(Revoke { tokens, kill_running: true }));
        self.stays(session);
    }

    /// Marks that the session continues after an expiry or a planned end, and answers its waiting heartbeat.
    pub(crate) fn stays(&mut self, session: u64) {
        if let Some(seq) = self.liveness.settled(session, now_ms(&*self.clock)) {
            self.send(session, Kind::Echo(HeartbeatEcho { seq }));
        }
    }

    /// Handles a planned end or expiry that was not recorded. This node may not lead any more, so it sends nothing that
    /// would renew the worker's leases. The next heartbeat is answered if that is allowed.
    pub(crate) fn unsettled(&mut self, session: u64) {
        let _unanswered = self.liveness.settled(session, now_ms(&*self.clock));
    }

    /// Ends the session: tells its worker and closes its stream. Returns the number of leases that had expired before.
    pub(crate) fn ended(&mut self, session: u64, reason: &str) -> usize {
        self.send(session, Kind::Goodbye(Goodbye { reason: reason.to_owned() }));
        self.liveness.ended(session);
        self.present.went(session);
        let Some(soft) = self.soft.remove(&session) else { return 0 };
        soft.connection.map(|connection| self.connections.remove(&connection));
        soft.expired
    }

    /// Returns how long a session has been silent, in seconds.
    pub(crate) fn silent_s(&self, session: u64) -> f64 {
        self.liveness.silent_ms(session).unwrap_or(0) as f64 / 1000.0
    }

    /// Returns the streams whose hellos had to wait while their sessions were ending. Their registration can be tried
    /// again now.
    pub(crate) fn hellos_due(&mut self) -> Vec<(u64, RegisterWorker)> {
        let liveness = &self.liveness;
        let (waiting, due): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.unwelcome).into_iter().partition(|(session, _)| liveness.is_ending(*session));
        self.unwelcome = waiting;
        let hello = |connection| Some((connection, self.connections.get(&connection)?.hello.clone()));
        due.into_iter().filter_map(|(_, connection)| hello(connection)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use muster_core::leader::Timing;
    use muster_core::{LogPosition, State};
    use muster_proto::v1::command::Kind as Commanded;
    use muster_proto::v1::coordinator_message::Kind as Sent;
    use muster_proto::v1::{Command, LogEntry};

    use super::*;
    use crate::clock::Clock;
    use crate::leader::worker_sessions::outbox::{Ends, Outbox};

    const TICK_MS: u64 = 250;

    #[derive(Default)]
    struct Hand(AtomicU64);

    impl Clock for Hand {
        fn monotonic(&self) -> Duration {
            Duration::from_millis(self.0.load(Ordering::Relaxed))
        }

        fn wall_ms(&self) -> u64 {
            0
        }
    }

    struct Desk {
        sessions: Sessions,
        hand: Arc<Hand>,
        state: State,
        ends: Ends,
    }

    fn hello() -> RegisterWorker {
        let process = ProcessIdentity { boot_id: "b".into(), pid: 7, start_ticks: 1, ..Default::default() };
        RegisterWorker {
            name: "w".into(),
            nonce: 1,
            slots: 1,
            leases_max: 1,
            process: Some(process),
            ..Default::default()
        }
    }

    impl Desk {
        /// Creates session 1, with a stream.
        fn new() -> Self {
            let command = Command { kind: Some(Commanded::RegisterWorker(hello().into())) };
            let mut state = State::new();
            state.apply(LogPosition { term: 1, index: 1 }, LogEntry { commands: vec![command], ..Default::default() });
            let hand = Arc::<Hand>::default();
            let mut sessions = Sessions::new(Timing::default(), hand.clone(), Arc::default());
            sessions.begin_term(&state);
            let (outbox, ends) = Outbox::new();
            sessions.opened(100, hello(), outbox);
            let mut desk = Self { sessions, hand, state, ends };
            assert_eq!(desk.bind(100).expect("welcome").len(), 0);
            desk
        }

        fn bind(&mut self, connection: u64) -> Option<Vec<crate::leader::worker_sessions::WorkerInput>> {
            self.sessions.bind(connection, self.state.session(1).expect("registered"))
        }

        /// Ticks until a session that holds leases is over.
        fn first_over(&mut self) -> Verdicts {
            for _ in 0..1_000 {
                self.hand.0.fetch_add(TICK_MS, Ordering::Relaxed);
                let verdicts = self.sessions.tick(|_| true, |_| false);
                if !verdicts.is_empty() {
                    return verdicts;
                }
            }
            Verdicts::default()
        }

        fn heard(&mut self) -> Vec<Sent> {
            self.ends.received().into_iter().filter_map(|message| message.expect("no error").kind).collect()
        }
    }

    #[test]
    fn heartbeat_answer_follows_revoke() {
        let mut desk = Desk::new();
        assert_eq!(desk.first_over().expire, [1]);
        desk.sessions.heartbeat(1, 42);
        assert_eq!(desk.heard(), [], "an echo now would renew leases that are going");
        desk.sessions.expired(1, vec![5]);
        let heard = desk.heard();
        assert!(matches!(&heard[0], Sent::Revoke(revoke) if revoke.tokens == [5] && revoke.kill_running));
        assert!(matches!(&heard[1], Sent::Echo(echo) if echo.seq == 42));
    }

    #[test]
    fn silent_worker_gets_no_new_leases() {
        let mut desk = Desk::new();
        desk.sessions.set_credits(1, 1);
        assert_eq!(desk.sessions.credits().len(), 1);
        for _ in 0..16 {
            desk.hand.0.fetch_add(TICK_MS, Ordering::Relaxed);
            assert!(desk.sessions.tick(|_| true, |_| false).is_empty());
        }
        assert!(desk.sessions.credits().is_empty(), "four heartbeats are missing");
        desk.sessions.heartbeat(1, 1);
        assert_eq!(desk.sessions.credits().len(), 1);
    }

    #[test]
    fn welcome_waits_for_session_expiry() {
        let mut desk = Desk::new();
        assert_eq!(desk.sessions.closed(100), Some(1));
        assert_eq!(desk.first_over().expire, [1]);
        let (outbox, _ends) = Outbox::new();
        desk.sessions.opened(101, hello(), outbox);
        assert!(desk.bind(101).is_none(), "a welcome renews what is about to be given away");
        assert!(desk.sessions.hellos_due().is_empty());
        desk.sessions.expired(1, vec![5]);
        assert_eq!(desk.sessions.hellos_due(), [(101, hello())]);
        assert!(desk.sessions.hellos_due().is_empty(), "once");
        assert!(desk.bind(101).is_some());
    }

    #[test]
    fn silent_stream_counts_as_away() {
        let mut desk = Desk::new();
        assert_eq!(desk.first_over().expire, [1]);
        desk.sessions.expired(1, vec![5]);
        desk.hand.0.fetch_add(TICK_MS, Ordering::Relaxed);
        assert_eq!(desk.sessions.tick(|_| false, |_| false).hang_up, [1]);
        let last = desk.ends.received().pop().expect("the reason");
        assert_eq!(last.expect_err("cut off").code(), tonic::Code::DeadlineExceeded);
        let sessions = [(1, 4)];
        assert_eq!(desk.sessions.present.slots_away(sessions.into_iter()), 4);
        assert_eq!(desk.sessions.ended(1, "over"), 1, "what had expired is remembered until it is told");
    }
}
