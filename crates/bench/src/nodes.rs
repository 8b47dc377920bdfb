//! Coordinators that run as separate processes during a measurement.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use muster_client::{Access, Client};
use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{ClusterChange, NodesReply};
use rustix::process::{Pid, Signal, kill_process};

use crate::relay::Relay;

/// Maximum time for a cluster to elect a leader, and for a node to catch up.
const READY_MAX: Duration = Duration::from_secs(60);

/// A cluster of coordinator processes. Dropping this value ends them.
pub(crate) struct Nodes {
    dir: PathBuf,
    addresses: Vec<String>,
    /// Relays that delay the traffic between the nodes. Empty if the nodes connect directly.
    relays: Vec<Relay>,
    more: Vec<String>,
    running: Vec<Option<Child>>,
}

impl Nodes {
    /// Starts `count` coordinators with empty data in `dir`, and waits until there is a leader.
    pub(crate) async fn start(dir: &Path, count: usize) -> anyhow::Result<Self> {
        Self::start_with(dir, count, &[]).await
    }

    /// Same as [`Nodes::start`], with extra arguments for each coordinator.
    pub(crate) async fn start_with(dir: &Path, count: usize, more: &[&str]) -> anyhow::Result<Self> {
        Self::start_apart(dir, count, more, Duration::ZERO).await
    }

