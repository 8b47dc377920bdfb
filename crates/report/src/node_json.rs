//! Describes the coordinators of a cluster in JSON.

use muster_proto::v1::{ChecksumReply, NodeRow, NodesReply};
use serde::Serialize;
use utoipa::ToSchema;

/// A member as the cluster knows it, and the member's own answer.
pub struct MemberView {
    /// The cluster's entry.
    pub row: NodeRow,
    /// The member's answer, or the reason why there is none.
    pub said: Result<NodesReply, String>,
    /// Checksum of its state, if requested.
    pub checksum: Option<ChecksumReply>,
}

impl MemberView {
    /// Returns `leader`, `follower`, `learner`, or `voter` for one that does not answer.
    pub fn role(&self, leader: &str) -> &'static str {
        match (&self.said, self.row.voter) {
            (Ok(_), _) if self.row.name == leader => "leader",
            (Err(_), true) => "voter",
            (Ok(_), true) => "follower",
            (_, false) => "learner",
        }
    }
}

/// One coordinator, as `--output json` shows it.
#[derive(Serialize, ToSchema)]
#[schema(as = Node)]
pub struct NodeJson<'a> {
    id: &'a str,
    url: String,
    incarnation: &'a str,
    /// Its `--site`; absent if it has none or does not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    site: Option<&'a str>,
    role: &'a str,
    reachable: bool,
    term: Option<u64>,
    applied: Option<u64>,
    last_log: Option<u64>,
    snapshot: Option<u64>,
    heard_ms: Option<u64>,
    /// Checksum of the state after the entry `checksum_applied`, if requested.
    checksum: Option<&'a str>,
    checksum_applied: Option<u64>,
    /// 99th percentile of its latest log writes with their fsync; null if unknown.
    fsync_p99_us: Option<u64>,
    problem: Option<String>,
}

impl<'a> NodeJson<'a> {
    /// Describes a member. `scheme` is `http` or `https`.
    pub fn new(seen: &'a MemberView, leader: &str, scheme: &str) -> Self {
        let said = seen.said.as_ref().ok();
        Self {
            id: &seen.row.name,
            url: format!("{scheme}://{}", seen.row.address),
            incarnation: &seen.row.incarnation,
            site: said.and_then(site),
            role: seen.role(leader),
            reachable: said.is_some(),
            term: said.map(|said| said.term),
            applied: said.map(|said| said.applied_index),
            last_log: said.map(|said| said.last_log_index),
            snapshot: said.map(|said| said.snapshot_index),
            heard_ms: Some(seen.row.heard_ms).filter(|ms| seen.row.known && *ms < u64::MAX),
            checksum: seen.checksum.as_ref().map(|made| made.checksum.as_str()),
            checksum_applied: seen.checksum.as_ref().map(|made| made.applied_index),
            fsync_p99_us: said.and_then(|said| said.fsync_p99_us),
            problem: seen.said.as_ref().err().cloned(),
        }
    }

    /// Describes a node that does not belong to a cluster yet.
    pub fn waiting(said: &'a NodesReply) -> Self {
        Self {
            id: &said.node,
            url: String::new(),
            incarnation: "",
            site: site(said),
            role: "waiting",
            reachable: true,
            term: Some(said.term),
            applied: Some(said.applied_index),
            last_log: Some(said.last_log_index),
            snapshot: Some(said.snapshot_index),
            heard_ms: None,
            checksum: None,
            checksum_applied: None,
            fsync_p99_us: said.fsync_p99_us,
            problem: Some(said.waiting.clone()),
        }
    }
}

fn site(said: &NodesReply) -> Option<&str> {
    Some(said.site.as_str()).filter(|site| !site.is_empty())
}
