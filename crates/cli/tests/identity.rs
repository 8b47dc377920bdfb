//! A cluster that authenticates its callers: real coordinators, a real worker and clients over TLS, and every kind of
//! caller that is refused.

mod audit;
mod secrets;
mod workers;

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use crate::support::{Done, Running, Sandbox, until};
use muster_identity::{Tls, TlsFiles};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// An authority with certificates for three nodes, a worker and a client, and a file of tokens.
fn sandbox() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.run("certs init --dir certs").exits(0).says("valid until");
    for (name, role) in [("n1", "node"), ("n2", "node"), ("n3", "node"), ("w1", "worker"), ("c1", "client")] {
        let host = if role == "node" { " --host 127.0.0.1" } else { "" };
        sandbox.run(&format!("certs issue {name} --role {role} --dir certs{host}")).exits(0).says("--tls-key");
    }
    token(&sandbox, "boss", "admin");
    sandbox
}

/// Creates a token and writes it to its own file.
fn token(sandbox: &Sandbox, name: &str, role: &str) {
    let made = sandbox.run(&format!("token --tokens tokens.json create --role {role} --name {name}")).exits(0);
    let path = sandbox.write(&format!("{name}.token"), made.stdout.trim());
    std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o600)).expect("our own file");
}

fn tls(name: &str) -> String {
    format!("--tls-ca certs/ca.pem --tls-cert certs/{name}.pem --tls-key certs/{name}.key")
}

/// Returns addresses that were free a moment ago.
fn addresses() -> [String; 3] {
    let held = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    held.map(|listener| listener.local_addr().expect("bound").to_string())
}

/// Long timeouts, so that a busy test machine does not make a coordinator count as lost.
const PATIENT: &str = "--heartbeat-interval 100 --election-timeout-min 500 --election-timeout-max 1000";

struct Cluster {
    addresses: [String; 3],
    nodes: Vec<Running>,
}

impl Cluster {
    fn start(sandbox: &Sandbox) -> Self {
        Self::start_with(sandbox, "")
    }

    fn start_with(sandbox: &Sandbox, options: &str) -> Self {
        let addresses = addresses();
        let start = |at: usize| {
            let name = format!("n{}", at + 1);
            let peers: Vec<_> =
                addresses.iter().enumerate().filter(|(n, _)| *n != at).map(|(_, a)| a.as_str()).collect();
            let line = format!(
                "coordinator --enable-redundancy --node-id {name} --listen {} --peers {} --data-dir {name} --tokens tokens.json \
                 {PATIENT} {} {options}",
                addresses[at],
                peers.join(","),
                tls(&name)
            );
            let mut command = sandbox.muster(line.split_whitespace());
            command.env("MUSTER_LOG", "warn");
            sandbox.start_command(&name, command)
        };
        let nodes: Vec<_> = (0..3).map(start).collect();
        for node in &nodes {
            node.until_stdout(|said| said.contains("leads in term"));
        }
        Self { addresses, nodes }
    }

    fn all(&self) -> String {
        self.addresses.iter().map(|address| format!("https://{address}")).collect::<Vec<_>>().join(",")
    }

    /// Runs a command with this certificate or token against one address.
    fn ask(&self, sandbox: &Sandbox, at: usize, command: &str, shown: &str) -> Done {
        sandbox.run(&format!("{command} --cluster https://{} {shown}", self.addresses[at]))
    }
}

fn by_token(name: &str) -> String {
    format!("--tls-ca certs/ca.pem --token-file {name}.token")
}

