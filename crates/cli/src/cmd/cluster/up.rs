//! `muster cluster up` and `start`: start processes and check that they work.

use std::ffi::OsString;
use std::net::{Ipv4Addr, TcpListener};

use rand::RngExt;
use tokio::time::Instant;

use super::home::{ClusterDir, ClusterFile, Member};
use super::look::{ClusterView, look};
use super::process::{Process, ephemeral_ports};
use super::share::share;
use super::{end_all, say, status};
use crate::args::local_cluster::UpArgs;
use crate::cmd::Context;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::limits::{CLUSTER_POLL, CLUSTER_PORT_TRIES_MAX, CLUSTER_UP_MAX};

/// Lower ports are for common system services.
const PORT_MIN: u16 = 10_000;

pub(super) async fn up(context: &Context, home: &ClusterDir, args: &UpArgs) -> CommandResult {
    home.create()?;
    let _lock = home.lock()?;
    let mut roster = match home.find()? {
        Some(known) => known_again(home, known, args)?,
        None => new_roster(args)?,
    };
    // The list is written before the first start and after each start, so that `down` always finds the running
    // processes.
    home.write(&roster)?;
    if let Err(failure) = start_all(home, &mut roster).await {
        // The user needs the reason for the failed start. Processes that are still alive are in the list.
        let ended = end_all(&roster).await;
        let after = ended.map_or_else(|left| left.to_string(), |_| "all started processes were stopped".into());
        return Err(Failure { message: format!("{}\n{after}", failure.message.trim_end()), ..failure });
    }
    let seen = look(&roster).await?;
    status::show(context, &roster.addresses(), &seen)?;
    if !context.json() {
        let addresses = roster.addresses();
        say(context, &format!("\nuse it with --cluster {addresses}, for example\n  muster run --cluster {addresses}"))?;
    }
    Ok(OK)
}

/// Returns the existing cluster in the directory, if it is down and matches the arguments.
fn known_again(home: &ClusterDir, roster: ClusterFile, args: &UpArgs) -> Result<ClusterFile, Failure> {
    for one in roster.members() {
        if let Some(process) = &one.process
            && process.is_alive()?
        {
            return Err(Failure::usage(format!(
                "a cluster runs in {}: `muster cluster status` shows it, `muster cluster down` ends it",
                home.root().display()
            )));
        }
    }
    let differs = |wanted: Option<u32>, has: usize| wanted.is_some_and(|wanted| wanted as usize != has);
    let slots = |wanted: u32| roster.workers.iter().any(|one| one.slots != wanted);
    let port =
        |wanted: u16| roster.coordinators.first().is_some_and(|one| !one.address.ends_with(&format!(":{wanted}")));
    if differs(args.coordinators, roster.coordinators.len())
        || differs(args.workers, roster.workers.len())
        || args.slots.is_some_and(slots)
        || args.base_port.is_some_and(port)
    {
        return Err(Failure::usage(format!(
            "the cluster in {} has {} coordinators and {} workers, not what was requested: start it again \
             without options, or remove it with `muster cluster clean`",
            home.root().display(),
            roster.coordinators.len(),
            roster.workers.len(),
        )));
    }
    Ok(roster)
}

fn new_roster(args: &UpArgs) -> Result<ClusterFile, Failure> {
    let coordinators = args.coordinators.unwrap_or(3);
    if coordinators.is_multiple_of(2) {
        return Err(Failure::usage(format!(
            "--coordinators {coordinators}: an even number tolerates no more failures than one less; use 1, 3, 5 or 7"
        )));
    }
    let workers = args.workers.unwrap_or(4);
    let processors = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let share = u32::try_from(processors).unwrap_or(u32::MAX) / workers.max(1);
    let slots = args.slots.unwrap_or_else(|| share.max(1));
    let ports = ports(coordinators, args.base_port)?;
    let nodes = ports.iter().zip(1..).map(|(port, number): (&u16, u32)| Member {
        name: format!("node-{number}"),
        address: format!("{}:{port}", Ipv4Addr::LOCALHOST),
        ..Member::default()
    });
    let workers = (1..=workers).map(|number| Member { name: format!("w{number}"), slots, ..Member::default() });
    Ok(ClusterFile::new(nodes.collect(), workers.collect()))
}

