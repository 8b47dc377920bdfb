//! Lists the members and changes them while the cluster works. Changes are requested from the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_core::State;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, ServerState};

use crate::handle::{NodeAddress, RaftHandle};
use crate::limits::{CATCH_UP_ENTRIES_MAX, CATCH_UP_MS_MAX, CHANGE_MS_MAX, NODES_MAX, QUORUM_LOST_MS, TRANSFER_MS_MAX};
use crate::peer::handshake;
use crate::peer::messages::{Purpose, Welcome, cluster_of};
use crate::type_config::RaftNode;

/// A node of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Name and address.
    pub node: NodeAddress,
    /// Its Raft id.
    pub incarnation: u64,
    /// True if the node votes; otherwise it is a learner.
    pub voter: bool,
    /// True if the node is the leader, according to the node that was asked.
    pub leader: bool,
    /// Index of the last entry on the node's disk. Only the leader knows it for other nodes.
    pub matched: Option<u64>,
    /// Milliseconds since the last answer of the node. Only the leader knows it.
    pub heard_ms: Option<u64>,
}

/// Error for a membership change that was refused or failed. The text names a solution.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Only the leader can change the membership.
    #[error("this node is not the leader; ask the leader")]
    NotLeader,
    /// The change is invalid, or would cost the cluster its majority.
    #[error("{0}")]
    Refused(String),
    /// The change did not finish. It may or may not have taken effect.
    #[error("{0}; check with `muster nodes`, then retry")]
    Failed(String),
}

impl RaftHandle {
    /// Returns the members, sorted by name.
    pub fn members(&self) -> Vec<Member> {
        let metrics = self.raft().metrics();
        let now = metrics.borrow_watched();
        let membership = now.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let own = self.incarnation();
        let mut members: Vec<_> = membership
            .nodes()
            .map(|(id, node)| {
                let matched = now.replication.as_ref().and_then(|all| all.get(id)).map(|at| at.as_ref());
                let heard = now.heartbeat.as_ref().and_then(|all| all.get(id)).and_then(|at| at.as_ref());
                let is_self = *id == own;
                Member {
                    node: NodeAddress { name: node.name.clone(), address: node.address.clone() },
                    incarnation: *id,
                    voter: voters.contains(id),
                    leader: now.current_leader == Some(*id),
                    matched: match is_self {
                        true => now.last_log_index,
                        false => matched.flatten().map(|id| id.index()),
                    },
                    heard_ms: match is_self {
                        true => Some(0),
                        false => heard.map(|at| u64::try_from(at.ago().as_millis()).unwrap_or(u64::MAX)),
                    },
                }
            })
            .collect();
        members.sort_by(|one, other| one.node.name.cmp(&other.node.name));
        members
    }