    /// Same as [`Nodes::start_with`], but delays all traffic between nodes by `delay` in each direction.
    pub(crate) async fn start_apart(dir: &Path, count: usize, more: &[&str], delay: Duration) -> anyhow::Result<Self> {
        // All listeners stay open until every free port is known, so that no port is found twice.
        let listeners: Vec<TcpListener> =
            (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<_, _>>().context("no free port")?;
        let addresses = listeners.iter().map(|listener| Ok(listener.local_addr()?.to_string()));
        let addresses: Vec<String> = addresses.collect::<std::io::Result<_>>().context("no free port")?;
        drop(listeners);
        std::fs::create_dir_all(dir).with_context(|| format!("cannot make {}", dir.display()))?;
        let more = more.iter().map(|&argument| argument.to_owned()).collect();
        let mut relays = Vec::new();
        for address in addresses.iter().filter(|_| !delay.is_zero()) {
            relays.push(Relay::start(address.clone(), delay).await.context("no free port")?);
        }
        let running = (0..count).map(|_| None).collect();
        let mut nodes = Self { dir: dir.to_owned(), running, addresses, relays, more };
        for node in 0..count {
            nodes.run(node)?;
        }
        nodes.leader().await?;
        Ok(nodes)
    }

    /// Returns the addresses on which the nodes listen.
    pub(crate) fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Starts a node with its existing data.
    pub(crate) fn run(&mut self, node: usize) -> anyhow::Result<()> {
        let name = format!("node-{}", node + 1);
        let log = std::fs::File::create(self.dir.join(format!("{name}.log")))?;
        let mut command = Command::new(std::env::current_exe().context("where is this program?")?);
        command.args(["coordinator", "--node-id", &name, "--listen", &self.addresses[node]]);
        command.arg("--data-dir").arg(self.dir.join(&name)).args(&self.more);
        if self.addresses.len() > 1 {
            let reached = |at: usize| self.relays.get(at).map_or(&self.addresses[at], |relay| &relay.address).as_str();
            let others: Vec<&str> = (0..self.addresses.len()).filter(|other| *other != node).map(reached).collect();
            command.args(["--advertise", reached(node), "--site", &format!("site-{}", node + 1)]);
            command.args(["--enable-redundancy", "--peers", &others.join(",")]);
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.running[node] = Some(command.spawn().context("cannot start a coordinator")?);
        Ok(())
    }

    /// Kills a node immediately.
    pub(crate) fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        if let Some(mut child) = self.running[node].take() {
            child.kill().context("cannot kill a coordinator")?;
            child.wait().context("cannot wait for a coordinator")?;
        }
        Ok(())
    }

    /// Stops a node without closing its connections, as a machine does that hangs or loses power.
    pub(crate) fn freeze(&self, node: usize) -> anyhow::Result<()> {
        let child = self.running[node].as_ref().context("the node does not run")?;
        Ok(kill_process(Pid::from_child(child), Signal::STOP)?)
    }

    /// Kills a node and deletes its data.
    pub(crate) fn wipe(&mut self, node: usize) -> anyhow::Result<()> {
        self.kill(node)?;
        Ok(std::fs::remove_dir_all(self.dir.join(format!("node-{}", node + 1)))?)
    }

    /// Connects to a node, as soon as it listens.
    pub(crate) async fn client(&self, node: usize) -> anyhow::Result<Client> {
        let until = Instant::now() + READY_MAX;
        while let Err(error) = self.ask(node).await {
            ensure!(Instant::now() < until, "node-{} does not answer: {error}", node + 1);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(Client::connect_tcp(&self.addresses[node], &Access::default()).await?)
    }

    /// Asks the leader for a change of the cluster.
    pub(crate) async fn change(&self, leader: usize, kind: Kind) -> anyhow::Result<()> {
        self.client(leader).await?.change_cluster(ClusterChange { kind: Some(kind) }).await?;
        Ok(())
    }

    /// Returns the index of the leader, once every other running node knows the leader.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        let until = Instant::now() + READY_MAX;
        loop {
            let mut leaders = Vec::new();
            for node in self.alive() {
                leaders.push(self.ask(node).await.ok().map(|reply| reply.leader).filter(|leader| !leader.is_empty()));
            }
            if let Some(Some(name)) = leaders.first()
                && leaders.iter().all(|leader| leader.as_ref() == Some(name))
                && let Some(number) = name.strip_prefix("node-").and_then(|number| number.parse::<usize>().ok())
            {
                return Ok(number - 1);
            }
            ensure!(Instant::now() < until, "no leader within {} s; see {}", READY_MAX.as_secs(), self.dir.display());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Waits until a node has applied the same log entries as the other nodes.
    pub(crate) async fn caught_up(&self, node: usize) -> anyhow::Result<()> {
        let leader = self.leader().await?;
        let target = self.ask(leader).await?.last_log_index;
        let until = Instant::now() + READY_MAX;
        while self.ask(node).await.map_or(0, |reply| reply.applied_index) < target {
            if Instant::now() > until {
                bail!("node-{} did not catch up within {} s", node + 1, READY_MAX.as_secs());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    /// Returns the current term of the leader.
    pub(crate) async fn term(&self) -> anyhow::Result<u64> {
        Ok(self.ask(self.leader().await?).await?.term)
    }

    async fn ask(&self, node: usize) -> anyhow::Result<NodesReply> {
        Ok(Client::connect_tcp(&self.addresses[node], &Access::default()).await?.nodes().await?)
    }

    fn alive(&self) -> impl Iterator<Item = usize> {
        (0..self.running.len()).filter(|node| self.running[*node].is_some())
    }

    /// Returns the processor time that a node has used so far, in microseconds.
    pub(crate) fn cpu_us(&self, node: usize) -> anyhow::Result<f64> {
        let Some(child) = &self.running[node] else { return Ok(0.0) };
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id()))?;
        let fields: Vec<&str> = stat.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace().collect();
        let ticks: u64 = [11, 12].iter().filter_map(|at| fields.get(*at)?.parse::<u64>().ok()).sum();
        let per_second = rustix::param::clock_ticks_per_second();
        Ok(ticks as f64 / per_second as f64 * 1e6)
    }

    /// Returns the resident memory of a node, in MiB.
    pub(crate) fn memory_mib(&self, node: usize) -> anyhow::Result<f64> {
        let Some(child) = &self.running[node] else { return Ok(0.0) };
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
        Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1024.0)
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for child in self.running.iter_mut().flatten() {
            // The process may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
