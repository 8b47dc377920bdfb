//! `muster recover`: finds the problems of a cluster, shows possible repairs, and does them.

mod alone;
mod daemon;
mod show;
#[cfg(test)]
mod simulation;

use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};
use std::path::Path;

use muster_input::setting;
use sha2::{Digest, Sha256};

use super::Context;
use crate::args::monitor::{RecoverArgs, RecoverWhat};
use crate::exit_code::{CommandResult, FAILED, Failure, OK};
use crate::host::access::access;
use crate::host::cluster::Endpoints;
use crate::host::lock::Lock;
use crate::host::own_dir::{self, Kind};
use crate::limits::RECOVER_STEPS_MAX;
use crate::monitor::health::{Health, health};
use crate::monitor::observation::Observation;
use crate::monitor::observe::observe_fully;
use crate::recover::config::Config;
use crate::recover::logs;
use crate::recover::plan::{Repair, config_findings, plan};
use crate::recover::record::Record;
use crate::recover::repair::Workshop;
use crate::recover::trail::halt_after_two_leaders;
use crate::report::duration;

/// Result of a check, with the health and the repairs that follow from it.
struct Diagnosis {
    seen: Observation,
    health: Health,
    repairs: Vec<Repair>,
}

impl Diagnosis {
    fn new(seen: Observation, config: &Config) -> Self {
        let mut health = health(&seen);
        health.findings.extend(config_findings(&seen, config));
        let repairs = plan(&seen, &health, config);
        Self { seen, health, repairs }
    }

    async fn check(endpoints: &Endpoints, config: &Config) -> Self {
        let mut found = Self::new(observe_fully(endpoints).await, config);
        let causes = logs::causes(&found.health.findings, config).await;
        found.health.findings.extend(causes);
        found
    }

    /// Returns the repairs that can be done now.
    fn ready(&self) -> impl Iterator<Item = &Repair> {
        self.repairs.iter().filter(|repair| repair.waits_for.is_none())
    }
}

pub(crate) async fn recover(context: &Context, args: &RecoverArgs) -> CommandResult {
    let config = Config::read(&args.config, &context.global.access)?;
    let endpoints = Endpoints::parse("--config", &config.addresses(), access(&config.access)?)?;
    let what = args.what()?;
    if what == RecoverWhat::Alone {
        return alone::alone(context, args, &endpoints).await;
    }
    if !args.lost.is_empty() {
        return Err(Failure::usage("--lost is only for `muster recover alone`"));
    }
    if matches!(what, RecoverWhat::Diagnose | RecoverWhat::Plan) {
        let found = Diagnosis::check(&endpoints, &config).await;
        show::diagnosis(context, &found, &config, what == RecoverWhat::Plan)?;
        return Ok(found.health.verdict.exit_code());
    }
    let variable = std::env::var_os("MUSTER_DATA_DIR");
    let variable = variable.and_then(|dir| setting::path(&dir, std::env::home_dir().as_deref()).ok());
    let given = own_data_dir(context.global.data_dir.as_deref(), variable.as_deref());
    let (place, lock) = own_dir::open(given, Kind::Recovery, &name_of(endpoints.addresses()))?;
    let mut workshop = Workshop::new(endpoints, config, place.data.root().to_owned());
    match what {
        RecoverWhat::Daemon => Box::pin(daemon::run(context, workshop, lock)).await,
        _ => Box::pin(apply(context, &mut workshop, args.yes, lock)).await,
    }
}

/// Returns the data directory from the flag. Ignores a directory from the environment variable, because that one
/// belongs to a project, a coordinator or a worker.
fn own_data_dir<'a>(given: Option<&'a Path>, variable: Option<&Path>) -> Option<&'a Path> {
    given.filter(|given| Some(*given) != variable)
}

/// Returns a name for a set of coordinators. It does not depend on the name or the order of the configuration file, so
/// that only one process at a time repairs a cluster.
fn name_of(addresses: &[String]) -> String {
    let addresses: BTreeSet<&str> = addresses.iter().map(String::as_str).collect();
    let sum = Sha256::digest(Vec::from_iter(addresses).join(","));
    sum.iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// Does one repair after another, until each one was tried. A new check plans each repair.
async fn apply(context: &Context, workshop: &mut Workshop, yes: bool, _lock: Lock) -> CommandResult {
    let (endpoints, config) = (workshop.endpoints.clone(), workshop.config.clone());
    let look = async || Diagnosis::check(&endpoints, &config).await;
    let mut found = look().await;
    show::diagnosis(context, &found, &config, true)?;
    let mut record = Record::read(workshop.dir())?;
    let mut agreed: Vec<String> = Vec::new();
    let (mut tried, mut failed) = (Vec::new(), false);
    while tried.len() < RECOVER_STEPS_MAX {
        halt_after_two_leaders(workshop.dir(), &found.seen, &found.health.findings)?;
        let next = |found: &Diagnosis| found.ready().find(|repair| !tried.contains(&repair.title())).cloned();
        let Some(repair) = next(&found) else { break };
        if !yes && !agreed.contains(&repair.title()) {
            if !tried.is_empty() {
                // Shows what the earlier repairs have revealed.
                show::diagnosis(context, &found, &config, true)?;
            }
            let new: Vec<String> = found.ready().map(Repair::title).filter(|title| !tried.contains(title)).collect();
            if !agrees(&new)? {
                return Ok(found.health.verdict.exit_code());
            }
            agreed.extend(new);
            // The user may have taken a while to answer, so the cluster is checked again.
            found = look().await;
            continue;
        }
        record.begin(workshop.dir(), repair.title(), duration::wall_ms_now())?;
        show::step(context, "repair", &format!("{}: {}", repair.title(), repair.reason));
        match workshop.carry_out(&repair, &found.seen).await {
            Ok(done) => show::step(context, "done", &done),
            Err(why) => {
                failed = true;
                show::step(context, "failed", &format!("{}: {why}", repair.title()));
            }
        }
        tried.push(repair.title());
        found = look().await;
    }
    if !tried.is_empty() {
        show::diagnosis(context, &found, &config, true)?;
    }
    Ok(match found.health.verdict.exit_code() {
        OK if failed => FAILED,
        code => code,
    })
}

/// Asks the user for confirmation.
fn agrees(repairs: &[String]) -> Result<bool, Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage("cannot ask for confirmation without a terminal; use --yes"));
    }
    let mut answer = String::new();
    let mut screen = io::stderr().lock();
    let asked = write!(screen, "{}? [y/N] ", repairs.join(", ")).and_then(|()| screen.flush());
    let read = asked.and_then(|()| io::stdin().read_line(&mut answer));
    read.map_err(|error| Failure::usage(format!("cannot read the answer: {error}; use --yes")))?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_lock_ignores_node_order() {
        let name = |addresses: &[&str]| name_of(&addresses.iter().map(|one| (*one).to_owned()).collect::<Vec<_>>());
        assert_eq!(name(&["a:1", "b:1"]), name(&["b:1", "a:1"]));
        assert_ne!(name(&["a:1", "b:1"]), name(&["a:1", "c:1"]));
        assert_eq!(name(&["a:1"]).len(), 16);
    }

    #[test]
    fn recovery_dir_comes_only_from_flag() {
        let given = Some(Path::new("/data"));
        assert_eq!(own_data_dir(given, None), given);
        assert_eq!(own_data_dir(given, Some(Path::new("/data"))), None);
        assert_eq!(own_data_dir(given, Some(Path::new("/other"))), given);
    }
}
