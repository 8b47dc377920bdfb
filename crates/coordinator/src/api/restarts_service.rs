//! gRPC service that passes orders to restart to this node's host, or to a worker.

use std::sync::Arc;
use std::time::Duration;

use muster_proto::limits::RESTART_ANSWER_MS_MAX;
use muster_proto::v1::{RestartAnswer, RestartNodeRequest, RestartOrder, RestartWorkerRequest};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use crate::leader::event::Event;
use crate::shared::Shared;
use crate::stubs::restarts_server::Restarts;

type Answered = Result<Response<RestartAnswer>, Status>;

pub(crate) struct RestartsService(pub(crate) Arc<Shared>);

impl RestartsService {
    async fn ask_host(&self, request: RestartNodeRequest, check_only: bool) -> Answered {
        let (shared, wanted) = (&self.0, request.node);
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
        self.ask_host(request.into_inner(), false).await
    }

    async fn worker(&self, request: Request<RestartWorkerRequest>) -> Answered {
        self.0.fresh_leader().await?;
        let (reply, answer) = oneshot::channel();
        let away = || Status::aborted("the worker is not connected, or has another order to restart");
        self.0.inbox().send(Event::RestartWorker(request.into_inner(), reply)).await.map_err(|_| away())?;
        let answer = tokio::time::timeout(Duration::from_millis(RESTART_ANSWER_MS_MAX), answer).await;
        let silent = |_| Status::deadline_exceeded("the worker does not answer; an older muster cannot restart itself");
        answer.map_err(silent)?.map(Response::new).map_err(|_| away())
    }
}
