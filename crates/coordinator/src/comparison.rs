//! The same entries must give the same state on all nodes. Every few minutes the nodes compare checksums of their
//! states at the same entry. If a majority has a different state, the node ends, because its replies to clients may be
//! wrong. Its data stays for an investigation, and the node does not start with it again.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::join_all;
use muster_proto::layout::DataDir;
use muster_proto::v1::ChecksumRequest;
use muster_raft::{Marked, Member};
use tokio::time::Instant;

use crate::api::refusal::End;
use crate::consensus::ClusterChange;
use crate::limits::{CHECKSUM_ASKED_EVERY_MS, CHECKSUM_LINGER_MS_MAX, CHECKSUM_WAIT_MS_MAX};
use crate::shared::Shared;
use crate::stubs::cluster_client::ClusterClient;

/// Result of comparing this node's checksum with the checksums of other nodes.
#[derive(Debug, PartialEq, Eq)]
enum Finding {
    /// No node has a different checksum. The number counts the nodes with the same one.
    Same(usize),
    /// A majority has a different state.
    Odd,
    /// These nodes have a different state, but are no majority.
    Others(Vec<String>),
}

/// Compares the checksums. `others` holds the name of each other node and its checksum, if it sent one.
fn judge(own: &str, others: &[(String, Option<String>)], voters: usize) -> Finding {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for sum in others.iter().filter_map(|(_, sum)| sum.as_deref()) {
        *counts.entry(sum).or_default() += 1;
    }
    let same = counts.remove(own).unwrap_or(0);
    if counts.values().any(|count| *count > voters / 2) {
        return Finding::Odd;
    }
    let differs = |sum: &Option<String>| sum.as_deref().is_some_and(|sum| sum != own);
    let differing: Vec<_> = others.iter().filter(|(_, sum)| differs(sum)).map(|(name, _)| name.clone()).collect();
    if differing.is_empty() { Finding::Same(same) } else { Finding::Others(differing) }
}

/// Compares checksums until the coordinator ends.
pub(crate) async fn compare(shared: Arc<Shared>) {
    let mut marked = shared.consensus.marked();
    let compared = async {
        while let Some(marked) = marked.next().await {
            compare_once(&shared, marked).await;
        }
    };
    tokio::select! {
        _ = shared.ended() => {}
        () = compared => {}
    }
}

async fn compare_once(shared: &Arc<Shared>, Marked { index, stored }: Marked) {
    let voters: Vec<_> = shared.consensus.members().into_iter().filter(|member| member.voter).collect();
    let count = voters.len();
    let others: Vec<_> = voters.into_iter().filter(|member| member.node.name != shared.node).collect();
    if others.is_empty() {
        return;
    }
    let sum = match tokio::task::spawn_blocking(move || format!("{:032x}", stored.checksum())).await {
        Ok(sum) => sum,
        Err(error) => return tracing::error!(%error, "cannot compute the checksum of the state"),
    };
    shared.checksums.keep(index, sum.clone());
    let answers = join_all(others.iter().map(|member| ask(shared, member, index))).await;
    let answers: Vec<_> = others.into_iter().map(|member| member.node.name).zip(answers).collect();
    match judge(&sum, &answers, count) {
        Finding::Same(0) => tracing::debug!(index, "no other node reported its state"),
        Finding::Same(_) => drop(shared.counters.compared_index.set(i64::try_from(index).unwrap_or(i64::MAX))),
        Finding::Others(nodes) => {
            shared.counters.states_differ.inc_by(nodes.len() as u64);
            tracing::error!(index, ?nodes, "the state of these nodes differs from the state of this node");
        }
        Finding::Odd => {
            shared.counters.states_differ.inc();
            // This node's metrics end with it, so the others must have seen the difference, too.
            let asking = answers.iter().filter(|(_, sum)| sum.is_some()).count();
            let asked = shared.checksums.until_answered(index, asking);
            if tokio::time::timeout(Duration::from_millis(CHECKSUM_LINGER_MS_MAX), asked).await.is_err() {
                tracing::warn!(index, "not all other nodes have asked for the differing checksum");
            }
            end_for_good(shared, index).await;
        }
    }
}

/// Requests the checksum of another node at the same entry, until the node has it or time runs out.
async fn ask(shared: &Shared, member: &Member, index: u64) -> Option<String> {
    let until = Instant::now() + Duration::from_millis(CHECKSUM_WAIT_MS_MAX);
    let every = Duration::from_millis(CHECKSUM_ASKED_EVERY_MS);
    while Instant::now() < until {
        let channel = shared.pool.channel(shared.config.channels.as_ref(), &member.node.address).ok()?;
        let mut client = ClusterClient::new(channel);
        let asked = client.checksum(ChecksumRequest { at_index: index });
        if let Ok(Ok(reply)) = tokio::time::timeout(every, asked).await {
            let reply = reply.into_inner();
            // An older muster replies with its current checksum, which may be for another entry.
            return (reply.applied_index == index).then_some(reply.checksum);
        }
        tokio::time::sleep(every).await;
    }
    None
}

async fn end_for_good(shared: &Shared, index: u64) {
    let (node, data) = (&shared.node, shared.config.data.root().display());
    let why = format!(
        "the state of {node} differs from that of most coordinators at log entry {index}: {data} stays as it is, to look for the \
         cause; give the node a new name and a new data directory (docs/cluster.md, \"Replace a coordinator\")"
    );
    // The state in memory also helps to find the cause.
    if let Err(error) = shared.consensus.change(ClusterChange::Snapshot).await {
        tracing::error!(%error, "cannot write the differing state to the disk");
    }
    if let Err(error) = write_why(&shared.config.data, &why) {
        tracing::error!(%error, "cannot mark the data of this node as differing: a restart may use it again");
    }
    tracing::error!("{why}");
    shared.finish(End::Failed(why));
}

fn write_why(data: &DataDir, why: &str) -> io::Result<()> {
    let mut file = std::fs::File::create(data.differs())?;
    file.write_all(why.as_bytes())?;
    file.sync_all()
}

/// Returns why this node must not start with its data, if there is a reason.
pub(crate) fn refusal(data: &DataDir) -> Option<String> {
    match std::fs::read_to_string(data.differs()) {
        Ok(why) => Some(why),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => Some(format!("cannot read {}: {error}", data.differs().display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn others(sums: &[&str]) -> Vec<(String, Option<String>)> {
        let answer = |(nth, sum): (usize, &&str)| (format!("n{nth}"), (!sum.is_empty()).then(|| (*sum).to_owned()));
        sums.iter().enumerate().map(answer).collect()
    }

    #[test]
    fn only_a_majority_convicts_a_node() {
        assert_eq!(judge("a", &others(&["a", "a"]), 3), Finding::Same(2));
        assert_eq!(judge("a", &others(&["", ""]), 3), Finding::Same(0));
        assert_eq!(judge("a", &others(&["b", "b"]), 3), Finding::Odd);
        assert_eq!(judge("a", &others(&["b", ""]), 3), Finding::Others(vec!["n0".into()]));
        assert_eq!(judge("a", &others(&["b", "c"]), 3), Finding::Others(vec!["n0".into(), "n1".into()]));
        assert_eq!(judge("a", &others(&["b", "b", "a", "a"]), 5), Finding::Others(vec!["n0".into(), "n1".into()]));
        assert_eq!(judge("a", &others(&["b"]), 2), Finding::Others(vec!["n0".into()]));
    }
}
