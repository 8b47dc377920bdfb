//! `muster coordinator`: runs one node of a cluster, or the only one.

mod exposure;
mod reload;
pub(super) mod settings;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use muster_client::{Access, channel_tcp};
use muster_coordinator::listen::{Callers, DialTcp, DialTls, accept};
use muster_coordinator::{Audit, Channels, Config, Coordinator, Guard, ProcessGauges};
use muster_identity::{SecretsKey, Tls};
use muster_raft::{DamagedFiles, Formation, Leadership, PeerAddress, RaftHandle, RaftOptions, RealDisk};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tonic::transport::Channel;

use settings::Settings;

use super::Context;
use crate::args::cluster::CoordinatorArgs;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::ProjectDir;
use crate::host::access;
use crate::host::cluster::address;
use crate::host::consensus::Consensus;
use crate::host::hosting::LocalWorkers;
use crate::host::own_dir::{self, Kind};
use crate::host::serving;
use crate::limits::HAND_OVER_MAX;
use crate::logging::{self, LogLevel};
use crate::out;
use crate::reexec::{self, Orders};
use crate::service::{self, Service};

/// Connects to the other coordinators with this node's certificate, without a token.
#[derive(Debug)]
struct ToNodes(Access);

impl Channels for ToNodes {
    fn channel(&self, address: &str) -> Result<Channel, String> {
        channel_tcp(address, &self.0).map_err(|error| error.to_string())
    }
}

pub(crate) async fn coordinator(context: &Context, args: &CoordinatorArgs) -> CommandResult {
    let settings = settings::settle(args, &context.global)?;
    let logging = logging::begin(args.log_level, settings.log_level.or(Some(LogLevel::Warn)), settings.log_format)?;
    let reload =
        |tls: Option<&Tls>| reload::reload(&settings, &settings::settle(args, &context.global)?, tls, &logging);
    let ended = Box::pin(serve(context, &settings, reload)).await;
    logging.end(ended)
}

/// The parts of a coordinator's settings that decide whom it talks to.
pub(super) struct Network {
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) peers: Vec<PeerAddress>,
    guard: Option<Arc<Guard>>,
    secrets_key: Option<Arc<SecretsKey>>,
}

impl Network {
    /// Reads certificates and tokens, and checks that they match the addresses.
    pub(super) fn load(args: &Settings) -> Result<Self, Failure> {
        let tls = access::tls(&args.access)?;
        let peers = peers(args, tls.is_some())?;
        exposure::check(args, &peers, tls.as_deref())?;
        let guard = exposure::guard(args, tls.as_deref())?;
        let secrets_key = args.secrets_key.as_deref().map(access::secrets_key).transpose()?;
        Ok(Self { tls, peers, guard, secrets_key })
    }
}

