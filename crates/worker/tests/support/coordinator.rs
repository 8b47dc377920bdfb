//! A simulated coordinator: passes each stream that a worker opens to the test.
#![allow(unreachable_pub, reason = "a part of a test")]

use std::sync::Arc;

use muster_proto::Bytes;
use muster_proto::v1::coordinator_message::Kind as Said;
use muster_proto::v1::worker_message::Kind;
use muster_proto::v1::{
    AttemptReport, CommandSpec, CoordinatorMessage, EnvVar, HeartbeatEcho, Lease, Leases, RegisterWorker, Reports,
    ReportsDone, RunContext, TaskRef, Welcome, WorkerMessage,
};
use muster_worker::{WorkerConfig, WorkerError};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status, Streaming};

use crate::support::{self, DEADLINE, RUN, SESSION};

#[allow(missing_docs, unreachable_pub, clippy::all, reason = "generated from worker.proto")]
mod rpc {
    include!(concat!(env!("OUT_DIR"), "/server/muster.v1.rs"));
}

/// One stream of a worker.
pub struct Stream {
    incoming: Streaming<WorkerMessage>,
    outgoing: mpsc::Sender<Result<CoordinatorMessage, Status>>,
    pub ttl_ms: u64,
    pub echoes: bool,
}

/// Controls if a coordinator accepts workers.
#[derive(Default)]
pub struct Door {
    refusal: parking_lot::Mutex<Option<Status>>,
    refused: watch::Sender<usize>,
}

impl Door {
    /// Rejects all workers from now on, or accepts them again if `refusal` is `None`.
    pub fn refuse(&self, refusal: Option<Status>) {
        *self.refusal.lock() = refusal;
    }

    /// Waits until more than `times` connections were rejected.
    pub async fn refused_more_than(&self, times: usize) {
        let mut refused = self.refused.subscribe();
        in_time("a refusal", refused.wait_for(|refused| *refused > times)).await.expect("the door is there");
    }
}

struct Service {
    streams: mpsc::Sender<Stream>,
    door: Arc<Door>,
}

#[tonic::async_trait]
impl rpc::workers_server::Workers for Service {
    type FetchStream = tokio_stream::Empty<Result<muster_proto::v1::BlobChunk, Status>>;

    async fn fetch(&self, _: Request<muster_proto::v1::FetchBlobs>) -> Result<Response<Self::FetchStream>, Status> {
        Err(Status::not_found("there are no blobs here"))
    }

    type SessionStream = ReceiverStream<Result<CoordinatorMessage, Status>>;

    async fn session(
        &self,
        request: Request<Streaming<WorkerMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        if let Some(refusal) = self.door.refusal.lock().clone() {
            self.door.refused.send_modify(|refused| *refused += 1);
            return Err(refusal);
        }
        let (outgoing, messages) = mpsc::channel(1_000);
        let stream = Stream { incoming: request.into_inner(), outgoing, ttl_ms: 15_000, echoes: true };
        self.streams.send(stream).await.map_err(|_| Status::unavailable("the test is over"))?;
        Ok(Response::new(ReceiverStream::new(messages)))
    }
}

/// Starts a coordinator on its own port.
async fn serve() -> (Channel, mpsc::Receiver<Stream>, Arc<Door>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("bound");
    let address = listener.local_addr().expect("bound");
    let (sender, streams) = mpsc::channel(10);
    let door = Arc::<Door>::default();
    let service = rpc::workers_server::WorkersServer::new(Service { streams: sender, door: Arc::clone(&door) });
    tokio::spawn(Server::builder().serve_with_incoming(service, TcpListenerStream::new(listener)));
    (Endpoint::from_shared(format!("http://{address}")).expect("an address").connect_lazy(), streams, door)
}

/// A simulated coordinator and the worker that dials it.
pub struct Coordinator {
    pub dir: tempfile::TempDir,
    pub config: WorkerConfig,
    streams: mpsc::Receiver<Stream>,
    pub door: Arc<Door>,
    pub worker: JoinHandle<Result<(), WorkerError>>,
    shutdown: Option<oneshot::Sender<()>>,
}

impl Coordinator {
    pub async fn with_worker(slots: u32) -> Self {
        Self::start(slots, &[]).await
    }

    /// Starts a coordinator that rejects every worker.
    pub async fn refusing(slots: u32, refusal: &Status) -> Self {
        Self::begin(slots, &[], Some(refusal.clone()), false).await
    }

    /// Starts a worker that is the only user of its data directory.
    pub async fn with_own_data(slots: u32) -> Self {
        Self::begin(slots, &[], None, true).await
    }

    /// Starts a worker that first dials other coordinators, each of which rejects it.
    pub async fn start(slots: u32, others: &[Status]) -> Self {
        Self::begin(slots, others, None, false).await
    }

