//! Streams between coordinators in memory: a network in which the connection between any two nodes can be cut, silently
//! or with an error.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::future::BoxFuture;
use muster_proto::Message;
use muster_proto::v1::{Command, LogEntry, OpenRun, RunOptions, command};
use muster_raft::{
    Dial, Dialled, Formation, PEER_MAGIC, PeerAddress, ProposeError, RaftHandle, RaftOptions, RealDisk, StartError,
    Timing, start_member,
};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, copy, duplex, split};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

/// Pairs (from, to) between which streams carry no data.
type Cuts = BTreeSet<(String, String)>;

/// Size of a message's header: the length, a byte for the kind, and a checksum.
const HEADER_BYTES: usize = 9;

/// Answers that can be held back, together with all later ones on the same stream.
#[allow(dead_code, reason = "not every test binary holds each of them back")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Held {
    /// Reports that an entry with this index or a higher one is on disk.
    Appended(u64),
    Votes,
    /// Accepts a snapshot, so that its transfer begins.
    SnapshotsWanted,
}

/// The part of the message that is needed here: how far entries are on disk.
#[derive(Clone, PartialEq, prost::Message)]
struct Appended {
    #[prost(message, optional, tag = "1")]
    matched: Option<Position>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Position {
    #[prost(uint64, tag = "2")]
    index: u64,
}

/// Returns the index of the entry that a message confirms, if any.
fn confirmed(kind: u8, payload: &[u8]) -> Option<u64> {
    (kind == 4).then(|| Appended::decode(payload).expect("it is intact"))?.matched.map(|at| at.index)
}

impl Held {
    /// Returns true if a message is such an answer. `kind`: the byte that identifies the message.
    fn is(self, kind: u8, payload: &[u8]) -> bool {
        match self {
            Self::Appended(from) => confirmed(kind, payload) >= Some(from),
            Self::Votes => kind == 6,
            Self::SnapshotsWanted => kind == 12,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Net {
    doors: Mutex<BTreeMap<String, mpsc::Sender<DuplexStream>>>,
    cuts: watch::Sender<Cuts>,
    /// Node name that every caller has proven, as if by its certificate.
    pub(crate) known_as: Mutex<Option<String>>,
    /// Number of streams that currently carry data, by pair.
    carrying: watch::Sender<BTreeMap<(String, String), usize>>,
    /// Number of times that each node dialled over a cut connection.
    in_vain: watch::Sender<BTreeMap<String, usize>>,
    /// Kind of answers that are held back, and the node that waits for them.
    holding: watch::Sender<Option<(Held, String)>>,
    /// Number of answers that were held back.
    held: watch::Sender<usize>,
    /// Indexes of the entries that answers have confirmed.
    pub(crate) confirmed: Mutex<BTreeSet<u64>>,
    /// Delay of all data in each direction.
    pub(crate) delay: Mutex<Duration>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no test panicked while it held this")
}

impl Net {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            doors: Mutex::default(),
            cuts: watch::Sender::default(),
            known_as: Mutex::default(),
            carrying: watch::Sender::default(),
            in_vain: watch::Sender::default(),
            holding: watch::Sender::default(),
            held: watch::Sender::default(),
            confirmed: Mutex::default(),
            delay: Mutex::default(),
        })
    }

    /// Cuts the connections between `node` and `others` without an error. Nothing passes between them any more when
    /// this returns.
    #[allow(dead_code, reason = "not every test binary cuts its network")]
    pub(crate) async fn isolate(&self, node: &str, others: &[&str]) {
        self.cuts.send_modify(|cuts| {
            for other in others {
                cuts.insert((node.into(), (*other).into()));
                cuts.insert(((*other).into(), node.into()));
            }
        });
        let of_node = |pair: &(String, String)| pair.0 == node || pair.1 == node;
        let mut carrying = self.carrying.subscribe();
        let stopped = carrying.wait_for(|carrying| !carrying.iter().any(|(pair, count)| of_node(pair) && *count > 0));
        stopped.await.expect("the network lives as long as the test");
    }

    /// Waits until `node` has dialled this many times over a cut connection. A voter without a leader does so to ask
    /// for votes.
    #[allow(dead_code, reason = "not every test binary cuts its network")]
    pub(crate) async fn dialled_in_vain(&self, node: &str, times: usize) {
        let mut in_vain = self.in_vain.subscribe();
        let dialled = in_vain.wait_for(|in_vain| in_vain.get(node).is_some_and(|count| *count >= times));
        dialled.await.expect("the network lives as long as the test");
    }

    #[allow(dead_code, reason = "not every test binary cuts its network")]
    pub(crate) fn heal(&self) {
        self.cuts.send_modify(Cuts::clear);
    }

    /// Holds back answers of this kind to this node until [`Net::release`].
    #[allow(dead_code, reason = "not every test binary holds answers back")]
    pub(crate) fn hold(&self, what: Held, node: &str) {
        self.holding.send_replace(Some((what, node.into())));
    }

