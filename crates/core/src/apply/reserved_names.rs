//! Keeps the name of a worker with a certificate from other workers after its session, until `free_worker_name`.

use std::sync::Arc;

use muster_proto::v1::RegisterWorker;

use super::{Answer, Context};
use crate::State;
use crate::effect::{Refusal, Reply};
use crate::limits::RESERVED_NAMES_MAX;
use crate::state::Session;

impl State {
    /// Reserves the name of a session that has ended, if it had a certificate.
    pub(super) fn reserve_name(&mut self, context: &Context, ended: &Session) {
        if context.format < 4 || !ended.certified {
            return;
        }
        let names = Arc::make_mut(&mut self.stored.reserved_names);
        if names.len() >= RESERVED_NAMES_MAX
            && let Some(oldest) = names.iter().min_by_key(|(_, index)| **index).map(|(name, _)| name.clone())
        {
            names.remove(&oldest);
        }
        names.insert(ended.name().to_owned(), context.at.index);
    }

    /// Passes a reserved name to a new session, which protects it from then on.
    pub(super) fn claim_name(&mut self, command: &RegisterWorker) -> Result<(), Refusal> {
        let name = &command.name;
        if !self.stored.reserved_names.contains_key(name) {
            return Ok(());
        }
        if !command.certified {
            return Err(Refusal::Precondition(format!(
                "the name {name:?} is reserved for a worker with a certificate: choose another name, or free it with \
                 `muster release {name} --free-name`"
            )));
        }
        Arc::make_mut(&mut self.stored.reserved_names).remove(name);
        Ok(())
    }

    pub(super) fn free_worker_name(&mut self, name: &str) -> Answer {
        if self.sessions().any(|session| session.certified && session.name() == name) {
            return Err(Refusal::Precondition(format!(
                "worker {name:?} is connected with its certificate: stop it first"
            )));
        }
        Arc::make_mut(&mut self.stored.reserved_names).remove(name);
        Ok(Reply::Done)
    }
}
