//! Contains the data and channels that the main loop, the API and the streams share.

use std::sync::Arc;

use muster_core::{Reply, State};
use muster_identity::SecretsKey;
use muster_proto::v1::Token;
use muster_proto::v1::command::Kind;
use tokio::sync::{mpsc, oneshot, watch};
use tonic::Status;

use crate::api::refusal::{End, Failure};
use crate::archive::{ArchiveReader, ArchiveSource, DirArchive};
use crate::blobs::copies::Blobs;
use crate::blobs::store::BlobStore;
use crate::checksums::Checksums;
use crate::config::Config;
use crate::consensus::{Consensus, Leadership};
use crate::leader::event::Event;
use crate::leader::present::ConnectedSessions;
use crate::limits::{ADD_STREAMS_MAX, HTTP1_CONNECTIONS_MAX, MAIN_LOOP_STILL_MS_MAX, OUTPUT_STREAMS_MAX, WATCHES_MAX};
use crate::net::admission::Admission;
use crate::net::channels::ChannelPool;
use crate::net::places::Places;
use crate::net::retryable;
use crate::pages::counters::Counters;
use crate::query::{Answer, QueryError};
use crate::roster::Roster;
use crate::secrets::Encryption;
use crate::watch::running::RunningTable;
use crate::watch::signals::Signals;

/// Command that was handed over to the main loop.
pub(crate) struct Submitted(oneshot::Receiver<Result<Reply, Failure>>);

/// Channels to the main loop.
pub(crate) struct Inboxes {
    pub(crate) inbox: mpsc::Sender<Event>,
    pub(crate) urgent: mpsc::Sender<Event>,
}

/// Data that all parts of one coordinator share.
pub(crate) struct Shared {
    pub(crate) consensus: Arc<dyn Consensus>,
    pub(crate) config: Config,
    /// The name of this node.
    pub(crate) node: String,
    pub(crate) pool: Arc<ChannelPool>,
    pub(crate) blobs: Arc<Blobs>,
    pub(crate) signals: Signals,
    pub(crate) running: RunningTable,
    pub(crate) present: Arc<ConnectedSessions>,
    pub(crate) roster: Roster,
    pub(crate) admission: Admission,
    pub(crate) counters: Counters,
    pub(crate) checksums: Checksums,
    /// Held while this node makes a scheduled backup.
    pub(crate) backup_turn: Arc<tokio::sync::Mutex<()>>,
    /// Unix time of the start.
    pub(crate) started_ms: u64,
    pub(crate) add_streams: Arc<Places>,
    pub(crate) watches: Arc<Places>,
    pub(crate) output_streams: Arc<Places>,
    pub(crate) http1_connections: Arc<Places>,
    archive: Arc<dyn ArchiveReader>,
    inbox: mpsc::Sender<Event>,
    /// Channel for messages from workers and for commands that end work. The main loop takes them before events in the
    /// inbox.
    urgent: mpsc::Sender<Event>,
    leads: watch::Sender<Leadership>,
    end: watch::Sender<Option<End>>,
}

impl Shared {
    pub(crate) fn new(consensus: Arc<dyn Consensus>, config: Config, ways: Inboxes) -> Self {
        let pool = Arc::<ChannelPool>::default();
        let store = BlobStore::new(Arc::clone(&config.disk), config.data.clone(), config.blobs_bytes_max);
        let blobs = Blobs::new(store, Arc::clone(&consensus), Arc::clone(&pool), config.channels.clone());
        let archive = DirArchive::new(Arc::clone(&config.disk), config.data.clone());
        let archive = Arc::new(archive.with_source(Arc::clone(&blobs) as Arc<dyn ArchiveSource>));
        let node = consensus.status().node;
        Self {
            roster: Roster::load(&config),
            admission: Admission::new(node.clone()),
            counters: Counters::new(config.clock.monotonic()),
            checksums: Checksums::default(),
            backup_turn: Arc::default(),
            started_ms: config.clock.wall_ms(),
            node,
            pool,
            blobs,
            consensus,
            config,
            signals: Signals::default(),
            running: RunningTable::default(),
            present: Arc::default(),
            add_streams: Places::new(ADD_STREAMS_MAX),
            watches: Places::new(WATCHES_MAX),
            output_streams: Places::new(OUTPUT_STREAMS_MAX),
            http1_connections: Places::new(HTTP1_CONNECTIONS_MAX),
            archive,
            inbox: ways.inbox,
            urgent: ways.urgent,
            leads: watch::Sender::default(),
            end: watch::Sender::new(None),
        }
    }

