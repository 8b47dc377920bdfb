//! `muster doctor`: checks a machine before and after a coordinator or a worker is deployed on it.

mod check;
mod disk;
mod limits;
mod machine;
mod network;
mod processes;

use std::path::Path;

use clap::{Args, FromArgMatches};
use muster_client::Access;

use check::{Check, Verdict};
pub(super) use processes::exposed_coordinator;

use super::Context;
use super::coordinator::Network;
use super::coordinator::settings::{self, Settings};
use crate::args::cluster::CoordinatorArgs;
use crate::args::doctor::DoctorArgs;
use crate::exit_code::{CommandResult, Failure};
use crate::host::access::access;
use crate::host::cluster::address;
use crate::host::own_dir::{self, Kind};
use crate::out;
use crate::report::sanitise;

pub(crate) async fn doctor(context: &Context, args: &DoctorArgs) -> CommandResult {
    let mut checks = vec![machine::clock(), machine::open_files(), machine::process_limit()];
    checks.extend(processes::check(args.config.is_none()));
    checks.extend(match &args.config {
        Some(path) => of_coordinator(&read_settings(context, path)?).await?,
        None => of_worker(context).await?,
    });
    for check in &checks {
        if context.json() {
            out::put_json("check", check)?;
            continue;
        }
        let style = context.screen.style;
        let word = match check.verdict {
            Verdict::Ok => style.green("ok     "),
            Verdict::Warning => style.yellow("WARNING"),
            Verdict::Unknown => style.yellow("UNKNOWN"),
            Verdict::Failed => style.red("FAILED "),
        };
        out::put(&format!("{word}  {:<11}  {}\n", check.name, sanitise::paragraph(&check.text)))?;
    }
    Ok(check::exit_code(&checks))
}

/// Returns the settings that `muster coordinator --config` would have, with the same variables.
fn read_settings(context: &Context, path: &Path) -> Result<Settings, Failure> {
    let matches = CoordinatorArgs::augment_args(clap::Command::new("muster")).try_get_matches_from(["muster"]);
    let args = matches.and_then(|matches| CoordinatorArgs::from_arg_matches(&matches));
    let args = args.map_err(|error| Failure::usage(error.to_string()))?;
    settings::settle(&CoordinatorArgs { config: Some(path.to_owned()), ..args }, &context.global)
}

async fn of_coordinator(settings: &Settings) -> Result<Vec<Check>, Failure> {
    let place = own_dir::find(settings.data_dir.as_deref(), Kind::Coordinator, &settings.node_id)?;
    let mut checks = vec![machine::memory(settings.memory_limit)];
    checks.extend(disk::check(place.data.root()));
    let Network { tls, peers, .. } = match Network::load(settings) {
        Ok(network) => network,
        Err(failure) => {
            checks.push(Verdict::Failed.of("settings", muster_input::masked(&failure.message)));
            checks.push(Verdict::Unknown.of("peer", "the port and the peers are not checked until the settings work"));
            return Ok(checks);
        }
    };
    let own = match &settings.advertise {
        Some(advertise) => address("--advertise", advertise, tls.is_some())?,
        None => settings.listen.to_string(),
    };
    // A single node on all interfaces does not know the name by which clients reach it.
    let is_named = settings.advertise.is_some() || !settings.listen.ip().is_unspecified();
    let own = is_named.then_some(own.as_str());
    checks.extend(tls.as_deref().and_then(|tls| network::certificate(tls, own)));
    if tls.is_none() && settings.insecure {
        let text = "insecure lets every caller run commands: use certificates (muster certs init)";
        checks.push(Verdict::Warning.of("certificate", text));
    }
    let access = tls.map_or_else(|| Ok(Access::default()), |tls| Access::over_tls(tls, None));
    let access = access.map_err(|error| Failure::usage(error.to_string()))?;
    checks.push(network::port(settings.listen, own, &access).await);
    if let Some(own) = own {
        checks.push(network::name(own).await);
    }
    let others = peers.iter().map(|peer| peer.address.as_str()).filter(|address| Some(*address) != own);
    checks.extend(network::peers(others, &access).await);
    Ok(checks)
}

async fn of_worker(context: &Context) -> Result<Vec<Check>, Failure> {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let place = own_dir::find(context.global.data_dir.as_deref(), Kind::Worker, &name)?;
    let mut checks = disk::check(place.data.root());
    let access = access(&context.global.access)?;
    checks.extend(access.tls().and_then(|tls| network::certificate(tls, None)));
    if let Some(endpoints) = &context.place.cluster {
        checks.extend(network::peers(endpoints.addresses().iter().map(String::as_str), &access).await);
    }
    Ok(checks)
}
