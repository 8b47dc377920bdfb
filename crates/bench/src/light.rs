//! Workers that only speak the protocol. Each task occupies a slot for a fixed time, but nothing is executed. So one
//! machine can load the coordinators like a large pool of workers.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context;
use hdrhistogram::Histogram;
use muster_client::{Access, channel_tcp};
use muster_proto::v1::coordinator_message::Kind as Told;
use muster_proto::v1::worker_message::Kind as Said;
use muster_proto::v1::{
    AttemptReport, CoordinatorMessage, Credits, Heartbeat, Lease, Outcome, RegisterWorker, Reports, Started,
    WorkerMessage,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Streaming};

/// Maximum number of messages of one worker that wait to be sent.
const MESSAGES_MAX: usize = 256;
/// Heartbeat interval of a worker that was not given another one.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Counts and latencies that all workers of a pool observed.
pub(crate) struct Observed {
    /// Number of attempts whose report was acknowledged.
    pub(crate) recorded: AtomicU64,
    /// Number of revoked leases and lost streams.
    pub(crate) lost: AtomicU64,
    /// Times from a report to its acknowledgement, in microseconds, since they were last taken.
    reports: Mutex<Histogram<u64>>,
}

/// Pool of workers, which end when this value is dropped.
pub(crate) struct Pool {
    pub(crate) seen: Arc<Observed>,
    workers: Vec<JoinHandle<()>>,
}

impl Pool {
    /// Starts `workers` workers with `slots` slots each. Each task occupies a slot for the time `task`.
    pub(crate) async fn start(address: &str, workers: usize, slots: u32, task: Duration) -> anyhow::Result<Self> {
        let reports = Histogram::new_with_bounds(1, 60_000_000, 3).context("a histogram")?;
        let seen =
            Arc::new(Observed { recorded: AtomicU64::new(0), lost: AtomicU64::new(0), reports: Mutex::new(reports) });
        let mut pool = Self { seen: Arc::clone(&seen), workers: Vec::new() };
        for number in 0..workers {
            let worker = Worker::connect(address, format!("light-{number}"), slots, task, Arc::clone(&seen)).await?;
            pool.workers.push(tokio::spawn(worker.run()));
        }
        Ok(pool)
    }

    /// Returns the latencies of reports since the last call.
    pub(crate) fn take_reports(&self) -> Histogram<u64> {
        let mut reports = self.seen.reports.lock();
        let taken = reports.clone();
        reports.reset();
        taken
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.workers.iter().for_each(JoinHandle::abort);
    }
}

struct Worker {
    says: mpsc::Sender<WorkerMessage>,
    hears: Streaming<CoordinatorMessage>,
    task: Duration,
    leases_max: u32,
    /// Time at which each slot becomes free.
    free: BinaryHeap<Reverse<Instant>>,
    /// Tasks in slots, each with its end time.
    running: VecDeque<(Instant, AttemptReport)>,
    unacknowledged: BTreeMap<u64, (Instant, u64)>,
    seq: u64,
    seen: Arc<Observed>,
}

impl Worker {
    async fn connect(
        address: &str,
        name: String,
        slots: u32,
        task: Duration,
        seen: Arc<Observed>,
    ) -> anyhow::Result<Self> {
        let (says, said) = mpsc::channel(MESSAGES_MAX);
        let mut stub = tonic::client::Grpc::new(channel_tcp(address, &Access::default())?);
        stub.ready().await.context("a light worker cannot connect")?;
        let leases_max = 2 * slots;
        let hello = RegisterWorker { name, nonce: rand::random(), slots, leases_max, ..RegisterWorker::default() };
        says.send(WorkerMessage { kind: Some(Said::Hello(hello)) }).await.context("the stream is open")?;
        let codec = tonic_prost::ProstCodec::<WorkerMessage, CoordinatorMessage>::default();
        let path = PathAndQuery::from_static("/muster.v1.Workers/Session");
        let hears = stub.streaming(Request::new(ReceiverStream::new(said)), path, codec).await;
        let free = std::iter::repeat_n(Reverse(Instant::now()), slots as usize).collect();
        Ok(Self {
            says,
            hears: hears.context("a light worker is refused")?.into_inner(),
            task,
            leases_max,
            free,
            running: VecDeque::new(),
            unacknowledged: BTreeMap::new(),
            seq: 0,
            seen,
        })
    }

