//! Introduces this node to its peers and decides which callers are let in.
//!
//! A node without a cluster joins the cluster of the first peer that addresses exactly this incarnation. It stores this
//! durably before it answers anything else, and from then on refuses every other cluster.

use std::io;
use std::time::Duration;

use muster_proto::version::LOG_ENTRY_FORMAT;
use openraft::async_runtime::WatchReceiver;
use tokio::io::AsyncWriteExt;

use super::link::{Link, halves};
use super::local_node::LocalNode;
use super::messages::{Hello, PROTOCOL, Purpose, Welcome, cluster_bytes, cluster_of, position_record};
use super::{Dialled, PEER_MAGIC, frames, vote_guard};
use crate::identity::Identity;
use crate::limits::{PEER_CONNECT_MS_MAX, PEER_HELLO_BYTES_MAX, QUORUM_LOST_MS};
use crate::membership::MembershipRecord;

/// Dials a peer and exchanges greetings. An error names the peer.
pub(crate) async fn connect(me: &LocalNode, address: &str, to: u64, purpose: Purpose) -> io::Result<(Link, Welcome)> {
    let limit = Duration::from_millis(PEER_CONNECT_MS_MAX);
    let named = |kind, why: String| io::Error::new(kind, format!("node at {address}: {why}"));
    let greeted = tokio::time::timeout(limit, greet(me, address, to, purpose)).await;
    let greeted =
        greeted.map_err(|_| named(io::ErrorKind::TimedOut, format!("no answer within {PEER_CONNECT_MS_MAX} ms")))?;
    let (link, welcome) = greeted.map_err(|error| named(error.kind(), error.to_string()))?;
    if !welcome.refused.is_empty() {
        let why = format!("{} refused the connection: {}", welcome.name, welcome.refused);
        return Err(named(io::ErrorKind::ConnectionRefused, why));
    }
    Ok((link, welcome))
}

async fn greet(me: &LocalNode, address: &str, to: u64, purpose: Purpose) -> io::Result<(Link, Welcome)> {
    let Dialled { stream, known_as } = me.dial.dial(address).await?;
    let (mut reader, mut writer) = halves(stream);
    writer.write_all(&PEER_MAGIC).await?;
    frames::send(&mut writer, &me.hello(purpose, to)).await?;
    let welcome: Welcome = frames::expect(&mut reader, PEER_HELLO_BYTES_MAX).await?.message()?;
    if let Err(why) = check_name(known_as.as_deref(), &welcome.name) {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    me.note_format(welcome.incarnation, welcome.reads);
    Ok((Link { reader, writer }, welcome))
}

/// Checks that a node uses the name that its host proved, if the host proved one.
fn check_name(known_as: Option<&str>, says: &str) -> Result<(), String> {
    match known_as.filter(|known_as| *known_as != says) {
        None => Ok(()),
        Some(known_as) => Err(format!("it claims to be node {says:?}, but has the certificate of node {known_as:?}")),
    }
}

impl LocalNode {
    pub(crate) fn hello(&self, purpose: Purpose, to: u64) -> Hello {
        let identity = self.identity();
        Hello {
            protocol: PROTOCOL,
            purpose: purpose.into(),
            cluster: cluster_bytes(identity.cluster),
            from: identity.incarnation,
            from_name: identity.node,
            to,
            reads: LOG_ENTRY_FORMAT,
        }
    }

    /// Returns the answer to a caller, with the reason if the caller is refused. `known_as` is the node that the caller
    /// has proven to be. May write to the disk.
    pub(crate) fn welcome(&self, hello: &Hello, known_as: Option<&str>) -> Welcome {
        let checked = check_name(known_as, &hello.from_name);
        let refused = checked.and_then(|()| self.let_in(hello)).err().unwrap_or_default();
        if refused.is_empty() {
            self.note_format(hello.from, hello.reads);
        }
        let (begun, membership) = self.raft().map_or((false, None), |raft| {
            let metrics = raft.metrics();
            let now = metrics.borrow_watched();
            let membership = MembershipRecord::from(now.membership_config.as_ref());
            (now.last_log_index.is_some(), Some(membership))
        });
        // Read after the log, so that a node that has begun always names its cluster.
        let identity = self.identity();
        Welcome {
            protocol: PROTOCOL,
            incarnation: identity.incarnation,
            name: identity.node,
            cluster: cluster_bytes(identity.cluster),
            begun,
            nodes_expected: self.nodes_expected,
            membership,
            refused,
            last: self.raft().and_then(|raft| position_record(vote_guard::last_of(raft).as_ref())),
            reads: LOG_ENTRY_FORMAT,
        }
    }

    /// Returns true if a node is certainly no member. Only a node in contact with a leader knows that: otherwise the
    /// caller may be a leader that was added meanwhile.
    pub(super) fn is_outsider(&self, name: &str) -> bool {
        let Some(raft) = self.raft() else { return false };
        let metrics = raft.metrics();
        let now = metrics.borrow_watched();
        let members = now.membership_config.membership();
        let contact = match now.current_leader.filter(|leader| members.get_node(leader).is_some()) {
            Some(leader) if leader == now.id => now.last_quorum_acked.map(|at| at.ago()),
            Some(_) => self.silence(),
            None => None,
        };
        contact.is_some_and(|ago| ago < Duration::from_millis(QUORUM_LOST_MS))
            && members.nodes().all(|(_, node)| node.name != name)
    }

    fn let_in(&self, hello: &Hello) -> Result<(), String> {
        if hello.protocol != PROTOCOL {
            let theirs = hello.protocol;
            return Err(format!(
                "it speaks protocol {theirs}, this muster {PROTOCOL}: upgrade the older one of the two"
            ));
        }
        if hello.purpose() == Purpose::Ask {
            return Ok(());
        }
        if self.is_outsider(&hello.from_name) {
            return Err(format!("node {} is not a member of this cluster", hello.from_name));
        }
        let mut identity = self.identity.lock();
        if hello.to != identity.incarnation {
            return Err(format!(
                "this is node {} of incarnation {:016x}, not {:016x}: that incarnation no longer exists, remove it from the cluster",
                identity.node, identity.incarnation, hello.to
            ));
        }
        let Some(theirs) = cluster_of(&hello.cluster) else {
            return Err(format!("node {} belongs to no cluster yet and cannot lead one", hello.from_name));
        };
        match identity.cluster {
            Some(own) if own == theirs => Ok(()),
            Some(own) => Err(format!(
                "node {} belongs to cluster {own:032x}, but node {} belongs to cluster {theirs:032x}",
                identity.node, hello.from_name
            )),
            None => {
                let joined = Identity { cluster: Some(theirs), ..identity.clone() };
                joined.store(self.disk.as_ref(), &self.path).map_err(|error| error.to_string())?;
                tracing::info!(cluster = format!("{theirs:032x}"), by = hello.from_name, "joined a cluster");
                *identity = joined;
                Ok(())
            }
        }
    }
}