#[test]
fn commands_run_over_tls_with_token() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    let line = format!("worker --coordinator {} --name w1 --slots 2 --data-dir w1 {}", cluster.all(), tls("w1"));
    let _worker = sandbox.start("w1", &line);
    token(&sandbox, "ci", "submit");
    token(&sandbox, "eye", "read");
    sandbox.write("jobs.txt", "echo one >> ran\necho two >> ran\necho three >> ran\n");
    let run = format!("run --cmds jobs.txt --shell --cluster {} {}", cluster.all(), by_token("ci"));
    sandbox.run(&run).exits(0).says("3 passed");
    let mut ran = sandbox.lines("ran");
    ran.sort();
    assert_eq!(ran, ["one", "three", "two"]);
    // A token with the role of a worker works as well as a certificate, through any node.
    token(&sandbox, "robot", "worker");
    let line =
        format!("worker --coordinator {} --name w9 --slots 1 --data-dir w9 {}", cluster.all(), by_token("robot"));
    let robot = sandbox.start("w9", &line);
    let joined =
        || sandbox.run(&format!("workers --cluster {} {}", cluster.all(), by_token("eye"))).stdout.contains("w9");
    until(joined, || robot.stderr());
    sandbox.write("w9.txt", "echo nine >> ran\n");
    let run = format!("run --cmds w9.txt --shell --cluster {} {}", cluster.all(), by_token("ci"));
    sandbox.run(&run).exits(0).says("1 passed");
    sandbox.write("fails.txt", "exit 1\n");
    let run = run.replace("w9.txt", "fails.txt");
    sandbox.run(&run).exits(1).says("--tls-ca certs/ca.pem --token-file ci.token");
    let line = format!("worker --coordinator {} --name w8 --data-dir w8 {}", cluster.all(), by_token("ci"));
    sandbox.run(&line).exits(6).says("needs the role worker").says("has the role submit");
    // Each node forwards what it must, and the leader knows who the caller is.
    for at in 0..3 {
        cluster.ask(&sandbox, at, "runs", &by_token("eye")).exits(0);
        cluster.ask(&sandbox, at, "workers", &tls("c1")).exits(0).says("w1");
        cluster.ask(&sandbox, at, "admin snapshot", &by_token("ci")).exits(6).says("needs the role admin");
        cluster.ask(&sandbox, at, "admin snapshot", &tls("c1")).exits(6).says("needs the role admin");
        cluster.ask(&sandbox, at, "admin snapshot", &tls("n1")).exits(6).says("has no role");
        cluster.ask(&sandbox, at, "admin snapshot", &by_token("boss")).exits(0);
        cluster.ask(&sandbox, at, "runs", &tls("n1")).exits(6).says("has no role");
        cluster.ask(&sandbox, at, "runs", &tls("w1")).exits(6).says("needs the role read");
        cluster.ask(&sandbox, at, "runs", "--tls-ca certs/ca.pem").exits(6).says("--token-file");
    }
    cluster.ask(&sandbox, 0, "run --cmds jobs.txt --shell", &by_token("eye")).exits(6).says("needs the role submit");
    token(&sandbox, "ada", "submit");
    sandbox.write("held.txt", "while ! test -e open; do sleep 0.01; done\n");
    for (run, by) in [("night", "ci"), ("day", "boss")] {
        let line = format!("run --cmds held.txt --shell --run-id {run} --cluster {} {}", cluster.all(), by_token("ci"));
        let held = sandbox.start(run, &line);
        until(|| cluster.ask(&sandbox, 0, "runs", &by_token("eye")).stdout.contains(run), || held.stderr());
        let cancel = format!("cancel {run}");
        for at in 0..3 {
            for other in [by_token("ada"), tls("c1")] {
                cluster.ask(&sandbox, at, &cancel, &other).exits(2).says("there are no runs in http");
                cluster.ask(&sandbox, at, "runs", &other).exits(0).does_not_say(run);
                cluster.ask(&sandbox, at, &format!("tasks {run}"), &other).exits(2).says("there are no runs in http");
            }
        }
        cluster.ask(&sandbox, 0, &cancel, &by_token(by)).exits(0);
        held.wait().exits(130);
    }
    // A token can be revoked without a restart of any node.
    sandbox.run("token --tokens tokens.json revoke eye").exits(0);
    for at in 0..3 {
        cluster.ask(&sandbox, at, "runs", &by_token("eye")).exits(6).says("revoked");
    }
}

/// Runs a command in a project directory. The certificates and tokens are outside of it.
fn in_project(sandbox: &Sandbox, line: &str) -> Done {
    let mut command = sandbox.muster(line.split(' '));
    command.current_dir(sandbox.path("project"));
    sandbox.start_command("run", command).wait()
}

#[test]
fn project_files_need_a_suitable_role() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    for (name, role) in [("ci", "submit"), ("eye", "read"), ("robot", "worker")] {
        token(&sandbox, name, role);
    }
    sandbox.write("project/muster.toml", "");
    let ran = sandbox.path("ran");
    let jobs = sandbox.write("jobs.txt", format!("cat data.txt >> {}\n", ran.display()));
    let at = |name: &str| sandbox.path(name).display().to_string();
    let run = |name: &str| {
        let (cluster, jobs) = (cluster.all(), jobs.display());
        let access = format!("--tls-ca {} --token-file {}", at("certs/ca.pem"), at(&format!("{name}.token")));
        in_project(&sandbox, &format!("run --shell --cmds {jobs} --workspace snapshot --cluster {cluster} {access}"))
    };
    for (word, name, access) in [("first", "w1", tls("w1")), ("second", "w9", by_token("robot"))] {
        sandbox.write("project/data.txt", format!("{word}\n"));
        let line = format!("worker --coordinator {} --name {name} --slots 1 --data-dir {name} {access}", cluster.all());
        let _worker = sandbox.start(name, &line);
        run("ci").exits(0).says("uploaded").says("1 passed");
    }
    assert_eq!(sandbox.lines("ran"), ["first", "second"]);
    sandbox.write("project/data.txt", "third\n");
    run("eye").exits(6).says("needs the role submit");
}

