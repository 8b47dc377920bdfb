//! The first encrypted run fixes the key for all later ones, until `forget_secrets_key`. So a coordinator with that key
//! can serve every unfinished run. The state holds only the key's id.

use muster_proto::v1::RunOptions;
use muster_proto::{Bytes, encrypted};

use super::{Answer, Context};
use crate::State;
use crate::effect::{Refusal, Reply};

impl State {
    /// Returns the id of the cluster's key once a run with these options is open.
    pub(super) fn check_secrets_key(&self, context: &Context, options: &RunOptions) -> Result<Bytes, Refusal> {
        let used =
            encrypted::parts(&options.env).map(|(id, _)| id).filter(|_| context.format >= encrypted::FIRST_FORMAT);
        if self.secrets_key_id().is_some_and(|id| Some(id) != used) {
            return Err(Refusal::Precondition("the run is not encrypted with the cluster's secrets key".into()));
        }
        Ok(Bytes::copy_from_slice(used.unwrap_or_default()))
    }

    pub(super) fn forget_secrets_key(&mut self) -> Answer {
        if let Some(run) = self.live_runs().find(|run| encrypted::parts(&run.options().env).is_some()) {
            let id = run.id();
            return Err(Refusal::Precondition(format!("run {id:?} needs the secrets key: let it end, or cancel it")));
        }
        self.stored.secrets_key_id = Bytes::new();
        Ok(Reply::Done)
    }
}
