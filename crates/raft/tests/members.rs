//! Members that are added, removed, moved and replaced while the cluster works.

#[path = "common/net.rs"]
mod net;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use muster_raft::{ChangeError, Formation, RaftHandle, RealDisk, alone};
use net::{Held, Net, Node, applied, leader, options, propose, three, waits};
use tokio::sync::watch;
use tokio::task::JoinHandle;

#[tokio::test(flavor = "multi_thread")]
async fn work_survives_membership_changes() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let to = nodes[(first + 1) % 3].name.clone();
    assert_eq!(nodes[first].raft.transfer_leader(Some(&to)).await.expect("it answers").name, to);
    let second = (first + 1) % 3;
    let mut leads = nodes[second].raft.leadership();
    leads.wait_for(|now| now.is_leader).await.expect("it leads soon");

    nodes.push(Node::start(&net, dir.path(), "d", &["a", "b", "c"]).await);
    waits(&nodes[3], "muster admin add-node").await;
    assert_eq!(nodes[second].raft.add_node("d").await.expect("it answers").name, "d");
    assert_eq!(nodes[second].raft.add_node("d").await.expect("the same once more").name, "d");
    let last = propose(&nodes[second].raft, 7).await.expect("acknowledged");
    applied(&nodes[3], last).await;
    assert_eq!(nodes[second].raft.members().iter().filter(|member| member.voter).count(), 4);

    let gone = nodes[(second + 1) % 3].name.clone();
    nodes[second].raft.remove_node(&gone, false).await.expect("three remain");
    let names: Vec<_> = nodes[second].raft.members().into_iter().map(|member| member.node.name).collect();
    assert!(names.len() == 3 && !names.contains(&gone), "{names:?}");
    let unknown = nodes[second].raft.remove_node("x", false).await.expect_err("nobody").to_string();
    assert!(unknown.contains("there is no node x"), "{unknown}");
    assert_eq!(nodes[(second + 2) % 3].raft.remove_node("d", false).await, Err(ChangeError::NotLeader));
}

#[tokio::test(flavor = "multi_thread")]
async fn new_node_votes_after_its_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let led = nodes[leader(&nodes).await].raft.clone();
    for round in 0..3 {
        for n in 0..50 {
            propose(&led, round * 50 + n).await.expect("acknowledged");
        }
        led.snapshot().await.expect("there is room");
    }
    while led.status().purged.is_none() {
        tokio::task::yield_now().await;
    }
    nodes.push(Node::start(&net, dir.path(), "d", &["a", "b", "c"]).await);
    net.hold(Held::SnapshotsWanted, &led.status().node);
    let asked = led.clone();
    let adding = tokio::spawn(async move { asked.add_node("d").await });
    net.until_held(1).await;

    let votes = || led.members().into_iter().find(|member| member.node.name == "d").map(|member| member.voter);
    for n in 150..200 {
        propose(&led, n).await.expect("acknowledged");
        assert_eq!(votes(), Some(false), "it learns");
    }
    assert!(!adding.is_finished() && nodes[3].raft.status().last_log == 0, "the snapshot is on its way still");

    net.release();
    adding.await.expect("no panic").expect("it has caught up");
    assert_eq!(votes(), Some(true));
    let last = propose(&led, 200).await.expect("acknowledged");
    applied(&nodes[3], last).await;
    assert_eq!(nodes[3].raft.read(|state| state.runs().count()), 201);
    assert!(nodes[3].raft.status().snapshot.is_some(), "the log of the leader does not reach back so far");
}

#[tokio::test(flavor = "multi_thread")]
async fn majority_breaking_removal_refused() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    // Otherwise its first answer may arrive after the node has counted as silent.
    while nodes[leader(&nodes).await].raft.members().iter().any(|member| member.heard_ms.is_none()) {
        tokio::task::yield_now().await;
    }
    let down = nodes.remove((first + 1) % 3);
    let down_name = down.name.clone();
    down.stop().await;
    let first = leader(&nodes).await;
    let other = nodes[1 - first].name.clone();
    let silent = |node: &Node| {
        let members = node.raft.members();
        members.iter().any(|member| member.node.name == down_name && member.heard_ms.is_none_or(|ms| ms > 1_000))
    };
    while !silent(&nodes[first]) {
        tokio::task::yield_now().await;
    }
    let refused = nodes[first].raft.remove_node(&other, false).await.expect_err("one of two would remain").to_string();
    assert!(refused.contains("not a majority") && refused.contains("--force"), "{refused}");
    nodes[first].raft.remove_node(&down_name, false).await.expect("both that remain answer");
    propose(&nodes[first].raft, 1).await.expect("two of two");
}

