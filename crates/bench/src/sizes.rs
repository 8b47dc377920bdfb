//! `muster bench sizes`: latency, throughput, processor time and memory by the number of coordinators.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::environment::Environment;
use crate::load::{self, Pace, What};
use crate::nodes::Nodes;
use crate::plot::Plot;
use crate::report::{Figure, Report};
use crate::requests;

/// Operations whose latency is measured, and whether they go to a follower.
const OPERATIONS: [(&str, What, bool); 6] = [
    ("add a task", What::Pass { tasks: 1 }, false),
    ("add a task at a follower", What::Pass { tasks: 1 }, true),
    ("add 64 tasks", What::Pass { tasks: 64 }, false),
    ("read a run", What::Read, false),
    ("read a run at a follower", What::Read, true),
    ("read 64 tasks", What::ReadTasks { tasks: 64 }, false),
];

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct SizesBench {
    /// Numbers of coordinators
    #[arg(long, value_name = "N,N", default_value = "1,3,5,7", value_delimiter = ',',
          value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Vec<u8>,
    /// Numbers of clients; one in twenty writes, and the others read
    #[arg(long, value_name = "N,N", default_value = "100,1000,10000", value_delimiter = ',',
          value_parser = clap::value_parser!(u16).range(1..=10_000))]
    clients: Vec<u16>,
    /// Numbers of unfinished tasks at which memory is measured
    #[arg(long, value_name = "N,N", default_value = "0,100000,1000000", value_delimiter = ',',
          value_parser = clap::value_parser!(u32).range(0..=4_000_000))]
    tasks: Vec<u32>,
    /// Length of each load, in seconds
    #[arg(long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

impl SizesBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).context("cannot allow more open files")?;
        let mut figures = Vec::new();
        let mut plot = Plot::new("Throughput by clients", "clients", "requests/s");
        for &count in &self.nodes {
            let (dir, size) = (tempfile::tempdir()?, format!("cluster of {count}"));
            let nodes = Nodes::start(&dir.path().join("load"), count.into()).await?;
            let mut found = self.latencies(&nodes).await?;
            for &clients in &self.clients {
                let [rate, others @ ..] = self.throughput(&nodes, clients).await?;
                plot.add(&size, clients.into(), rate.value);
                found.extend([rate].into_iter().chain(others));
            }
            drop(nodes);
            for &tasks in &self.tasks {
                let dir = tempfile::tempdir()?;
                found.extend(self.resources(&Nodes::start(dir.path(), count.into()).await?, tasks).await?);
            }
            figures.extend(found.into_iter().map(|figure| figure.under(&size)));
        }
        let environment = Environment::observe(tempfile::tempdir()?.path())?;
        Ok(Report { plots: vec![plot], ..Report::new("sizes", environment, figures) })
    }

    fn length(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    async fn latencies(&self, nodes: &Nodes) -> anyhow::Result<Vec<Figure>> {
        let (mut figures, addresses) = (Vec::new(), nodes.addresses());
        for (name, what, at_follower) in OPERATIONS {
            if at_follower && addresses.len() == 1 {
                continue;
            }
            let node = (nodes.leader().await? + usize::from(at_follower)) % addresses.len();
            let outcome = load::run(&addresses[node], what, 1, Pace::full(self.length())).await?;
            ensure!(outcome.failed == 0, "{name}: {} requests failed", outcome.failed);
            figures.push(Figure::once(format!("{name}, p50"), "ms", outcome.quantile_ms(0.5)));
            figures.push(Figure::once(format!("{name}, p99"), "ms", outcome.quantile_ms(0.99)));
        }
        Ok(figures)
    }

    /// The first figure is the rate of requests.
    async fn throughput(&self, nodes: &Nodes, clients: u16) -> anyhow::Result<[Figure; 5]> {
        let leader = nodes.leader().await?;
        let before = nodes.cpu_us(leader)?;
        let outcome = load::run_mixed(&nodes.addresses()[leader], clients.into(), Pace::full(self.length())).await?;
        let figures = [
            Figure::once("answered", "req/s", outcome.rate()),
            Figure::once("p99", "ms", outcome.quantile_ms(0.99)),
            Figure::once("refused or failed", "requests", outcome.failed as f64),
            Figure::once("leader's CPU", "us/req", (nodes.cpu_us(leader)? - before) / outcome.requests as f64),
            Figure::once("leader's memory", "MiB", nodes.memory_mib(leader)?),
        ];
        Ok(figures.map(|figure| figure.under(&format!("{clients} clients"))))
    }

    async fn resources(&self, nodes: &Nodes, tasks: u32) -> anyhow::Result<Vec<Figure>> {
        let (leader, count) = (nodes.leader().await?, nodes.addresses().len());
        let (mut figures, begun) = (Vec::new(), Instant::now());
        if tasks > 0 {
            requests::fill(&nodes.client(leader).await?, "sizes", tasks).await?;
            figures.push(Figure::once("added", "tasks/s", f64::from(tasks) / begun.elapsed().as_secs_f64()));
        }
        tokio::time::sleep(self.length()).await;
        let leader = nodes.leader().await?;
        for (role, node) in [("leader", leader), ("follower", (leader + 1) % count)].into_iter().take(count) {
            nodes.caught_up(node).await?;
            figures.push(Figure::once(format!("{role}'s memory"), "MiB", nodes.memory_mib(node)?));
            figures.push(Figure::once(format!("{role}'s CPU since its start"), "s", nodes.cpu_us(node)? / 1e6));
        }
        Ok(figures.into_iter().map(|figure| figure.under(&format!("{tasks} tasks"))).collect())
    }
}
