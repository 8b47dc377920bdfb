//! The gRPC side of a worker's stream. One task converts messages to events for the main loop. It waits when the main
//! loop is behind, which slows the worker down instead of filling memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_core::leader::WorkerInput;
use muster_proto::v1::worker_message::Kind;
use muster_proto::v1::{Farewell, FetchBlobs, LeftOver, RegisterWorker, WorkerMessage};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::http;
use tonic::{Request, Response, Status, Streaming};

use super::outbox::{Join, Message, Outbox};
use crate::auth::audit::AuditedCall;
use crate::auth::guard;
use crate::auth::tenant::Sight;
use crate::blobs::fetch::{Fetched, fetch};
use crate::leader::event::{Event, WorkerEvent};
use crate::limits::{BLOB_DOWNLOADS_MAX, CONNECTIONS_MAX, HELLO_MS_MAX, LEFT_OVERS_MAX};
use crate::net::places::{Place, Places};
use crate::net::turns::Turns;
use crate::shared::Shared;
use crate::stubs::workers_server::Workers;

/// Service that workers connect to.
pub(crate) struct WorkersService {
    shared: Arc<Shared>,
    connections: Arc<Places>,
    next_connection: AtomicU64,
    downloads: Turns,
}

impl WorkersService {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let (connections, downloads) = (Places::new(CONNECTIONS_MAX), Turns::new(BLOB_DOWNLOADS_MAX));
        Self { shared, connections, next_connection: AtomicU64::new(1), downloads }
    }
}

#[tonic::async_trait]
impl Workers for WorkersService {
    type SessionStream = ReceiverStream<Message>;
    type FetchStream = Fetched;

    async fn fetch(&self, request: Request<FetchBlobs>) -> Result<Response<Fetched>, Status> {
        self.shared.check_open()?;
        let (_, caller, request) = request.into_parts();
        fetch(&self.shared, &self.downloads, Sight(caller.get()).name(), request).await.map(Response::new)
    }

    async fn session(
        &self,
        request: Request<Streaming<WorkerMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        self.shared.check_open()?;
        let full = || Status::resource_exhausted("too many workers are connected: try again later");
        let place = self.connections.take(Sight(request.extensions().get()).name()).ok_or_else(full)?;
        let call = AuditedCall::of_stream("/muster.v1.Workers/Session", &request);
        let (outbox, ends) = Outbox::new();
        let connection = self.next_connection.fetch_add(1, Ordering::Relaxed);
        let certified = guard::certified_worker(request.metadata());
        let reader = Reader {
            connection,
            certified,
            shared: Arc::clone(&self.shared),
            authorization: request.metadata().as_ref().get(http::header::AUTHORIZATION).cloned(),
            inbound: request.into_inner(),
            inbox: self.shared.urgent(),
            alive: ends.alive,
            _place: place,
        };
        tokio::spawn(reader.run(outbox, call));
        Ok(Response::new(ReceiverStream::new(ends.messages)))
    }
}

/// Opening message of a stream: a hello or a farewell.
enum First {
    /// Registers a session, or a new stream of an existing session.
    Hello(RegisterWorker),
    /// Ends a session.
    Farewell(Farewell),
}

struct Reader {
    connection: u64,
    /// Name of the worker to which the certificate was issued.
    certified: Option<String>,
    shared: Arc<Shared>,
    /// The worker's token, which is checked again at each heartbeat and request for leases.
    authorization: Option<http::HeaderValue>,
    inbound: Streaming<WorkerMessage>,
    inbox: mpsc::Sender<Event>,
    alive: watch::Sender<()>,
    _place: Place,
}

impl Reader {
    async fn run(mut self, mut outbox: Outbox, call: AuditedCall) {
        let (left, first) = match self.hello().await {
            Ok(hello) => hello,
            Err(status) => return outbox.fail(status),
        };
        let worker = match &first {
            First::Hello(hello) => &hello.name,
            First::Farewell(farewell) => &farewell.worker,
        };
        outbox.join =
            self.shared.config.audit.clone().map(|audit| Box::new(Join { audit, call, worker: worker.clone() }));
        if let Err(status) = self.check_name(worker) {
            return outbox.fail(status);
        }
        let hello = match first {
            // Released setups have no secrets key, and must keep working.
            First::Hello(hello) if hello.shares_user && self.shared.config.secrets_key.is_some() => {
                return outbox.fail(Status::permission_denied(
                    "its tasks could read the secrets key of a coordinator on its machine: start the worker as another \
                     user, or as root with --user NAME; if you trust all tasks, add --allow-shared-user",
                ));
            }
            First::Hello(hello) => RegisterWorker { shares_user: false, ..hello },
            First::Farewell(farewell) => {
                // The main loop closes this stream after its answer, even if the sender has closed its half.
                self.bring(WorkerEvent::Farewell { left, farewell, outbox }).await;
                return self.alive.closed().await;
            }
        };
        let mut open = self.bring(WorkerEvent::Hello { left, hello, outbox }).await;
        while open && let Some(event) = self.next().await {
            open = self.bring(event).await;
        }
        self.bring(WorkerEvent::Closed).await;
    }

