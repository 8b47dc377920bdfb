//! Carries out the leader's actions.

use std::sync::Arc;

use muster_core::Reply;
use muster_core::leader::{Action, Leader, Notice, Now, Unanswered};
use muster_proto::v1::{AttemptReport, NoteKind, ProcessIdentity};

use super::event::Event;
use super::{MainLoop, Sender};
use crate::api::refusal::Failure;
use crate::watch::running::RunningAttempt;
use crate::watch::signals::note;

impl MainLoop {
    pub(super) fn carry_out(&mut self) {
        while let Some(action) = self.leader.next_action() {
            match action {
                Action::Send { stream, message } => self.send(stream, message),
                Action::Close { stream, why } => self.close_stream(stream, &why),
                Action::Answer { caller, answer } => self.answer(caller, answer.map_err(Failure::Refused)),
                Action::ReadSpool { session, process } => self.read_spool(session, process),
                Action::Publish(effects) => {
                    self.publish(effects);
                    fail::fail_point!("coordinator-before-reply");
                }
                Action::Notify(notice) => self.notify(notice),
            }
        }
    }

    pub(super) fn answer(&mut self, sender: Sender, answer: Result<Reply, Failure>) {
        match sender {
            // A client that has disconnected needs no answer.
            Sender::Client(reply) => drop(reply.send(answer)),
            Sender::Archiver => {
                tracing::debug!(?answer, "archived");
                self.archiver.settled();
            }
        }
    }

    /// Reports a failure to the callers and streams that the leader gives up.
    pub(super) fn fail(&mut self, give_up: fn(&mut Leader<Sender>, Now<'_>) -> Unanswered<Sender>, failure: &Failure) {
        let Unanswered { callers, streams } = self.with_leader(give_up);
        callers.into_iter().for_each(|sender| self.answer(sender, Err(failure.clone())));
        streams.into_iter().for_each(|stream| self.fail_stream(stream, failure.clone().into()));
    }

    fn notify(&mut self, notice: Notice) {
        match notice {
            Notice::Connected { session, stream } => {
                tracing::debug!(session, stream, "welcome");
                self.shared.present.came(session);
                self.came_over(session);
            }
            Notice::Disconnected { session } => {
                tracing::info!(session, "a worker's stream is closed");
                self.shared.present.went(session);
            }
            Notice::Started { session, worker, attempts, doubtful } => {
                let since = self.shared.config.clock.monotonic();
                for (token, task) in attempts {
                    let (worker, doubtful) = (Arc::clone(&worker), doubtful.contains(&token));
                    let attempt = RunningAttempt { index: task.index, session, worker, since, doubtful };
                    self.shared.running.started(task.run, token, attempt);
                }
            }
            Notice::Reported(attempts) | Notice::Postponed(attempts) => self.shared.running.ended(attempts.into_iter()),
            Notice::ReportsCut { session, count } => {
                tracing::warn!(session, count, "a worker's reports were over the size limit and were cut");
            }
            Notice::Recovered { worker, attempts } => {
                let text = format!("worker {worker} died: recovered {attempts} of its finished attempts");
                self.tell_all(NoteKind::Recovered, text);
            }
            Notice::Expired { session, leases } => {
                tracing::warn!(session, leases, "leases of a silent worker expired");
                self.shared.running.session_ended(session);
                self.stayed_away(session, leases);
            }
            Notice::SessionEnded { session, worker, reason, leases, left } => {
                self.shared.running.session_ended(session);
                self.stayed_away(session, leases);
                let (kind, how) = if left { (NoteKind::WorkerLeft, "left") } else { (NoteKind::WorkerLost, "lost") };
                let taken = match leases {
                    0 => String::new(),
                    1 => "; 1 lease was taken from it".to_owned(),
                    _ => format!("; {leases} leases were taken from it"),
                };
                self.tell_all(kind, format!("worker {worker} {how}: {reason}{taken}"));
            }
            Notice::Planned { leases } => tracing::trace!(leases, "planned"),
            Notice::Recalled { session, leases } => tracing::debug!(session, leases, "recalled leases for idle slots"),
        }
    }

    /// Reads the reports that the keeper still recorded for a session whose process has exited. This waits for the
    /// keeper to end, so it has its own thread.
    fn read_spool(&self, session: u64, process: ProcessIdentity) {
        let (recovery, inbox) = (Arc::clone(&self.recovery), self.shared.urgent());
        tokio::task::spawn_blocking(move || {
            let reports = recovery.spooled(session, &process);
            if inbox.blocking_send(Event::SpoolRead { session, reports }).is_err() {
                tracing::debug!(session, "the spool was read too late: the coordinator has ended");
            }
        });
    }

    pub(super) fn spool_read(&mut self, session: u64, reports: Result<Vec<AttemptReport>, String>) {
        let reports = reports.unwrap_or_else(|why| {
            tracing::error!(session, why, "cannot read the spool of a session: its attempts run again");
            let text = format!("cannot read the results of a disconnected worker, its attempts run again: {why}");
            self.shared.signals.note(None, &note(NoteKind::Warning, text));
            Vec::new()
        });
        self.with_leader(|leader, now| leader.spool_read(now, session, reports));
    }
}
