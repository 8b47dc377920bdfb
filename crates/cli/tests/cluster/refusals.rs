//! Tests of refused cluster setups and of the messages that users get.

use super::rig::Cluster;
use crate::support::Sandbox;

#[test]
fn peers_without_redundancy_refused() {
    let sandbox = Sandbox::new();
    let done = sandbox.run("coordinator --node-id node-1 --peers 127.0.0.1:9").exits(2);
    done.says("--enable-redundancy");
}

#[test]
fn remote_peers_need_usable_address() {
    let sandbox = Sandbox::new();
    let line = "coordinator --enable-redundancy --node-id node-1 --peers b.example:8080,c.example:8080";
    let done = sandbox.run(line).exits(2);
    done.says("b.example:8080").says("--listen 0.0.0.0:8080").says("--advertise THIS-HOST:8080").says("--insecure");
    assert!(!sandbox.path(".local").exists(), "nothing was stored");
}

#[test]
fn data_dir_has_one_coordinator() {
    let cluster = Cluster::up("--coordinators 1 --workers 0");
    let line = "coordinator --node-id node-1 --listen 127.0.0.1:0 --data-dir cluster/data/node-1";
    cluster.sandbox.run(line).exits(6).says("is in use by another process").says("--data-dir");
}

#[test]
fn duplicate_names_form_no_cluster() {
    let cluster = Cluster::up("--workers 0");
    let others = ["node-2", "node-3"].map(|name| cluster.address(name)).join(",");
    // The new node knows either the node with the same name, or only its peers, as with a copied file.
    for (peers, data) in [(&cluster.addresses, "x"), (&others, "y")] {
        let line = format!("--listen 127.0.0.1:0 --peers {peers} --data-dir {data}");
        let double = cluster.sandbox.run(&format!("coordinator --enable-redundancy --node-id node-1 {line}")).exits(6);
        let double = double.says(&format!("the node at {} is also called node-1", cluster.address("node-1")));
        double.says("--node-id").does_not_say("remove-node");
    }
    cluster.cluster("status").exits(0);
}

#[test]
fn node_rejects_other_cluster_peers() {
    let (cluster, other) = (Cluster::up("--workers 0"), Cluster::up("--coordinators 1 --workers 0"));
    let follower = cluster.follower();
    cluster.cluster(&format!("kill {follower}")).exits(0);
    let data = format!("--peers {} --data-dir cluster/data/{follower}", other.addresses);
    let line = format!("coordinator --enable-redundancy --node-id {follower} --listen 127.0.0.1:0 {data}");
    let strayed = cluster.sandbox.start("strayed", &line);
    strayed.until_stdout(|text| {
        text.contains(&format!("node-1 at {} belongs to cluster ", other.addresses))
            && text.contains("start the node with the addresses of its own cluster")
    });
    assert_eq!(strayed.kill().signal, Some(9), "it went on");
    cluster.cluster(&format!("start {follower}")).exits(0);
    cluster.cluster("status").exits(0);
}

#[test]
fn node_with_lost_data_is_refused() {
    let cluster = Cluster::up("--workers 0");
    let follower = cluster.follower();
    cluster.cluster(&format!("kill {follower}")).exits(0);
    std::fs::remove_dir_all(cluster.sandbox.path(format!("cluster/data/{follower}"))).expect("its data");
    let done = cluster.cluster(&format!("start {follower}")).exits(6);
    done.says("whose data was lost").says(&format!("remove-node {follower}"));
    // Follow the advice in the message: remove the old node and add the new one under the same name.
    let address = cluster.address(&follower);
    let admin = |line: &str| cluster.sandbox.run(&format!("admin --cluster {} {line}", cluster.addresses));
    admin(&format!("remove-node {follower}")).exits(0);
    assert_eq!(cluster.node(&follower)["role"], "waiting");
    // If only the new node is asked, it reports its own state. If it is the first of several, the nodes that know the
    // cluster answer.
    let rows = |asked: &str| cluster.sandbox.json(&format!("nodes --cluster {asked} --output json"));
    let alone = rows(&address);
    assert_eq!((alone.len(), &alone[0]["role"], &alone[0]["id"]), (1, &"waiting".into(), &follower.as_str().into()));
    let all = rows(&format!("{address},{}", cluster.addresses));
    assert!(all.len() == 2 && all.iter().all(|row| row["id"] != follower.as_str()), "{all:?}");
    admin(&format!("add-node {address}")).exits(0).says("votes");
    cluster.until_caught_up(&follower);
    cluster.cluster("status").exits(0);
}
