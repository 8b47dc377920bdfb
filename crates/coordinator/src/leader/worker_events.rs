//! Handles workers in the main loop: their streams, their messages and their silence.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_core::leader::expire_leases;
use muster_core::state::Session;
use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Sent;
use muster_proto::v1::{AttemptReport, Farewell, FinishAttempts, Goodbye, LeftOver, NoteKind, Reports, WorkerLost};

use crate::leader::event::Event;
use crate::leader::host_restart;
use crate::leader::main_loop::MainLoop;
use crate::leader::pending::Origin;
use crate::leader::worker_sessions::outbox::Outbox;
use crate::leader::worker_sessions::reports::hold_to_limits;
use crate::leader::worker_sessions::{WorkerEvent, WorkerInput};
use crate::net::forward::retryable;
use crate::watch::running::RunningAttempt;
use crate::watch::signals::note;

impl MainLoop {
    pub(crate) fn worker_event(&mut self, event: WorkerEvent) {
        match event {
            WorkerEvent::Opened { outbox, .. } | WorkerEvent::Farewell { outbox, .. } if !self.leadership.is_leader => {
                outbox
                    .fail(retryable(tonic::Status::unavailable("this node is not the leader; connect to another one")));
            }
            WorkerEvent::Farewell { left, farewell, outbox } => self.farewell(left, farewell, outbox),
            WorkerEvent::Opened { connection, left, mut hello, outbox } => {
                self.compare(&hello);
                hello.recorded.clear();
                // The welcome will contain this TTL. The log keeps it, so that a later leader knows how long this
                // worker may trust its leases.
                hello.lease_ttl_ms = self.shared.config.timing().lease_ttl_ms;
                self.sessions.opened(connection, hello.clone(), outbox);
                self.record_left_over(&hello.name, left);
                self.pending.push(Kind::RegisterWorker(Box::new(hello)), Origin::Hello { connection });
            }
            WorkerEvent::WorkerInput { connection, said } => {
                if let Some((session, said)) = self.sessions.said(connection, said) {
                    self.said(connection, session, said);
                }
            }
            WorkerEvent::Closed { connection } => {
                if let Some(session) = self.sessions.closed(connection) {
                    tracing::info!(session, "a worker's stream is closed");
                }
            }
        }
    }

    /// Ends a session of which nothing runs any more, so that no worker has to wait for its leases to expire. The
    /// sender must know the session's nonce. If a later process of the worker has already registered, there is nothing
    /// left to end.
    fn farewell(&mut self, left: Vec<LeftOver>, farewell: Farewell, outbox: Outbox) {
        let Farewell { cluster, worker, session, nonce, in_order } = farewell;
        let is_it = |known: &Session| known.name() == worker && known.nonce() == nonce;
        let of_here = cluster == self.shared.cluster();
        let process = self.shared.read(|state| {
            let known = state.session(session).filter(|known| of_here && is_it(known))?;
            Some(known.process().map_or_else(|| "unknown".to_owned(), |process| process.pid.to_string()))
        });
        let Some(pid) = process else {
            tracing::info!(session, worker, "got the end of a session that had already ended");
            let reason = format!("there is no session {session} of worker {worker}");
            if !outbox.send(Sent::Goodbye(Goodbye { reason })) {
                tracing::debug!(session, "the sender no longer waits for the answer");
            }
            return;
        };
        self.record_left_over(&worker, left);
        self.sessions.ends(session);
        let reason =
            if in_order { "it was told to stop".to_owned() } else { format!("its process (pid {pid}) exited") };
        let lost = WorkerLost { session, reason, preempted: in_order, left: in_order };
        self.pending.push(Kind::WorkerLost(lost), Origin::Farewell { session, outbox });
    }

    /// Repeats the hellos of workers that could not be welcomed while their sessions were ending.
    pub(crate) fn hello_again(&mut self) {
        for (connection, hello) in self.sessions.hellos_due() {
            self.pending.push(Kind::RegisterWorker(Box::new(hello)), Origin::Hello { connection });
        }
    }

    /// Records results that an earlier session of a worker left. In the log they come before the hello, which ends that
    /// session. The worker must have the session's name. Results of leases that the session no longer holds change
    /// nothing.
    fn record_left_over(&mut self, worker: &str, left: Vec<LeftOver>) {
        let cluster = self.shared.cluster();
        for LeftOver { cluster: of, session, reports } in left {
            let is_own = |session: &Session| session.name() == worker;
            let known = of == cluster && self.shared.read(|state| state.session(session).is_some_and(is_own));
            if !known {
                tracing::info!(
                    session,
                    worker,
                    count = reports.len(),
                    "that session has ended: its attempts run again"
                );
                continue;
            }
            for finish in host_restart::finish_attempts(session, reports) {
                self.attempts_ended(&finish.reports);
                let origin = Origin::LeftOver { session, worker: worker.to_owned() };
                self.pending.push(Kind::FinishAttempts(finish), origin);
            }
        }
    }

