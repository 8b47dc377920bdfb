//! Tests of the liveness, readiness and metrics that a node reports to monitoring, and of the events that change them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http_body_util::BodyExt;
use muster_client::{Access, channel_tcp, submit_run};
use muster_coordinator::{Clock, HostGauges, SystemClock};
use muster_core::leader::Usage;
use muster_proto::v1::{Lease, NoteKind, Outcome};
use muster_raft::Formation;
use parking_lot::{Condvar, Mutex};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::codegen::http::Request;
use tower::{Service, ServiceExt};

use crate::common::cluster::Cluster;
use crate::common::{self, FakeWorker, Host, MemConsensus, Watched, open, tasks, temporary};

/// Maximum time to wait for an expected event. A longer wait fails the test.
const PATIENCE: Duration = Duration::from_secs(60);

/// Sends these bytes to a node and returns its answer until the node closes the connection.
async fn say(address: &str, bytes: &[u8]) -> String {
    let mut stream = TcpStream::connect(address).await.expect("it listens");
    // The node may close the connection before it has received everything.
    let _ = stream.write_all(bytes).await;
    let mut answer = Vec::new();
    let read = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut answer)).await;
    let _ = read.expect("it answers or hangs up");
    String::from_utf8(answer).expect("text")
}

/// Returns the body of a page that must exist.
async fn get(address: &str, path: &str) -> String {
    let answer = say(address, format!("GET {path} HTTP/1.1\r\nhost: {address}\r\n\r\n").as_bytes()).await;
    let (head, body) = answer.split_once("\r\n\r\n").expect("a head and a body");
    assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{path}: {answer}");
    body.to_owned()
}

/// Returns the value of a series.
fn value(metrics: &str, series: &str) -> f64 {
    let line = metrics.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
    let line = line.unwrap_or_else(|| panic!("{series} is not in\n{metrics}"));
    line.parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread")]
async fn event_counters_agree_on_all_nodes() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let client = cluster.nodes[leader].client().await;
    let scrapes = async {
        for _ in 0..20 {
            for node in &cluster.nodes {
                assert!(value(&get(&node.address, "/metrics").await, "muster_term") >= 1.0);
            }
        }
    };
    let work = async {
        let mut run = open("run-1");
        run.options.as_mut().expect("has some").retries = 1;
        submit_run(&client, run, tasks(2)).await.expect("submits");
        let channel = channel_tcp(&cluster.nodes[leader].address, &Access::default()).expect("an address");
        let worker = FakeWorker::connect_over(channel, FakeWorker::hello("w\"1", 1, 2, 2)).await;
        let script = |lease: &Lease| match (lease.name.as_str(), lease.attempt) {
            ("task-1", 1) => Outcome::Failed,
            _ => Outcome::Passed,
        };
        let worker = worker.work(Box::new(script), 3).await;
        client.quarantine("w\"1", true, "smoke").await.expect("is quarantined");
        worker
    };
    let ((), _worker) = tokio::join!(scrapes, work);
    for (at, node) in cluster.nodes.iter().enumerate() {
        let quarantined = |state: &muster_core::State| state.circuit("w\"1").and_then(|one| one.quarantine()).is_some();
        node.until("the quarantine", quarantined).await;
        let metrics = get(&node.address, "/metrics").await;
        for (series, expected) in [
            ("muster_retries_total", 1.0),
            ("muster_leases_granted_total", 3.0),
            ("muster_results_total{result=\"passed\"}", 1.0),
            ("muster_results_total{result=\"flaky\"}", 1.0),
            ("muster_attempts_total{outcome=\"failed\"}", 1.0),
            ("muster_attempts_total{outcome=\"passed\"}", 2.0),
            ("muster_workers{state=\"quarantined\"}", 1.0),
            ("muster_worker_circuit{worker=\"w\\\"1\"}", 0.0),
            ("muster_runs", 0.0),
            ("muster_leader", f64::from(u8::from(at == leader))),
        ] {
            assert_eq!(value(&metrics, series), expected, "{series} on {}", node.name);
        }
        assert_eq!(value(&metrics, "muster_entries_total") > 0.0, at == leader, "only the leader proposes");
        // The node checks only from time to time whether it has become a member.
        let mut formation = node.raft.formation();
        formation.wait_for(|now| *now == Formation::Member).await.expect("the node lives");
        let ready = get(&node.address, "/readyz").await;
        let place = if at == leader { "leads in term" } else { "follows" };
        assert!(ready.starts_with("ok: ") && ready.contains(place), "{ready}");
    }
}

