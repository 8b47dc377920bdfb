//! gRPC service for the coordinators themselves.

use std::sync::Arc;

use muster_core::limits::TOKENS_MAX;
use muster_proto::v1::cluster_change::Kind as Wanted;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{
    ChecksumReply, ChecksumRequest, ClusterChange as Change, ClusterChangeReply, ListTokensReply, ListTokensRequest,
    NodeRow, NodesReply, NodesRequest, SetToken, SetTokenReply, SetTokenRequest, Token,
};
use muster_raft::{ChangeError, Member};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use crate::consensus::ClusterChange;
use crate::limits::CHECKSUMS_MAX;
use crate::net::retryable;
use crate::shared::Shared;
use crate::stubs::cluster_server::Cluster;

/// See the module's documentation.
pub(crate) struct ClusterService {
    shared: Arc<Shared>,
    checksums: Semaphore,
}

impl ClusterService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, checksums: Semaphore::new(CHECKSUMS_MAX) }
    }
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn nodes(&self, _request: Request<NodesRequest>) -> Result<Response<NodesReply>, Status> {
        Ok(Response::new(nodes(&self.shared)))
    }

    async fn change(&self, request: Request<Change>) -> Result<Response<ClusterChangeReply>, Status> {
        self.shared.check_leads()?;
        let change = match request.into_inner().kind {
            Some(Wanted::Add(add)) => ClusterChange::Add { address: add.address },
            Some(Wanted::Remove(remove)) => ClusterChange::Remove { name: remove.name, force: remove.force },
            Some(Wanted::Transfer(transfer)) => {
                ClusterChange::Transfer { to: Some(transfer.to).filter(|to| !to.is_empty()) }
            }
            Some(Wanted::Snapshot(_)) => ClusterChange::Snapshot,
            Some(Wanted::ForgetSecretsKey(command)) => {
                self.shared.propose(Kind::ForgetSecretsKey(command)).await?;
                let done = "forgot the secrets key: the next run uses the leader's key, if it has one".to_owned();
                return Ok(Response::new(ClusterChangeReply { done }));
            }
            None => return Err(Status::unimplemented("this muster is too old for this cluster change: upgrade it")),
        };
        tracing::info!(?change, "cluster change requested");
        self.shared.roster.note_members(self.shared.consensus.as_ref(), self.shared.config.clock.as_ref());
        match self.shared.consensus.change(change).await {
            Ok(done) => Ok(Response::new(ClusterChangeReply { done })),
            Err(error @ ChangeError::NotLeader) => Err(retryable(Status::unavailable(error.to_string()))),
            Err(error @ ChangeError::Refused(_)) => Err(Status::failed_precondition(error.to_string())),
            Err(error @ ChangeError::Failed(_)) => Err(Status::aborted(error.to_string())),
        }
    }

    async fn tokens(&self, _request: Request<ListTokensRequest>) -> Result<Response<ListTokensReply>, Status> {
        self.shared.fresh_leader().await?;
        let shown = |token: &Token| Token { sha256: String::new(), ..token.clone() };
        Ok(Response::new(ListTokensReply { tokens: self.shared.read(|state| state.tokens().map(shown).collect()) }))
    }

    async fn set_token(&self, request: Request<SetTokenRequest>) -> Result<Response<SetTokenReply>, Status> {
        self.shared.check_leads()?;
        let SetTokenRequest { name, token } = request.into_inner();
        let now_s = self.shared.config.clock.wall_ms() / 1_000;
        let displaced = self.shared.read(|state| {
            let is_full = token.is_some() && state.tokens().count() >= TOKENS_MAX;
            state.tokens().find(|old| is_full && (1..now_s).contains(&old.expires)).map(|expired| expired.name.clone())
        });
        if let Some(name) = displaced {
            self.shared.propose(Kind::SetToken(SetToken { name, token: None })).await?;
        }
        let change = if token.is_some() { "created" } else { "revoked" };
        self.shared.propose(Kind::SetToken(SetToken { name: name.clone(), token })).await?;
        tracing::warn!("the token {name:?} was {change}");
        Ok(Response::new(SetTokenReply {}))
    }

    async fn checksum(&self, request: Request<ChecksumRequest>) -> Result<Response<ChecksumReply>, Status> {
        let (node, applied_index) = (self.shared.node.clone(), request.get_ref().at_index);
        if applied_index > 0 {
            let known = self.shared.checksums.answer(applied_index);
            let checksum =
                known.ok_or_else(|| Status::not_found(format!("{node} has no checksum of entry {applied_index}")))?;
            return Ok(Response::new(ChecksumReply { node, applied_index, checksum }));
        }
        // One at a time, because each checksum reads the whole state.
        let _permit = self.checksums.acquire().await.map_err(|_| Status::unavailable("this node is shutting down"))?;
        let (applied_index, stored) = self.shared.consensus.stored();
        let checksum = tokio::task::spawn_blocking(move || stored.checksum()).await;
        let checksum = checksum.map_err(|error| Status::internal(format!("cannot compute the checksum: {error}")))?;
        Ok(Response::new(ChecksumReply { node, applied_index, checksum: format!("{checksum:032x}") }))
    }
}

pub(crate) fn nodes(shared: &Shared) -> NodesReply {
    let status = shared.consensus.status();
    let leadership = shared.leadership().borrow().clone();
    let leads = leadership.is_leader;
    NodesReply {
        node: status.node,
        cluster: status.cluster,
        removed: shared.roster.removed(shared.consensus.as_ref(), shared.config.clock.as_ref()),
        term: status.term,
        leader: leadership.leader.map(|leader| leader.name).unwrap_or_default(),
        applied_index: status.applied_index,
        last_log_index: status.last_log_index,
        last_log_term: status.last_log_term,
        snapshot_index: status.snapshot_index,
        fsync_p99_us: muster_raft::fsync_p99().map(|time| time.as_micros() as u64),
        nodes: shared.consensus.members().into_iter().map(|member| row(member, leads)).collect(),
        site: shared.config.site.clone().unwrap_or_default(),
        wants_to_lead: crate::sites::wants_to_lead(shared),
        waiting: status.waiting,
        incarnation: format!("{:016x}", status.incarnation),
    }
}

fn row(member: Member, known: bool) -> NodeRow {
    NodeRow {
        name: member.node.name,
        address: member.node.address,
        incarnation: format!("{:016x}", member.incarnation),
        voter: member.voter,
        leader: member.leader,
        known,
        matched_index: member.matched.unwrap_or(0),
        heard_ms: member.heard_ms.unwrap_or(u64::MAX),
    }
}