    async fn begin(slots: u32, others: &[Status], refusal: Option<Status>, own_data: bool) -> Self {
        let mut channels = Vec::new();
        for refusal in others {
            let (channel, _, door) = serve().await;
            door.refuse(Some(refusal.clone()));
            channels.push(channel);
        }
        let (channel, streams, door) = serve().await;
        door.refuse(refusal);
        channels.push(channel);
        let dir = tempfile::tempdir().expect("a directory");
        let config = WorkerConfig {
            name: "w1".into(),
            bearer: None,
            slots,
            queue: 64 * slots,
            labels: vec![],
            resources: vec![],
            gpus: muster_worker::Gpus::default(),
            data: muster_proto::layout::DataDir::new(dir.path()),
            own_data,
            keeper_command: vec![support::keeper_program().into()],
            runner_command: Vec::new(),
            messenger_command: Vec::new(),
            cache_bytes: 0,
            restarts: None,
            shares_user: || false,
            reveal: |_| {},
        };
        let (shutdown, stopped) = oneshot::channel::<()>();
        let stopped = async move {
            // A dropped sender does not request a shutdown.
            if stopped.await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        let worker = tokio::spawn(muster_worker::run(config.clone(), channels, no_control(), stopped));
        Self { dir, config, streams, door, worker, shutdown: Some(shutdown) }
    }

    pub fn path(&self, name: &str) -> std::path::PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the next stream that the worker opens, before any message is read from it.
    pub async fn opened(&mut self) -> Stream {
        in_time("a stream", self.streams.recv()).await.expect("the server runs")
    }

    /// Returns the next stream that the worker opens, and its hello.
    pub async fn stream(&mut self) -> (Stream, RegisterWorker) {
        let mut stream = self.opened().await;
        match stream.hear().await {
            Some(Kind::Hello(hello)) => (stream, hello),
            other => panic!("expected a hello, got {other:?}"),
        }
    }

    /// Returns the next stream after accepting the worker on it.
    pub async fn welcomed(&mut self) -> Stream {
        let (mut stream, _) = self.stream().await;
        stream.welcome(SESSION).await;
        stream
    }

    pub fn shut_down(&mut self) {
        self.shutdown.take().expect("once").send(()).expect("the worker runs");
    }

    pub async fn ended(&mut self) -> Result<(), WorkerError> {
        in_time("the end of the worker", &mut self.worker).await.expect("no panic")
    }

    /// Returns a lease of `sh -c script` in the test's directory.
    pub fn shell(&self, token: u64, script: &str) -> Lease {
        let argv = ["sh", "-c", script].map(|arg| Bytes::from(arg.to_owned()));
        Lease {
            task: Some(TaskRef::at(RUN, token as u32)),
            token,
            attempt: 1,
            run_id: "run-x".into(),
            name: format!("task {token}"),
            command: Some(CommandSpec { argv: argv.into(), ..Default::default() }),
            grace_ms: 100,
            ..Default::default()
        }
    }

    pub fn context(&self) -> RunContext {
        let path =
            EnvVar { key: Bytes::from_static(b"PATH"), value: Bytes::from(std::env::var("PATH").expect("a PATH")) };
        let cwd = Bytes::from(self.dir.path().as_os_str().as_encoded_bytes().to_vec());
        RunContext { run: RUN, run_id: "run-x".into(), cwd, env: vec![path], ..Default::default() }
    }
}

pub async fn in_time<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(DEADLINE, future).await.unwrap_or_else(|_| panic!("waited in vain: {what}"))
}

impl Stream {
    pub async fn say(&self, said: Said) {
        self.outgoing.send(Ok(CoordinatorMessage { kind: Some(said) })).await.expect("the worker listens");
    }

    pub async fn welcome(&mut self, session: u64) {
        let heartbeat_ms = (self.ttl_ms / 15).max(10);
        self.say(Said::Welcome(Welcome {
            session,
            lease_ttl_ms: self.ttl_ms,
            heartbeat_ms,
            cluster: "c".into(),
            lists_earlier: false,
        }))
        .await;
    }

    pub async fn lease(&self, contexts: Vec<RunContext>, leases: Vec<Lease>) {
        self.say(Said::Leases(Leases { contexts, leases })).await;
    }

    /// Returns the next message; `None` if the worker has closed the stream. Heartbeats are echoed and not returned.
    pub async fn hear(&mut self) -> Option<Kind> {
        loop {
            match in_time("a message", self.incoming.message()).await.ok().flatten()?.kind {
                Some(Kind::Heartbeat(beat)) if self.echoes => {
                    self.say(Said::Echo(HeartbeatEcho { seq: beat.seq })).await
                }
                Some(Kind::Heartbeat(_)) => {}
                kind => return kind,
            }
        }
    }

    /// Returns the next batch of reports, without acknowledging it.
    pub async fn reports(&mut self) -> Reports {
        loop {
            match self.hear().await {
                Some(Kind::Reports(reports)) => return reports,
                Some(_) => {}
                None => panic!("the worker is gone"),
            }
        }
    }

    pub async fn acknowledge(&self, seq: u64) {
        self.say(Said::ReportsDone(ReportsDone { seq })).await;
    }

    /// Returns the next `count` reports and acknowledges them.
    pub async fn report(&mut self, count: usize) -> Vec<AttemptReport> {
        let mut found = Vec::new();
        while found.len() < count {
            let batch = self.reports().await;
            self.acknowledge(batch.seq).await;
            found.extend(batch.reports);
        }
        found
    }

    /// Echoes heartbeats until the worker closes the stream.
    pub async fn see_off(mut self) {
        while self.hear().await.is_some() {}
    }
}

/// Returns a control channel without requests.
pub fn no_control() -> mpsc::Receiver<muster_worker::Control> {
    mpsc::channel(1).1
}
