//! `muster bench failover`: measures how long no write is acknowledged after the leader is killed under load, or hands
//! over.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_client::{Access, Client};
use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{ClusterChange, TransferLeader};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::environment::Environment;
use crate::nodes::Nodes;
use crate::plot::Plot;
use crate::report::{Figure, Report};
use crate::requests;

/// Number of writers, which continue despite failures.
const WRITERS: usize = 4;
/// Maximum time without an acknowledged write. A longer silence fails the trial.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// Time before and after a failover that its timeline shows.
const TIMELINE_MARGIN: Duration = Duration::from_millis(300);

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct FailoverBench {
    /// Number of times to kill the leader.
    #[arg(long, value_name = "N", default_value = "30", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    trials: u32,
    /// Hand over instead of killing
    #[arg(long)]
    planned: bool,
}

/// Results of a writer's requests.
#[derive(Clone, Copy, Debug, Default)]
struct Written {
    /// Number of writes acknowledged so far.
    acknowledged: u64,
    /// Time of the last acknowledgement of a write that was requested after the moment given to [`Writer::after`].
    at: Option<Instant>,
    /// Number of errors that a caller saw.
    failed: u64,
}

impl FailoverBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let dir = tempfile::tempdir()?;
        let mut nodes = Nodes::start(dir.path(), 3).await?;
        let (mut gaps, mut failed) = (Vec::new(), 0);
        let mut times = Plot::new("Failover times", "trial", "ms");
        let mut timeline = None;
        for trial in 0..self.trials {
            let leader = nodes.leader().await?;
            // Writers connect through the remaining nodes. A client of the node that dies would first have to connect
            // to another one.
            let entries: Vec<String> =
                (0..3).filter(|node| *node != leader).map(|node| nodes.addresses()[node].clone()).collect();
            let writers: Vec<Writer> =
                (0..WRITERS).map(|number| Writer::start(&entries[number % entries.len()], trial, number)).collect();
            for writer in &writers {
                writer.acknowledged(20).await?;
            }
            // The timeline shows the ordinary rate on both sides of the first failover.
            let margin = if trial == 0 { TIMELINE_MARGIN } else { Duration::ZERO };
            let sampling =
                (trial == 0).then(|| tokio::spawn(sample(writers.iter().map(|one| one.written.clone()).collect())));
            tokio::time::sleep(margin).await;
            let begun = Instant::now();
            if self.planned {
                let client = Client::connect_tcp(&entries[0], &Access::default()).await?;
                let kind = Some(Kind::Transfer(TransferLeader { to: String::new() }));
                client.change_cluster(ClusterChange { kind }).await.context("leadership cannot be handed over")?;
            } else {
                nodes.kill(leader)?;
            }
            let killed = if self.planned { begun } else { Instant::now() };
            let mut first = Duration::MAX;
            for writer in &writers {
                first = first.min(writer.after(killed).await?);
            }
            gaps.push(first.as_secs_f64() * 1e3);
            times.add("until the next write", f64::from(trial + 1), first.as_secs_f64() * 1e3);
            tokio::time::sleep(margin).await;
            for writer in writers {
                failed += writer.stop().await?;
            }
            if let Some(sampling) = sampling {
                timeline = Some(draw_timeline(&sampling.await?, killed));
            }
            if !self.planned {
                nodes.run(leader)?;
                nodes.caught_up(leader).await?;
            }
        }
        let what = if self.planned { "hand-over" } else { "kill -9 of the leader" };
        let (median_max, worst_max) = if self.planned { (None, 50.0) } else { (Some(300.0), 500.0) };
        let name = format!("{what} to the first write acknowledged after it, median");
        let mut figures = vec![Figure::of(name, "ms", gaps.clone(), median_max)];
        figures.push(Figure::worst(format!("the same, worst of {}", self.trials), "ms", gaps, Some(worst_max)));
        if self.planned {
            figures.push(Figure::of("requests that failed", "", vec![failed as f64], Some(0.0)));
        }
        let plots = [times].into_iter().chain(timeline).collect();
        Ok(Report { plots, ..Report::new("failover", Environment::observe(dir.path())?, figures) })
    }
}

