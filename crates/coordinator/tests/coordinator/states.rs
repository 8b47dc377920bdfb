//! Each node compares its state with the states of the other nodes.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use muster_coordinator::{
    ClusterChange, Config, Consensus, ConsensusStatus, Leadership, ProposeError, StartError, start,
};
use muster_core::state::Stored;
use muster_core::{Applied, LogPosition, State};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AdvanceTime, Command, LogEntry};
use muster_raft::{ChangeError, Marked, Member, RaftHandle};

use crate::common::FakeRecovery;
use crate::common::cluster::Cluster;

/// Node whose state differs from what its log says.
struct Odd(RaftHandle);

impl Consensus for Odd {
    fn propose(&self, entry: LogEntry) -> BoxFuture<'_, Result<(LogPosition, Applied), ProposeError>> {
        Consensus::propose(&self.0, entry)
    }

    fn read_with(&self, reader: &mut dyn FnMut(&State)) {
        self.0.read_with(reader);
    }

    fn stored(&self) -> (u64, Stored) {
        Consensus::stored(&self.0)
    }

    fn status(&self) -> ConsensusStatus {
        Consensus::status(&self.0)
    }

    fn leadership(&self) -> BoxStream<'static, Leadership> {
        Consensus::leadership(&self.0)
    }

    fn failed(&self) -> BoxFuture<'static, String> {
        Consensus::failed(&self.0)
    }

    fn fresh(&self) -> BoxFuture<'_, Result<(), String>> {
        Consensus::fresh(&self.0)
    }

    fn applied(&self) -> u64 {
        Consensus::applied(&self.0)
    }

    fn until_applied(&self, index: u64) -> BoxFuture<'_, Result<(), String>> {
        Consensus::until_applied(&self.0, index)
    }

    fn leads_surely(&self) -> bool {
        Consensus::leads_surely(&self.0)
    }

    fn marked(&self) -> BoxStream<'static, Marked> {
        let marked = Consensus::marked(&self.0);
        marked.map(|marked| Marked { stored: State::new().stored(), ..marked }).boxed()
    }

    fn members(&self) -> Vec<Member> {
        Consensus::members(&self.0)
    }

    fn change(&self, change: ClusterChange) -> BoxFuture<'_, Result<String, ChangeError>> {
        Consensus::change(&self.0, change)
    }
}

/// Advances log time by more than the interval between two comparisons.
async fn pass_time(cluster: &Cluster) {
    for _ in 0..31 {
        let commands = vec![Command { kind: Some(Kind::AdvanceTime(AdvanceTime {})) }];
        let entry = LogEntry { elapsed_us: 10_000_000, commands, ..LogEntry::default() };
        let leader = cluster.leader().await;
        cluster.nodes[leader].raft.propose(entry).await.expect("a majority has it");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn diverged_node_stops_permanently() {
    let odd = |name: &str, raft: RaftHandle| -> Arc<dyn Consensus> {
        if name == "n3" { Arc::new(Odd(raft)) } else { Arc::new(raft) }
    };
    let mut cluster = Cluster::over(3, Duration::from_secs(60), odd).await;
    pass_time(&cluster).await;
    let why = cluster.nodes[2].failed().await;
    assert!(why.contains("the state of n3 differs from that of most coordinators"), "{why}");
    let counts = async { while !cluster.nodes[0].metrics().await.contains("\nmuster_states_differ_total 1") {} };
    tokio::time::timeout(Duration::from_secs(60), counts).await.expect("the other nodes count it");
    let ended = cluster.stop(2).await;
    let config = Config::new(ended.data.clone(), "cluster");
    let again = start(cluster.nodes[0].raft.clone(), config, Arc::new(FakeRecovery::default())).await;
    assert!(matches!(again, Err(StartError::Differs(told)) if told == why), "it does not start with this data");
    // The other nodes continue.
    pass_time(&cluster).await;
}
