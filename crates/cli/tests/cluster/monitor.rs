//! Tests `muster monitor` on real clusters: with all coordinators, with one less, without a majority, and on a
//! terminal.

use std::fs::File;
use std::io::{Read, Write};
use std::sync::{Arc, Mutex};

use serde_json::Value;

use super::rig::{Cluster, text as said};
use crate::support::terminal::open;
use crate::support::{Done, Sandbox, until};

/// Checks the cluster once through one of its coordinators, which must be enough to find the others.
fn once(cluster: &Cluster, entry: &str, options: &str) -> Done {
    cluster.sandbox.run(format!("monitor --nodes {entry} --once {options}").trim_end())
}

fn json(done: &Done) -> Value {
    serde_json::from_str(&done.stdout).unwrap_or_else(|error| panic!("{error}: {done:?}"))
}

#[test]
fn monitor_exit_code_shows_health() {
    let cluster = Cluster::up("--workers 1");
    let leader = cluster.leader(|_| true);
    let entry = cluster.address(&leader);
    let all = cluster.addresses.replace(',', " ");
    let whole = once(&cluster, &all, "").exits(0);
    whole.says("HEALTHY").says("1 more may fail").says("w1").says("node-1").says("node-2").says("node-3");
    let seen = json(&once(&cluster, &entry, "--output json").exits(0));
    assert_eq!((&seen["v"], &seen["type"], &seen["verdict"]), (&1.into(), &"health".into(), &"healthy".into()));
    let nodes = seen["nodes"].as_array().expect("a list");
    assert!(nodes.len() == 3 && nodes.iter().all(|node| node["problem"].is_null()), "{seen}");
    assert_eq!((&seen["leader"], &seen["workers"][0]["name"]), (&leader.as_str().into(), &"w1".into()));

    let others: Vec<String> =
        ["node-1", "node-2", "node-3"].map(String::from).into_iter().filter(|one| *one != leader).collect();
    cluster.cluster(&format!("kill {}", others[0])).exits(0);
    let less = once(&cluster, &entry, "").exits(1);
    less.says("DEGRADED").says(&format!("{} is down", others[0])).says("no further coordinator may fail");

    cluster.cluster(&format!("kill {}", others[1])).exits(0);
    let seen = json(&once(&cluster, &entry, "--output json").exits(6));
    assert_eq!((&seen["verdict"], &seen["leader"]), (&"no_quorum".into(), &Value::Null));
    let what = seen["findings"][0]["text"].as_str().expect("a text");
    assert!(what.contains("start 1 of these with their existing data") && what.contains(&others[0]), "{what}");
    others.iter().for_each(|name| drop(cluster.cluster(&format!("start {name}")).exits(0)));
}

#[test]
fn silent_coordinator_health_unknown() {
    let sandbox = Sandbox::new();
    // This listener accepts connections but never answers.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("bound");
    let done = sandbox.run(&format!("monitor --nodes {address} --once")).exits(3);
    done.says("COULD NOT CHECK").says("does not answer within 2 s");
}

/// Returns the events that the monitor printed line by line. Ignores a last line that is not complete yet.
fn events(text: &str) -> Vec<String> {
    let whole = text.lines().take(text.matches('\n').count());
    let looks = whole.map(|line| serde_json::from_str::<Value>(line).expect("one object a line"));
    let told =
        |look: Value| look["events"].as_array().expect("a list").iter().map(|event| said(&event["text"])).collect();
    looks.flat_map::<Vec<String>, _>(told).collect()
}

#[test]
fn monitor_reports_a_failover() {
    let cluster = Cluster::up("--workers 1");
    let line = format!("monitor --cluster {} --output json --interval 100ms", cluster.addresses);
    let watching = cluster.sandbox.start("watching", &line);
    watching.until_stdout(|text| text.lines().count() >= 2);
    let lost = cluster.leader(|_| true);
    cluster.cluster("kill leader").exits(0);
    let told = |what: String| watching.until_stdout(|text| events(text).iter().any(|event| event.ends_with(&what)));
    told(format!("after {lost}"));
    told(format!("{lost} is down"));
    cluster.cluster(&format!("start {lost}")).exits(0);
    told(format!("{lost} answers again"));
}

#[test]
fn monitor_restores_the_terminal() {
    let cluster = Cluster::up("--workers 1");
    let (main, side) = open();
    let mut command = cluster.sandbox.muster(["monitor", "--cluster", &cluster.addresses, "--interval", "100ms"]);
    let stdin = side.try_clone().expect("a file");
    let mut child = command.env("TERM", "xterm").stdin(stdin).stdout(side).spawn().expect("muster starts");
    drop(command);
    let mut keys = File::from(main);
    let (mut screen, seen) = (keys.try_clone().expect("a file"), Arc::new(Mutex::new(Vec::new())));
    let all = seen.clone();
    let reader = std::thread::spawn(move || {
        let mut bytes = [0; 4096];
        // The end of a terminal's output is reported as an error.
        while let Ok(n @ 1..) = screen.read(&mut bytes) {
            all.lock().expect("no panics while locked").extend_from_slice(&bytes[..n]);
        }
    });
    let text = || String::from_utf8_lossy(&seen.lock().expect("no panics while locked")).into_owned();
    until(|| text().contains("HEALTHY") && text().contains("w1"), text);
    keys.write_all(b"?").expect("a terminal");
    until(|| text().contains("KEYS"), text);
    keys.write_all(b"\x03").expect("a terminal");
    assert_eq!(child.wait().expect("our own child").code(), Some(0));
    reader.join().expect("it only reads");
    let text = text();
    let (taken, given) = (text.find("\x1b[?1049h"), text.rfind("\x1b[?1049l"));
    assert!(taken.is_some() && given > taken, "{text:?}");
}