#[test]
fn bytes_of_strangers_change_nothing() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    // Identity, role, term and state checksum of each node.
    let states = || -> Vec<_> {
        let done = cluster.ask(&sandbox, 0, "nodes --checksum --output json", &by_token("boss")).exits(0);
        let rows = done.stdout.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).expect("an object"));
        let keys = ["id", "role", "term", "checksum_applied", "checksum"];
        rows.map(|row| keys.map(|key| row.get(key).unwrap_or_else(|| panic!("no {key}: {row}")).clone())).collect()
    };
    let mut before = Vec::new();
    let settled = || {
        before = states();
        // The nodes also agree while the leader's first entry is still being written.
        before.len() == 3 && before.iter().all(|state| state[3] != 0 && state[2..] == before[0][2..])
    };
    until(settled, || "the nodes do not come to rest".to_owned());
    let connect = || TcpStream::connect(&cluster.addresses[0]).expect("it listens");
    // A peer's greeting without TLS, random bytes, and a connection that sends nothing.
    let silent = connect();
    for bytes in [b"MUSTPEER".as_slice(), &[0x16; 70_000], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"] {
        let mut stream = connect();
        // The coordinator may close the connection before everything is written.
        let _ = stream.write_all(bytes);
        let mut answer = Vec::new();
        let _ = stream.read_to_end(&mut answer);
        assert!(answer.len() < 64, "an alert at most: {answer:?}");
    }
    cluster.ask(&sandbox, 0, "nodes", &by_token("boss")).exits(0).says("answers").does_not_say("does not answer");
    drop(silent);
    // A worker sends a peer's greeting inside TLS. It is dropped before the peer protocol sees it.
    greet_as_a_peer(&sandbox, &cluster.addresses[0], "w1");
    let node = &cluster.nodes[0];
    until(|| node.stderr().contains("without a node certificate"), || format!("{}{}", node.stdout(), node.stderr()));
    assert_eq!(states(), before);
}

fn greet_as_a_peer(sandbox: &Sandbox, address: &str, name: &str) {
    let file = |name: String| sandbox.path("certs").join(name);
    let own = (file(format!("{name}.pem")), file(format!("{name}.key")));
    let tls = Tls::load(TlsFiles { ca: file("ca.pem".into()), own: Some(own) }).expect("was issued");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let mut stream = tls.connect(address).await.expect("its certificate is good");
        stream.write_all(b"MUSTPEER").await.expect("it reads");
        stream.flush().await.expect("it reads");
        let mut answer = Vec::new();
        // The coordinator may close the connection without a TLS close message.
        let _ = stream.read_to_end(&mut answer).await;
        assert!(answer.is_empty(), "{answer:?}");
    });
}

#[test]
fn unprotected_coordinator_is_refused() {
    let sandbox = sandbox();
    let refused = sandbox.run("coordinator --node-id n1 --listen 0.0.0.0:0 --data-dir n1").exits(2);
    for text in ["muster certs init", "muster certs issue n1 --role node", "--tls-key", "--insecure"] {
        assert!(refused.stderr.contains(text), "{text}: {}", refused.stderr);
    }
    let wrong = format!("coordinator --node-id n1 --listen 127.0.0.1:0 --data-dir n1 {}", tls("w1"));
    sandbox.run(&wrong).exits(2).says("a node certificate");
    let wrong = format!("worker --coordinator 127.0.0.1:1 --data-dir w {}", tls("c1"));
    sandbox.run(&wrong).exits(2).says("a worker certificate");
    let wrong = format!("coordinator --node-id n2 --listen 127.0.0.1:0 --data-dir n2 {}", tls("n1"));
    sandbox
        .run(&wrong)
        .exits(2)
        .says("--node-id n2: the certificate is for node/n1")
        .says("muster certs issue n2 --role node");
    let wrong = format!("worker --coordinator 127.0.0.1:1 --name w2 --data-dir w {}", tls("w1"));
    sandbox
        .run(&wrong)
        .exits(2)
        .says("--name w2: the certificate is for worker/w1")
        .says("muster certs issue w2 --role worker");
    let wrong = "worker --coordinator 127.0.0.1:1 --data-dir w --tls-ca certs/ca.pem";
    sandbox.run(wrong).exits(2).says("muster token --tokens FILE create --role worker");
    sandbox.run("runs --cluster 127.0.0.1:1 --token-file boss.token").exits(2).says("over TLS only");
    sandbox.run("runs --cluster https://127.0.0.1:1").exits(2).says("--tls-ca");
    sandbox.run("certs init --dir certs").exits(2).says("not overwritten");
    sandbox.run("certs issue n1 --role node --host 127.0.0.1 --dir certs").exits(2).says("not overwritten");
}

