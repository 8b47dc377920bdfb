//! `muster bench redundancy`: measures the throughput when every acknowledgement follows an fsync on a majority, and
//! the extra cost of three coordinators over one.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use crate::environment::Environment;
use crate::etcd::{self, Etcd};
use crate::floor;
use crate::load::{self, Outcome, Pace, What};
use crate::nodes::Nodes;
use crate::plot::Plot;
use crate::report::{Figure, Report, median};
use crate::requests;

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct RedundancyBench {
    /// Length of each load, in seconds
    #[arg(long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of measurements of each load; the median counts.
    #[arg(long, value_name = "N", default_value = "3", value_parser = clap::value_parser!(u32).range(1..=100))]
    trials: u32,
    /// Measure this program of etcd in turns with muster: three nodes of it, the same load
    #[arg(long, value_name = "PROGRAM")]
    etcd: Option<PathBuf>,
    /// Measure only the loads whose name contains this, and no memory
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
}

/// A load: the kind of request, the number of requests in flight, and a name.
struct Load {
    what: What,
    in_flight: usize,
    name: &'static str,
    /// Equivalent request to etcd, and the minimum ratio of muster's rate to etcd's rate, if there is one.
    etcd: Option<(etcd::What, Option<f64>)>,
    /// Whether the requests go to a follower.
    of_follower: bool,
    /// Interval between waves of simultaneous requests, in microseconds. It gives one node and three nodes the same
    /// load.
    every_us: Option<u64>,
}

const fn load(what: What, in_flight: usize, name: &'static str) -> Load {
    Load { what, in_flight, name, etcd: None, of_follower: false, every_us: None }
}

const PUT: etcd::What = etcd::What::Put;
const LOADS: [Load; 13] = [
    load(What::Add { tasks: 1 }, 1, "1 task a request, 1 in flight").beside(PUT, 1.0),
    Load { etcd: Some((PUT, None)), ..load(What::Add { tasks: 1 }, 16, "1 task a request, 16 in flight") },
    load(What::Add { tasks: 1 }, 64, "1 task a request, 64 in flight").beside(PUT, 1.0),
    load(What::Add { tasks: 1 }, 16, "waves of 16 requests, 1,000 a second").apart(16_000),
    load(What::Add { tasks: 1 }, 64, "waves of 64 requests, 4,000 a second").apart(16_000),
    load(What::Add { tasks: 1 }, 256, "1 task a request, 256 in flight").beside(PUT, 3.0),
    load(What::Stream { tasks: 1, window: 16 }, 256, "16 streams, 1 task a message, 256 in flight").beside(PUT, 3.0),
    load(What::Add { tasks: 64 }, 16, "64 tasks a request, 16 in flight")
        .beside(etcd::What::Transaction { puts: 64 }, 5.0),
    load(What::Stream { tasks: 64, window: 4 }, 16, "4 streams, 64 tasks a message, 16 in flight")
        .beside(etcd::What::Transaction { puts: 64 }, 5.0),
    load(What::Stream { tasks: 1_024, window: 8 }, 16, "2 streams, 1,024 tasks a message, 16 in flight")
        .beside(etcd::What::Transaction { puts: 64 }, 5.0),
    load(What::Read, 64, "linearizable reads, 64 in flight").beside(etcd::What::Read, 3.0),
    Load { of_follower: true, ..load(What::Read, 64, "the same of a follower") },
    load(What::ReadTasks { tasks: 64 }, 64, "64 tasks a read, 64 in flight").beside(etcd::What::Read, 10.0),
];

impl Load {
    const fn beside(self, what: etcd::What, least: f64) -> Self {
        Self { etcd: Some((what, Some(least))), ..self }
    }

    const fn apart(self, every_us: u64) -> Self {
        Self { every_us: Some(every_us), etcd: Some((PUT, None)), ..self }
    }

    fn pace(&self, length: Duration) -> Pace {
        match self.every_us {
            Some(every_us) => Pace::waves(length, Duration::from_micros(every_us)),
            None => Pace::full(length),
        }
    }