    #[allow(dead_code, reason = "not every test binary holds answers back")]
    pub(crate) fn release(&self) {
        self.holding.send_replace(None);
    }

    /// Waits until this many streams have stopped at such an answer. Returns their number.
    #[allow(dead_code, reason = "not every test binary holds answers back")]
    pub(crate) async fn until_held(&self, count: usize) -> usize {
        let mut held = self.held.subscribe();
        let held = tokio::time::timeout(Duration::from_secs(30), held.wait_for(|held| *held >= count)).await;
        *held.expect("they are on their way within 30 s").expect("the network lives as long as the test")
    }

    /// Carries answers to a node, one after another.
    async fn answer(
        &self,
        node: &str,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut holding = self.holding.subscribe();
        let holds = |now: &Option<(Held, String)>, kind, payload: &[u8]| {
            now.as_ref().is_some_and(|(what, whose)| whose == node && what.is(kind, payload))
        };
        let mut header = [0; HEADER_BYTES];
        while from.read(&mut header[..1]).await? > 0 {
            from.read_exact(&mut header[1..]).await?;
            let [l0, l1, l2, l3, kind, ..] = header;
            let mut payload = vec![0; u32::from_le_bytes([l0, l1, l2, l3]) as usize];
            from.read_exact(&mut payload).await?;
            locked(&self.confirmed).extend(confirmed(kind, &payload));
            let held = holds(&holding.borrow(), kind, &payload);
            if held {
                self.held.send_modify(|held| *held += 1);
                // The network lives as long as the test.
                let _ = holding.wait_for(|now| !holds(now, kind, &payload)).await;
            }
            to.write_all(&header).await?;
            to.write_all(&payload).await?;
        }
        to.shutdown().await
    }

