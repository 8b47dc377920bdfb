//! gRPC service that passes orders to restart to this node's host, or to a worker. It also halts this node.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use muster_proto::limits::RESTART_ANSWER_MS_MAX;
use muster_proto::v1::{
    HaltReply, HaltRequest, RestartAnswer, RestartNodeRequest, RestartOrder, RestartWorkerRequest, StaysReply,
    StaysRequest,
};
use muster_raft::{NodeAddress, write_atomically};
use tokio::sync::oneshot;
use tonic::{Code, Request, Response, Status};

use crate::api::refusal::End;
use crate::leader::event::Event;
use crate::limits::{STAYS_RETRY_MS, STAYS_WAIT_MS_MAX};
use crate::shared::Shared;
use crate::stubs::restarts_client::RestartsClient;
use crate::stubs::restarts_server::Restarts;

type Answered = Result<Response<RestartAnswer>, Status>;

#[derive(Clone)]
pub(crate) struct RestartsService {
    shared: Arc<Shared>,
    /// Set before the other nodes are asked, so of two nodes that restart at once, at least one sees the other.
    leaving: Arc<AtomicBool>,
}

impl RestartsService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, leaving: Arc::default() }
    }

    async fn restart(self, request: RestartNodeRequest) -> Answered {
        let refused = |refusal| Ok(Response::new(RestartAnswer { refusal, ..RestartAnswer::default() }));
        if self.leaving.swap(true, Ordering::SeqCst) {
            return refused("it has another order to restart; run one upgrade or restart at a time".into());
        }
        let answer = match self.check_majority_stays().await {
            Ok(()) => self.ask_host(request, false).await,
            Err(why) => refused(why),
        };
        self.leaving.store(answer.as_ref().is_ok_and(|answer| answer.get_ref().refusal.is_empty()), Ordering::SeqCst);
        answer
    }

    async fn check_majority_stays(&self) -> Result<(), String> {
        let voters: Vec<_> = self.shared.consensus.members().into_iter().filter(|member| member.voter).collect();
        let others: Vec<_> = voters.iter().map(|one| &one.node).filter(|node| node.name != self.shared.node).collect();
        // One or two voters can spare none, so the caller has accepted a pause.
        let Some(spare) = others.len().checked_sub(voters.len() / 2 + 1) else { return Ok(()) };
        let answers = join_all(others.into_iter().map(|node| self.check_stays(node))).await;
        let away: Vec<String> = answers.into_iter().filter_map(Result::err).collect();
        if away.len() <= spare {
            return Ok(());
        }
        Err(format!("no majority would remain: {}; run one upgrade or restart at a time", away.join(", ")))
    }

    async fn check_stays(&self, NodeAddress { name, address }: &NodeAddress) -> Result<(), String> {
        let mut why = "no answer".to_owned();
        let asked = async {
            loop {
                let channel = self.shared.pool.channel(self.shared.config.channels.as_ref(), address);
                match async { RestartsClient::new(channel?).stays(StaysRequest {}).await }.await {
                    Ok(reply) => return reply.get_ref().stays,
                    // An older muster shows only that it runs, and an upgrade from it must be possible.
                    Err(status) if status.code() == Code::Unimplemented => return true,
                    // The connection may be from before the last restart of that node.
                    Err(status) => status.message().clone_into(&mut why),
                }
                tokio::time::sleep(Duration::from_millis(STAYS_RETRY_MS)).await;
            }
        };
        match tokio::time::timeout(Duration::from_millis(STAYS_WAIT_MS_MAX), asked).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(format!("{name} is restarting or knows no leader")),
            Err(_) => Err(format!("{name} is away ({why})")),
        }
    }

    async fn ask_host(&self, request: RestartNodeRequest, check_only: bool) -> Answered {
        let (shared, wanted) = (&self.shared, request.node);
        if wanted != shared.node {
            let text =
                format!("this is {}, not {wanted}: use the node's own address, not a load balancer", shared.node);
            return Err(Status::failed_precondition(text));
        }
        let host = shared.config.restarts.as_ref();
        let host = host.ok_or_else(|| Status::failed_precondition("only `muster coordinator` can restart itself"))?;
        let order = RestartOrder { check_only, format_min: shared.read(muster_core::State::format) };
        let (reply, answer) = oneshot::channel();
        let busy = || Status::unavailable("it is stopping, or has another order to restart");
        host.try_send((order, reply)).map_err(|_| busy())?;
        answer.await.map(Response::new).map_err(|_| busy())
    }
}

#[tonic::async_trait]
impl Restarts for RestartsService {
    async fn check(&self, request: Request<RestartNodeRequest>) -> Answered {
        self.ask_host(request.into_inner(), true).await
    }

    async fn node(&self, request: Request<RestartNodeRequest>) -> Answered {
        // A caller that disconnects must not leave `leaving` set.
        let decided = tokio::spawn(self.clone().restart(request.into_inner())).await;
        decided.map_err(|error| Status::internal(error.to_string()))?
    }

    async fn stays(&self, _request: Request<StaysRequest>) -> Result<Response<StaysReply>, Status> {
        let stays = !self.leaving.load(Ordering::SeqCst) && self.shared.end().is_none() && self.shared.leads();
        Ok(Response::new(StaysReply { stays }))
    }

    async fn halt(&self, request: Request<HaltRequest>) -> Result<Response<HaltReply>, Status> {
        let (shared, HaltRequest { cluster, term }) = (Arc::clone(&self.shared), request.into_inner());
        if cluster != shared.cluster() {
            return Err(Status::failed_precondition(format!("{} belongs to another cluster", shared.node)));
        }
        let halted = tokio::task::spawn_blocking(move || {
            let path = shared.config.data.halted();
            let why = format!(
                "halted because two coordinators led in term {term}: copy the data, then move {} away to start again",
                path.display()
            );
            let marked = write_atomically(shared.config.disk.as_ref(), &path, |out| out.write_all(why.as_bytes()));
            shared.finish(End::Failed(why));
            marked
        });
        let marked = halted.await.unwrap_or_else(|panic| Err(panic.into()));
        marked.map_err(|error| Status::internal(format!("it ends, but can start again: {error}")))?;
        Ok(Response::new(HaltReply {}))
    }

    async fn worker(&self, request: Request<RestartWorkerRequest>) -> Answered {
        self.shared.fresh_leader().await?;
        let (reply, answer) = oneshot::channel();
        let away = || Status::aborted("the worker is not connected, or has another order to restart");
        self.shared.inbox().send(Event::RestartWorker(request.into_inner(), reply)).await.map_err(|_| away())?;
        let answer = tokio::time::timeout(Duration::from_millis(RESTART_ANSWER_MS_MAX), answer).await;
        let silent = |_| Status::deadline_exceeded("the worker does not answer; an older muster cannot restart itself");
        answer.map_err(silent)?.map(Response::new).map_err(|_| away())
    }
}