    /// Returns true if this load is used to judge the cost of redundancy.
    fn is_priced(&self) -> bool {
        matches!(self.what, What::Add { tasks: 1 }) && [16, 64].contains(&self.in_flight)
    }

    /// Returns the number of tasks in one request.
    fn tasks(&self) -> f64 {
        match self.what {
            What::Add { tasks } | What::Pass { tasks } | What::Stream { tasks, .. } | What::ReadTasks { tasks } => {
                f64::from(tasks)
            }
            What::Read => 1.0,
        }
    }
}

/// Number of times that a trial is begun before changes of the leader end the benchmark.
const LEADER_CHANGES_MAX: usize = 10;

/// Result of one load on one cluster.
struct Measured {
    outcome: Outcome,
    leader_cpu_us: f64,
    others_cpu_us: f64,
}

/// Adds a load of single writes at full speed to the plots.
fn draw([throughput, latency]: &mut [Plot; 2], load: &Load, series: &str, trials: &[Measured]) {
    if !matches!(load.what, What::Add { tasks: 1 }) || load.every_us.is_some() {
        return;
    }
    let of = |value: fn(&Outcome) -> f64| median(&trials.iter().map(|trial| value(&trial.outcome)).collect::<Vec<_>>());
    let clients = load.in_flight as f64;
    throughput.add(series, clients, of(Outcome::rate));
    latency.add(&format!("{series}, median"), clients, of(|outcome| outcome.quantile_ms(0.5)));
    latency.add(&format!("{series}, p99"), clients, of(|outcome| outcome.quantile_ms(0.99)));
}

