//! `muster bench`: measures muster on this machine and prints each figure beside its baseline, in one run.
//!
//! A figure without its baseline says more about the machine than about muster. So every table has both, measured in
//! turns, and the environment is printed with them.

mod breaker;
mod child;
mod dispatch;
mod distance;
mod environment;
mod etcd;
mod failover;
mod floor;
mod light;
mod load;
mod nodes;
mod overload;
mod plot;
mod recovery;
mod redundancy;
mod relay;
mod report;
mod requests;
mod run;
mod scale;
mod schedule;
mod sites;
mod sizes;
mod steady;
mod stream;
mod wire;
mod worker;

pub use report::Report;

/// Arguments of `muster bench`.
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  muster bench run")]
pub struct BenchArgs {
    #[command(subcommand)]
    what: Bench,
    /// Also write the figures with plots, as one file that needs no server
    #[arg(long, global = true, value_name = "FILE")]
    pub html: Option<std::path::PathBuf>,
}

#[derive(clap::Subcommand, Debug)]
enum Bench {
    /// `muster run` on plain commands: throughput beside a bare loop, memory, time to the first task
    #[command(after_help = "Example:\n  muster bench run\n  muster bench run --trials 5 --output json > bench.json")]
    Run(run::RunBench),
    /// Durable writes and reads on one and on three coordinators: throughput, latency, cost of redundancy
    #[command(after_help = "Example:\n  muster bench redundancy\n  muster bench redundancy --seconds 5 --trials 3")]
    Redundancy(redundancy::RedundancyBench),
    /// Kill the leader of three coordinators under load, repeatedly: time to the next acknowledged write
    #[command(after_help = "Example:\n  muster bench failover\n  muster bench failover --trials 5 --planned")]
    Failover(failover::FailoverBench),
    /// Time from submitting a task to its start, and empty tasks per second
    #[command(after_help = "Example:\n  muster bench dispatch\n  muster bench dispatch --tasks 1000 --noops 50000")]
    Dispatch(dispatch::DispatchBench),
    /// A million unfinished tasks: memory, writes during a snapshot, restart
    #[command(after_help = "Example:\n  muster bench scale\n  muster bench scale --tasks 100000 --trials 1")]
    Scale(scale::ScaleBench),
    /// A pytest suite with a faulty worker among four: time, and tests that were blamed wrongly
    #[command(after_help = "Example:\n  muster bench breaker --project ../suite --python .venv/bin/python tests")]
    Breaker(breaker::BreakerBench),
    /// Ten times as many tasks as the workers can run: what is done, refused and lost
    #[command(
        after_help = "Example:\n  muster bench overload\n  muster bench overload --seconds 60 --memory-limit 256MiB"
    )]
    Overload(overload::OverloadBench),
    /// Ten minutes under full load without a fault: no new leader may be elected
    #[command(after_help = "Example:\n  muster bench steady\n  muster bench steady --seconds 60")]
    Steady(steady::SteadyBench),
    /// Coordinators with slow networks between them: elections without a fault, and cost of a lost leader
    #[command(after_help = "Example:\n  muster bench distance\n  muster bench distance --round-trips 20 --seconds 600")]
    Distance(distance::DistanceBench),
    /// Clusters of 1, 3, 5 and 7 coordinators: latency, throughput with up to 10,000 clients, CPU and memory
    #[command(
        after_help = "Example:\n  muster bench sizes\n  muster bench sizes --nodes 3 --clients 100 --tasks 100000"
    )]
    Sizes(sizes::SizesBench),
    /// Pause of writes for each kind of failure, and time until a crashed or emptied coordinator has caught up
    #[command(after_help = "Example:\n  muster bench recovery\n  muster bench recovery --nodes 3 --tasks 100000")]
    Recovery(recovery::RecoveryBench),
    /// Three sites: gain from a preferred site for the leader, and from fetching files nearby
    #[command(after_help = "Example:\n  muster bench sites\n  muster bench sites --round-trips 70")]
    Sites(sites::SitesBench),
    /// The scheduler alone, with a thousand workers and up to a million pending tasks
    #[command(after_help = "Example:\n  muster bench schedule\n  muster bench schedule --tasks 10000 --trials 1")]
    Schedule(schedule::ScheduleBench),
}

/// Runs a benchmark.
///
/// # Errors
/// Fails if something could not be measured.
pub async fn measure(args: &BenchArgs) -> anyhow::Result<Report> {
    match &args.what {
        Bench::Run(bench) => bench.measure(),
        Bench::Redundancy(bench) => bench.measure().await,
        Bench::Failover(bench) => bench.measure().await,
        Bench::Dispatch(bench) => bench.measure().await,
        Bench::Scale(bench) => bench.measure().await,
        Bench::Breaker(bench) => bench.measure().await,
        Bench::Overload(bench) => bench.measure().await,
        Bench::Steady(bench) => bench.measure().await,
        Bench::Distance(bench) => bench.measure().await,
        Bench::Sizes(bench) => bench.measure().await,
        Bench::Recovery(bench) => bench.measure().await,
        Bench::Sites(bench) => bench.measure().await,
        Bench::Schedule(bench) => bench.measure(),
    }
}
