//! Serves a state that was read from disk, while no coordinator runs. It accepts no change.

use std::future::{pending, ready};
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use muster_core::state::Stored;
use muster_core::{Applied, LogPosition, State};
use muster_proto::layout::DataDir;
use muster_proto::v1::LogEntry;
use muster_raft::{ChangeError, Member};
use tokio::sync::mpsc;

use crate::config::Config;
use crate::consensus::{ClusterChange, Consensus, ConsensusStatus, Leadership, ProposeError};
use crate::shared::{Inboxes, Shared};

const READ_ONLY: &str = "no process hosts this data";

pub(super) fn router(state: State, data: DataDir) -> axum::Router {
    let inboxes = Inboxes { inbox: mpsc::channel(1).0, urgent: mpsc::channel(1).0 };
    let shared = Arc::new(Shared::new(Arc::new(ReadOnly(state)), Config::new(data, "muster"), inboxes));
    // There is no other node to ask.
    shared.set_leadership(Leadership { is_leader: true, ..Leadership::default() });
    super::routes::router(&shared, false)
}

struct ReadOnly(State);

impl Consensus for ReadOnly {
    fn propose(&self, _entry: LogEntry) -> BoxFuture<'_, Result<(LogPosition, Applied), ProposeError>> {
        ready(Err(ProposeError::Unavailable(READ_ONLY.into()))).boxed()
    }

    fn read_with(&self, reader: &mut dyn FnMut(&State)) {
        reader(&self.0);
    }

    fn stored(&self) -> (u64, Stored) {
        (self.applied(), self.0.stored())
    }

    fn status(&self) -> ConsensusStatus {
        ConsensusStatus { applied_index: self.applied(), last_log_index: self.applied(), ..Default::default() }
    }

    fn leadership(&self) -> BoxStream<'static, Leadership> {
        stream::pending().boxed()
    }

    fn failed(&self) -> BoxFuture<'static, String> {
        pending().boxed()
    }

    fn fresh(&self) -> BoxFuture<'_, Result<(), String>> {
        ready(Ok(())).boxed()
    }

    fn applied(&self) -> u64 {
        self.0.applied().index
    }

    fn until_applied(&self, index: u64) -> BoxFuture<'_, Result<(), String>> {
        ready(if index <= self.applied() { Ok(()) } else { Err(READ_ONLY.into()) }).boxed()
    }

    fn leads_surely(&self) -> bool {
        false
    }

    fn members(&self) -> Vec<Member> {
        Vec::new()
    }

    fn change(&self, _change: ClusterChange) -> BoxFuture<'_, Result<String, ChangeError>> {
        ready(Err(ChangeError::Refused(READ_ONLY.into()))).boxed()
    }
}
