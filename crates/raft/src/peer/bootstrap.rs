//! Decides when a new cluster begins, and which nodes wait to be added to an existing one.
//!
//! Only the node whose name comes first begins a cluster, and only once. It does so when *all* listed peers answer,
//! none of them belongs to a cluster yet, and all were given the same number of nodes. A node that finds a peer in an
//! existing cluster never begins one. It waits for that cluster's leader or to be added to it, or reports why neither
//! can happen.
//!
//! A node that has a log is a member, whatever state its peers are in. While it hears from no leader it still asks
//! them, and reports any peer that belongs to another cluster.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::Instant;

use super::local_node::LocalNode;
use super::messages::{Purpose, Welcome, cluster_of};
use super::{handshake, moves};
use crate::blocking::blocking;
use crate::identity::Identity;
use crate::limits::{FORMATION_POLL_MS, FORMATION_SAY_MS, LEADERLESS_MS, MOVES_EXPECTED_MS, MOVES_POLL_MS};
use crate::membership::{MembershipRecord, NodeRecord};
use crate::state_machine::Raft;
use crate::type_config::RaftNode;

/// Address of a coordinator to look for: `host:port`, or `name=host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// Name that the node must have, if one was given.
    pub name: Option<String>,
    /// Address where the coordinator listens.
    pub address: String,
}

/// Progress of a node in finding its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formation {
    /// The node is not a member yet, or it does not find the other nodes. The text gives the reason.
    Waiting(String),
    /// The node is a member.
    Member,
    /// The node cannot become a member. The text says what the user can do.
    Impossible(String),
}

/// Last known answer of one peer.
enum Answer {
    Silent(String),
    There(Box<Welcome>, String),
}

/// Finds the cluster or begins it. Afterwards checks whether the peers belong to the same one. Ends when this node
/// cannot become a member.
pub(crate) async fn find(
    me: Arc<LocalNode>,
    raft: Raft,
    address: String,
    peers: Vec<PeerAddress>,
    told: watch::Sender<Formation>,
) {
    let mut said = String::new();
    let mut since_said = Duration::ZERO;
    let began = Instant::now();
    loop {
        // Members get new addresses by a restart, so they look for each other more often after one.
        let is_new = began.elapsed() < Duration::from_millis(MOVES_EXPECTED_MS);
        let (step, pause_ms) = match has_begun(&raft).await {
            true => (member(&me, &raft, &address, &peers).await, if is_new { MOVES_POLL_MS } else { LEADERLESS_MS }),
            false => (step(&me, &raft, &address, &peers).await, FORMATION_POLL_MS),
        };
        if let Formation::Waiting(why) = &step
            && (*why != said || since_said >= Duration::from_millis(FORMATION_SAY_MS))
        {
            tracing::info!("{why}");
            (said, since_said) = (why.clone(), Duration::ZERO);
        }
        let over = matches!(step, Formation::Impossible(_));
        told.send_if_modified(|last| std::mem::replace(last, step.clone()) != step);
        if over {
            return;
        }
        let pause = Duration::from_millis(pause_ms);
        tokio::time::sleep(pause).await;
        since_said += pause;
    }
}

/// Returns true if a leader has written to this node's log, or if this node began the cluster.
async fn has_begun(raft: &Raft) -> bool {
    // The first entry sets the members. A vote alone may be left over from a log that was lost.
    let begun = raft.with_raft_state(|state| state.membership_state.effective().log_id().is_some());
    begun.await.unwrap_or(false)
}

async fn ask(me: &Arc<LocalNode>, peers: &[PeerAddress]) -> Vec<Answer> {
    let asked = peers.iter().map(|peer| async move {
        match handshake::connect(me, &peer.address, 0, Purpose::Ask).await {
            Ok((_, welcome)) => Answer::There(Box::new(welcome), peer.address.clone()),
            Err(error) => Answer::Silent(error.to_string()),
        }
    });
    futures::future::join_all(asked).await
}

/// Returns the term and the index of the entry from which this node knows the members.
fn known_members(raft: &Raft) -> (u64, u64) {
    let metrics = raft.metrics();
    let now = metrics.borrow_watched();
    now.membership_config.log_id().map_or((0, 0), |id| (id.committed_leader_id().term, id.index()))
}