/// Counts the acknowledged writes every 10 ms, until a writer stops.
async fn sample(writers: Vec<watch::Receiver<Written>>) -> Vec<(Instant, u64)> {
    let mut samples = Vec::new();
    while writers.iter().all(|written| written.has_changed().is_ok()) {
        samples.push((Instant::now(), writers.iter().map(|written| written.borrow().acknowledged).sum()));
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    samples
}

fn draw_timeline(samples: &[(Instant, u64)], lost: Instant) -> Plot {
    let mut plot = Plot::new("Timeline of the first failover", "ms after the leader went", "writes/s");
    for (&(from, before), &(to, after)) in samples.iter().zip(samples.iter().skip(1)) {
        // One of the two differences is zero.
        let seconds = (to - lost).as_secs_f64() - (lost - to).as_secs_f64();
        plot.add("acknowledged", seconds * 1e3, (after - before) as f64 / (to - from).as_secs_f64());
    }
    plot
}

/// Client that writes one task after the other. It repeats each write until it succeeds.
pub(crate) struct Writer {
    task: JoinHandle<anyhow::Result<()>>,
    stop: watch::Sender<bool>,
    written: watch::Receiver<Written>,
}

impl Writer {
    pub(crate) fn start(address: &str, trial: u32, number: usize) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (tell, written) = watch::channel(Written::default());
        let task = tokio::spawn(write(address.to_owned(), format!("failover-{trial}-{number}"), stopped, tell));
        Self { task, stop, written }
    }

    pub(crate) async fn acknowledged(&self, count: u64) -> anyhow::Result<()> {
        let mut written = self.written.clone();
        let reached = tokio::time::timeout(SILENCE_MAX, written.wait_for(|now| now.acknowledged >= count));
        reached.await.context("nothing is acknowledged")?.context("a writer ended")?;
        Ok(())
    }

    /// Returns the time from `moment` to the first acknowledgement of a write that was requested after it.
    pub(crate) async fn after(&self, moment: Instant) -> anyhow::Result<Duration> {
        let mut written = self.written.clone();
        let begun = written.borrow().acknowledged;
        // The first write may have been requested before `moment`. The second one certainly was not.
        let later = tokio::time::timeout(SILENCE_MAX, written.wait_for(|now| now.acknowledged >= begun + 2));
        let now = *later.await.context("nothing is acknowledged any more")?.context("a writer ended")?;
        let at = now.at.context("an acknowledgement without a time")?;
        Ok(at.saturating_duration_since(moment))
    }

    /// Stops the writer. Returns the number of errors that it saw.
    pub(crate) async fn stop(self) -> anyhow::Result<u64> {
        self.stop.send_replace(true);
        self.task.await.context("a writer ended in a bug")??;
        Ok(self.written.borrow().failed)
    }
}

async fn write(
    address: String,
    run_id: String,
    stopped: watch::Receiver<bool>,
    tell: watch::Sender<Written>,
) -> anyhow::Result<()> {
    let client = Client::connect_tcp(&address, &Access::default()).await?;
    requests::open(&client, &run_id).await?;
    let mut seq = 0;
    let mut silent_since = Instant::now();
    while !*stopped.borrow() {
        match client.add(requests::chunk(&run_id, seq, 1)).await {
            Ok(_) => {
                seq += 1;
                silent_since = Instant::now();
                tell.send_modify(|now| {
                    now.acknowledged += 1;
                    now.at = Some(silent_since);
                });
            }
            Err(error) => {
                ensure!(silent_since.elapsed() < SILENCE_MAX, "no write is acknowledged: {error}");
                tell.send_modify(|now| now.failed += 1);
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        }
    }
    Ok(())
}
