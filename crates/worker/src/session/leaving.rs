//! Chooses the sender of a session's farewell, which reports that nothing of the session still runs: the worker or its
//! messenger.

use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use muster_proto::v1::{Farewell, Messenger, keeper_request};

use super::Session;
use crate::recovery::farewell::MessengerArgs;

impl Session<'_> {
    /// Returns the worker's own farewell after an orderly end. `None` if a coordinator in the same process knows of the
    /// end anyway, or if there was no session.
    pub(crate) fn farewell(&self) -> Option<Farewell> {
        let session = self.agent.session().filter(|_| self.config.own_data)?;
        let (cluster, worker) = (self.cluster.clone(), self.config.name.clone());
        Some(Farewell { cluster, worker, session, nonce: self.nonce, in_order: true })
    }

    /// Tells the keeper to become a messenger if this process dies.
    pub(super) fn name_messenger(&mut self, session: u64) {
        if self.config.messenger_command.is_empty() {
            return;
        }
        let (pid, start_ticks) = (self.process.pid, self.process.start_ticks);
        let errand = MessengerArgs { session, nonce: self.nonce, pid, start_ticks }.to_arg();
        let command = self.config.messenger_command.iter().map(|word| Bytes::copy_from_slice(word.as_bytes()));
        let argv = command.chain([Bytes::from(errand)]).collect();
        self.request(keeper_request::Kind::Messenger(Messenger { argv }));
    }

    /// Removes the messenger command from the keeper. This process informs the coordinators itself, or they already
    /// know.
    pub(super) fn dismiss_messenger(&mut self) {
        if !self.config.messenger_command.is_empty() {
            self.request(keeper_request::Kind::Messenger(Messenger::default()));
            self.send_requests();
        }
    }
}