async fn serve(
    context: &Context,
    args: &Settings,
    reload: impl Fn(Option<&Tls>) -> Result<String, Failure>,
) -> CommandResult {
    let service = Service::new()?;
    let Network { tls, peers, guard, secrets_key } = Network::load(args)?;
    if args.preflight {
        return reexec::report_ready();
    }
    let (place, _lock) = own_dir::open(args.data_dir.as_deref(), Kind::Coordinator, &args.node_id)?;
    check_not_halted(&place)?;
    let listener = TcpListener::bind(args.listen).await;
    let listener = listener.map_err(|error| Failure::cluster(format!("cannot listen on {}: {error}", args.listen)))?;
    let listen = listener.local_addr().map_err(|error| Failure::cluster(error.to_string()))?;
    let consensus = Consensus::begin().map_err(no_threads)?;
    let raft = start_raft(&consensus, &place, args, peers, listen, tls.clone()).await?;
    // The other coordinators must be able to reach this node before there can be a leader.
    let callers = match &tls {
        Some(tls) => Callers::Tls(Arc::clone(tls)),
        None if args.insecure => Callers::Everybody,
        None => Callers::Owner,
    };
    let incoming = accept(listener, raft.clone(), callers);
    let mut config = Config::new(place.data.clone(), "muster");
    let access = tls.clone().map_or_else(|| Ok(Access::default()), |tls| Access::over_tls(tls, None));
    let access = access.map_err(|error| Failure::cluster(error.to_string()))?;
    config.channels = Some(Arc::new(ToNodes(access)));
    config.guard = guard;
    if tls.is_some() && secrets_key.is_none() {
        tracing::warn!("the environment of runs is stored as plain text: encrypt it with --secrets-key");
    }
    config.secrets_key = secrets_key;
    (config.site, config.leader_site) = (args.site.clone(), args.leader_site.clone());
    config.allowed_hosts = args.allow_host.iter().chain(&args.advertise).cloned().collect();
    config.tls.clone_from(&tls);
    let audit = Audit::open(&args.node_id, &place.data.audit());
    config.audit = Some(Arc::new(audit.map_err(|error| place.unusable(&error))?));
    config.remote_outputs = true;
    config.backup_store.clone_from(&args.backup_store);
    let (restarts, orders) = Orders::channel();
    config.restarts = Some(restarts);
    config.gauges = Arc::new(gauges(args, &place)?);
    config.set_lease_ttl(args.worker_timeout);
    let timing = config.timing();
    let started = muster_coordinator::start(raft.clone(), config, Arc::new(LocalWorkers)).await;
    let coordinator = started.map_err(|error| Failure::cluster(error.to_string()))?;
    let serving = serving::begin(&coordinator, incoming).map_err(no_threads)?;
    say(context, &format!("node {} listens on {listen} · data in {}", args.node_id, place.data.root().display()));
    say(context, &format!("workers: {timing}"));
    let ended = tokio::select! {
        // `run` must handle SIGTERM before the service counts as ready.
        biased;
        ended = run(context, &raft, &coordinator, orders) => ended,
        never = service.run(async || coordinator.check_alive(), || reload(tls.as_deref())) => match never {},
    };
    match reexec::is_due() {
        true => service::restarting(),
        // After this message, systemd would kill a process that restarts in place.
        false => service::stopping(),
    }
    if ended.is_ok() {
        hand_over(context, &raft).await;
    }
    coordinator.shutdown().await;
    serving.ended().await;
    if let Err(error) = raft.shutdown().await {
        logging::failure(&format!("the log was not closed cleanly: {error}; everything acknowledged is in it"));
    }
    ended
}

