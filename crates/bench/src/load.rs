//! Load over the real API: durable submissions of tasks, and reads.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use hdrhistogram::Histogram;
use muster_client::{Access, Client};
use muster_proto::v1::{
    AddTasksReply, CancelRun, GetRunRequest, ListTasksReply, ListTasksRequest, RunSummary, SealRun,
};
use tonic::codegen::http::Uri;

use crate::requests::{RUN_TASKS, Requester, chunk, open};
use crate::stream::Streamer;
use crate::wire::Wire;

/// Number of concurrent requests that share a connection.
const REQUESTS_A_CONNECTION: usize = 16;
/// Number of clients for each one that writes, in a mixed load.
const CLIENTS_A_WRITER: usize = 20;

/// Maximum number of threads that generate load. Each thread needs at least one connection.
const THREADS_MAX: usize = 2;
/// Number of tasks in a run before a client cancels it and opens another run.
const PASSING_TASKS: u32 = 2_000;

/// Type of request that all concurrent requesters repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// Add `tasks` tasks.
    Add {
        /// Number of tasks in one request.
        tasks: u32,
    },
    /// Add tasks over streams. The concurrent requests are spread over streams with `window` requests in flight each.
    Stream {
        /// Number of tasks in one message.
        tasks: u32,
        /// Number of messages in flight in one stream.
        window: usize,
    },
    /// Like [`What::Add`], but runs are cancelled when they have [`PASSING_TASKS`] tasks, so that few tasks are live.
    Pass {
        /// Number of tasks in one request.
        tasks: u32,
    },
    /// Read the summary of a run, linearizably.
    Read,
    /// Read `tasks` tasks of a run at once, linearizably.
    ReadTasks {
        /// Number of tasks in one request.
        tasks: u32,
    },
}

impl What {
    fn path(self) -> &'static str {
        match self {
            Self::Add { .. } | Self::Pass { .. } => "/muster.v1.Runs/Add",
            Self::Stream { .. } => "/muster.v1.Runs/AddStream",
            Self::Read => "/muster.v1.Runs/Get",
            Self::ReadTasks { .. } => "/muster.v1.Runs/Tasks",
        }
    }
}

/// Length of a load, and the start times of its requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// Time from the first request to the last one.
    length: Duration,
    /// Interval at which all concurrent requests start together. If `None`, each request follows the answer to the one
    /// before it.
    every: Option<Duration>,
}

impl Pace {
    /// Returns a pace at which each request follows the answer to the one before it.
    pub(crate) fn full(length: Duration) -> Self {
        Self { length, every: None }
    }

    /// Starts all concurrent requests together, at fixed intervals. The load stays the same, however quickly the
    /// answers come.
    pub(crate) fn waves(length: Duration, every: Duration) -> Self {
        Self { length, every: Some(every) }
    }
}

/// Results of a load.
pub(crate) struct Outcome {
    /// Number of answered requests.
    pub(crate) requests: u64,
    /// Number of failed requests.
    pub(crate) failed: u64,
    /// Time from the first request to the last answer.
    pub(crate) wall: Duration,
    /// Latencies in microseconds.
    pub(crate) latency: Histogram<u64>,
}

impl Outcome {
    /// Returns the number of requests per second.
    pub(crate) fn rate(&self) -> f64 {
        self.requests as f64 / self.wall.as_secs_f64()
    }

    /// Returns a quantile of the latencies, in milliseconds.
    pub(crate) fn quantile_ms(&self, quantile: f64) -> f64 {
        self.latency.value_at_quantile(quantile) as f64 / 1e3
    }
}

/// Returns the number of connections that `in_flight` concurrent requests share.
pub(crate) fn connections(in_flight: usize) -> usize {
    in_flight.div_ceil(REQUESTS_A_CONNECTION)
}

/// Runs a load against one address, with `in_flight` concurrent requests.
pub(crate) async fn run(address: &str, what: What, in_flight: usize, pace: Pace) -> anyhow::Result<Outcome> {
    let address = address.to_owned();
    on_threads(in_flight, move |in_flight| part(address.clone(), what, in_flight, pace)).await
}

