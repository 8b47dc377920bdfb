//! `muster bench distance`: checks that distant coordinators keep their leader, and replace a leader that is lost.

use std::time::{Duration, Instant};

use anyhow::ensure;

use crate::environment::Environment;
use crate::failover::Writer;
use crate::load::{self, Pace, What};
use crate::nodes::Nodes;
use crate::report::{Figure, Report};

/// Number of concurrent requests.
const IN_FLIGHT: usize = 64;
/// Number of times that the leader is killed at each distance.
const KILLS: u32 = 3;

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct DistanceBench {
    /// Round-trip time between any two coordinators, in milliseconds
    #[arg(long, value_name = "MS,MS", default_value = "5,20,80,200", value_delimiter = ',',
          value_parser = clap::value_parser!(u32).range(1..=400))]
    round_trips: Vec<u32>,
    /// Length of each cluster's idle phase, and of the load phase after it, in seconds.
    #[arg(long, value_name = "N", default_value = "60", value_parser = clap::value_parser!(u64).range(5..=3_600))]
    seconds: u64,
}

impl DistanceBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let dir = tempfile::tempdir()?;
        let mut figures = Vec::new();
        for round_trip in &self.round_trips {
            figures.extend(self.at(dir.path(), *round_trip).await?);
        }
        Ok(Report::new("distance", Environment::observe(dir.path())?, figures))
    }

    async fn at(&self, dir: &std::path::Path, round_trip: u32) -> anyhow::Result<Vec<Figure>> {
        let far = Duration::from_millis(u64::from(round_trip));
        let length = Duration::from_secs(self.seconds);
        let mut nodes = Nodes::start_apart(&dir.join(round_trip.to_string()), 3, &[], far / 2).await?;
        let first = nodes.term().await?;
        tokio::time::sleep(length).await;
        let idle = nodes.term().await?;
        let leader = nodes.leader().await?;
        let outcome =
            load::run(&nodes.addresses()[leader], What::Pass { tasks: 1 }, IN_FLIGHT, Pace::full(length)).await?;
        let loaded = nodes.term().await?;
        let mut gaps = Vec::new();
        for trial in 0..KILLS {
            let leader = nodes.leader().await?;
            let stays = (leader + 1) % 3;
            let writer = Writer::start(&nodes.addresses()[stays], trial, 0);
            writer.acknowledged(5).await?;
            let killed = Instant::now();
            nodes.kill(leader)?;
            gaps.push(writer.after(killed).await?.as_secs_f64() * 1e3);
            writer.stop().await?;
            nodes.run(leader)?;
            nodes.caught_up(leader).await?;
        }
        ensure!(outcome.failed == 0 || loaded > idle, "{} requests failed without an election", outcome.failed);
        let of = |what: &str, value: u64| {
            let name = format!("{round_trip} ms there and back: elections, {} s {what}", self.seconds);
            Figure::of(name, "", vec![value as f64], Some(0.0))
        };
        Ok(vec![
            of("without work", idle - first),
            of("under load", loaded - idle),
            Figure::rate(
                format!("{round_trip} ms: 1 task a request, 64 in flight"),
                "tasks/s",
                vec![outcome.rate()],
                None,
            ),
            Figure::worst(
                format!("{round_trip} ms: kill -9 of the leader to the next write, worst of {KILLS}"),
                "ms",
                gaps,
                Some(f64::from(round_trip) * 10.0 + 1e3),
            ),
        ])
    }
}
