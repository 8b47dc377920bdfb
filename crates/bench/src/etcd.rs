//! Runs etcd for comparison with muster: etcd nodes on this machine, under the same load.
//!
//! The few required messages are defined here. Field numbers are those of etcd's `rpc.proto`.

use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tonic::codegen::http::Uri;

use crate::load::{self, Outcome, Pace};
use crate::requests::{self, Requester};
use crate::wire::Wire;

/// Maximum time for etcd to elect a leader.
const READY_MAX: Duration = Duration::from_secs(60);
/// Number of keys that are written and read.
const KEYS: u64 = 100_000;

/// Type of request to etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum What {
    /// Put one value.
    Put,
    /// Put several values in one transaction.
    Transaction {
        /// Number of puts.
        puts: u32,
    },
    /// Read one value, linearizably.
    Read,
}

impl What {
    /// Returns the number of values in one request.
    pub(crate) fn puts(self) -> f64 {
        match self {
            Self::Put | Self::Read => 1.0,
            Self::Transaction { puts } => f64::from(puts),
        }
    }

    fn path(self) -> &'static str {
        match self {
            Self::Put => "/etcdserverpb.KV/Put",
            Self::Transaction { .. } => "/etcdserverpb.KV/Txn",
            Self::Read => "/etcdserverpb.KV/Range",
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Range {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Operation {
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Transaction {
    #[prost(message, repeated, tag = "2")]
    success: Vec<Operation>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Answer {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusAnswer {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// Nodes of etcd. Their processes end when this value is dropped.
pub(crate) struct Etcd {
    clients: Vec<String>,
    running: Vec<Child>,
}

impl Etcd {
    /// Starts `count` nodes with default settings and empty data in `dir`.
    pub(crate) async fn start(program: &Path, dir: &Path, count: usize) -> anyhow::Result<Self> {
        let listeners: Vec<TcpListener> = (0..2 * count)
            .map(|_| TcpListener::bind("127.0.0.1:0"))
            .collect::<Result<_, _>>()
            .context("no free port")?;
        let urls: Vec<String> = listeners
            .iter()
            .map(|listener| Ok(format!("http://{}", listener.local_addr()?)))
            .collect::<std::io::Result<_>>()?;
        drop(listeners);
        std::fs::create_dir_all(dir)?;
        let (clients, peers) = urls.split_at(count);
        let cluster: Vec<String> = peers.iter().enumerate().map(|(node, url)| format!("n{node}={url}")).collect();
        let mut etcd = Self { clients: clients.to_vec(), running: Vec::new() };
        for node in 0..count {
            let log = std::fs::File::create(dir.join(format!("etcd-{node}.log")))?;
            let mut command = Command::new(program);
            command.args(["--name", &format!("n{node}"), "--log-level", "error", "--initial-cluster-state", "new"]);
            command.args(["--listen-client-urls", &clients[node], "--advertise-client-urls", &clients[node]]);
            command.args(["--listen-peer-urls", &peers[node], "--initial-advertise-peer-urls", &peers[node]]);
            command.args(["--initial-cluster", &cluster.join(",")]).arg("--data-dir").arg(dir.join(format!("n{node}")));
            command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
            let child = command.spawn().with_context(|| format!("cannot start {}", program.display()))?;
            etcd.running.push(child);
        }
        Ok(etcd)
    }

    /// Returns the address of the leader.
    async fn leader(&self) -> anyhow::Result<&str> {
        let until = Instant::now() + READY_MAX;
        loop {
            for url in &self.clients {
                let address = url.trim_start_matches("http://");
                let Ok(wire) = Wire::connect(address).await else { continue };
                let method = wire.method("/etcdserverpb.Maintenance/Status")?;
                if let Ok(Ok(StatusAnswer { header: Some(header), leader })) =
                    wire.call(&method, &StatusRequest {}).await
                    && header.member == leader
                {
                    return Ok(address);
                }
            }
            ensure!(Instant::now() < until, "etcd elects no leader within {} s", READY_MAX.as_secs());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Applies the same load as [`load::run`].
    pub(crate) async fn run(&self, what: What, in_flight: usize, pace: Pace) -> anyhow::Result<Outcome> {
        let leader = self.leader().await?.to_owned();
        load::on_threads(in_flight, move |in_flight| part(leader.clone(), what, in_flight, pace)).await
    }
}

async fn part(leader: String, what: What, in_flight: usize, pace: Pace) -> anyhow::Result<Outcome> {
    let mut wires = Vec::new();
    for _ in 0..load::connections(in_flight) {
        wires.push(Wire::connect(&leader).await?);
    }
    let method = wires[0].method(what.path())?;
    let requesters = (0..in_flight).map(|number| {
        let (wire, method) = (wires[number % wires.len()].clone(), method.clone());
        Caller { wire, method, what, number: rand::random() }
    });
    load::drive(requesters.collect(), pace).await
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for child in &mut self.running {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

struct Caller {
    wire: Wire,
    method: Uri,
    what: What,
    number: u64,
}

impl Caller {
    fn key(&mut self) -> Vec<u8> {
        self.number = self.number.wrapping_add(1);
        format!("/bench/{:08}", self.number % KEYS).into_bytes()
    }

    fn put(&mut self) -> Put {
        Put { key: self.key(), value: vec![b'x'; requests::TASK_BYTES] }
    }
}

impl Requester for Caller {
    async fn request(&mut self) -> anyhow::Result<bool> {
        let answer: Result<Answer, String> = match self.what {
            What::Put => {
                let put = self.put();
                self.wire.call(&self.method, &put).await?
            }
            What::Transaction { puts } => {
                let success = (0..puts).map(|_| Operation { put: Some(self.put()) }).collect();
                self.wire.call(&self.method, &Transaction { success }).await?
            }
            What::Read => {
                let key = self.key();
                self.wire.call(&self.method, &Range { key }).await?
            }
        };
        Ok(answer.inspect_err(|status| tracing::debug!(%status, "a request of the load failed")).is_ok())
    }
}