/// Splits a load among threads, each with its own connections and runtime. Each thread handles answers that arrive
/// together at once. This leaves more processor time for the measured program.
pub(crate) async fn on_threads<F, P>(in_flight: usize, part: F) -> anyhow::Result<Outcome>
where
    F: Fn(usize) -> P + Clone + Send + 'static,
    P: Future<Output = anyhow::Result<Outcome>>,
{
    let connections = connections(in_flight);
    let threads = connections.clamp(1, THREADS_MAX);
    let each = connections.div_ceil(threads) * REQUESTS_A_CONNECTION;
    let parts = (0..threads).map(|thread| {
        let (part, in_flight) = (part.clone(), in_flight.saturating_sub(thread * each).min(each));
        tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.context("no runtime for the load")?.block_on(part(in_flight))
        })
    });
    let mut whole = Outcome { requests: 0, failed: 0, wall: Duration::ZERO, latency: histogram()? };
    for part in parts.collect::<Vec<_>>() {
        let part = part.await.context("a thread of the load ended in a bug")??;
        whole.requests += part.requests;
        whole.failed += part.failed;
        whole.wall = whole.wall.max(part.wall);
        whole.latency.add(&part.latency).context("histograms of one kind")?;
    }
    Ok(whole)
}

/// Runs a load of `clients` concurrent requesters. One in twenty adds tasks to a run of its own; the others read a run.
pub(crate) async fn run_mixed(address: &str, clients: usize, pace: Pace) -> anyhow::Result<Outcome> {
    let (address, shared) = (address.to_owned(), "bench-mixed");
    open(&Client::connect_tcp(&address, &Access::default()).await?, shared).await?;
    let part = async move |address: String, count| {
        let mut all = callers(&address, What::Pass { tasks: 1 }, count).await?;
        for reader in &mut all[count.div_ceil(CLIENTS_A_WRITER)..] {
            (reader.what, reader.run_id) = (What::Read, shared.to_owned());
            reader.method = reader.wire.method(reader.what.path())?;
        }
        drive(all, pace).await
    };
    on_threads(clients, move |count| {
        let address = address.clone();
        async move { part(address, count).await }
    })
    .await
}

async fn part(address: String, what: What, in_flight: usize, pace: Pace) -> anyhow::Result<Outcome> {
    let callers = callers(&address, what, in_flight).await?;
    if let What::Stream { tasks, window } = what {
        let streams = callers.into_iter().take(in_flight.div_ceil(window));
        return drive(streams.map(|caller| Streamer::new(caller.client, caller.name, tasks, window)).collect(), pace)
            .await;
    }
    drive(callers, pace).await
}

async fn callers(address: &str, what: What, in_flight: usize) -> anyhow::Result<Vec<Caller>> {
    let (mut clients, mut wires) = (Vec::new(), Vec::new());
    for _ in 0..connections(in_flight) {
        clients.push(Client::connect_tcp(address, &Access::default()).await.context("the load cannot connect")?);
        wires.push(Wire::connect(address).await?);
    }
    let name = format!("bench-{:08x}", rand::random::<u32>());
    let method = wires[0].method(what.path())?;
    let requesters = (0..in_flight).map(|number| {
        let (client, wire) = (clients[number % clients.len()].clone(), wires[number % wires.len()].clone());
        let (name, method) = (format!("{name}-{number}"), method.clone());
        Caller { client, wire, method, what, name, run: 0, run_id: String::new(), seq: 0, added: 0 }
    });
    Ok(requesters.collect())
}

/// Lets each requester send requests as often as its pace allows.
pub(crate) async fn drive<R: Requester>(requesters: Vec<R>, pace: Pace) -> anyhow::Result<Outcome> {
    let start = Instant::now();
    let workers = requesters.into_iter().map(|requester| tokio::spawn(one(requester, start, pace)));
    let mut outcome = Outcome { requests: 0, failed: 0, wall: pace.length, latency: histogram()? };
    for worker in workers.collect::<Vec<_>>() {
        let (latencies_us, failed) = worker.await.context("a load task ended in a bug")??;
        outcome.requests += latencies_us.len() as u64;
        outcome.failed += failed;
        latencies_us.into_iter().for_each(|us| outcome.latency.saturating_record(us.into()));
    }
    outcome.wall = start.elapsed();
    Ok(outcome)
}