    /// Adds the node that listens at `address`. It first receives all data, and then it votes. For a member with a new
    /// address, the address is updated. A repeated call continues an interrupted change, also on another leader.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn add_node(&self, address: &str) -> Result<NodeAddress, ChangeError> {
        self.check_leads()?;
        self.await_last_change().await?;
        let (_, welcome) = handshake::connect(self.me(), address, 0, Purpose::Ask)
            .await
            .map_err(|error| ChangeError::Refused(format!("the node to add does not answer: {error}")))?;
        let node = RaftNode { name: welcome.name.clone(), address: address.to_owned() };
        let added = NodeAddress { name: node.name.clone(), address: node.address.clone() };
        let (id, known) = (welcome.incarnation, self.check_new(&welcome, address)?);
        if known.as_ref().is_none_or(|known| known.node != added) {
            // Replacing an address is safe, because every connection checks the incarnation of the node that answers.
            self.change(ChangeMembers::SetNodes(BTreeMap::from([(id, node)]))).await?;
        }
        if known.is_some_and(|known| known.voter) && !self.is_half_changed() {
            return Ok(added);
        }
        self.caught_up(id, &added.name).await?;
        self.change(ChangeMembers::AddVoterIds(BTreeSet::from([id]))).await?;
        Ok(added)
    }

    /// Waits until the last change is committed. The members show it before that, so it would look done.
    async fn await_last_change(&self) -> Result<(), ChangeError> {
        let wait = self.raft().wait(Some(Duration::from_millis(QUORUM_LOST_MS)));
        let committed = wait.metrics(|now| now.membership_config == now.committed_membership_config, "the last change");
        let is_committed = committed.await.is_ok();
        self.check_leads()?;
        if is_committed { Ok(()) } else { Err(under_way()) }
    }

    /// Returns true if a leader stopped between the two steps of a change. The next change completes it.
    fn is_half_changed(&self) -> bool {
        let metrics = self.raft().metrics();
        metrics.borrow_watched().membership_config.membership().get_joint_config().len() > 1
    }

    /// Checks a node that is to be added. Returns its member entry if it is already a member.
    pub(crate) fn check_new(&self, welcome: &Welcome, address: &str) -> Result<Option<Member>, ChangeError> {
        let members = self.members();
        let name = &welcome.name;
        let (reads, written) = (welcome.reads.max(1), self.read(State::format));
        if reads < written {
            return Err(ChangeError::Refused(format!(
                "{name} reads data of format {reads}, but the cluster has written format {written}: start \
                 {name} with the cluster's version of muster"
            )));
        }
        if let Some(known) = members.iter().find(|member| member.node.name == *name) {
            if known.incarnation != welcome.incarnation {
                return Err(ChangeError::Refused(format!(
                    "{name} is a member as incarnation {:016x}, but {address} is another one ({:016x}): remove \
                     the old one first with `muster admin remove-node {name}`",
                    known.incarnation, welcome.incarnation
                )));
            }
            return Ok(Some(known.clone()));
        }
        let cluster = cluster_of(&welcome.cluster);
        if welcome.begun || (cluster.is_some() && cluster != self.status().cluster) {
            return Err(ChangeError::Refused(format!(
                "{name} at {address} belongs to another cluster: start it with an empty data directory"
            )));
        }
        if members.len() >= NODES_MAX {
            return Err(ChangeError::Refused(format!("the cluster has {NODES_MAX} nodes, which is the limit")));
        }
        Ok(None)
    }

    /// Removes a node. Without `force`, this is refused if the remaining nodes that answer are not a majority. With
    /// `force`, nothing can be written until enough nodes are back, and the removal is then the first write.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn remove_node(&self, name: &str, force: bool) -> Result<(), ChangeError> {
        self.check_leads()?;
        self.await_last_change().await?;
        let members = self.members();
        let Some(gone) = members.iter().find(|member| member.node.name == name) else {
            let names: Vec<_> = members.iter().map(|member| member.node.name.as_str()).collect();
            return Err(ChangeError::Refused(format!("there is no node {name}; nodes: {}", names.join(", "))));
        };
        let remaining = members.iter().filter(|member| member.voter && member.node.name != name);
        let remaining: BTreeSet<u64> = remaining.map(|member| member.incarnation).collect();
        if remaining.is_empty() && gone.voter {
            return Err(ChangeError::Refused(format!("{name} is the only voter: without it there is no cluster")));
        }
        if gone.voter && !force {
            let (answering, voters) = (self.answering(&remaining).await, remaining.len());
            if answering <= voters / 2 {
                return Err(ChangeError::Refused(format!(
                    "without {name}, only {answering} of the other {voters} voters answer: that is not a \
                     majority, and nothing could be written. Start the missing voters first, or use --force"
                )));
            }
        }
        if gone.voter {
            self.change(ChangeMembers::RemoveVoters(BTreeSet::from([gone.incarnation]))).await?;
        }
        // Removing a voter without retaining it also removes it as a member.
        if self.members().iter().any(|member| member.incarnation == gone.incarnation) {
            self.change(ChangeMembers::RemoveNodes(BTreeSet::from([gone.incarnation]))).await?;
        }
        Ok(())
    }

    /// Returns the number of these voters that answer. A newly elected node may not have heard from a majority yet, so
    /// this function waits for one.
    async fn answering(&self, voters: &BTreeSet<u64>) -> usize {
        let answers = |member: &Member| {
            voters.contains(&member.incarnation) && member.heard_ms.is_some_and(|ms| ms <= QUORUM_LOST_MS)
        };
        let count = || self.members().iter().filter(|member| answers(member)).count();
        let mut metrics = self.raft().metrics();
        let majority = async { while count() <= voters.len() / 2 && metrics.changed().await.is_ok() {} };
        let limit = Duration::from_millis(QUORUM_LOST_MS);
        // The count below shows whether a majority answered in time.
        let _ = tokio::time::timeout(limit, majority).await;
        count()
    }

    /// Transfers leadership to the named voter, or to the one with the most entries. Returns the new leader.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn transfer_leader(&self, to: Option<&str>) -> Result<NodeAddress, ChangeError> {
        self.check_leads()?;
        let target = self.successor(to).await?;
        if target.incarnation == self.incarnation() {
            return Ok(target.node);
        }
        let failed =
            |error: String| ChangeError::Failed(format!("the hand-over to {} failed: {error}", target.node.name));
        self.raft().trigger().transfer_leader(target.incarnation).await.map_err(|error| failed(error.to_string()))?;
        let limit = Some(Duration::from_millis(TRANSFER_MS_MAX));
        let led = self.raft().wait(limit).current_leader(target.incarnation, "the hand-over").await;
        led.map(|_| target.node.clone()).map_err(|error| {
            // The error contains all that this node knows about the cluster, which is too much for users.
            tracing::debug!(%error, "the hand-over");
            failed(format!("it does not lead after {TRANSFER_MS_MAX} ms"))
        })
    }

    /// Returns the voter that can become leader: it answers and is not far behind. A newly elected leader may not have
    /// heard from the voters yet, so this function waits for them.
    async fn successor(&self, to: Option<&str>) -> Result<Member, ChangeError> {
        let own = self.incarnation();
        let named = |member: &Member| to.is_none_or(|name| member.node.name == name);
        let candidates = || self.members().into_iter().filter(|member| member.voter && named(member));
        if to.is_some() && candidates().next().is_none() {
            return Err(ChangeError::Refused(format!("there is no voter {}", to.unwrap_or_default())));
        }
        let last = self.status().last_log;
        let ready = |member: &Member| {
            let near = member.matched.is_some_and(|matched| matched + CATCH_UP_ENTRIES_MAX >= last);
            near && member.heard_ms.is_some_and(|ms| ms <= QUORUM_LOST_MS)
                && (to.is_some() || member.incarnation != own)
        };
        let limit = Duration::from_millis(TRANSFER_MS_MAX);
        let mut metrics = self.raft().metrics();
        let found = async {
            loop {
                if let Some(found) = candidates().filter(&ready).max_by_key(|member| member.matched) {
                    return Some(found);
                }
                metrics.changed().await.ok()?;
            }
        };
        tokio::time::timeout(limit, found).await.ok().flatten().ok_or_else(|| {
            let who = to.unwrap_or("another voter");
            ChangeError::Refused(format!("{who} does not answer or is too far behind: it cannot lead"))
        })
    }

    async fn caught_up(&self, id: u64, name: &str) -> Result<(), ChangeError> {
        let mut metrics = self.raft().metrics();
        let near = async {
            loop {
                {
                    let now = metrics.borrow_watched();
                    if now.state != ServerState::Leader {
                        // The new leader continues the change.
                        return Err(ChangeError::NotLeader);
                    }
                    let matched = now.replication.as_ref().and_then(|all| all.get(&id)).and_then(|at| at.as_ref());
                    let last = now.last_log_index.unwrap_or(0);
                    if matched.is_some_and(|at| at.index() + CATCH_UP_ENTRIES_MAX >= last) {
                        return Ok(());
                    }
                }
                if metrics.changed().await.is_err() {
                    return Err(ChangeError::Failed("this node is shutting down".into()));
                }
            }
        };
        let limit = Duration::from_millis(CATCH_UP_MS_MAX);
        tokio::time::timeout(limit, near).await.unwrap_or_else(|_| {
            let text = format!("{name} is a learner, but it did not catch up within {CATCH_UP_MS_MAX} ms");
            Err(ChangeError::Failed(text))
        })
    }

    fn check_leads(&self) -> Result<(), ChangeError> {
        if self.raft().is_leader() { Ok(()) } else { Err(ChangeError::NotLeader) }
    }

    /// Makes one change. It continues even if the caller stops waiting, because half a change would be worse than all
    /// or nothing.
    async fn change(&self, change: ChangeMembers<u64, RaftNode>) -> Result<(), ChangeError> {
        let raft = self.raft().clone();
        let changing = tokio::spawn(async move { raft.change_membership(change, false).await });
        let Ok(changed) = tokio::time::timeout(Duration::from_millis(CHANGE_MS_MAX), changing).await else {
            return Err(ChangeError::Failed(format!(
                "not enough voters accepted the change within {CHANGE_MS_MAX} ms. It takes effect when they do; \
                 until then, nothing else can be written. Start the voters that are down"
            )));
        };
        let error = match changed {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(RaftError::APIError(error))) => error,
            Ok(Err(RaftError::Fatal(error))) => return Err(ChangeError::Failed(error.to_string())),
            Err(error) => return Err(ChangeError::Failed(error.to_string())),
        };
        Err(match error {
            ClientWriteError::ForwardToLeader(_) => ChangeError::NotLeader,
            ClientWriteError::LogEntryDiscarded(_) | ClientWriteError::PreconditionFailed(_) => {
                ChangeError::Failed("another leader or another change interfered".into())
            }
            ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => under_way(),
            ClientWriteError::ChangeMembershipError(error) => ChangeError::Refused(error.to_string()),
        })
    }
}

fn under_way() -> ChangeError {
    ChangeError::Refused(
        "an earlier change of the members is still under way: it ends when enough voters answer. Start the voters \
         that are down, then retry"
            .into(),
    )
}