/// Returns true if most voters know a membership without this node that is no older than the one it knows. A single
/// voter is not enough: it may know of a change that never takes effect.
fn was_removed(own: &Identity, known: (u64, u64), answers: &[Answer]) -> bool {
    let position = |members: &MembershipRecord| members.at.map_or((0, 0), |at| (at.term, at.index));
    let without: Vec<(u64, &MembershipRecord)> = answers
        .iter()
        .filter_map(|answer| match answer {
            Answer::There(welcome, _) if cluster_of(&welcome.cluster) == own.cluster => {
                Some((welcome.incarnation, welcome.membership.as_ref()?))
            }
            _ => None,
        })
        .filter(|(_, members)| {
            position(members) >= known && members.nodes.iter().all(|node| node.id != own.incarnation)
        })
        .collect();
    let Some((_, newest)) = without.iter().max_by_key(|(_, members)| position(members)) else { return false };
    let agree = |voters: &[u64]| without.iter().filter(|(id, _)| voters.contains(id)).count() > voters.len() / 2;
    !newest.voters.is_empty() && newest.voters.iter().all(|voters| agree(&voters.ids))
}

/// Returns the formation state of a node that has a log.
async fn member(me: &Arc<LocalNode>, raft: &Raft, address: &str, peers: &[PeerAddress]) -> Formation {
    moves::warm(me, raft);
    let has_leader = me.silence().is_some_and(|silence| silence < Duration::from_millis(LEADERLESS_MS));
    let leads = raft.is_leader();
    if (leads && !moves::are_due(me, raft, address)) || (!leads && has_leader) {
        return Formation::Member;
    }
    let own = me.identity();
    let answers = ask(me, peers).await;
    for answer in &answers {
        if let Answer::There(welcome, at) = answer {
            moves::note(me, raft, welcome, at);
        }
    }
    if leads {
        moves::write(me, raft, address).await;
        return Formation::Member;
    }
    if was_removed(&own, known_members(raft), &answers) {
        return Formation::Impossible(format!(
            "{} was removed from its cluster. To use this machine again, start a node with an empty data \
             directory and add it with `muster admin add-node`",
            own.node
        ));
    }
    let strayed = answers.iter().find_map(|answer| match answer {
        Answer::There(welcome, at) => of_another_cluster(&own, welcome, at),
        Answer::Silent(_) => None,
    });
    // No reason to end: the next start may have the right addresses, and the node's own cluster may still find it.
    strayed.map_or(Formation::Member, Formation::Waiting)
}

async fn step(me: &Arc<LocalNode>, raft: &Raft, address: &str, peers: &[PeerAddress]) -> Formation {
    let answers = ask(me, peers).await;
    match judge(me, address, peers, &answers) {
        NextStep::Say(formation) => formation,
        NextStep::Doubt(known, otherwise) => match lives(me, &known).await {
            true => Formation::Impossible(called_too(&me.identity(), &known.address)),
            false => otherwise,
        },
        NextStep::Begin(members) => match begin(me, raft, members).await {
            Ok(()) => Formation::Member,
            Err(error) => Formation::Waiting(format!("cannot start the cluster: {error}")),
        },
    }
}

enum NextStep {
    Say(Formation),
    Begin(BTreeMap<u64, RaftNode>),
    /// The cluster has another node of this name. If that node answers, the name is used twice; if not, the given state
    /// is reported.
    Doubt(NodeRecord, Formation),
}

/// Returns true if this member answers at the address that the cluster knows.
async fn lives(me: &Arc<LocalNode>, known: &NodeRecord) -> bool {
    let asked = handshake::connect(me, &known.address, 0, Purpose::Ask).await;
    asked.is_ok_and(|(_, welcome)| welcome.incarnation == known.id)
}

fn called_too(own: &Identity, at: &str) -> String {
    format!("the node at {at} is also called {}: give each node its own name with --node-id", own.node)
}

/// Returns an error text if a peer has another name than expected. This is checked first, because it explains any other
/// problem.
fn misnamed(own: &Identity, peers: &[PeerAddress], answers: &[Answer]) -> Option<String> {
    peers.iter().zip(answers).find_map(|(peer, answer)| {
        let Answer::There(welcome, at) = answer else { return None };
        if welcome.incarnation == own.incarnation {
            return None;
        }
        if welcome.name == own.node {
            return Some(called_too(own, at));
        }
        let name = peer.name.as_ref().filter(|name| **name != welcome.name)?;
        Some(format!("the node at {at} is called {}, but --peers calls it {name}", welcome.name))
    })
}

