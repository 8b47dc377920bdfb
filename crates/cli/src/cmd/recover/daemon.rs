//! `muster recover daemon`: checks the cluster repeatedly, and does the repairs that are safe without a user. It never
//! repairs after a single check, never does two repairs at once, and never repairs more often than the file allows.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use super::{Diagnosis, show};
use crate::cmd::Context;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::lock::Lock;
use crate::monitor::finding::Problem;
use crate::monitor::observe::Watcher;
use crate::monitor::plain;
use crate::recover::decider::{Decider, Policy};
use crate::recover::flapping::Restarts;
use crate::recover::plan::Repair;
use crate::recover::record::Record;
use crate::recover::repair::Workshop;
use crate::recover::trail::halt_after_two_leaders;
use crate::recover::{halt, logs};
use crate::report::duration;

/// Messages that were already printed, so that each is printed only once.
#[derive(Default)]
struct Reported {
    verdict: String,
    findings: BTreeMap<(Problem, String), String>,
    /// Whether repairs cannot be recorded. They are not done then.
    unnoted: bool,
}

pub(super) async fn run(context: &Context, mut workshop: Workshop, _lock: Lock) -> CommandResult {
    let refused = |error| Failure::cluster(format!("signals cannot be received: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(refused)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(refused)?;
    let (file, every) = (workshop.config.path.display(), humantime::format_duration(workshop.config.interval));
    show::step(context, "begins", &format!("checking the cluster of {file} every {every}"));
    tokio::select! {
        ended = look_after(context, &mut workshop) => ended,
        _ = interrupt.recv() => Ok(OK),
        _ = terminate.recv() => Ok(OK),
    }
}

async fn look_after(context: &Context, workshop: &mut Workshop) -> CommandResult {
    let mut record = Record::read(workshop.dir())?;
    let (mut told, mut pause) = (Reported::default(), Duration::ZERO);
    let mut watcher = Watcher::new(workshop.endpoints.clone());
    let mut restarts = Restarts::default();
    let (config, mut decider) = (workshop.config.clone(), Decider::new(Policy::default()));
    let mut causes = Vec::new();
    loop {
        let (again, seen) = watcher.look(pause).await;
        let mut found = Diagnosis::new(seen, &config);
        if let Err(halted) = halt_after_two_leaders(workshop.dir(), &found.seen, &found.health.findings) {
            told.findings(context, &found);
            let outcomes = halt::coordinators(workshop, &found.seen).await;
            for (step, text) in outcomes.unwrap_or_else(|why| vec![("failed", format!("halt: {why}"))]) {
                show::step(context, step, &text);
            }
            return Err(halted);
        }
        let decision = decider.decide(&found.seen, &found.repairs, &config, &record, |repair| workshop.allows(repair));
        (watcher, pause) = (again, decision.pause);
        // Reading logs can take seconds, and must not delay the checks before a repair.
        if pause == config.interval {
            causes = logs::causes(&found.health.findings, &config).await;
        }
        found.health.findings.extend(causes.iter().cloned().chain(restarts.flapping(&found.seen)));
        told.findings(context, &found);
        decision.held.iter().for_each(|why| show::step(context, "held", why));
        let Some(repair) = decision.due else { continue };
        // The repair is recorded first, so that it counts even if it ends this process.
        let noted = record.begin(workshop.dir(), repair.title(), duration::wall_ms_now());
        if !told.is_noted(context, &repair, noted) {
            continue;
        }
        show::step(context, "repair", &format!("{}: {}", repair.title(), repair.reason));
        match workshop.carry_out(&repair, &found.seen).await {
            Ok(done) => show::step(context, "done", &done),
            Err(why) => show::step(context, "failed", &format!("{}: {why}", repair.title())),
        }
    }
}

impl Reported {
    /// Reports new findings, and findings that no longer apply.
    fn findings(&mut self, context: &Context, found: &Diagnosis) {
        let health = &found.health;
        if self.verdict != health.verdict.word() {
            health.verdict.word().clone_into(&mut self.verdict);
            show::step(context, "verdict", &format!("{}: {}", health.verdict.title().to_lowercase(), health.summary));
        }
        let now = health.findings.iter().map(|one| ((one.problem, one.about.clone()), one.what.clone()));
        let before = std::mem::replace(&mut self.findings, now.collect());
        for finding in &health.findings {
            if !before.contains_key(&(finding.problem, finding.about.clone())) {
                show::step(context, finding.severity.word(), &plain::line(finding));
            }
        }
        for (_, what) in before.iter().filter(|(key, _)| !self.findings.contains_key(key)) {
            show::step(context, "over", what);
        }
    }

    /// Returns true if a repair was recorded. Reports only the first of several consecutive failures to record one.
    fn is_noted(&mut self, context: &Context, repair: &Repair, noted: Result<(), Failure>) -> bool {
        let before = std::mem::replace(&mut self.unnoted, noted.is_err());
        if let Err(failure) = &noted
            && !before
        {
            show::step(context, "held", &format!("{}: {failure}", repair.title()));
        }
        noted.is_ok()
    }
}