    /// Reads the applied state. The reader must return quickly.
    pub(crate) fn read<R>(&self, reader: impl FnOnce(&State) -> R) -> R {
        self.consensus.read(reader)
    }

    pub(crate) fn encryption(&self) -> Encryption<'_> {
        Encryption { node: &self.node, key: self.config.secrets_key.as_deref() }
    }

    /// Returns the key for a submission to this run. Only a leader knows for certain if it needs one.
    pub(crate) fn key_for(&self, run_id: &str) -> Result<Option<&SecretsKey>, Status> {
        self.check_leads()?;
        self.read(|state| self.encryption().key_for(state, run_id)).map_err(|why| {
            match self.consensus.members().len() {
                0 | 1 => Status::failed_precondition(why),
                // This node is about to hand over.
                _ => retryable(Status::unavailable(why)),
            }
        })
    }

    /// Fails with the reason if the main loop has ended or is stuck.
    pub(crate) fn check_alive(&self) -> Result<(), String> {
        if let Some(end) = self.end() {
            return Err(end.status().message().to_owned());
        }
        let still = self.config.clock.monotonic().saturating_sub(self.counters.turned_at());
        if still.as_millis() > MAIN_LOOP_STILL_MS_MAX.into() {
            return Err(format!("the main loop has been stuck for {} s", still.as_secs()));
        }
        Ok(())
    }

    /// Returns the id of the cluster, by which workers recognise it.
    pub(crate) fn cluster(&self) -> String {
        let id = self.consensus.status().cluster;
        if id.is_empty() { self.config.cluster.clone() } else { id }
    }

    /// Returns the token with this hash, if the cluster knows it. A browser's session has only the beginning of the hash.
    pub(crate) fn token(&self, sha256: &str) -> Option<Token> {
        self.read(|state| {
            state.token(sha256).or_else(|| state.tokens().find(|token| token.sha256.starts_with(sha256))).cloned()
        })
    }

    /// Returns the channel to the main loop.
    pub(crate) fn inbox(&self) -> mpsc::Sender<Event> {
        self.inbox.clone()
    }

    /// Returns the channel to the main loop that client load cannot block.
    pub(crate) fn urgent(&self) -> mpsc::Sender<Event> {
        self.urgent.clone()
    }

    /// Announces that the coordinator ends. Only the first reason is kept.
    pub(crate) fn finish(&self, end: End) {
        self.end.send_if_modified(|before| {
            let first = before.is_none();
            before.get_or_insert(end);
            first
        });
    }

    /// Returns the reason why the coordinator ended, if it has ended.
    pub(crate) fn end(&self) -> Option<End> {
        self.end.borrow().clone()
    }

    /// Waits until the coordinator ends, and returns the reason.
    pub(crate) async fn ended(&self) -> End {
        let mut end = self.end.subscribe();
        match end.wait_for(Option::is_some).await.map(|end| end.clone()) {
            Ok(Some(end)) => end,
            // The sender lives as long as `self`.
            Ok(None) | Err(_) => End::ShuttingDown,
        }
    }

    /// Returns an error if the coordinator has ended, because nothing new may begin then.
    pub(crate) fn check_open(&self) -> Result<(), Status> {
        self.end.borrow().as_ref().map_or(Ok(()), |end| Err(end.status()))
    }

    /// Records the current leadership, and notifies receivers if it changed.
    pub(crate) fn set_leadership(&self, now: Leadership) {
        self.leads.send_if_modified(|before| {
            *before != now && {
                *before = now;
                true
            }
        });
    }

    /// Returns a receiver for the current leadership and every change.
    pub(crate) fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leads.subscribe()
    }

    /// Returns true if there is a leader, as far as this node knows.
    pub(crate) fn leads(&self) -> bool {
        let leads = self.leads.borrow();
        leads.is_leader || leads.leader.is_some()
    }

    /// Returns true if this node leads and the coordinator has not ended.
    pub(crate) fn is_leading(&self) -> bool {
        self.leads.borrow().is_leader && self.end.borrow().is_none()
    }

    /// Checks that this node leads, for requests that only the leader can answer.
    pub(crate) fn check_leads(&self) -> Result<(), Status> {
        if self.is_leading() {
            return Ok(());
        }
        self.check_open()?;
        Err(not_leading())
    }

    /// Waits until reads on this node see everything that any node has acknowledged (rule `linearizable`).
    pub(crate) async fn fresh(&self) -> Result<(), Status> {
        self.check_open()?;
        self.consensus.fresh().await.map_err(|why| retryable(Status::unavailable(why)))
    }

    /// Like [`Shared::fresh`], for questions that only the leader can answer.
    pub(crate) async fn fresh_leader(&self) -> Result<(), Status> {
        self.check_leads()?;
        self.fresh().await?;
        self.check_leads()
    }

    /// Waits until this node serves no more streams, and returns the reason.
    pub(crate) async fn stopped_serving(&self) -> Status {
        let mut leads = self.leads.subscribe();
        let stopped_leading = async {
            // The sender lives as long as `self`.
            leads.wait_for(|now| !now.is_leader).await.map(drop).unwrap_or_default();
        };
        tokio::select! {
            end = self.ended() => end.status(),
            () = stopped_leading => not_leading(),
        }
    }

    /// Returns the status for a caller that will get no answer.
    fn gone(&self) -> Status {
        self.end().unwrap_or(End::ShuttingDown).status()
    }

    /// Proposes a command to the log. Returns the reply once the command is durable and applied.
    pub(crate) async fn propose(&self, kind: Kind) -> Result<Reply, Status> {
        let submitted = self.submit(kind).await?;
        self.outcome(submitted).await
    }

    /// Hands a command over to the main loop. Commands that one caller submits one after the other enter the log in
    /// this order.
    pub(crate) async fn submit(&self, kind: Kind) -> Result<Submitted, Status> {
        self.check_open()?;
        let (sender, reply) = oneshot::channel();
        let ends_work = matches!(kind, Kind::CancelRun(_));
        let way = if ends_work { &self.urgent } else { &self.inbox };
        way.send(Event::Propose { kind, reply: sender }).await.map_err(|_| self.gone())?;
        Ok(Submitted(reply))
    }

    /// Waits for the outcome of a submitted command.
    pub(crate) async fn outcome(&self, submitted: Submitted) -> Result<Reply, Status> {
        match submitted.0.await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(Failure::Refused(refusal))) => Err(Failure::Refused(refusal).into()),
            Ok(Err(Failure::Coordinator(status))) => Err(status),
            Err(_) => Err(self.gone()),
        }
    }

    /// Returns the reader of archives, which blocks.
    pub(crate) fn archive(&self) -> &dyn ArchiveReader {
        self.archive.as_ref()
    }

    /// Completes an answer. Files are read on a thread that may block.
    pub(crate) async fn resolve<T: Send + 'static>(&self, answer: Answer<T>) -> Result<T, Status> {
        let reading = match answer {
            Answer::Ready(answer) => return Ok(answer),
            reading @ Answer::Archived(_) => reading,
        };
        let archive = Arc::clone(&self.archive);
        let read = tokio::task::spawn_blocking(move || reading.resolve(archive.as_ref())).await;
        let read: Result<T, QueryError> = read.map_err(|_| self.gone())?;
        read.map_err(Status::from)
    }
}

fn not_leading() -> Status {
    retryable(Status::unavailable("this node is not the leader; retry, or ask another node"))
}