#[tokio::test(flavor = "multi_thread")]
async fn forced_removal_ends_with_majority() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let down = nodes.remove((first + 1) % 3);
    let down_name = down.name.clone();
    down.stop().await;
    let first = leader(&nodes).await;
    let other = nodes[1 - first].name.clone();
    let left = &nodes[first];
    let told = left.raft.remove_node(&other, true).await.expect_err("one of two is down").to_string();
    assert!(told.contains("Start the voters that are down"), "{told}");
    let told = left.raft.remove_node(&other, true).await.expect_err("one change at a time").to_string();
    assert!(told.contains("still under way"), "{told}");

    let back = Node::start(&net, dir.path(), &down_name, &[&left.name, &other]).await;
    let removed = async {
        let again = async || left.raft.remove_node(&other, true).await.expect_err("it has begun").to_string();
        while !again().await.contains("there is no node") {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(30), removed).await.expect("it goes on by itself");
    let last = propose(&left.raft, 0).await.expect("two of two");
    applied(&back, last).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_continues_with_all_data() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let last = propose(&nodes[first].raft, 1).await.expect("acknowledged");
    for node in &nodes {
        applied(node, last).await;
    }
    let stays = nodes.remove((first + 1) % 3);
    let (name, before) = (stays.name.clone(), stays.raft.status());
    stays.stop().await;
    for node in nodes {
        node.stop().await;
    }
    let raft_dir = options(&net, dir.path(), &name, &[]).data_dir;
    let seen = alone::survey(&raft_dir, &RealDisk).expect("it is sound");
    assert_eq!((seen.node.as_str(), seen.others.len()), (name.as_str(), 2));
    let kept = alone::go_on_alone(&raft_dir, Arc::new(RealDisk), 0).expect("it is sound");
    assert!(kept.is_dir());
    let new = [Node::start(&net, dir.path(), &name, &["a", "b", "c"]).await];
    assert_eq!(leader(&new).await, 0);
    assert!(new[0].raft.read(|state| state.run_by_id("run-1").is_some()));
    let now = new[0].raft.status();
    assert!(now.cluster != before.cluster && now.incarnation != before.incarnation && now.last_log > before.last_log);
    propose(&new[0].raft, 2).await.expect("it is the only voter");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_node_reports_its_removal() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let gone = &nodes[(first + 1) % 3];
    nodes[first].raft.remove_node(&gone.name, false).await.expect("two remain");
    let mut formation = gone.raft.formation();
    let said =
        formation.wait_for(|said| matches!(said, Formation::Impossible(_))).await.expect("it looks for its cluster");
    assert!(format!("{said:?}").contains("was removed from its cluster"), "{said:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_leader_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let gone = nodes.remove(first);
    propose(&gone.raft, 0).await.expect("acknowledged");
    gone.raft.remove_node(&gone.name, false).await.expect("two remain");
    let next = leader(&nodes).await;
    let last = propose(&nodes[next].raft, 1).await.expect("two of two");
    for node in &nodes {
        applied(node, last).await;
        assert!(node.raft.read(|state| state.run_by_id("run-0").is_some()));
        assert!(node.raft.members().iter().all(|member| member.node.name != gone.name));
    }
    let mut leads = gone.raft.leadership();
    leads.wait_for(|now| !now.is_leader).await.expect("it leads no more");
    gone.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_member_joins_at_new_address() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    let mover = nodes.remove((first + 1) % 3);
    let name = mover.name.clone();
    mover.stop().await;
    let peers: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    let mut elsewhere = options(&net, dir.path(), &name, &peers);
    elsewhere.address = "elsewhere".into();
    let moved = Node::start_with(&net, elsewhere).await.expect("starts");
    let first = leader(&nodes).await;
    let added = nodes[first].raft.add_node("elsewhere").await.expect("it is a member");
    assert_eq!((&*added.name, &*added.address), (&*name, "elsewhere"));
    let last = propose(&nodes[first].raft, 0).await.expect("acknowledged");
    applied(&moved, last).await;
    for node in nodes.iter().chain([&moved]) {
        applied(node, last).await;
        let members = node.raft.members();
        let member = members.iter().find(|member| member.node.name == name).expect("it is a member still");
        assert!(member.voter && member.node.address == "elsewhere", "{member:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_members_found_through_peers() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let nodes = three(&net, dir.path()).await;
    let first = leader(&nodes).await;
    propose(&nodes[first].raft, 0).await.expect("acknowledged");
    for node in nodes {
        node.stop().await;
    }
    let names = ["a", "b", "c"];
    let moved = names.map(|name| format!("{name}-elsewhere"));
    let mut nodes = Vec::new();
    for (name, address) in names.iter().zip(&moved) {
        let others: Vec<_> = moved.iter().filter(|other| *other != address).map(String::as_str).collect();
        let mut elsewhere = options(&net, dir.path(), name, &others);
        elsewhere.address.clone_from(address);
        nodes.push(Node::start_with(&net, elsewhere).await.expect("starts"));
    }
    let first = leader(&nodes).await;
    let last = propose(&nodes[first].raft, 1).await.expect("acknowledged");
    for node in &nodes {
        applied(node, last).await;
    }
    let all_known = || {
        let members = nodes[first].raft.members();
        members.iter().map(|member| member.node.address.clone()).collect::<Vec<_>>() == moved
    };
    let written = async {
        while !all_known() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), written).await.expect("the leader writes them down");
}

/// Client that opens one run after another and repeats each until a node acknowledges it.
struct Load {
    nodes: Arc<Mutex<Vec<RaftHandle>>>,
    over: Arc<AtomicBool>,
    acknowledged: watch::Receiver<u64>,
    proposing: JoinHandle<()>,
}

impl Load {
    fn begin(nodes: &[Node]) -> Self {
        let nodes = Arc::new(Mutex::new(nodes.iter().map(|node| node.raft.clone()).collect::<Vec<_>>()));
        let over = Arc::new(AtomicBool::new(false));
        let (told, acknowledged) = watch::channel(0);
        let (asked, until) = (nodes.clone(), over.clone());
        let proposing = tokio::spawn(async move {
            while !until.load(Ordering::SeqCst) {
                let all = asked.lock().expect("no test panicked while it held this").clone();
                let n = *told.borrow();
                for node in all {
                    if propose(&node, n).await.is_ok() {
                        told.send_replace(n + 1);
                        break;
                    }
                }
            }
        });
        Self { nodes, over, acknowledged, proposing }
    }

    /// Sends proposals to these nodes from now on. Returns when further ones were acknowledged.
    async fn goes_on(&mut self, nodes: &[Node]) {
        let handles = nodes.iter().map(|node| node.raft.clone()).collect();
        *self.nodes.lock().expect("no test panicked while it held this") = handles;
        let before = *self.acknowledged.borrow();
        let more = self.acknowledged.wait_for(|now| *now >= before + 20);
        let more = tokio::time::timeout(std::time::Duration::from_secs(30), more).await;
        more.expect("entries are acknowledged again within 30 s").expect("somebody proposes");
    }

    /// Stops the load. Returns the number of acknowledged runs.
    async fn end(self) -> u64 {
        self.over.store(true, Ordering::SeqCst);
        self.proposing.await.expect("it ends");
        *self.acknowledged.borrow()
    }
}

/// Asks the leader for a change. If leadership changes meanwhile, asks the new leader.
async fn changed<T>(nodes: &[Node], ask: impl AsyncFn(&RaftHandle) -> Result<T, ChangeError>) -> T {
    loop {
        let first = leader(nodes).await;
        match ask(&nodes[first].raft).await {
            Ok(done) => return done,
            Err(ChangeError::NotLeader) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_under_load_lose_no_entry() {
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new();
    let mut nodes = three(&net, dir.path()).await;
    leader(&nodes).await;
    let mut load = Load::begin(&nodes);
    load.goes_on(&nodes).await;

    nodes.push(Node::start(&net, dir.path(), "d", &["a", "b", "c"]).await);
    changed(&nodes, async |leader| leader.add_node("d").await).await;
    load.goes_on(&nodes).await;

    let first = leader(&nodes).await;
    let removed = nodes.remove((first + 1) % 4);
    changed(&nodes, async |leader| leader.remove_node(&removed.name, false).await).await;
    load.goes_on(&nodes).await;
    removed.stop().await;

    // A node whose disk is lost is replaced by a new node of the same name.
    let first = leader(&nodes).await;
    let lost = nodes.remove((first + 1) % 3);
    let name = lost.name.clone();
    load.goes_on(&nodes).await;
    lost.stop().await;
    std::fs::remove_dir_all(dir.path().join(&name)).unwrap();
    changed(&nodes, async |leader| leader.remove_node(&name, false).await).await;
    let peers: Vec<_> = nodes.iter().map(|node| node.name.as_str()).collect();
    let new = Node::start(&net, dir.path(), &name, &peers).await;
    changed(&nodes, async |leader| leader.add_node(&name).await).await;
    nodes.push(new);
    load.goes_on(&nodes).await;

    let first = leader(&nodes).await;
    let led = nodes.remove(first);
    led.raft.remove_node(&led.name, false).await.expect("two remain");
    load.goes_on(&nodes).await;
    led.stop().await;

    let count = load.end().await;
    let first = leader(&nodes).await;
    let last = propose(&nodes[first].raft, count).await.expect("acknowledged");
    for node in &nodes {
        applied(node, last).await;
        let missing = |n: &u64| node.raft.read(|state| state.run_by_id(&format!("run-{n}")).is_none());
        assert_eq!((0..=count).filter(missing).collect::<Vec<_>>(), [] as [u64; 0], "{}", node.name);
        let members: Vec<_> = node.raft.members().into_iter().map(|member| member.node.name).collect();
        assert_eq!(members.len(), 2, "{members:?}");
    }
}