impl RedundancyBench {
    /// Measures one node and three nodes in turns.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let dir = tempfile::tempdir()?;
        let mut figures = Vec::new();
        let clients = "clients, one request each";
        let mut plots = [Plot::new("Throughput by clients", clients, "writes/s"), Plot::new("Latency", clients, "ms")];
        let wanted = |load: &&Load| self.only.as_ref().is_none_or(|part| load.name.contains(part));
        for load in LOADS.iter().filter(wanted) {
            let (mut alone, mut three, mut etcd, mut etcd_alone) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
            for trial in 0..self.trials {
                // Each load gets fresh clusters, so that the state of one load does not slow down the next.
                alone.push(self.once(&dir.path().join(format!("1-{trial}")), 1, load).await?);
                three.push(self.once(&dir.path().join(format!("3-{trial}")), 3, load).await?);
                let Some(program) = &self.etcd else { continue };
                let peer = dir.path().join(format!("etcd-{trial}"));
                if let Some((what, _)) = load.etcd {
                    etcd.push(self.peer(program, &peer, 3, what, load).await?);
                }
                if load.is_priced() {
                    etcd_alone.push(self.peer(program, &peer, 1, PUT, load).await?);
                }
            }
            draw(&mut plots, load, "1 node", &alone);
            draw(&mut plots, load, "3 nodes", &three);
            figures.extend(self.compare(load, &alone, &three));
            figures.extend(price_of_etcd(load, &etcd, &etcd_alone));
            figures.extend(beside_etcd(load, &three, &etcd));
        }
        if self.only.is_none() {
            figures.extend(self.memory(dir.path()).await?);
        }
        figures.push(self.fsyncs(dir.path())?);
        let environment = Environment::observe(dir.path())?;
        Ok(Report { plots: plots.into(), ..Report::new("redundancy", environment, figures) })
    }

    /// Compares fsyncs of three files at once with fsyncs of one. Three nodes on one disk wait for one another there,
    /// whatever muster does.
    fn fsyncs(&self, dir: &Path) -> anyhow::Result<Figure> {
        let once = |_| Ok(floor::append_and_fsync_us(dir, 3)? as f64 / floor::append_and_fsync_us(dir, 1)? as f64);
        let ratios = (0..self.trials).map(once).collect::<anyhow::Result<_>>()?;
        Ok(Figure::of("floor: fsync of three files at once / of one", "x", ratios, None))
    }

    async fn memory(&self, dir: &Path) -> anyhow::Result<Vec<Figure>> {
        let (mut alone, mut three) = (Vec::new(), Vec::new());
        for trial in 0..self.trials {
            alone.push(memory(&dir.join(format!("m1-{trial}")), 1).await?);
            three.push(memory(&dir.join(format!("m3-{trial}")), 3).await?);
        }
        let ratio = three.iter().zip(&alone).map(|(three, one)| three / one).collect();
        Ok(vec![
            Figure::of("leader's memory, 100,000 tasks: 3 nodes", "MiB", three, None),
            Figure::of("leader's memory, 100,000 tasks: 1 node", "MiB", alone, None),
            Figure::of("leader's memory: 3 nodes / 1 node", "x", ratio, Some(1.15)),
        ])
    }

    /// Measures a load on a new cluster. Repeats that if the leader changes, as it may on an overloaded machine.
    async fn once(&self, dir: &Path, count: usize, load: &Load) -> anyhow::Result<Measured> {
        for _ in 0..LEADER_CHANGES_MAX {
            let nodes = Nodes::start(dir, count).await?;
            let (leader, term) = (nodes.leader().await?, nodes.term().await?);
            let measured = self.under_leader(&nodes, leader, load).await;
            let is_valid = nodes.term().await.is_ok_and(|now| now == term);
            let measured =
                is_valid.then_some(measured).transpose().with_context(|| format!("see {}", dir.display()))?;
            drop(nodes);
            std::fs::remove_dir_all(dir)?;
            match measured {
                Some(measured) => return Ok(measured),
                None => writeln!(std::io::stderr(), "{}: the leader changed, measuring again", load.name)?,
            }
        }
        bail!("{}: the leader changed in {LEADER_CHANGES_MAX} trials in a row; the machine is too busy", load.name)
    }

    async fn under_leader(&self, nodes: &Nodes, leader: usize, load: &Load) -> anyhow::Result<Measured> {
        let count = nodes.addresses().len();
        let asked = if load.of_follower { (leader + 1) % count } else { leader };
        let address = &nodes.addresses()[asked];
        load::run(address, load.what, load.in_flight, load.pace(Duration::from_millis(500))).await?;
        let cpu = |node: usize| nodes.cpu_us(node);
        let before: Vec<f64> = (0..count).map(cpu).collect::<Result<_, _>>()?;
        let outcome =
            load::run(address, load.what, load.in_flight, load.pace(Duration::from_secs(self.seconds))).await?;
        let after: Vec<f64> = (0..count).map(cpu).collect::<Result<_, _>>()?;
        ensure!(outcome.failed == 0, "{} requests failed", outcome.failed);
        let spent: Vec<f64> = after.iter().zip(&before).map(|(after, before)| after - before).collect();
        let all: f64 = spent.iter().sum();
        let requests = outcome.requests as f64;
        let leader_cpu_us = spent[leader] / requests;
        Ok(Measured { outcome, leader_cpu_us, others_cpu_us: all / requests - leader_cpu_us })
    }

    /// Runs the same load on `count` nodes of etcd.
    async fn peer(
        &self,
        program: &Path,
        dir: &Path,
        count: usize,
        what: etcd::What,
        load: &Load,
    ) -> anyhow::Result<Outcome> {
        let etcd = Etcd::start(program, dir, count).await?;
        etcd.run(what, load.in_flight, load.pace(Duration::from_millis(500))).await?;
        let outcome = etcd.run(what, load.in_flight, load.pace(Duration::from_secs(self.seconds))).await?;
        ensure!(outcome.failed == 0, "{} requests of etcd failed, see {}", outcome.failed, dir.display());
        drop(etcd);
        std::fs::remove_dir_all(dir)?;
        Ok(outcome)
    }

    fn compare(&self, load: &Load, alone: &[Measured], three: &[Measured]) -> Vec<Figure> {
        let name = load.name;
        let tasks = load.tasks();
        let reads = matches!(load.what, What::Read | What::ReadTasks { .. });
        let unit = if reads { "reads/s" } else { "tasks/s" };
        let of = |measured: &[Measured], of: fn(&Measured) -> f64| measured.iter().map(of).collect::<Vec<_>>();
        let ratio =
            |of: fn(&Measured) -> f64| three.iter().zip(alone).map(|(three, one)| of(three) / of(one)).collect();
        let rates =
            |measured: &[Measured]| of(measured, |one| one.outcome.rate()).iter().map(|rate| rate * tasks).collect();
        let mut figures = vec![
            Figure::rate(format!("{name}: 3 nodes"), unit, rates(three), None),
            Figure::rate(format!("{name}: 1 node"), unit, rates(alone), None),
            Figure::of(
                format!("{name}: leader's CPU a request, 3 nodes"),
                "us",
                of(three, |one| one.leader_cpu_us),
                None,
            ),
            Figure::of(format!("{name}: followers' CPU a request"), "us", of(three, |one| one.others_cpu_us), None),
        ];
        // A stream waits for the first of several answers, so this time is not a latency.
        if !matches!(load.what, What::Stream { .. }) {
            let quantile = |quantile| three.iter().map(|one| one.outcome.quantile_ms(quantile)).collect();
            figures.push(Figure::of(format!("{name}: p50, 3 nodes"), "ms", quantile(0.5), None));
            figures.push(Figure::of(format!("{name}: p99, 3 nodes"), "ms", quantile(0.99), None));
        }
        // The cost of redundancy is judged only in two cases: in waves, which leave the processors idle time, and where
        // each request follows the last answer.
        if load.is_priced() {
            figures.push(Figure::of(
                format!("{name}: median latency, 3 nodes / 1 node"),
                "x",
                ratio(|one| one.outcome.quantile_ms(0.5)),
                Some(1.5),
            ));
            figures.push(Figure::of(
                format!("{name}: leader's CPU, 3 nodes / 1 node"),
                "x",
                ratio(|one| one.leader_cpu_us),
                Some(1.25),
            ));
        }
        figures
    }
}