fn histogram() -> anyhow::Result<Histogram<u64>> {
    Histogram::new_with_bounds(1, 60_000_000, 3).context("a histogram")
}

/// Runs one requester. Returns its latencies in microseconds as a list, and the number of failed requests. A histogram
/// per requester would need so much memory that the measured program would lose processor cache.
async fn one(mut requester: impl Requester, start: Instant, pace: Pace) -> anyhow::Result<(Vec<u32>, u64)> {
    let (mut latencies_us, mut failed) = (Vec::new(), 0);
    while start.elapsed() < pace.length {
        requester.prepare().await?;
        if let Some(every) = pace.every {
            let beats = start.elapsed().as_micros() / every.as_micros() + 1;
            tokio::time::sleep_until((start + every * u32::try_from(beats)?).into()).await;
        }
        let begun = Instant::now();
        match requester.request().await? {
            true => latencies_us.push(u32::try_from(begun.elapsed().as_micros()).unwrap_or(u32::MAX)),
            false => failed += 1,
        }
    }
    requester.finish().await?;
    Ok((latencies_us, failed))
}

/// Requester that calls muster.
struct Caller {
    client: Client,
    /// Connection for the measured requests.
    wire: Wire,
    method: Uri,
    what: What,
    name: String,
    run: u32,
    run_id: String,
    seq: u32,
    added: u32,
}

impl Requester for Caller {
    async fn request(&mut self) -> anyhow::Result<bool> {
        let done = match self.what {
            What::Add { tasks } | What::Pass { tasks } => {
                let added =
                    self.wire.call::<AddTasksReply>(&self.method, &chunk(&self.run_id, self.seq, tasks)).await?;
                if added.is_ok() {
                    self.seq += 1;
                    self.added += tasks;
                }
                added.map(drop)
            }
            What::Stream { .. } => anyhow::bail!("streams have requesters of their own"),
            What::Read => {
                let request = GetRunRequest { run_id: self.run_id.clone() };
                self.wire.call::<RunSummary>(&self.method, &request).await?.map(drop)
            }
            What::ReadTasks { tasks } => {
                let request = ListTasksRequest { run_id: self.run_id.clone(), limit: tasks, ..Default::default() };
                let read = self.wire.call::<ListTasksReply>(&self.method, &request).await?;
                if let Ok(reply) = &read {
                    ensure!(reply.rows.len() == tasks as usize, "{} tasks were read, not {tasks}", reply.rows.len());
                }
                read.map(drop)
            }
        };
        Ok(done.inspect_err(|error| tracing::debug!(%error, "a request of the load failed")).is_ok())
    }

    async fn finish(&mut self) -> anyhow::Result<()> {
        if !matches!(self.what, What::Pass { .. }) || self.run_id.is_empty() {
            return Ok(());
        }
        let cancel = CancelRun { run_id: self.run_id.clone(), ..CancelRun::default() };
        self.client.cancel(cancel).await.context("a run cannot be cancelled")?;
        let seal = SealRun { run_id: self.run_id.clone(), tasks: self.added, ..SealRun::default() };
        self.client.seal(seal).await.context("a run cannot be sealed")?;
        Ok(())
    }

    async fn prepare(&mut self) -> anyhow::Result<()> {
        let passing = matches!(self.what, What::Pass { .. });
        let tasks_max = if passing { PASSING_TASKS } else { RUN_TASKS };
        if !self.run_id.is_empty() && self.added < tasks_max {
            return Ok(());
        }
        self.finish().await?;
        self.run += 1;
        self.run_id = format!("{}-{}", self.name, self.run);
        (self.seq, self.added) = (0, 0);
        open(&self.client, &self.run_id).await?;
        if let What::ReadTasks { tasks } = self.what {
            self.client.add(chunk(&self.run_id, 0, tasks)).await.context("tasks cannot be added")?;
        }
        Ok(())
    }
}