fn judge(me: &LocalNode, address: &str, peers: &[PeerAddress], answers: &[Answer]) -> NextStep {
    let own = me.identity();
    let waiting = |why: String| NextStep::Say(Formation::Waiting(why));
    if let Some(why) = misnamed(&own, peers, answers) {
        return NextStep::Say(Formation::Impossible(why));
    }
    let mut members = BTreeMap::from([(own.incarnation, RaftNode { name: own.node.clone(), address: address.into() })]);
    let mut silent = Vec::new();
    for answer in answers {
        let (welcome, at) = match answer {
            Answer::Silent(why) => {
                silent.push(why.clone());
                continue;
            }
            Answer::There(welcome, at) => (welcome, at),
        };
        if welcome.incarnation == own.incarnation {
            // The list of peers contains this node too.
            continue;
        }
        if welcome.begun {
            return belongs(&own, welcome, at);
        }
        if let Some(theirs) = cluster_of(&welcome.cluster)
            && own.cluster != Some(theirs)
        {
            return NextStep::Say(promised(&own, welcome, at, theirs));
        }
        members.insert(welcome.incarnation, RaftNode { name: welcome.name.clone(), address: at.clone() });
    }
    if !silent.is_empty() {
        let count = silent.len();
        return waiting(format!("waiting for {count} of {} other nodes: {}", peers.len(), silent.join("; ")));
    }
    let expected = u32::try_from(members.len()).unwrap_or(u32::MAX);
    for answer in answers {
        if let Answer::There(welcome, at) = answer
            && welcome.incarnation != own.incarnation
            && welcome.nodes_expected != expected
        {
            return waiting(format!(
                "{} at {at} expects {} nodes, {} expects {expected}: give each node the addresses of all others with --peers",
                welcome.name, welcome.nodes_expected, own.node
            ));
        }
    }
    match members.values().map(|node| &node.name).min() {
        Some(first) if *first == own.node => NextStep::Begin(members),
        first => waiting(format!(
            "all {expected} nodes answer; {} starts the cluster",
            first.map_or("another one", String::as_str)
        )),
    }
}

/// Returns the state for a peer whose cluster has written nothing to its log yet.
fn promised(own: &Identity, welcome: &Welcome, at: &str, theirs: u128) -> Formation {
    let name = &welcome.name;
    match own.cluster {
        None => Formation::Waiting(format!("{name} at {at} has joined cluster {theirs:032x}: waiting for its leader")),
        Some(own) => Formation::Impossible(format!(
            "{name} at {at} belongs to cluster {theirs:032x}, this data directory to {own:032x}: one of the two is from \
             another cluster; empty the data directory of the one that does not belong here"
        )),
    }
}

fn of_another_cluster(own: &Identity, welcome: &Welcome, at: &str) -> Option<String> {
    let theirs = cluster_of(&welcome.cluster)?;
    let own = own.cluster.filter(|own| *own != theirs)?;
    Some(format!(
        "{} at {at} belongs to cluster {theirs:032x}, this data directory to {own:032x}: start the node with the addresses \
         of its own cluster, or with an empty data directory",
        welcome.name
    ))
}

/// Returns the judgement for a peer that belongs to an existing cluster.
fn belongs(own: &Identity, welcome: &Welcome, at: &str) -> NextStep {
    if let Some(why) = of_another_cluster(own, welcome, at) {
        return NextStep::Say(Formation::Impossible(why));
    }
    let waiting = |why: String| NextStep::Say(Formation::Waiting(why));
    let members = welcome.membership.as_ref().map_or(&[][..], |membership| &membership.nodes);
    match members.iter().find(|node| node.name == own.node) {
        Some(node) if node.id == own.incarnation => {
            waiting(format!("{} at {at} knows this node: waiting for the leader", welcome.name))
        }
        // The node can still join: once the lost node is removed, this one can be added as it is.
        Some(node) => {
            let lost = format!(
                "the cluster of {} at {at} knows {} as incarnation {:016x}, and this data directory is new: its data was \
                 lost, or --data-dir is another one. Start this node with its data; or remove the lost one with `muster \
                 admin remove-node {}`, then add this one with `muster admin add-node`",
                welcome.name, own.node, node.id, own.node
            );
            NextStep::Doubt(node.clone(), Formation::Waiting(lost))
        }
        None => waiting(format!(
            "{} at {at} belongs to a cluster that {} is not a member of: add it there with `muster admin add-node`",
            welcome.name, own.node
        )),
    }
}

async fn begin(me: &Arc<LocalNode>, raft: &Raft, members: BTreeMap<u64, RaftNode>) -> io::Result<()> {
    let founder = me.clone();
    let cluster = blocking(move || founder.found_cluster()).await??;
    let names: Vec<_> = members.values().map(|node| node.name.as_str()).collect();
    tracing::info!(cluster = format!("{cluster:032x}"), members = names.join(", "), "starting the cluster");
    raft.initialize(members).await.map_err(io::Error::other)
}
