//! Workers, nodes and the queue.

use muster_core::explain;
use muster_proto::v1::{ListWorkersRequest, NodeRow, NodesReply, NodesRequest, WorkerRow};
use muster_report::json::WorkerJson;
use muster_report::node_json::{MemberView, NodeJson};
use serde::Serialize;
use tokio::time::timeout;
use utoipa::ToSchema;

use super::limits::{NODE_WAIT_MAX, QUEUE_KINDS_MAX};
use super::problem::Reply;
use super::visitor::Visitor;
use crate::api;
use crate::pages::counters::Elected;
use crate::stubs::cluster_client::ClusterClient;

/// All workers.
#[derive(Serialize, ToSchema)]
struct Workers<'a> {
    workers: Vec<WorkerJson<'a>>,
}

/// Returns the workers as the leader knows them. If it does not answer, this node's own list is marked as stale.
pub(super) async fn worker_rows(visitor: &mut Visitor) -> Vec<WorkerRow> {
    if !visitor.app.hosted {
        return Vec::new();
    }
    if let (None, Ok(Some(mut leader))) = (visitor.stale_as_of, visitor.leader())
        && let Ok(Ok(reply)) = timeout(NODE_WAIT_MAX, leader.workers(visitor.request(ListWorkersRequest {}))).await
    {
        return reply.into_inner().workers;
    }
    let shared = &visitor.app.shared;
    if !shared.is_leading() {
        visitor.stale_as_of = Some(shared.consensus.applied());
    }
    api::list_workers::call(shared).workers
}

/// Lists the workers, with their circuits.
#[utoipa::path(get, path = "/api/v1/workers", responses((status = 200, description = "The workers", body = Workers)))]
pub(super) async fn workers(mut visitor: Visitor) -> Reply {
    let rows = worker_rows(&mut visitor).await;
    visitor.reply(Workers { workers: rows.iter().map(WorkerJson::from).collect() })
}

/// The coordinators.
#[derive(Serialize, ToSchema)]
struct Nodes<'a> {
    nodes: Vec<NodeJson<'a>>,
    /// Number of voters that are a majority.
    quorum: usize,
    /// Number of further voters that may be lost; negative without a majority.
    spare: i64,
    /// Leaders that the answering node has seen since its start, oldest first.
    leaders: Vec<Elected>,
}

/// Asks every member about itself. Also returns this node's own answer.
pub(super) async fn members(visitor: &Visitor) -> (NodesReply, Vec<MemberView>) {
    let own = api::cluster_service::nodes(&visitor.app.shared);
    let asking: Vec<_> = own.nodes.iter().map(|row| member(visitor, &own, row)).collect();
    let members = futures::future::join_all(asking).await;
    (own, members)
}

async fn member(visitor: &Visitor, own: &NodesReply, row: &NodeRow) -> MemberView {
    let shared = &visitor.app.shared;
    let asking = async {
        if row.name == own.node {
            return Ok(own.clone());
        }
        let channel = shared.pool.channel(shared.config.channels.as_ref(), &row.address)?;
        ClusterClient::new(channel).nodes(visitor.request(NodesRequest {})).await.map(tonic::Response::into_inner)
    };
    let said = match timeout(NODE_WAIT_MAX, asking).await {
        Ok(Ok(said)) if !said.waiting.is_empty() => Err(said.waiting),
        Ok(said) => said.map_err(|status| status.message().to_owned()),
        Err(_) => Err(format!("no answer within {} s", NODE_WAIT_MAX.as_secs())),
    };
    MemberView { row: row.clone(), said, checksum: None }
}

/// Lists the coordinators.
#[utoipa::path(get, path = "/api/v1/nodes", responses((status = 200, description = "The coordinators", body = Nodes)))]
pub(super) async fn nodes(visitor: Visitor) -> Reply {
    let ((own, members), shared) = (members(&visitor).await, &visitor.app.shared);
    let scheme = if shared.config.tls.is_some() { "https" } else { "http" };
    let voters = members.iter().filter(|member| member.row.voter);
    let quorum = voters.clone().count() / 2 + 1;
    visitor.reply(Nodes {
        nodes: members.iter().map(|member| NodeJson::new(member, &own.leader, scheme)).collect(),
        quorum,
        spare: voters.filter(|member| member.said.is_ok()).count() as i64 - quorum as i64,
        leaders: shared.counters.elected(),
    })
}

/// Tasks that wait.
#[derive(Serialize, ToSchema)]
struct Queue {
    kinds: Vec<WaitingTasks>,
    /// True if there are more kinds than these.
    more: bool,
}

/// Waiting tasks of one run with the same needs.
#[derive(Serialize, ToSchema)]
struct WaitingTasks {
    run: String,
    count: u64,
    /// As for `--needs`; empty for any worker.
    needs: String,
    /// True if no connected worker takes them.
    stuck: bool,
    /// Index of the task that is next.
    task: Option<u32>,
    /// Why they wait, the most important sentence first.
    why: Vec<String>,
}

/// Lists the waiting tasks by kind, with the reason why each kind waits.
#[utoipa::path(get, path = "/api/v1/queue", responses((status = 200, description = "The queue", body = Queue)))]
pub(super) async fn queue(visitor: Visitor) -> Reply {
    visitor.reply(visitor.app.shared.read(|state| {
        let mut all = state.live_runs().filter(|run| visitor.sight().sees(run)).flat_map(|run| {
            explain::waiting(state, run).map(|explain::Waiting { count, needs, stuck, task, why }| WaitingTasks {
                run: run.id().to_owned(),
                count,
                needs,
                stuck,
                task,
                why,
            })
        });
        Queue { kinds: all.by_ref().take(QUEUE_KINDS_MAX).collect(), more: all.next().is_some() }
    }))
}