    fn is_cut(&self, from: &str, to: &str) -> bool {
        self.cuts.borrow().contains(&(from.into(), to.into()))
    }
}

#[derive(Debug)]
struct From {
    net: Arc<Net>,
    node: String,
}

impl Dial for From {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Dialled>> {
        Box::pin(async move {
            if self.net.is_cut(&self.node, address) {
                self.net.in_vain.send_modify(|in_vain| *in_vain.entry(self.node.clone()).or_default() += 1);
                std::future::pending::<()>().await;
            }
            let door = locked(&self.net.doors).get(address).cloned();
            let door = door.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (own, near) = duplex(64 << 10);
            let (far, theirs) = duplex(64 << 10);
            let delay = *locked(&self.net.delay);
            // Time that TCP and TLS need to connect.
            tokio::time::sleep(4 * delay).await;
            let near = if delay.is_zero() { near } else { far_away(near, delay) };
            door.send(theirs).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
            tokio::spawn(carry(self.net.clone(), self.node.clone(), address.to_owned(), near, far));
            Ok(Dialled { stream: Box::new(own), known_as: None })
        })
    }
}

/// Returns the other end of a connection with this delay.
fn far_away(near: DuplexStream, delay: Duration) -> DuplexStream {
    let (here, there) = duplex(64 << 10);
    let ((near_reads, near_writes), (there_reads, there_writes)) = (split(near), split(there));
    tokio::spawn(late(near_reads, there_writes, delay));
    tokio::spawn(late(there_reads, near_writes, delay));
    here
}

/// Passes on all data in order, with this delay.
async fn late(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, delay: Duration) -> io::Result<()> {
    let (sent, mut on_the_way) = mpsc::unbounded_channel::<(tokio::time::Instant, Vec<u8>)>();
    let leaving = async {
        let mut bytes = vec![0; 16 << 10];
        loop {
            let count = from.read(&mut bytes).await?;
            // The receiver lives as long as this sender.
            let _ = sent.send((tokio::time::Instant::now() + delay, bytes[..count].to_vec()));
            if count == 0 {
                return Ok(());
            }
        }
    };
    let arriving = async {
        while let Some((due, bytes)) = on_the_way.recv().await {
            tokio::time::sleep_until(due).await;
            if bytes.is_empty() {
                return to.shutdown().await;
            }
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(leaving, arriving).map(drop)
}

/// Carries the questions of a node and their answers, until both have ended or one side is closed.
async fn pass(net: &Net, node: &str, near: &mut DuplexStream, far: &mut DuplexStream) -> io::Result<()> {
    let ((mut asks, hears), (answers, mut is_asked)) = (split(near), split(far));
    let asked = async {
        copy(&mut asks, &mut is_asked).await?;
        is_asked.shutdown().await
    };
    tokio::try_join!(asked, net.answer(node, answers, hears)).map(drop)
}

/// Carries bytes until one end is closed. While the connection is cut, it keeps both ends open but carries nothing. A
/// stream that was cut once is broken afterwards.
async fn carry(net: Arc<Net>, from: String, to: String, mut near: DuplexStream, mut far: DuplexStream) {
    let mut cuts = net.cuts.subscribe();
    let pair = (from, to);
    let count = |by: isize| {
        net.carrying.send_modify(|carrying| {
            let count = carrying.entry(pair.clone()).or_default();
            *count = count.saturating_add_signed(by);
        });
    };
    count(1);
    let ended = tokio::select! {
        biased;

        _ = cuts.wait_for(|cuts| cuts.contains(&pair)) => false,
        _ = pass(&net, &pair.0, &mut near, &mut far) => true,
    };
    count(-1);
    if ended {
        return;
    }
    // The network lives as long as the test.
    let _ = cuts.wait_for(|cuts| !cuts.contains(&pair)).await;
}

/// A node that is connected to the network.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) raft: RaftHandle,
    net: Arc<Net>,
    door: JoinHandle<()>,
}

pub(crate) fn options(net: &Arc<Net>, dir: &Path, name: &str, peers: &[&str]) -> RaftOptions {
    let mut options = RaftOptions::new(dir.join(name), name, Arc::new(RealDisk));
    options.address = name.into();
    options.peers = peers.iter().map(|peer| PeerAddress { name: None, address: (*peer).into() }).collect();
    // The test machine may be busy. Longer timeouts avoid the loss of a leader without a reason.
    options.timing = Timing { heartbeat_ms: 50, election_ms_min: 400, election_ms_max: 800 };
    options.dial = Arc::new(From { net: net.clone(), node: name.into() });
    options
}

impl Node {
    pub(crate) async fn start(net: &Arc<Net>, dir: &Path, name: &str, peers: &[&str]) -> Self {
        Self::start_with(net, options(net, dir, name, peers)).await.expect("starts")
    }

    pub(crate) async fn start_with(net: &Arc<Net>, options: RaftOptions) -> Result<Self, StartError> {
        let name = options.address.clone();
        let raft = start_member(options).await?;
        let (sender, mut door) = mpsc::channel::<DuplexStream>(64);
        locked(&net.doors).insert(name.clone(), sender);
        let (served, proven) = (raft.clone(), net.clone());
        let door = tokio::spawn(async move {
            while let Some(mut stream) = door.recv().await {
                let raft = served.clone();
                let known_as = locked(&proven.known_as).clone();
                tokio::spawn(async move {
                    let mut magic = [0; 8];
                    stream.read_exact(&mut magic).await.expect("a peer says something");
                    assert_eq!(magic, PEER_MAGIC);
                    raft.serve_peer(stream, known_as).await;
                });
            }
        });
        Ok(Self { name, raft, net: net.clone(), door })
    }

    /// Stops the node and releases its files.
    pub(crate) async fn stop(self) {
        locked(&self.net.doors).remove(&self.name);
        self.door.abort();
        self.raft.shutdown().await.expect("its storage is sound");
    }
}

/// Waits until exactly one of the nodes leads. Returns its position.
pub(crate) async fn leader(nodes: &[Node]) -> usize {
    let led = async {
        loop {
            let leaders: Vec<_> =
                (0..nodes.len()).filter(|at| nodes[*at].raft.leadership().borrow().is_leader).collect();
            if let [leader] = leaders[..] {
                return leader;
            }
            // Wait for the first node that learns of a change.
            let mut changes: Vec<_> = nodes.iter().map(|node| node.raft.leadership()).collect();
            let changed = changes.iter_mut().map(|change| Box::pin(change.changed()));
            let looked = tokio::time::timeout(Duration::from_millis(20), futures::future::select_all(changed)).await;
            drop(looked);
        }
    };
    tokio::time::timeout(Duration::from_secs(30), led).await.expect("one of them leads within 30 s")
}

/// Waits until a node has applied all entries up to an index.
pub(crate) async fn applied(node: &Node, index: u64) {
    let reached = async {
        while node.raft.status().applied < index {
            node.raft.fresh().await.ok();
        }
    };
    tokio::time::timeout(Duration::from_secs(30), reached).await.expect("applies it within 30 s");
}

/// Starts three nodes that form a cluster.
pub(crate) async fn three(net: &Arc<Net>, dir: &Path) -> Vec<Node> {
    let mut nodes = Vec::new();
    for (name, peers) in [("a", ["b", "c"]), ("b", ["a", "c"]), ("c", ["a", "b"])] {
        nodes.push(Node::start(net, dir, name, &peers).await);
    }
    nodes
}

/// Proposes to open the run `run-<n>`. Returns the index of the entry.
pub(crate) async fn propose(node: &RaftHandle, n: u64) -> Result<u64, ProposeError> {
    let open = OpenRun { run_id: format!("run-{n}"), options: Some(RunOptions::default()), ..OpenRun::default() };
    let command = Command { kind: Some(command::Kind::OpenRun(Box::new(open))) };
    let entry = LogEntry { elapsed_us: 1, commands: vec![command], ..LogEntry::default() };
    node.propose(entry).await.map(|(at, _)| at.index)
}

/// Waits until a node reports that it waits for this.
pub(crate) async fn waits(node: &Node, for_what: &str) {
    let mut formation = node.raft.formation();
    let said = |said: &Formation| matches!(said, Formation::Waiting(why) if why.contains(for_what));
    formation.wait_for(said).await.expect("it goes on looking");
}
