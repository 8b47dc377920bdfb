//! This node, and its knowledge of the other nodes: their formats, addresses and answer times.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use muster_proto::version::LOG_ENTRY_FORMAT;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Dial;
use super::pool::Pool;
use super::refusals::Refusals;
use super::vote_guard::VoteGuard;
use crate::disk::Disk;
use crate::identity::Identity;
use crate::limits::ANSWER_PATIENCE;
use crate::pace::{self, Delays, Pace};
use crate::runtime::Moment;
use crate::state_machine::Raft;
use crate::unflushed::Unflushed;

/// This node, with everything that its connections need.
#[derive(Debug)]
pub(crate) struct LocalNode {
    /// Held during a write to the disk. Never take it while the metrics of the core are borrowed, or the reverse.
    pub(super) identity: Mutex<Identity>,
    /// This node's Raft id. It never changes, so it needs no lock.
    pub(crate) incarnation: u64,
    pub(super) disk: Arc<dyn Disk>,
    pub(super) path: PathBuf,
    /// Number of nodes in the cluster that this node was started to form, including itself.
    pub(crate) nodes_expected: u32,
    pub(crate) dial: Arc<dyn Dial>,
    pub(crate) vote_guard: VoteGuard,
    /// The consensus core, and when it had started.
    raft: OnceLock<(Raft, Moment)>,
    /// Time of the last message from a leader.
    heard: Mutex<Option<Instant>>,
    /// Term of the leader that last handed leadership over to this node.
    handed: Mutex<Option<u64>>,
    /// Time at which this node last asked for support in an election, and whether other candidates had to step down.
    stood: Mutex<Option<(Instant, bool)>>,
    /// Connections to peers.
    pub(super) pool: Pool,
    pub(super) refusals: Refusals,
    pub(crate) unflushed: Unflushed,
    /// Answer times of the peers.
    delays: Mutex<Delays>,
    /// The longest election timeout, as configured.
    election: Duration,
    /// The interval of heartbeats, as configured.
    heartbeat: Duration,
    /// Newest format of log entries that each peer reads.
    formats: Mutex<BTreeMap<u64, u32>>,
    /// Last reported pace of each peer.
    paces: Mutex<BTreeMap<u64, Pace>>,
    /// Members that answered at another address than the cluster knows: the known address and the new one.
    moved: Mutex<BTreeMap<u64, (String, String)>>,
}

impl LocalNode {
    pub(crate) fn new(
        identity: Identity,
        disk: Arc<dyn Disk>,
        path: PathBuf,
        nodes_expected: u32,
        dial: Arc<dyn Dial>,
        election: Duration,
        heartbeat: Duration,
    ) -> Self {
        Self {
            incarnation: identity.incarnation,
            identity: Mutex::new(identity),
            disk,
            path,
            nodes_expected,
            dial,
            vote_guard: VoteGuard::default(),
            raft: OnceLock::new(),
            heard: Mutex::default(),
            handed: Mutex::default(),
            stood: Mutex::default(),
            pool: Pool::default(),
            unflushed: Unflushed::new(),
            refusals: Refusals::default(),
            delays: Mutex::default(),
            election,
            heartbeat,
            formats: Mutex::default(),
            paces: Mutex::default(),
            moved: Mutex::default(),
        }
    }

    pub(crate) fn identity(&self) -> Identity {
        self.identity.lock().clone()
    }

    /// Sets the consensus core, once it runs.
    pub(crate) fn set_raft(&self, raft: &Raft) {
        // The code that started the core sets it only once.
        let _ = self.raft.set((raft.clone(), <Moment as openraft::Instant>::now()));
    }

    pub(crate) fn raft(&self) -> Option<&Raft> {
        self.raft.get().map(|(raft, _)| raft)
    }

    /// Records that a leader sent a message.
    pub(crate) fn heard(&self) {
        *self.heard.lock() = Some(Instant::now());
    }

    /// Records the term of a leader that hands leadership over to this node. `None`: the hand-over failed.
    pub(crate) fn handed(&self, term: Option<u64>) {
        *self.handed.lock() = term;
    }

    /// Records that this node asks whether it would get votes.
    pub(crate) fn stands(&self) {
        let mut stood = self.stood.lock();
        let soon = pace::pace().stretch(self.election) / 4;
        if stood.is_some_and(|(at, _)| at.elapsed() < soon) {
            // This is the same question to another peer.
            return;
        }
        // Other candidates step down only every other time: they may receive this node's questions although their
        // answers do not arrive.
        let first = self.stood_lately(*stood) != Some(true);
        *stood = Some((Instant::now(), first));
    }

    fn stood_lately(&self, stood: Option<(Instant, bool)>) -> Option<bool> {
        let lately = 2 * pace::pace().stretch(self.election);
        stood.filter(|(at, _)| at.elapsed() < lately).map(|(_, first)| first)
    }

