//! `worker_lost`: ends a session and returns its tasks to the queues.

use muster_proto::v1::{Cause, CauseKind, Outcome, WorkerLost};

use super::{Answer, Context};
use crate::State;
use crate::cause;
use crate::effect::{Effect, Refusal, Reply};
use crate::planted::{self, Bug};

impl State {
    pub(super) fn worker_lost(&mut self, context: &mut Context, command: &WorkerLost) -> Answer {
        if self.session(command.session).is_none() {
            return Err(Refusal::NotFound(format!("there is no session {}", command.session)));
        }
        let outcome = if command.preempted { Outcome::Preempted } else { Outcome::Lost };
        let why = Cause { kind: CauseKind::Lost.into(), text: command.reason.clone(), ..Cause::default() };
        let accepted = self.end_session(context, command.session, outcome, why, command.left);
        Ok(Reply::AttemptsEnded { accepted, stale: 0 })
    }

    /// Ends a session and all its attempts. Returns the number of attempts. `left`: as in [`WorkerLost`].
    pub(super) fn end_session(
        &mut self,
        context: &mut Context,
        id: u64,
        outcome: Outcome,
        why: Cause,
        left: bool,
    ) -> u32 {
        let session = self.session(id).expect("the caller found it");
        let worker = session.name().to_owned();
        let why = Cause { worker: worker.clone(), ..why };
        let mut leases: Vec<_> = session.leases().collect();
        if planted::is(Bug::HashOrder) && !leases.is_empty() {
            let first = planted::difference() % leases.len() as u64;
            leases.rotate_left(first as usize);
        }
        for (token, task) in &leases {
            self.end_attempt(context, super::ending::report_of_loss(context, *task, *token, outcome, why.clone()));
        }
        let attempts = u32::try_from(leases.len()).expect("bounded by SESSION_PROGRAM_LEASES_MAX");
        let session = self.stored.sessions.remove(&id).expect("the caller found it");
        self.reserve_name(context, &session);
        self.index.settle_due = true;
        assert!(session.leases.is_empty(), "session {id} ends without leases");
        let reason = cause::loss(&why).to_owned();
        context.effects.push(Effect::SessionEnded { session: id, worker, reason, attempts, left });
        attempts
    }
}
