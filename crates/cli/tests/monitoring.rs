//! Tests of monitoring with real coordinators: access over TLS, and events when users change workers.

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};
use muster_identity::{Tls, TlsFiles};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// Sends one HTTP/1.1 request, with a token if there is one. Returns the whole answer.
async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin, path: &str, token: Option<&str>) -> String {
    let token = token.map_or_else(String::new, |token| format!("authorization: Bearer {token}\r\n"));
    let request = format!("GET {path} HTTP/1.1\r\nhost: muster\r\n{token}\r\n");
    stream.write_all(request.as_bytes()).await.expect("it reads");
    stream.flush().await.expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.expect("it answers and hangs up");
    answer
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

#[test]
fn metrics_but_not_health_need_access() {
    let sandbox = Sandbox::new();
    sandbox.run("certs init --dir certs").exits(0);
    sandbox.run("certs issue n1 --role node --dir certs --host 127.0.0.1").exits(0);
    sandbox.run("certs issue c1 --role client --dir certs").exits(0);
    let token = |name: &str, role: &str| {
        let made = sandbox.run(&format!("token --tokens tokens.json create --role {role} --name {name}")).exits(0);
        made.stdout.trim().to_owned()
    };
    let (eye, robot) = (token("eye", "read"), token("robot", "worker"));
    let tls = "--tls-ca certs/ca.pem --tls-cert certs/n1.pem --tls-key certs/n1.key --tokens tokens.json";
    let node = sandbox.start("n1", &format!("coordinator --node-id n1 --listen 127.0.0.1:0 --data-dir n1 {tls}"));
    node.until_stdout(|said| said.contains("this node leads"));
    let said = node.stdout();
    let address = said.split_once("listens on ").and_then(|(_, rest)| rest.split_once(' ')).expect("an address").0;
    let file = |name: &str| sandbox.path("certs").join(name);
    let ask = |own: Option<&str>, path: &str, token: Option<&str>| {
        let own = own.map(|name| (file(&format!("{name}.pem")), file(&format!("{name}.key"))));
        let tls = Tls::load(TlsFiles { ca: file("ca.pem"), own }).expect("was issued");
        block_on(async { ask(tls.connect(address).await.expect("it speaks TLS"), path, token).await })
    };
    for (own, token, answer) in [
        (None, None, "HTTP/1.1 401"),
        (None, Some("made up"), "HTTP/1.1 401"),
        (None, Some(robot.as_str()), "HTTP/1.1 403"),
        (None, Some(eye.as_str()), "HTTP/1.1 200"),
        (Some("c1"), None, "HTTP/1.1 200"),
    ] {
        let answered = ask(own, "/metrics", token);
        assert!(answered.starts_with(answer), "{own:?} {token:?}: {answered}");
        assert_eq!(answered.contains("muster_build_info{"), answer.ends_with("200"), "{answered}");
    }
    for path in ["/livez", "/readyz"] {
        let answered = ask(None, path, None);
        assert!(answered.starts_with("HTTP/1.1 200"), "{path}: {answered}");
    }
}

#[test]
fn worker_changes_appear_in_metrics() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _workers = ["w1", "w2"].map(|name| nodes.worker(&sandbox, name, "--slots 1"));
    sandbox.fifo("gate");
    sandbox.write("jobs.txt", "cat gate\n");
    let run = sandbox.start("run", &nodes.line("run --cmds jobs.txt --events events.jsonl"));
    until(|| sandbox.read("events.jsonl").contains("run_opened"), || run.stderr());
    let metrics = || {
        let stream = async { tokio::net::TcpStream::connect(nodes.address(0)).await.expect("it listens") };
        block_on(async { ask(stream.await, "/metrics", None).await })
    };
    for (command, state) in [("quarantine", "quarantined"), ("release", ""), ("drain", "draining"), ("undrain", "")] {
        sandbox.run(&nodes.line(&format!("{command} w2"))).exits(0);
        let metrics = metrics();
        for one in ["quarantined", "draining"] {
            let line = format!("muster_workers{{state=\"{one}\"}} {}\n", u8::from(one == state));
            assert!(metrics.contains(&line), "after {command}: {line}{metrics}");
        }
    }
    sandbox.release("gate");
    run.wait().exits(0);
    let events = sandbox.read("events.jsonl");
    for (kind, text) in [
        ("quarantine_changed", "worker w2 is quarantined"),
        ("quarantine_changed", "worker w2 is released"),
        ("drain_changed", "worker w2 is draining"),
        ("drain_changed", "worker w2 gets tasks again"),
    ] {
        let told = events.lines().filter(|line| line.contains(kind) && line.contains(text)).count();
        assert_eq!(told, 1, "{kind} {text}: {events}");
    }
}
