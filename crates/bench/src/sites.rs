//! `muster bench sites`: three coordinators in three sites. Clients and workers are in the first site.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use muster_proto::v1::TransferLeader;
use muster_proto::v1::cluster_change::Kind;

use crate::environment::Environment;
use crate::load::{self, Pace, What};
use crate::nodes::Nodes;
use crate::relay::Relay;
use crate::report::{Figure, Report};
use crate::worker::Worker;

/// Number of files in the project, and the size of each.
const FILES: usize = 500;
const FILE_BYTES: usize = 32 << 10;

/// Length of a load. Leadership must not return during it.
const LOAD: Duration = Duration::from_secs(3);

/// Maximum time for leadership to return, and for the runs.
const WAIT_MAX: Duration = Duration::from_secs(120);

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct SitesBench {
    /// Round-trip time between any two sites, in milliseconds
    #[arg(long, value_name = "MS,MS", default_value = "5,40,100", value_delimiter = ',',
          value_parser = clap::value_parser!(u64).range(1..=400))]
    round_trips: Vec<u64>,
}

impl SitesBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let mut figures = Vec::new();
        for &round_trip in &self.round_trips {
            let (dir, delay) = (tempfile::tempdir()?, Duration::from_millis(round_trip) / 2);
            let nodes = Nodes::start_apart(dir.path(), 3, &["--leader-site", "site-1"], delay).await?;
            let writes = leadership(&nodes).await?;
            let runs = tokio::time::timeout(WAIT_MAX, files(&nodes, dir.path(), delay)).await;
            let found = writes.into_iter().chain(runs.context("the runs do not end")??);
            figures.extend(found.map(|figure| figure.under(&format!("{round_trip} ms"))));
        }
        Ok(Report::new("sites", Environment::observe(tempfile::tempdir()?.path())?, figures))
    }
}

async fn leadership(nodes: &Nodes) -> anyhow::Result<[Figure; 3]> {
    let write_ms = async || {
        let outcome = load::run(&nodes.addresses()[0], What::Pass { tasks: 1 }, 1, Pace::full(LOAD)).await?;
        ensure!(outcome.failed == 0, "{} requests failed", outcome.failed);
        Ok(outcome.quantile_ms(0.5))
    };
    let leader = nodes.leader().await?;
    let to = if leader == 1 { "node-3" } else { "node-2" };
    nodes.change(leader, Kind::Transfer(TransferLeader { to: to.into() })).await?;
    let left = Instant::now();
    let away = write_ms().await?;
    while nodes.leader().await? != 0 {
        ensure!(left.elapsed() < WAIT_MAX, "leadership does not return to the preferred site");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok([
        Figure::once("leadership returns after", "s", left.elapsed().as_secs_f64()),
        Figure::once("a write with the leader in another site, p50", "ms", away),
        Figure::once("a write with the leader in this site, p50", "ms", write_ms().await?),
    ])
}

/// Runs a task on new workers, each of which must fetch the whole project.
async fn files(nodes: &Nodes, dir: &Path, delay: Duration) -> anyhow::Result<Vec<Figure>> {
    let project = dir.join("project");
    std::fs::create_dir(&project)?;
    std::fs::write(project.join("jobs"), "test -s 0\n")?;
    for file in 0..FILES {
        let bytes: Vec<u8> = rand::random_iter().take(FILE_BYTES).collect();
        std::fs::write(project.join(file.to_string()), bytes)?;
    }
    let (near, relay) = (&nodes.addresses()[0], Relay::start(nodes.addresses()[1].clone(), delay).await?);
    let (both, client) = ([relay.address.clone(), near.clone()], nodes.client(0).await?);
    let cases = [
        ("first run, with the upload", &both[..], Some(1.0)),
        ("new worker", &both[..], Some(1.0)),
        ("new worker that knows only a far node", &both[..1], None),
    ];
    let mut figures = Vec::new();
    for (number, (name, addresses, mib_max)) in cases.into_iter().enumerate() {
        let worker = format!("worker-{number}");
        let _process = Worker::start(dir, addresses, &worker, 1, 0)?;
        while !client.workers().await?.iter().any(|row| row.name == worker) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let (before, begun) = (relay.bytes(), Instant::now());
        muster(&project, &["run", "--cluster", near, "--cmds", "jobs", "--workspace", "snapshot"]).await?;
        figures.push(Figure::once(name, "s", begun.elapsed().as_secs_f64()));
        let mib = (relay.bytes() - before) as f64 / f64::from(1 << 20);
        figures.push(Figure::of(format!("{name}: fetched from another site"), "MiB", vec![mib], mib_max));
        muster(&project, &["drain", "--cluster", near, &worker]).await?;
    }
    Ok(figures)
}

async fn muster(project: &Path, args: &[&str]) -> anyhow::Result<()> {
    let mut command = tokio::process::Command::new(std::env::current_exe()?);
    let ended = command.args(args).current_dir(project).kill_on_drop(true).output().await?;
    ensure!(ended.status.success(), "muster {} failed: {}", args.join(" "), String::from_utf8_lossy(&ended.stderr));
    Ok(())
}
