//! `muster bench steady`: as much load as the machine can handle, for minutes, without any fault. The leader must not
//! change.

use std::time::{Duration, Instant};

use crate::environment::Environment;
use crate::load::{self, Pace, What};
use crate::nodes::Nodes;
use crate::report::{Figure, Report};

/// Number of requests in flight at any time.
const IN_FLIGHT: usize = 256;
/// Duration of each load, after which the term is checked.
const ROUND: Duration = Duration::from_secs(10);

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct SteadyBench {
    /// Duration of the measurement, in seconds.
    #[arg(long, value_name = "N", default_value = "600", value_parser = clap::value_parser!(u64).range(10..=86_400))]
    seconds: u64,
}

impl SteadyBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let dir = tempfile::tempdir()?;
        let nodes = Nodes::start(dir.path(), 3).await?;
        let first = nodes.term().await?;
        let (begun, mut rates, mut worst, mut failed) = (Instant::now(), Vec::new(), Vec::new(), 0);
        while begun.elapsed() < Duration::from_secs(self.seconds) {
            let address = &nodes.addresses()[nodes.leader().await?];
            let outcome = load::run(address, What::Pass { tasks: 1 }, IN_FLIGHT, Pace::full(ROUND)).await?;
            rates.push(outcome.rate());
            worst.push(outcome.quantile_ms(0.999));
            failed += outcome.failed;
        }
        let elections = nodes.term().await?.saturating_sub(first);
        let figures = vec![
            Figure::rate("1 task a request, 256 in flight, 3 nodes", "tasks/s", rates, None),
            Figure::worst("p99.9 of 10 seconds, worst", "ms", worst, None),
            Figure::of(
                format!("elections in {} s without a fault", self.seconds),
                "",
                vec![elections as f64],
                Some(0.0),
            ),
            Figure::of("requests that failed", "", vec![failed as f64], Some(0.0)),
        ];
        Ok(Report::new("steady", Environment::observe(dir.path())?, figures))
    }
}