/// Returns the rows that the tables of the documentation must have, from the header lines of a scrape.
fn rows(metrics: &str) -> Vec<String> {
    let heads = |of: &'static str| metrics.lines().filter_map(move |line| line.strip_prefix(of)?.split_once(' '));
    let described = heads("# HELP ").zip(heads("# TYPE "));
    let row = |((name, help), (same, kind)): ((&str, &str), (&str, &str))| {
        assert_eq!(name, same, "each metric has both lines");
        format!("| `{name}` | {kind} | {} |", help.trim_end_matches('.'))
    };
    described.map(row).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn docs_list_exactly_the_metrics() {
    let cluster = Cluster::of(3).await;
    let metrics = get(&cluster.nodes[0].address, "/metrics").await;
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let (series, number) = line.rsplit_once(' ').expect("a series and its value");
        assert!(series.starts_with("muster_") && number.parse::<f64>().is_ok(), "{line}");
    }
    let mut rows = rows(&metrics);
    let written = include_str!("../../../../docs/monitoring.md").lines().filter(|line| line.starts_with("| `muster_"));
    let mut written: Vec<_> = written.map(str::to_owned).collect();
    rows.sort();
    written.sort();
    assert!(rows == written, "docs/monitoring.md should have these rows:\n{}", rows.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_or_bad_clients_are_cut_off() {
    let cluster = Cluster::of(3).await;
    let address = cluster.nodes[0].address.as_str();
    let slow = say(address, b"GET /metrics HTTP/1.1\r\nhost:");
    let others = async {
        for (said, answer) in [
            ("what is this?\r\n\r\n".to_owned(), "HTTP/1.1 400"),
            ("GET /nothing HTTP/1.1\r\nhost: localhost\r\n\r\n".to_owned(), "HTTP/1.1 404"),
            ("POST /livez HTTP/1.1\r\ncontent-length: 0\r\n\r\n".to_owned(), "HTTP/1.1 405"),
            ("GET /livez HTTP/1.0\r\n\r\n".to_owned(), "HTTP/1.0 200"),
        ] {
            let answered = say(address, said.as_bytes()).await;
            assert!(answered.starts_with(answer), "{said:?}: {answered}");
        }
        let wrong = say(address, b"GET /metric HTTP/1.1\r\n\r\n").await;
        assert!(wrong.contains("/metrics, /livez and /readyz"), "{wrong}");
        // The node may close the connection before the client reads the refusal.
        let long = say(address, format!("GET /livez HTTP/1.1\r\nx: {}\r\n\r\n", "x".repeat(40_000)).as_bytes()).await;
        assert!(!long.contains("200 OK"), "{long}");
        cluster.nodes[0].client().await.status().await.expect("gRPC is served beside them");
    };
    let (slow, ()) = tokio::join!(slow, others);
    assert_eq!(slow, "", "it is hung up on");
}

/// Clock that a test can advance at once.
struct Leaping(SystemClock, AtomicU64);

impl Clock for Leaping {
    fn monotonic(&self) -> Duration {
        self.0.monotonic() + Duration::from_secs(self.1.load(Ordering::SeqCst))
    }

    fn wall_ms(&self) -> u64 {
        self.0.wall_ms()
    }
}

/// Simulates a machine that does not answer when the main loop asks for its memory.
#[derive(Default)]
struct Hanging {
    hangs: Mutex<bool>,
    over: Condvar,
    asked: Notify,
}

impl Hanging {
    fn set(&self, hangs: bool) {
        *self.hangs.lock() = hangs;
        self.over.notify_all();
    }
}

impl HostGauges for Hanging {
    fn memory(&self) -> Option<Usage> {
        let mut hangs = self.hangs.lock();
        if *hangs {
            self.asked.notify_one();
            self.over.wait_while(&mut hangs, |hangs| *hangs);
        }
        None
    }

    fn disk(&self) -> Option<Usage> {
        None
    }
}

/// Returns the status and body of a page, over HTTP/2.
async fn get_over_http2(host: &Host, path: &str) -> (u16, String) {
    let mut channel = host.dialer().channel().await.expect("the host serves");
    let request = Request::get(path).body(Body::empty()).expect("a request");
    let answer = channel.ready().await.expect("connected").call(request).await.expect("is answered");
    let status = answer.status().as_u16();
    let body = answer.into_body().collect().await.expect("all of it").to_bytes();
    (status, String::from_utf8(body.to_vec()).expect("text"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_with_hung_loop_is_not_live() {
    let (clock, gauges) = (Arc::new(Leaping(SystemClock::new(), AtomicU64::new(0))), Arc::<Hanging>::default());
    let (its_clock, its_gauges) = (Arc::clone(&clock), Arc::clone(&gauges));
    let host = Host::with(MemConsensus::new(), Arc::default(), temporary(), |config| {
        config.clock = its_clock;
        config.gauges = its_gauges;
    });
    let host = host.await;
    assert_eq!(get_over_http2(&host, "/livez").await, (200, "ok: the main loop is running\n".into()));
    assert_eq!(get_over_http2(&host, "/readyz").await, (200, "ok: n1 leads in term 1\n".into()));
    gauges.set(true);
    gauges.asked.notified().await;
    clock.1.store(60, Ordering::SeqCst);
    for path in ["/livez", "/readyz"] {
        let (status, text) = get_over_http2(&host, path).await;
        assert!(status == 503 && text.starts_with("the main loop has been stuck for 6"), "{status} {text}");
    }
    gauges.set(false);
    let again = async { while get_over_http2(&host, "/livez").await.0 != 200 {} };
    tokio::time::timeout(PATIENCE, again).await.expect("it turns again");
}

#[tokio::test(start_paused = true)]
async fn leaderless_node_is_live_not_ready() {
    let host = Host::new().await;
    host.consensus.elect(2, false);
    common::everybody_waits().await;
    assert_eq!(get_over_http2(&host, "/readyz").await, (503, "this node knows no leader\n".into()));
    assert_eq!(get_over_http2(&host, "/livez").await.0, 200);
    let (status, metrics) = get_over_http2(&host, "/metrics").await;
    assert_eq!((status, value(&metrics, "muster_leader_known"), value(&metrics, "muster_load_level")), (200, 0.0, 3.0));
}

#[tokio::test(start_paused = true)]
async fn watchers_see_circuits_and_workers() {
    let host = Host::new().await;
    let client = host.client().await;
    let mut worker = host.worker("w", 1, 1).await;
    for run in 1..=5 {
        let run_id = format!("run-{run}");
        submit_run(&client, open(&run_id), tasks(1)).await.expect("submits");
        let watch = tokio::spawn({
            let (client, run_id) = (client.clone(), run_id.clone());
            async move { Watched::to_end(&client, &run_id, 0).await }
        });
        common::everybody_waits().await;
        for quarantined in [true, false] {
            client.quarantine("w", quarantined, "smoke").await.expect("is done");
            client.drain("w", quarantined).await.expect("is done");
        }
        worker = worker.work(Box::new(|_| Outcome::Failed), 1).await;
        let notes = watch.await.expect("no panic").notes;
        let told = |kind| notes.iter().filter(|note| note.kind() == kind).map(|note| note.text.as_str()).collect();
        let quarantine: Vec<_> = told(NoteKind::QuarantineChanged);
        assert_eq!(quarantine, ["worker w is quarantined: smoke", "worker w is released: it is trusted again"]);
        let drain: Vec<_> = told(NoteKind::DrainChanged);
        assert_eq!(
            drain,
            ["worker w is draining: it gets no new tasks", "worker w gets tasks again: it is no longer draining"]
        );
        let circuit: Vec<_> = told(NoteKind::TestCircuitMoved);
        let opened = ["the test has failed in 5 runs in a row: no retries for 30 s more"];
        assert_eq!(circuit, if run == 5 { &opened[..] } else { &[] });
    }
    let (_, metrics) = get_over_http2(&host, "/metrics").await;
    assert_eq!(value(&metrics, "muster_test_circuits"), 1.0);
    assert_eq!(value(&metrics, "muster_test_circuits_opened_total"), 1.0);
}
