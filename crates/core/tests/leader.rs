//! The leader's loop with one worker that holds one lease.

use std::time::Duration;

use muster_core::leader::{Action, Batching, Caller, CloseReason, Leader, Notice, Now, Timing, WorkerInput};
use muster_core::{LogPosition, State};
use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{
    AddTasks, AttemptReport, CommandSpec, LeftOver, OpenRun, Outcome, RegisterWorker, RunOptions, SealRun, TaskSpec,
};

const STREAM: u64 = 100;

#[derive(Debug)]
struct Client;

impl Caller for Client {
    fn has_left(&self) -> bool {
        false
    }
}

struct Host {
    leader: Leader<Client>,
    state: State,
    time: Duration,
}

fn hello() -> RegisterWorker {
    RegisterWorker { name: "w".into(), nonce: 1, slots: 1, leases_max: 1, certified: true, ..Default::default() }
}

fn sent(actions: Vec<Action<Client>>) -> Vec<Message> {
    let message = |action| if let Action::Send { message, .. } = action { Some(message) } else { None };
    actions.into_iter().filter_map(message).collect()
}

impl Host {
    fn new() -> Self {
        let leader = Leader::new(Timing::default(), Batching::default());
        let mut host = Self { leader, state: State::new(), time: Duration::ZERO };
        let command = Some(CommandSpec { argv: vec!["true".into()], ..Default::default() });
        let tasks = vec![TaskSpec { name: "t".into(), command, ..Default::default() }];
        let open = OpenRun { run_id: "r".into(), options: Some(RunOptions::default()), ..Default::default() };
        host.with(|leader, now| {
            leader.begin_term(now, 1, "c".into());
            leader.submit_first(Kind::OpenRun(open.into()), Client);
            leader.submit_first(Kind::AddTasks(AddTasks { run_id: "r".into(), seq: 0, tasks }), Client);
            leader.submit_first(Kind::SealRun(SealRun { run_id: "r".into(), tasks: 1, partial: false }), Client);
            leader.hello(now, STREAM, hello(), Vec::new());
        });
        host.input(WorkerInput::Credits(2));
        assert!(matches!(sent(host.commit())[..], [Message::Welcome(_), Message::Leases(_), Message::Drained(_)]));
        host
    }

    fn with<R>(&mut self, event: impl FnOnce(&mut Leader<Client>, Now<'_>) -> R) -> R {
        event(&mut self.leader, Now { state: &self.state, time: self.time })
    }

    fn input(&mut self, input: WorkerInput) {
        self.with(|leader, now| leader.worker_input(now, STREAM, input));
    }

    /// Lets time pass without a message from the worker, and without a log entry.
    fn silence(&mut self, ms: u64) {
        for _ in 0..ms.div_ceil(250) {
            self.time += Duration::from_millis(250);
            self.with(|leader, now| leader.tick(now, |_| false));
        }
    }

    /// Applies all pending commands, and returns the actions so far.
    fn commit(&mut self) -> Vec<Action<Client>> {
        while let Some(proposal) = self.with(Leader::next_entry) {
            let applied =
                self.state.apply(LogPosition { term: 1, index: self.state.applied().index + 1 }, proposal.entry);
            self.with(|leader, now| leader.entry_applied(now, applied));
        }
        std::iter::from_fn(|| self.leader.next_action()).collect()
    }
}

#[test]
fn heartbeat_answer_follows_revoke() {
    let mut host = Host::new();
    host.silence(Timing::default().expiry_ms());
    host.input(WorkerInput::Heartbeat(42));
    assert!(host.leader.next_action().is_none(), "an echo now would renew the lease");
    let messages = sent(host.commit());
    assert!(
        matches!(&messages[..], [.., Message::Revoke(revoke), Message::Echo(echo)] if revoke.kill_running && echo.seq == 42)
    );
}

#[test]
fn silent_worker_gets_no_new_leases() {
    let mut host = Host::new();
    assert_eq!(host.leader.credits().len(), 1);
    host.silence(4_000);
    assert!(host.leader.credits().is_empty());
    host.input(WorkerInput::Heartbeat(1));
    assert_eq!(host.leader.credits().len(), 1);
}

#[test]
fn welcome_waits_for_expiry() {
    let mut host = Host::new();
    host.with(|leader, now| {
        leader.stream_closed(now, STREAM);
        leader.hello(now, STREAM + 1, hello(), Vec::new());
    });
    host.silence(Timing::default().expiry_ms());
    let notice = |action| if let Action::Notify(notice) = action { Some(notice) } else { None };
    let notices: Vec<_> = host.commit().into_iter().filter_map(notice).collect();
    assert!(matches!(notices[..], [Notice::Disconnected { .. }, Notice::Expired { .. }, Notice::Connected { .. }]));
}

#[test]
fn silent_stream_is_closed() {
    let mut host = Host::new();
    host.silence(Timing::default().expiry_ms());
    host.commit();
    host.silence(Timing::default().reconnect_grace_ms + 500);
    let actions = host.commit();
    assert!(actions.iter().any(|action| matches!(action, Action::Close { why: CloseReason::Silent, .. })));
    let counts_expired = |action: &_| matches!(action, Action::Notify(Notice::SessionEnded { leases: 1, .. }));
    assert!(actions.iter().any(counts_expired), "{actions:?}");
}

#[test]
fn hello_of_ended_session_is_answered() {
    let mut host = Host::new();
    host.with(|leader, now| {
        leader.hello(now, STREAM + 1, hello(), Vec::new());
        leader.spool_read(now, 1, Vec::new());
    });
    assert!(host.commit().iter().any(|action| matches!(action, Action::Close { stream, .. } if *stream == STREAM + 1)));
}

/// Otherwise every change of leaders would bring the deadlines of runs closer.
#[test]
fn time_as_follower_is_not_counted() {
    let mut host = Host::new();
    assert_eq!(host.with(Leader::end_term).streams, [STREAM]);
    host.time += Duration::from_hours(1);
    host.with(|leader, now| leader.begin_term(now, 3, "c".into()));
    host.leader.advance_time();
    assert_eq!(host.with(Leader::next_entry).expect("time is due").entry.elapsed_us, 0);
}

#[test]
fn token_cannot_report_for_a_certified_worker() {
    for certified in [false, true] {
        let mut host = Host::new();
        let session = host.state.sessions().next().expect("registered");
        let (token, task) = session.leases().next().expect("leased");
        let report = AttemptReport { task: Some(task), token, outcome: Outcome::Passed.into(), ..Default::default() };
        let left = LeftOver { cluster: "c".into(), session: session.id(), reports: vec![report] };
        host.with(|leader, now| {
            leader.stream_closed(now, STREAM);
            leader.hello(now, STREAM + 1, RegisterWorker { nonce: 2, certified, ..hello() }, vec![left]);
        });
        host.commit();
        assert_eq!(host.state.task(task).expect("added").result().is_some(), certified);
    }
}