    /// Handles a message on the stream of a worker's session.
    pub(crate) fn said(&mut self, connection: u64, session: u64, said: WorkerInput) {
        match said {
            // An echo extends the time for which the worker trusts its leases. A leader that may have been deposed must
            // not send one, because its successor counts from its own election (rule `self_fencing`).
            WorkerInput::Heartbeat(seq) if self.shared.consensus.leads_surely() => {
                self.sessions.heartbeat(session, seq)
            }
            WorkerInput::Heartbeat(seq) => tracing::debug!(session, seq, "no echo: this leader may have been deposed"),
            WorkerInput::Reports(reports) => self.reported(connection, session, reports),
            WorkerInput::Started(tokens) => self.started(session, &tokens),
            WorkerInput::Credits(credits) => {
                self.sessions.set_credits(session, credits);
                self.plan_due = true;
            }
            WorkerInput::OutputPart(part) => self.sessions.output_part(connection, part),
        }
    }

    fn reported(&mut self, connection: u64, session: u64, reports: Reports) {
        if !self.sessions.admit_reports(connection) {
            return;
        }
        let Reports { seq, mut reports } = reports;
        let cut = hold_to_limits(&mut reports);
        if cut > 0 {
            tracing::warn!(session, cut, "a worker's reports were over the size limit and were cut");
        }
        self.attempts_ended(&reports);
        self.pending
            .push(Kind::FinishAttempts(FinishAttempts { session, reports }), Origin::Reports { connection, seq });
    }

    fn attempts_ended(&self, reports: &[AttemptReport]) {
        let ended = reports.iter().filter_map(|report| Some((report.task?.run, report.token)));
        self.shared.running.ended(ended);
    }

    fn started(&mut self, session: u64, tokens: &[u64]) {
        let Some(worker) = self.sessions.get(session).map(|soft| Arc::clone(&soft.name)) else { return };
        let since = self.shared.config.clock.monotonic();
        let tokens: BTreeSet<_> = tokens.iter().copied().collect();
        let held: Vec<_> = self.shared.read(|state| {
            let leases = state.session(session).into_iter().flat_map(|session| session.leases());
            leases.filter(|(token, _)| tokens.contains(token)).collect()
        });
        for (token, task) in held {
            let attempt = RunningAttempt { index: task.index, session, worker: Arc::clone(&worker), since };
            self.shared.running.started(task.run, token, attempt);
            self.recalls.started(session, token);
            self.plan_due = true;
        }
    }

    /// Handles one tick of the counter that detects silent workers.
    pub(crate) fn tick(&mut self) {
        if !self.leadership.is_leader {
            return;
        }
        let (recovery, shared) = (Arc::clone(&self.recovery), Arc::clone(&self.shared));
        let holds = |id| shared.read(|state| state.session(id).is_some_and(|session| session.lease_count() > 0));
        let verdicts = self.sessions.tick(holds, |process| recovery.is_gone(process));
        verdicts.expire.into_iter().for_each(|session| self.expire(session));
        verdicts.gone.into_iter().for_each(|session| self.read_spool(session));
        for session in verdicts.lost {
            self.give_up(session, format!("no message for {:.1} s", self.sessions.silent_s(session)));
        }
        self.hello_again();
        let recalls = &mut self.recalls;
        self.shared.read(|state| recalls.tick(state));
        self.plan_due = true;
        self.tell_stranded();
    }

    /// Takes back the leases of a silent session. The command names each lease that this leader relied on.
    fn expire(&mut self, session: u64) {
        let expire = self.shared.read(|state| expire_leases(state, self.leadership.term, &[session]));
        if expire.expiries.is_empty() {
            return self.sessions.stays(session);
        }
        self.shared.running.session_ended(session);
        let tokens = expire.expiries.iter().map(|expiry| expiry.token).collect();
        self.pending.push(Kind::ExpireLeases(expire), Origin::Expiry { session, tokens });
    }

    fn give_up(&mut self, session: u64, reason: String) {
        let lost = WorkerLost { session, reason, preempted: false, left: false };
        self.pending.push(Kind::WorkerLost(lost), Origin::Lost { session });
    }

    /// Reads the reports that the keeper still recorded for a session whose process has exited. This waits for the
    /// keeper to end, so it has its own thread.
    fn read_spool(&self, session: u64) {
        let (recovery, inbox) = (Arc::clone(&self.recovery), self.shared.urgent());
        let process = self.sessions.get(session).and_then(|soft| soft.process.clone()).unwrap_or_default();
        tokio::task::spawn_blocking(move || {
            let reports = recovery.spooled(session, &process);
            if inbox.blocking_send(Event::SpoolRead { session, reports }).is_err() {
                tracing::debug!(session, "the spool was read too late: the coordinator has ended");
            }
        });
    }

    /// Records the reports first, then the end of the session, so that completed work is not repeated.
    pub(crate) fn spool_read(&mut self, session: u64, reports: Result<Vec<AttemptReport>, String>) {
        let reports = reports.unwrap_or_else(|why| {
            tracing::error!(session, why, "cannot read the spool of a session: its attempts run again");
            let text = format!("cannot read the results of a disconnected worker, its attempts run again: {why}");
            self.shared.signals.note(None, &note(NoteKind::Warning, text));
            Vec::new()
        });
        for finish in host_restart::finish_attempts(session, reports) {
            self.attempts_ended(&finish.reports);
            self.pending.push(Kind::FinishAttempts(finish), Origin::Spool { session });
        }
        let process = self.sessions.get(session).and_then(|soft| soft.process.as_ref());
        let pid = process.map_or_else(|| "unknown".into(), |process| process.pid.to_string());
        self.give_up(session, format!("its process (pid {pid}) exited"));
    }
}