/// Returns the whole answer to a request for a page.
fn page(sandbox: &Sandbox, address: &str, path: &str, token: &str) -> String {
    let token = sandbox.read(format!("{token}.token"));
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n");
    let tls = Tls::load(TlsFiles { ca: sandbox.path("certs/ca.pem"), own: None }).expect("an authority");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let (mut stream, _) = tls.connect_node(address).await.expect("it listens");
        stream.write_all(request.as_bytes()).await.expect("it reads");
        let mut answer = Vec::new();
        // The coordinator may close the connection without a TLS close message.
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).expect("text")
    })
}

#[test]
fn coordinator_reloads_certificates() {
    let sandbox = sandbox();
    let [address, ..] = addresses();
    let line = format!("coordinator --node-id n1 --listen {address} --data-dir n1 --tokens tokens.json {}", tls("n1"));
    let node = sandbox.start("n1", &line);
    node.until_stdout(|said| said.contains("leads in term"));
    let ask =
        |ca: &str| sandbox.run(&format!("runs --cluster https://{address} --tls-ca {ca} --token-file boss.token")).code;
    sandbox.run("certs init --dir new").exits(0);
    sandbox.run("certs issue n1 --role node --dir new --host 127.0.0.1 --days 9").exits(0);
    assert_eq!((ask("certs/ca.pem"), ask("new/ca.pem")), (Some(0), Some(6)));
    std::fs::copy(sandbox.path("certs/ca.pem"), sandbox.path("old.pem")).expect("our own files");
    for name in ["ca.pem", "n1.pem", "n1.key"] {
        std::fs::copy(sandbox.path("new").join(name), sandbox.path("next")).expect("our own files");
        std::fs::rename(sandbox.path("next"), sandbox.path("certs").join(name)).expect("our own files");
    }
    assert_eq!((ask("new/ca.pem"), ask("old.pem")), (Some(0), Some(6)));
    until(|| node.stderr().contains("certificates have changed"), || node.stderr());
    let status = format!("status --cluster https://{address} {}", by_token("boss"));
    sandbox.run(&status).exits(0).says("the certificate of n1 expires in");
    let left_s = page(&sandbox, &address, "/metrics", "boss");
    let left_s = left_s.lines().find_map(|line| line.strip_prefix("muster_certificate_left_seconds "));
    assert!(matches!(left_s.and_then(|text| text.parse::<u64>().ok()).map(|left_s| left_s / 86_400), Some(8 | 9)));
}

#[test]
fn removed_node_loses_its_access() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    cluster.ask(&sandbox, 0, "admin remove-node n3", &by_token("boss")).exits(0);
    let removed_first = format!("https://{},{}", cluster.addresses[2], cluster.all());
    sandbox.run(&format!("workers --cluster {removed_first} {}", by_token("boss"))).exits(0);
    let refusal = || cluster.ask(&sandbox, 0, "runs", &tls("n3")).stderr;
    until(|| refusal().contains("node n3 is not a member"), refusal);
}

#[test]
fn revoked_token_ends_its_worker() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    token(&sandbox, "robot", "worker");
    let worker =
        sandbox.start("w", &format!("worker --cluster {} --name w9 --data-dir w {}", cluster.all(), by_token("robot")));
    let is_connected = || {
        let rows = sandbox.json(&format!("workers --output json --cluster {} {}", cluster.all(), by_token("boss")));
        rows.iter().any(|row| row["name"] == "w9" && row["away"] != true)
    };
    until(is_connected, || worker.stderr());
    sandbox.run("token --tokens tokens.json revoke robot").exits(0);
    until(|| !is_connected(), || worker.stderr());
}

#[tokio::test]
async fn anonymous_connection_is_closed() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    let tls = Tls::load(TlsFiles { ca: sandbox.path("certs/ca.pem"), own: None }).expect("an authority");
    let (mut stream, _) = tls.connect_node(&cluster.addresses[0]).await.expect("it listens");
    stream.write_all(b"PRI * HT").await.expect("it is open");
    let ended = tokio::time::timeout(std::time::Duration::from_secs(60), stream.read_to_end(&mut Vec::new())).await;
    assert!(ended.is_ok(), "the coordinator still waits for the rest of the greeting");
}