/// Returns the ratio of etcd's median latency with three nodes to that with one node, trial by trial.
fn price_of_etcd(load: &Load, three: &[Outcome], alone: &[Outcome]) -> Option<Figure> {
    let ratio: Vec<f64> =
        three.iter().zip(alone).map(|(three, one)| three.quantile_ms(0.5) / one.quantile_ms(0.5)).collect();
    let name = format!("{}: etcd's median latency, 3 nodes / 1 node", load.name);
    (!ratio.is_empty()).then(|| Figure::of(name, "x", ratio, None))
}

/// Returns the ratio of muster's rate to etcd's rate, for each trial.
fn beside_etcd(load: &Load, three: &[Measured], etcd: &[Outcome]) -> Vec<Figure> {
    // In waves the load sets the rate, so a comparison says nothing about muster or etcd.
    let compared = !etcd.is_empty() && load.every_us.is_none();
    let Some((what, least)) = load.etcd.filter(|_| compared) else { return Vec::new() };
    let etcd: Vec<f64> = etcd.iter().map(|outcome| outcome.rate() * what.puts()).collect();
    let rates = three.iter().map(|one| one.outcome.rate() * load.tasks());
    let ratio = rates.zip(&etcd).map(|(muster, etcd)| muster / etcd).collect();
    vec![
        Figure::rate(format!("{}: etcd, 3 nodes", load.name), "/s", etcd, None),
        Figure::rate(format!("{}: muster / etcd", load.name), "x", ratio, least),
    ]
}

/// Returns the resident memory of the leader with 100,000 tasks, in MiB.
async fn memory(dir: &Path, count: usize) -> anyhow::Result<f64> {
    let nodes = Nodes::start(dir, count).await?;
    let leader = nodes.leader().await?;
    let client =
        muster_client::Client::connect_tcp(&nodes.addresses()[leader], &muster_client::Access::default()).await?;
    for run in 0..2 {
        let run_id = format!("memory-{run}");
        requests::open(&client, &run_id).await?;
        for seq in 0..50 {
            client.add(requests::chunk(&run_id, seq, 1_000)).await?;
        }
    }
    let memory = nodes.memory_mib(leader);
    drop(nodes);
    std::fs::remove_dir_all(dir)?;
    memory
}
