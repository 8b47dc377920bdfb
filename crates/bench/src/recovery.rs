//! `muster bench recovery`: the pause of writes for each kind of failure, and the time until a node is back.

use std::time::Instant;

use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{AddNode, RemoveNode, TransferLeader};

use crate::environment::Environment;
use crate::failover::Writer;
use crate::nodes::Nodes;
use crate::report::{Figure, Report};
use crate::requests;

/// Number of tasks that a crashed node misses.
const MISSED_TASKS: u32 = 10_000;

#[derive(Clone, Copy)]
enum Failure {
    Follower,
    HandOver,
    Leader,
    FrozenLeader,
    Minority,
}

const FAILURES: [(&str, Failure); 5] = [
    ("a follower is killed", Failure::Follower),
    ("the leader hands over", Failure::HandOver),
    ("the leader is killed", Failure::Leader),
    ("the leader hangs", Failure::FrozenLeader),
    ("the largest minority is killed, with the leader", Failure::Minority),
];

/// Arguments.
#[derive(clap::Args, Debug)]
pub(crate) struct RecoveryBench {
    /// Numbers of coordinators
    #[arg(long, value_name = "N,N", default_value = "1,3,5,7", value_delimiter = ',',
          value_parser = clap::value_parser!(u8).range(1..=9))]
    nodes: Vec<u8>,
    /// Unfinished tasks in the cluster while nodes recover
    #[arg(long, value_name = "N", default_value = "1000000", value_parser = clap::value_parser!(u32).range(1..=3_000_000))]
    tasks: u32,
    /// Number of times that each failure is caused
    #[arg(long, value_name = "N", default_value = "5", value_parser = clap::value_parser!(u32).range(1..=100))]
    trials: u32,
}

impl RecoveryBench {
    /// Runs the benchmark.
    pub(crate) async fn measure(&self) -> anyhow::Result<Report> {
        let mut figures = Vec::new();
        for &count in &self.nodes {
            let found = self.of_size(count.into()).await?;
            figures.extend(found.into_iter().map(|figure| figure.under(&format!("cluster of {count}"))));
        }
        Ok(Report::new("recovery", Environment::observe(tempfile::tempdir()?.path())?, figures))
    }

    async fn of_size(&self, count: usize) -> anyhow::Result<Vec<Figure>> {
        let (dir, survives) = (tempfile::tempdir()?, count >= 3);
        let mut nodes = Nodes::start(dir.path(), count).await?;
        let mut figures = Vec::new();
        for (name, failure) in FAILURES.into_iter().filter(|_| survives) {
            let mut pauses = Vec::new();
            for trial in 0..self.trials {
                pauses.push(pause_ms(&mut nodes, failure, trial).await?);
            }
            figures.push(Figure::of(name, "ms", pauses, None));
        }
        requests::fill(&nodes.client(nodes.leader().await?).await?, "recovery", self.tasks).await?;
        if survives {
            figures.push(Figure::of("a crashed node catches up", "s", vec![crashed_s(&mut nodes).await?], Some(5.0)));
            figures.push(Figure::of("an emptied node catches up", "s", vec![emptied_s(&mut nodes).await?], Some(15.0)));
        }
        figures.push(Figure::once("all restart after a crash", "s", all_s(&mut nodes).await?));
        Ok(figures)
    }
}

/// Returns the time from a failure until a write that began after it is acknowledged. Then repairs the cluster.
async fn pause_ms(nodes: &mut Nodes, failure: Failure, trial: u32) -> anyhow::Result<f64> {
    let (leader, count) = (nodes.leader().await?, nodes.addresses().len());
    let after_leader = |steps| (leader + steps) % count;
    let writer = Writer::start(&nodes.addresses()[after_leader(count - 1)], trial, failure as usize);
    writer.acknowledged(20).await?;
    let lost = match failure {
        Failure::HandOver => 0..0,
        Failure::Follower => 1..2,
        Failure::Leader | Failure::FrozenLeader => 0..1,
        Failure::Minority => 0..(count - 1) / 2,
    };
    let lost: Vec<_> = lost.map(after_leader).collect();
    let begun = Instant::now();
    match failure {
        Failure::HandOver => {
            let to = format!("node-{}", after_leader(1) + 1);
            nodes.change(leader, Kind::Transfer(TransferLeader { to })).await?;
        }
        Failure::FrozenLeader => nodes.freeze(leader)?,
        _ => lost.iter().try_for_each(|node| nodes.kill(*node))?,
    }
    let pause = writer.after(begun).await?;
    writer.stop().await?;
    for node in lost {
        nodes.kill(node)?;
        nodes.run(node)?;
        nodes.caught_up(node).await?;
    }
    Ok(pause.as_secs_f64() * 1e3)
}

async fn crashed_s(nodes: &mut Nodes) -> anyhow::Result<f64> {
    let leader = nodes.leader().await?;
    let node = (leader + 1) % nodes.addresses().len();
    nodes.kill(node)?;
    requests::fill(&nodes.client(leader).await?, "missed", MISSED_TASKS).await?;
    let begun = Instant::now();
    nodes.run(node)?;
    nodes.caught_up(node).await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn emptied_s(nodes: &mut Nodes) -> anyhow::Result<f64> {
    let leader = nodes.leader().await?;
    let node = (leader + 1) % nodes.addresses().len();
    nodes.wipe(node)?;
    let begun = Instant::now();
    nodes.run(node)?;
    nodes.client(node).await?;
    nodes.change(leader, Kind::Remove(RemoveNode { name: format!("node-{}", node + 1), force: false })).await?;
    nodes.change(leader, Kind::Add(AddNode { address: nodes.addresses()[node].clone() })).await?;
    nodes.caught_up(node).await?;
    Ok(begun.elapsed().as_secs_f64())
}

/// Kills all nodes. Returns the time from their start to the first acknowledged write.
async fn all_s(nodes: &mut Nodes) -> anyhow::Result<f64> {
    let count = nodes.addresses().len();
    (0..count).try_for_each(|node| nodes.kill(node))?;
    let begun = Instant::now();
    (0..count).try_for_each(|node| nodes.run(node))?;
    requests::open(&nodes.client(nodes.leader().await?).await?, "restarted").await?;
    Ok(begun.elapsed().as_secs_f64())
}
