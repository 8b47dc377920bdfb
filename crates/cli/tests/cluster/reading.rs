//! Tests of reading from a cluster: all current runs at once, and a cluster without a leader.

use serde_json::Value;

use super::rig::{Cluster, text};

#[test]
fn tasks_are_listed_without_a_leader() {
    let cluster = Cluster::up("--workers 2 --slots 1");
    cluster.jobs(4, 2);
    let run = cluster.start_run("");
    cluster.until_held(2, 2, &run);
    let line = |line: &str| format!("{line} --cluster {}", cluster.addresses);
    for worker in ["w1", "w2"] {
        let tasks = cluster.sandbox.json(&line(&format!("tasks --status running --worker {worker} --output json")));
        assert_eq!(tasks.len(), 1, "{tasks:?}");
        assert_eq!((text(&tasks[0]["run"]), text(&tasks[0]["worker"])), ("night".into(), worker.into()));
        assert_eq!(tasks[0].get("stale_as_of"), None, "it is fresh");
    }
    cluster.sandbox.run(&line("tasks --state running")).exits(0).says("RUN ").says("night ").does_not_say("stale");

    let first = cluster.leader(|_| true);
    cluster.cluster("kill leader").exits(0);
    let second = cluster.leader(|name| name != first);
    cluster.cluster(&format!("kill {second}")).exits(0);
    for command in ["runs", "tasks", "workers", "tenants", "status", "nodes", "why night 3"] {
        cluster.sandbox.run(&line(&format!("{command} --stale"))).exits(0).says("stale: as of log entry ");
        let objects = cluster.sandbox.json(&line(&format!("{command} --stale --output json")));
        let marked = |object: &Value| object["stale_as_of"].as_u64().is_some_and(|index| index > 0);
        assert!(!objects.is_empty() && objects.iter().all(marked), "{command}: {objects:?}");
    }

    [first, second].iter().for_each(|node| drop(cluster.cluster(&format!("start {node}")).exits(0)));
    cluster.open();
    run.wait().exits(0).says("4 selected = 4 passed\n");
}
