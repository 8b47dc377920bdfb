//! `muster bench scale`: many live tasks on three coordinators. Measures the memory for each task, the delay of writes
//! during a snapshot, and the time until a restarted node answers.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use hdrhistogram::Histogram;
use muster_client::{Access, Client};
use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{ClusterChange, TakeSnapshot};
use tokio::sync::watch;
use tokio::time::Interval;

use crate::environment::Environment;
use crate::nodes::Nodes;
use crate::report::{Figure, Report};
use crate::requests;

/// Interval between two writes.
const WRITE_EVERY: Duration = Duration::from_millis(2);
/// Number of runs that receive the writes in turns.
const LANES: u32 = 100;
/// Duration of each measurement of writes: first without a snapshot, then during snapshots.
const WINDOW: Duration = Duration::from_secs(1);
/// Number of such pairs in a trial. Occasional stalls of the disk then affect only some of the pairs.
const PAIRS: u32 = 7;
/// Maximum time for a node to answer.
const READY_MAX: Duration = Duration::from_secs(120);

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct ScaleBench {
    /// Live tasks, of 200 bytes each
    #[arg(long, value_name = "N", default_value = "1000000", value_parser = clap::value_parser!(u32).range(10_000..=4_000_000))]
    tasks: u32,
    /// Number of measurements of snapshots and restarts; the median counts.
    #[arg(long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u32).range(1..=100))]
    trials: u32,
}

impl ScaleBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let dir = tempfile::tempdir()?;
        let mut nodes = Nodes::start(dir.path(), 3).await?;
        let leader = nodes.leader().await?;
        let client = Client::connect_tcp(&nodes.addresses()[leader], &Access::default()).await?;
        let empty = nodes.memory_mib(leader)?;
        let begun = Instant::now();
        requests::fill(&client, "scale", self.tasks).await?;
        let filled = f64::from(self.tasks) / begun.elapsed().as_secs_f64();
        let mut figures = vec![Figure::rate("filled", "tasks/s", vec![filled], None)];
        let bytes = (nodes.memory_mib(leader)? - empty) * 1024.0 * 1024.0 / f64::from(self.tasks);
        figures.push(Figure::of("memory for each live task, leader", "bytes", vec![bytes], Some(600.0)));
        figures.extend(self.snapshots(&client).await?);
        figures.push(self.restarts(&mut nodes).await?);
        let environment = Environment::observe(dir.path())?;
        Ok(Report::new("scale", environment, figures))
    }

    /// Measures writes at a steady pace, without a snapshot and during snapshots.
    async fn snapshots(&self, client: &Client) -> anyhow::Result<Vec<Figure>> {
        let mut writers = Writers::open(client).await?;
        let (mut quiet, mut during, mut ratio, mut took) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for _ in 0..self.trials * PAIRS {
            let without = writers.write(tokio::time::sleep(WINDOW)).await?;
            // Takes one snapshot after another, until there are enough writes for a useful measurement.
            let mut snapshots = Ok(0);
            let mut begun = Instant::now();
            let with = writers
                .write(async {
                    begun = Instant::now();
                    while begun.elapsed() < WINDOW
                        && let Ok(taken) = snapshots
                    {
                        let kind = Some(Kind::Snapshot(TakeSnapshot {}));
                        snapshots = client.change_cluster(ClusterChange { kind }).await.map(|_| taken + 1);
                    }
                })
                .await?;
            took.push(begun.elapsed().as_secs_f64() / f64::from(snapshots.context("a snapshot failed")?));
            let p99 = |latency: &Histogram<u64>| latency.value_at_quantile(0.99) as f64 / 1e3;
            quiet.push(p99(&without));
            during.push(p99(&with));
            ratio.push(p99(&with) / p99(&without));
        }
        Ok(vec![
            Figure::of("a snapshot of them, leader", "s", took, None),
            Figure::of("a write without one, p99", "ms", quiet, None),
            Figure::of("a write during one, p99", "ms", during, None),
            Figure::of("during / without", "x", ratio, Some(2.0)),
        ])
    }

    /// Kills a node and starts it again. Measures the time until it answers a linearizable read.
    async fn restarts(&self, nodes: &mut Nodes) -> anyhow::Result<Figure> {
        let mut seconds = Vec::new();
        for _ in 0..self.trials {
            let follower = (nodes.leader().await? + 1) % nodes.addresses().len();
            nodes.kill(follower)?;
            let begun = Instant::now();
            nodes.run(follower)?;
            let address = nodes.addresses()[follower].clone();
            loop {
                let answer = async { Client::connect_tcp(&address, &Access::default()).await?.get("scale-0").await };
                match tokio::time::timeout(READY_MAX, answer).await.context("the node does not answer")? {
                    Ok(_) => break,
                    Err(error) => ensure!(begun.elapsed() < READY_MAX, "the node does not answer: {error}"),
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            seconds.push(begun.elapsed().as_secs_f64());
        }
        Ok(Figure::of("start of a killed node to its first linearizable read", "s", seconds, Some(3.0)))
    }
}

/// Writes to separate runs, in turns.
struct Writers {
    client: Client,
    /// Number of the next chunk for each run.
    next: Vec<u32>,
}

impl Writers {
    async fn open(client: &Client) -> anyhow::Result<Self> {
        for lane in 0..LANES {
            requests::open(client, &lane_name(lane)).await?;
        }
        Ok(Self { client: client.clone(), next: vec![0; LANES as usize] })
    }

    /// Returns the latencies of single writes in microseconds, until `end` resolves. Each latency counts from the time
    /// when the write was due, so it includes the wait for the write before it.
    async fn write(&mut self, end: impl Future<Output = ()>) -> anyhow::Result<Histogram<u64>> {
        let (stop, stopped) = watch::channel(false);
        let start = tokio::time::Instant::now() + WRITE_EVERY;
        let lanes: Vec<_> = (0..LANES)
            .zip(&self.next)
            .map(|(lane, next)| {
                let every = tokio::time::interval_at(start + WRITE_EVERY * lane, WRITE_EVERY * LANES);
                tokio::spawn(write(self.client.clone(), lane_name(lane), *next, every, stopped.clone()))
            })
            .collect();
        end.await;
        stop.send_replace(true);
        let mut latency = histogram()?;
        for (lane, next) in lanes.into_iter().zip(&mut self.next) {
            let (of_lane, after) = lane.await.context("a write ended in a bug")??;
            latency.add(of_lane)?;
            *next = after;
        }
        ensure!(latency.len() > 100, "{} writes are too few to speak of their p99", latency.len());
        Ok(latency)
    }
}

fn lane_name(lane: u32) -> String {
    format!("writes-{lane}")
}

/// Writes to a run, one chunk after another. Returns the latencies and the number of the next chunk.
async fn write(
    client: Client,
    run_id: String,
    mut seq: u32,
    mut every: Interval,
    stopped: watch::Receiver<bool>,
) -> anyhow::Result<(Histogram<u64>, u32)> {
    let mut latency = histogram()?;
    loop {
        let due = every.tick().await;
        if *stopped.borrow() {
            return Ok((latency, seq));
        }
        client.add(requests::chunk(&run_id, seq, 1)).await?;
        latency.saturating_record(u64::try_from(due.elapsed().as_micros()).unwrap_or(u64::MAX));
        seq += 1;
    }
}

fn histogram() -> anyhow::Result<Histogram<u64>> {
    Histogram::new_with_bounds(1, 60_000_000, 3).context("a histogram")
}
