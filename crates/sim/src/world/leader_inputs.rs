//! Passes the events of the world to the leader: calls of clients, messages of workers, and ticks.

use std::rc::Rc;
use std::time::Duration;

use muster_core::leader::{WorkerInput, results_missing};
use muster_proto::Bytes;
use muster_proto::v1::command::Kind;
use muster_proto::v1::worker_message::Kind as Message;
use muster_proto::v1::{self, ArchiveRun, DrainWorker, LeftOver, QuarantineWorker, RegisterWorker};

use super::event::{Answer, Call, Farewell, Question};
use super::leader::{CLUSTER, Sender};
use super::{Event, World};
use crate::fact::Fact;
use crate::limits::MS;

impl World {
    /// Processes a client's call.
    pub(super) fn call_arrives(&mut self, Call { client, ticket, question }: Call) {
        let moment = self.moment();
        let Some(leader) = &mut self.leader else { return };
        let answer = match question {
            Question::Summary(run_id) => {
                let run = self.log.state().run_by_id(&run_id);
                Answer::Summary(run.map(|run| Box::new(muster_core::view::run_summary(run))))
            }
            Question::Command(kind) => {
                let refused = leader.sheds(&kind);
                self.judge.see(moment, &Fact::Called { command: &kind, refused: refused.is_some() });
                let Some(wait_ms) = refused else {
                    let call = client.map(|client| Rc::new((client, ticket)));
                    let sender = call.as_ref().map_or(Sender::Other, |call| Sender::Client(Rc::downgrade(call)));
                    leader.calls.extend(call);
                    return self.tell_leader(|leader, now| {
                        leader.submit(now.time, *kind, sender).expect("a few clients do not fill the queue");
                    });
                };
                Answer::Refused { wait_ms }
            }
        };
        if let Some(client) = client {
            self.answer(client, ticket, answer);
        }
    }

    /// Processes a worker's message.
    pub(super) fn leader_hears(&mut self, conn: u64, message: Message) {
        let input = match message {
            _ if !self.leader_takes(conn) => return,
            Message::Hello(hello) => return self.hello(conn, hello),
            Message::Heartbeat(beat) => WorkerInput::Heartbeat(beat.seq),
            Message::Reports(reports) => WorkerInput::Reports(reports),
            Message::Credits(credits) => WorkerInput::Credits(credits.leases),
            Message::Started(started) => WorkerInput::Started(started),
            other => unreachable!("an agent does not send {other:?}"),
        };
        self.tell_leader(|leader, now| leader.worker_input(now, conn, input));
    }

    fn hello(&mut self, conn: u64, hello: RegisterWorker) {
        let missing = results_missing(self.log.state(), &hello).unwrap_or(0);
        if missing > 0 {
            let what = format!("{missing} results that {} was told are recorded are not in the state", hello.name);
            self.judge.object(self.moment(), "no_ack_lost", what);
        }
        self.tell_leader(|leader, now| leader.hello(now, conn, hello, Vec::new()));
    }

    /// Processes the end of a stream.
    pub(super) fn leader_sees_end(&mut self, conn: u64) {
        self.leader_is_done(conn);
        self.tell_leader(|leader, now| leader.stream_closed(now, conn));
    }

    /// Reports on behalf of an exited worker that nothing of its session runs any more.
    pub(super) fn farewell(&mut self, farewell: Farewell) {
        if self.leader.is_none() || self.workers[farewell.worker].cut_until_us > self.now_us() {
            let again_us = self.chance.network.between((100, 1_000)) * MS;
            if let Some(tries) = farewell.tries.checked_sub(1) {
                self.after(again_us, Event::Farewell(Box::new(Farewell { tries, ..farewell })));
            }
            return;
        }
        let Farewell { session, reports, left: in_order, .. } = farewell;
        let Some(known) = self.log.state().session(session) else { return };
        let (worker, nonce) = (known.name().to_owned(), known.nonce());
        let farewell = v1::Farewell { cluster: CLUSTER.into(), worker, session, nonce, in_order };
        let (conn, left) = (self.number(), vec![LeftOver { cluster: CLUSTER.into(), session, reports }]);
        self.tell_leader(|leader, now| leader.farewell(now, conn, farewell, left));
    }

    /// Reads the gauges, counts silence, looks for exited processes, and advances log time if it is due.
    pub(super) fn leader_tick(&mut self, term: u64) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) else { return };
        leader.calls.retain(|call| self.clients[call.0].waits_for(call.1));
        self.weigh_load();
        let gone = std::mem::take(&mut self.gone);
        self.with_leader(|leader, now| {
            leader.tick(now, |process| gone.contains_key(&(process.boot_id.clone(), process.pid)));
        });
        self.gone = gone;
        self.tell_leader(|leader, now| {
            if leader.time_due_in(now) == Some(Duration::ZERO) {
                leader.advance_time();
            }
        });
        self.after(self.scenario.tick_ms * MS, Event::LeaderTick { term });
    }

    /// Proposes commands of the adversary: those of a deposed leader, repeated commands, and users' commands about
    /// workers.
    pub(super) fn injected(&mut self, kind: Kind) {
        let by_people = matches!(kind, Kind::DrainWorker(_) | Kind::QuarantineWorker(_));
        if self.leader.as_ref().is_some_and(|leader| !by_people || leader.sheds(&kind).is_none()) {
            self.tell_leader(|leader, _| leader.submit_first(kind, Sender::Other));
        }
    }

    pub(super) fn archived(&mut self, run_id: String) {
        self.injected(Kind::ArchiveRun(ArchiveRun { run_id, digest: Bytes::from_static(b"sixteen bytes of") }));
    }

    /// Puts a worker into quarantine, or ends its quarantine.
    pub(super) fn quarantine(&mut self, worker: String, quarantined: bool) {
        let reason = "somebody says so".to_owned();
        self.injected(Kind::QuarantineWorker(QuarantineWorker { worker, quarantined, reason }));
    }

    /// Proposes commands of administrators that must not disturb runs, and must leave all replicas equal.
    pub(super) fn administer(&mut self, worker: String) {
        let index = self.log.index();
        let schedule = index.is_multiple_of(2).then_some(v1::BackupSchedule { every_s: 60, keep: 3 });
        let backup = Some(v1::BackupRecord { index, ..Default::default() });
        self.injected(Kind::SetBackupSchedule(v1::SetBackupSchedule { schedule }));
        self.injected(Kind::RecordBackup(Box::new(v1::RecordBackup {
            backup,
            attempt_ms: index,
            ..Default::default()
        })));
        self.injected(Kind::FreeWorkerName(v1::FreeWorkerName { worker }));
        self.injected(Kind::ForgetSecretsKey(v1::ForgetSecretsKey {}));
    }

    /// Ends the draining of a session.
    pub(super) fn undrain(&mut self, session: u64) {
        self.injected(Kind::DrainWorker(DrainWorker { session, draining: false, ..Default::default() }));
    }
}