    async fn run(mut self) {
        let mut beat = Instant::now();
        loop {
            let ends = self.running.front().map_or_else(|| Instant::now() + HEARTBEAT, |(ends, _)| *ends);
            let goes_on = tokio::select! {
                biased;
                message = self.hears.message() => match message {
                    Ok(Some(CoordinatorMessage { kind: Some(told) })) => self.told(told).await,
                    Ok(Some(CoordinatorMessage { kind: None })) => true,
                    Ok(None) | Err(_) => false,
                },
                () = sleep_until(beat) => {
                    beat += HEARTBEAT;
                    self.seq += 1;
                    self.say(Said::Heartbeat(Heartbeat { seq: self.seq })).await
                }
                () = sleep_until(ends), if !self.running.is_empty() => self.report().await,
            };
            if !goes_on {
                self.seen.lost.fetch_add(1, Ordering::Relaxed);
                return;
            }
        }
    }

    async fn say(&self, kind: Said) -> bool {
        self.says.send(WorkerMessage { kind: Some(kind) }).await.is_ok()
    }

    async fn credits(&self) -> bool {
        let held = u32::try_from(self.running.len()).unwrap_or(u32::MAX);
        self.say(Said::Credits(Credits { leases: self.leases_max.saturating_sub(held) })).await
    }

    async fn told(&mut self, told: Told) -> bool {
        match told {
            Told::Welcome(_) => self.credits().await,
            Told::Leases(leases) => {
                let tokens = leases.leases.iter().map(|lease| lease.token).collect();
                leases.leases.into_iter().for_each(|lease| self.begin(&lease));
                self.say(Said::Started(Started { tokens, ..Started::default() })).await
            }
            Told::ReportsDone(done) => {
                if let Some((since, count)) = self.unacknowledged.remove(&done.seq) {
                    let us = u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX);
                    self.seen.reports.lock().saturating_record(us);
                    self.seen.recorded.fetch_add(count, Ordering::Relaxed);
                }
                true
            }
            Told::Revoke(revoke) if revoke.kill_running => {
                self.seen.lost.fetch_add(revoke.tokens.len() as u64, Ordering::Relaxed);
                true
            }
            Told::Goodbye(_) => false,
            // Coordinators ask for queued leases back to fill idle slots. These workers can ignore that, because their
            // slots are never idle for long.
            _ => true,
        }
    }

    /// Assigns the lease to the slot that becomes free next.
    fn begin(&mut self, lease: &Lease) {
        let Reverse(free) = self.free.pop().unwrap_or_else(|| Reverse(Instant::now()));
        let ends = free.max(Instant::now()) + self.task;
        self.free.push(Reverse(ends));
        let wall_us = u64::try_from(self.task.as_micros()).unwrap_or(u64::MAX);
        let report = AttemptReport {
            task: lease.task,
            token: lease.token,
            outcome: Outcome::Passed.into(),
            wall_us,
            ..AttemptReport::default()
        };
        self.running.push_back((ends, report));
    }

    /// Reports the tasks that have ended by now.
    async fn report(&mut self) -> bool {
        let now = Instant::now();
        let mut reports = Vec::new();
        while self.running.front().is_some_and(|(ends, _)| *ends <= now) {
            reports.extend(self.running.pop_front().map(|(_, report)| report));
        }
        self.seq += 1;
        self.unacknowledged.insert(self.seq, (now, reports.len() as u64));
        self.say(Said::Reports(Reports { seq: self.seq, reports })).await && self.credits().await
    }
}