/// Returns ports without a listener, outside the range for outgoing connections.
fn ports(count: u32, base: Option<u16>) -> Result<Vec<u16>, Failure> {
    let free = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    if let Some(base) = base {
        let last = u32::from(base) + count - 1;
        let last = u16::try_from(last).map_err(|_| Failure::usage(format!("--base-port {base} is too high")))?;
        for port in base..=last {
            free(port).map_err(|error| Failure::usage(format!("cannot use port {port}: {error}")))?;
        }
        return Ok((base..=last).collect());
    }
    let (taken, mut held) = (ephemeral_ports(), Vec::new());
    for _ in 0..CLUSTER_PORT_TRIES_MAX {
        let port = rand::rng().random_range(PORT_MIN..=u16::MAX);
        if let (false, Ok(listener)) = (taken.contains(&port), free(port)) {
            // The listeners stay open until all ports are found, so that no port is found twice.
            held.push((port, listener));
        }
        if held.len() == count as usize {
            return Ok(held.iter().map(|(port, _)| *port).collect());
        }
    }
    Err(Failure::cluster(format!("cannot find {count} free ports: use --base-port PORT")))
}

async fn start_all(home: &ClusterDir, roster: &mut ClusterFile) -> Result<(), Failure> {
    for name in roster.members().map(|one| one.name.clone()).collect::<Vec<_>>() {
        spawn(home, roster, &name)?;
    }
    wait(home, roster, |seen| seen.is_whole(), "the cluster is not complete").await
}

/// Starts the process of a member and records its identity.
fn spawn(home: &ClusterDir, roster: &mut ClusterFile, name: &str) -> Result<u32, Failure> {
    let mut args = arguments(home, roster, name)?;
    let mut env = Vec::new();
    if let Some(number) = roster.workers.iter().position(|one| one.name == name) {
        let share = share(&muster_worker::detect(home.root()), number, roster.workers.len());
        args.extend(share.resources.iter().flat_map(|resource| ["--resource", resource]).map(OsString::from));
        env = share.env;
    }
    let process = Process::start(args, &env, home.root(), &home.log(name))?;
    let pid = process.pid;
    roster.member_mut(name)?.process = Some(process);
    home.write(roster)?;
    Ok(pid)
}

fn arguments(home: &ClusterDir, roster: &mut ClusterFile, name: &str) -> Result<Vec<OsString>, Failure> {
    let everybody = roster.addresses();
    let others: Vec<&Member> = roster.coordinators.iter().filter(|one| one.name != name).collect();
    let others = others.iter().map(|one| format!("{}={}", one.name, one.address)).collect::<Vec<_>>().join(",");
    let member = roster.member_mut(name)?;
    let mut args: Vec<OsString> = match member.address.is_empty() {
        true => ["worker", "--coordinator", &everybody, "--name", name, "--slots", &member.slots.to_string()]
            .map(OsString::from)
            .into(),
        false => ["coordinator", "--node-id", name, "--listen", &member.address].map(OsString::from).into(),
    };
    if !member.address.is_empty() && !others.is_empty() {
        args.extend(["--enable-redundancy", "--peers", &others].map(OsString::from));
    }
    args.push("--data-dir".into());
    args.push(home.data(name).into());
    Ok(args)
}