    /// Sends an event to the main loop. Returns false if the coordinator has ended.
    async fn bring(&self, event: WorkerEvent) -> bool {
        self.inbox.send(Event::Worker { stream: self.connection, event }).await.is_ok()
    }

    /// Waits for the hello or farewell. Also returns the reports that came before it.
    async fn hello(&mut self) -> Result<(Vec<LeftOver>, First), Status> {
        let late = |_| Status::deadline_exceeded(format!("no hello within {HELLO_MS_MAX} ms"));
        tokio::time::timeout(Duration::from_millis(HELLO_MS_MAX), self.first_messages()).await.map_err(late)?
    }

    async fn first_messages(&mut self) -> Result<(Vec<LeftOver>, First), Status> {
        let mut left = Vec::new();
        loop {
            match self.inbound.message().await?.and_then(|message| message.kind) {
                Some(Kind::Hello(hello)) => {
                    let certified = self.certified.is_some();
                    return Ok((left, First::Hello(RegisterWorker { certified, ..hello })));
                }
                Some(Kind::Farewell(said)) => return Ok((left, First::Farewell(said))),
                Some(Kind::LeftOver(more)) if left.len() < LEFT_OVERS_MAX => left.push(more),
                Some(Kind::LeftOver(_)) => {
                    let text = format!("more than {LEFT_OVERS_MAX} messages about earlier sessions");
                    return Err(Status::resource_exhausted(text));
                }
                Some(_) => return Err(Status::invalid_argument("the first message of a session must be its hello")),
                None => return Err(Status::invalid_argument("the session ended before its hello")),
            }
        }
    }

    /// Checks that the worker uses its certified name. Otherwise it could end another worker's session, and report in
    /// its place.
    fn check_name(&self, says: &str) -> Result<(), Status> {
        match self.certified.as_ref().filter(|certified| *certified != says) {
            None => Ok(()),
            Some(certified) => Err(Status::permission_denied(format!(
                "a worker claims to be {says:?}, but has the certificate of worker {certified:?}: start it with \
                 --name {certified}, or with its own certificate (muster certs issue NAME --role worker)"
            ))),
        }
    }

    fn lost_access(&self) -> bool {
        let Some((guard, token)) = self.shared.config.guard.as_ref().zip(self.authorization.as_ref()) else {
            return false;
        };
        let refusal = guard.recheck(token, &|sha256| self.shared.token(sha256));
        refusal.inspect(|why| tracing::warn!("closed the stream of a worker: {}", why.message())).is_some()
    }

    /// Returns the next message that this version understands. Returns `None` when either side has ended the stream.
    async fn next(&mut self) -> Option<WorkerEvent> {
        loop {
            let message = tokio::select! {
                () = self.alive.closed() => return None,
                message = self.inbound.message() => message,
            };
            let kind = match message {
                Ok(Some(message)) => message.kind,
                Ok(None) => return None,
                Err(status) => {
                    tracing::debug!(connection = self.connection, %status, "a worker's stream broke");
                    return None;
                }
            };
            match kind {
                Some(Kind::Heartbeat(_) | Kind::Credits(_)) if self.lost_access() => return None,
                Some(Kind::Heartbeat(heartbeat)) => {
                    return Some(WorkerEvent::Input(WorkerInput::Heartbeat(heartbeat.seq)));
                }
                Some(Kind::Reports(reports)) => return Some(WorkerEvent::Input(WorkerInput::Reports(reports))),
                Some(Kind::Started(started)) => return Some(WorkerEvent::Input(WorkerInput::Started(started))),
                Some(Kind::Credits(credits)) => return Some(WorkerEvent::Input(WorkerInput::Credits(credits.leases))),
                Some(Kind::ListEarlier(request)) => return Some(WorkerEvent::Input(WorkerInput::ListEarlier(request))),
                Some(Kind::OutputPart(part)) => return Some(WorkerEvent::OutputPart(part)),
                Some(Kind::Restart(answer)) => return Some(WorkerEvent::Restart(answer)),
                Some(Kind::Hello(_) | Kind::LeftOver(_) | Kind::Farewell(_)) => {
                    tracing::warn!(connection = self.connection, "a worker sent a second hello: closed its stream");
                    return None;
                }
                // A newer worker may send messages that this version does not know, and therefore does not need.
                None => {}
            }
        }
    }
}