/// Must run before consensus starts, because a leader could overwrite the log, which is evidence.
fn check_not_halted(place: &ProjectDir) -> Result<(), Failure> {
    match std::fs::read_to_string(place.data.halted()) {
        Ok(why) => Err(Failure::cluster(why)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(place.unusable(&error)),
    }
}

fn gauges(args: &Settings, place: &ProjectDir) -> Result<ProcessGauges, Failure> {
    let damaged = DamagedFiles::list(&place.data.raft(), &RealDisk).map_err(|error| place.unusable(&error))?;
    let memory_limit = args.memory_limit.map(|limit| limit.as_u64());
    Ok(ProcessGauges::new(memory_limit, Some(place.data.root().to_owned())).with_damaged(damaged))
}

fn peers(args: &Settings, encrypted: bool) -> Result<Vec<PeerAddress>, Failure> {
    let understood = args.peers.iter().map(|peer| {
        let (name, at) = match peer.split_once('=') {
            Some((name, at)) => (Some(name.trim().to_owned()), at),
            None => (None, peer.as_str()),
        };
        Ok(PeerAddress { name, address: address("--peers", at, encrypted)? })
    });
    understood.collect()
}

/// Returns the list without this node and without repetitions, because users give all nodes the same list.
async fn others(peers: Vec<PeerAddress>, own: &str, node: &str) -> Vec<PeerAddress> {
    let mut seen = resolved(own).await;
    let mut others: Vec<PeerAddress> = Vec::with_capacity(peers.len());
    for peer in peers {
        let addresses = resolved(&peer.address).await;
        let is_known = peer.name.as_deref() == Some(node)
            || peer.address.eq_ignore_ascii_case(own)
            || others.iter().any(|other| other.address.eq_ignore_ascii_case(&peer.address))
            || addresses.iter().any(|address| seen.contains(address));
        if !is_known {
            seen.extend(addresses);
            others.push(peer);
        }
    }
    others
}

/// Returns the current socket addresses of a host name; empty if the name cannot be resolved yet.
async fn resolved(address: &str) -> Vec<SocketAddr> {
    tokio::net::lookup_host(address).await.map(Iterator::collect).unwrap_or_default()
}

fn no_threads(error: io::Error) -> Failure {
    Failure::cluster(format!("cannot start threads: {error}"))
}

async fn start_raft(
    consensus: &Consensus,
    place: &ProjectDir,
    args: &Settings,
    peers: Vec<PeerAddress>,
    listen: SocketAddr,
    tls: Option<Arc<Tls>>,
) -> Result<RaftHandle, Failure> {
    let mut options = RaftOptions::new(place.data.raft(), &args.node_id, Arc::new(RealDisk));
    options.address = match &args.advertise {
        Some(advertise) => address("--advertise", advertise, tls.is_some())?,
        None => listen.to_string(),
    };
    options.peers = others(peers, &options.address, &args.node_id).await;
    options.dial = match tls {
        Some(tls) => Arc::new(DialTls(tls)),
        None => Arc::new(DialTcp),
    };
    options.timing = args.timing;
    let started = match args.enable_redundancy {
        true => consensus.start(muster_raft::start_member, options).await,
        false => consensus.start(muster_raft::start, options).await,
    };
    started
        .map_err(|error| Failure::cluster(format!("cannot use the data in {}: {error}", place.data.root().display())))
}

fn say(context: &Context, line: &str) {
    service::status(line);
    if logging::is_json() {
        logging::status(line);
    } else if context.json() {
        // A coordinator continues even if the reader of its output has gone away.
        let _ = out::put_json("coordinator", serde_json::json!({ "text": line }));
    } else {
        let _ = out::put(&format!("{line}\n"));
    }
}

/// Reports events until the node is told to end or fails.
async fn run(context: &Context, raft: &RaftHandle, coordinator: &Coordinator, orders: Orders) -> CommandResult {
    let refused = |error| Failure::cluster(format!("cannot receive signals: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(refused)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(refused)?;
    let (mut formation, mut leadership) = (raft.formation(), raft.leadership());
    let mut told = Reported::default();
    let mut restart = Box::pin(orders.accepted());
    loop {
        told.tell(context, raft, &mut formation, &mut leadership)?;
        tokio::select! {
            _ = interrupt.recv() => return Ok(OK),
            _ = terminate.recv() => return Ok(OK),
            () = &mut restart => return Ok(OK),
            why = coordinator.failed() => return Err(Failure::cluster(why)),
            // A node that runs alone never reports another change of this kind.
            Ok(()) = formation.changed() => {}
            Ok(()) = leadership.changed() => {}
        }
    }
}

/// Status that was already reported to the user.
#[derive(Default)]
struct Reported {
    waiting: String,
    led: Option<(u64, Option<String>)>,
    formed: bool,
}

impl Reported {
    fn tell(
        &mut self,
        context: &Context,
        raft: &RaftHandle,
        formation: &mut watch::Receiver<Formation>,
        leadership: &mut watch::Receiver<Leadership>,
    ) -> Result<(), Failure> {
        match &*formation.borrow_and_update() {
            Formation::Member => {
                self.formed = true;
                self.waiting.clear();
            }
            Formation::Impossible(why) => return Err(Failure::cluster(why.clone())),
            Formation::Waiting(why) if *why != self.waiting => {
                say(context, why);
                self.waiting.clone_from(why);
            }
            Formation::Waiting(_) => {}
        }
        let now = leadership.borrow_and_update().clone();
        let leader = now.leader.map(|leader| leader.name);
        let led = (now.term, leader.clone());
        if self.formed && self.led.as_ref() != Some(&led) && (leader.is_some() || self.led.is_some()) {
            let own = raft.status().node;
            let text = match leader {
                Some(leader) if leader == own => format!("this node leads in term {}", now.term),
                Some(leader) => format!("{leader} leads in term {}", now.term),
                None => format!("there is no leader in term {}", now.term),
            };
            say(context, &text);
            self.led = Some(led);
        }
        Ok(())
    }
}

/// A leader that is told to end hands over its leadership first, so that clients need not wait for an election.
async fn hand_over(context: &Context, raft: &RaftHandle) {
    let others = raft.members().iter().filter(|member| member.voter).count() > 1;
    if !others || !raft.leadership().borrow().is_leader {
        return;
    }
    match tokio::time::timeout(HAND_OVER_MAX, raft.transfer_leader(None)).await {
        Ok(Ok(to)) => say(context, &format!("{} is the leader now", to.name)),
        Ok(Err(error)) => say(context, &format!("leadership was not handed over: {error}")),
        Err(_) => say(context, "leadership was not handed over in time"),
    }
    // This gives the streams of this node time to report the new leader.
    tokio::time::sleep(Duration::from_millis(1)).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn repeated_peers_count_once() {
        let written = ["127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3", "127.0.0.1:2", "localhost:3", "127.0.0.1:1"];
        let peers = written.map(|address| PeerAddress { name: None, address: address.into() });
        let left = others(peers.into(), written[0], "n1").await;
        assert_eq!(left.iter().map(|peer| &peer.address).collect::<Vec<_>>(), written[1..3]);
    }
}