/// Starts a member again and waits until it works. Returns its process id.
pub(super) async fn start_member(home: &ClusterDir, roster: &mut ClusterFile, name: &str) -> Result<u32, Failure> {
    if let Some(process) = &roster.member_mut(name)?.process
        && process.is_alive()?
    {
        return Err(Failure::usage(format!("{name} is already running (process {})", process.pid)));
    }
    let before = look(roster).await?;
    let session = |seen: &ClusterView| {
        let worker = seen.workers.iter().find(|one| one.name == name);
        worker.and_then(|one| one.row.as_ref()).map(|row| row.session)
    };
    let old = session(&before);
    let pid = spawn(home, roster, name)?;
    let works = |seen: &ClusterView| match seen.node(name) {
        Some(node) => node.said.as_ref().is_some_and(|said| said.waiting.is_empty() && !said.leader.is_empty()),
        // The leader may still remember the worker's session from before it ended.
        None => session(seen).is_some_and(|session| Some(session) != old),
    };
    let mut roster = roster.clone();
    // Other workers may be down, because users run this command to repair that.
    let own = |one: &Member| one.name == name || !one.address.is_empty();
    roster.workers.retain(own);
    wait_for(home, &roster, name, works).await?;
    Ok(pid)
}

async fn wait_for(
    home: &ClusterDir,
    roster: &ClusterFile,
    name: &str,
    works: impl Fn(&ClusterView) -> bool,
) -> Result<(), Failure> {
    let until = Instant::now() + CLUSTER_UP_MAX;
    loop {
        let seen = look(roster).await?;
        if works(&seen) {
            return Ok(());
        }
        if let (Some(lost), Some(node)) = (seen.stands_for(name), seen.node(name)) {
            let (cluster, address) = (roster.addresses(), &node.address);
            return Err(Failure::cluster(format!(
                "{name} has new data, and waits to replace its incarnation {lost}, whose data was lost:\n  \
                 muster admin --cluster {cluster} remove-node {name}\n  muster admin --cluster {cluster} \
                 add-node {address}"
            )));
        }
        let lives = seen
            .nodes
            .iter()
            .map(|one| (&one.name, one.pid))
            .chain(seen.workers.iter().map(|one| (&one.name, one.pid)));
        let lives = lives.filter(|(one, _)| *one == name).any(|(_, pid)| pid.is_some());
        if !lives || Instant::now() >= until {
            let what = if lives { "did not join the cluster in time" } else { "ended" };
            return Err(Failure::cluster(format!("{name} {what}: {}", home.last_words(name))));
        }
        tokio::time::sleep(CLUSTER_POLL).await;
    }
}

/// Waits until `done` is true. If a process ends meanwhile, the error names it as the reason.
async fn wait(
    home: &ClusterDir,
    roster: &ClusterFile,
    done: impl Fn(&ClusterView) -> bool,
    what: &str,
) -> Result<(), Failure> {
    let until = Instant::now() + CLUSTER_UP_MAX;
    loop {
        let seen = look(roster).await?;
        if done(&seen) {
            return Ok(());
        }
        let nodes = seen.nodes.iter().map(|one| (&one.name, one.pid));
        let ended = nodes.chain(seen.workers.iter().map(|one| (&one.name, one.pid))).find(|(_, pid)| pid.is_none());
        if let Some((name, _)) = ended {
            return Err(Failure::cluster(format!("{name} ended: {}", home.last_words(name))));
        }
        if Instant::now() >= until {
            let missing = missing(&seen);
            let words = missing.first().map(|name| format!(": {}", home.last_words(name))).unwrap_or_default();
            let (missing, seconds) = (missing.join(", "), CLUSTER_UP_MAX.as_secs());
            return Err(Failure::cluster(format!("{what} after {seconds} s, missing: {missing}{words}")));
        }
        tokio::time::sleep(CLUSTER_POLL).await;
    }
}

/// Returns the names of the members that are not ready yet.
fn missing(seen: &ClusterView) -> Vec<String> {
    let nodes = seen.nodes.iter().filter(|one| one.said.as_ref().is_none_or(|said| said.leader.is_empty()));
    let workers = seen.workers.iter().filter(|one| one.row.is_none());
    nodes.map(|one| one.name.clone()).chain(workers.map(|one| one.name.clone())).collect()
}