    /// Returns true if this node also stands for election now and `other` should give way. Otherwise each node could
    /// get only its own vote, again and again. This happens where answers take as long as the timeouts differ.
    pub(crate) fn goes_first(&self, other: u64) -> bool {
        self.incarnation < other && self.stood_lately(*self.stood.lock()) == Some(true)
    }

    /// Returns true if this node has voted within the longest election timeout. That election may still succeed: it
    /// waits for two fsyncs in a row, which can take longer than the shortest timeout.
    pub(super) async fn has_just_voted(&self, raft: &Raft) -> bool {
        // If the core has stopped, its own answer gives the reason.
        let voted = raft.with_raft_state(|state| state.vote_last_modified()).await.unwrap_or(None);
        let since_start = voted.filter(|at| self.raft.get().is_some_and(|(_, started)| at > started));
        since_start.is_some_and(|at| <Moment as openraft::Instant>::now() < at + self.election)
    }

    /// Records how long something took that timeouts wait for.
    pub(crate) fn waited(&self, took: Duration) {
        let leads = self.raft().is_some_and(Raft::is_leader);
        if leads && took > Pace::SLOWEST.stretch(self.election) {
            // An outage that no pace would bridge. Longer timeouts would only delay the next failover.
            return;
        }
        let longest = {
            let mut delays = self.delays.lock();
            delays.note(took, std::time::Instant::now());
            delays.longest()
        };
        // Heartbeats do not wait for the disk, but the next election will, twice. Other waits count 2.5 times.
        let longest = longest.max(crate::fsync_times::shortest_recent() * 4 / 5);
        // However long the election timeout is, a heartbeat must be answered before it is given up.
        let fitting = Pace::fitting(longest, self.election.min(2 * ANSWER_PATIENCE * self.heartbeat));
        // The leader sets the pace for all nodes. A node without a leader may only make its own timeouts longer.
        if fitting > pace::pace() || leads {
            pace::set(fitting);
        }
    }

    /// Takes the pace of the leader. This node's own measurements may be from a time when it was cut off.
    pub(super) fn follow_pace(&self, pace: Pace) {
        *self.delays.lock() = Delays::default();
        pace::set(pace);
    }

    /// Records the newest format of log entries that a peer reads.
    pub(crate) fn note_format(&self, id: u64, reads: u32) {
        self.formats.lock().insert(id, reads.max(1));
    }

    /// Returns the newest format that all these nodes read, as far as they have reported it.
    pub(crate) fn read_by_all(&self, ids: impl Iterator<Item = u64>) -> u32 {
        let formats = self.formats.lock();
        let of = |id| if id == self.incarnation { LOG_ENTRY_FORMAT } else { formats.get(&id).copied().unwrap_or(1) };
        ids.map(of).min().unwrap_or(1).min(LOG_ENTRY_FORMAT)
    }

    /// Records the pace of a peer.
    pub(crate) fn note_pace(&self, id: u64, pace: Pace) {
        self.paces.lock().insert(id, pace);
    }

    /// Returns the time for which a voter refuses to vote for another node after it heard from this one.
    pub(crate) fn lease_of(&self, id: u64) -> Duration {
        let (own, now) = (self.incarnation, pace::pace());
        let theirs = if id == own { now } else { self.paces.lock().get(&id).copied().unwrap_or(Pace::USUAL) };
        theirs.min(now).stretch(self.election)
    }

    /// Records that a member answered at another address than the cluster knows.
    pub(crate) fn note_moved(&self, id: u64, known: &str, now: &str) {
        self.moved.lock().insert(id, (known.to_owned(), now.to_owned()));
    }

    /// Returns the current address of a member that the cluster knows at the address `known`.
    pub(crate) fn address_of(&self, id: u64, known: &str) -> String {
        let moved = self.moved.lock();
        moved.get(&id).filter(|(from, _)| from == known).map_or(known, |(_, now)| now).to_owned()
    }

    /// Returns true if this node leads in `term` because the previous leader wanted that.
    pub(crate) fn was_handed(&self, term: u64) -> bool {
        self.handed.lock().is_some_and(|before| before + 1 == term)
    }

    /// Returns the time since this node last heard from a leader.
    pub(crate) fn silence(&self) -> Option<Duration> {
        self.heard.lock().map(|at| at.elapsed())
    }

    /// Creates the identity of a cluster that begins with this node.
    pub(crate) fn found_cluster(&self) -> std::io::Result<u128> {
        let mut identity = self.identity.lock();
        if let Some(cluster) = identity.cluster {
            return Ok(cluster);
        }
        let founded = identity.clone().with_new_cluster()?;
        founded.store(self.disk.as_ref(), &self.path)?;
        *identity = founded;
        identity.cluster.ok_or_else(|| std::io::Error::other("a bug in muster: a cluster without an id"))
    }
}
