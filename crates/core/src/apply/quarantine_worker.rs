//! `quarantine_worker`: a user distrusts a worker, or trusts it again. Applies to every later session of that name.
//! Releasing the worker also closes its circuit, so that a user who knows the worker is well need not wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_proto::v1::QuarantineWorker;

use super::circuits::bounded;
use super::register_worker::WORKER_NAME_BYTES_MAX;
use super::{Answer, Context};
use crate::State;
use crate::effect::{Effect, Refusal, Reply};
use crate::limits::CIRCUITS_MAX;
use crate::state::{Circuit, Session};

impl State {
    pub(super) fn quarantine_worker(&mut self, context: &mut Context, command: &QuarantineWorker) -> Answer {
        let name = &command.worker;
        if name.is_empty() || name.len() > WORKER_NAME_BYTES_MAX {
            return Err(Refusal::Invalid(format!("a worker's name has 1 to {WORKER_NAME_BYTES_MAX} bytes")));
        }
        let worker: Arc<str> = name.as_str().into();
        if !command.quarantined {
            self.release_worker(context, &worker);
            return Ok(Reply::Done);
        }
        let Some(circuit) = self.circuit_mut(context, &worker) else {
            return Err(Refusal::Exhausted(format!(
                "{CIRCUITS_MAX} workers are quarantined, which is the limit: release disconnected workers first"
            )));
        };
        circuit.quarantine = Some(bounded(&command.reason).into());
        self.index.settle_due = true;
        self.want_back(context, name, |_| true);
        let reason = Some(bounded(&command.reason).to_owned());
        context.effects.push(Effect::QuarantineChanged { worker: name.clone(), reason });
        Ok(Reply::Done)
    }

    /// Returns the disconnected worker whose quarantine makes room in a full table. Deleted machines are never released.
    pub(super) fn oldest_quarantine(&self, context: &Context) -> Option<Arc<str>> {
        if context.format < 4 {
            return None;
        }
        let connected: BTreeSet<&str> = self.sessions().map(Session::name).collect();
        let gone = self.stored.circuits.iter().filter(|(worker, _)| !connected.contains(&***worker));
        gone.min_by_key(|(_, circuit)| circuit.changed_log_index).map(|(worker, _)| Arc::clone(worker))
    }

    fn release_worker(&mut self, context: &mut Context, worker: &Arc<str>) {
        let Some(circuit) = self.circuit(worker) else { return };
        let was_broken = circuit.is_broken();
        if circuit.quarantine().is_some() {
            context.effects.push(Effect::QuarantineChanged { worker: worker.to_string(), reason: None });
        }
        let circuit = self.circuit_mut(context, worker).expect("it is there");
        circuit.quarantine = None;
        self.index.settle_due = true;
        if was_broken {
            self.close_circuit(context, worker, "released by a person");
        } else if self.circuit(worker).is_some_and(Circuit::is_clean) {
            self.stored.circuits.remove(worker);
        }
    }
}
