//! The settings of one rolling restart, and the report of its progress.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use muster_proto::v1::RestartAnswer;

use crate::args::rolling::RollingArgs;
use crate::cmd::Context;
use crate::exit_code::{FAILED, Failure};
use crate::host::access::access;
use crate::host::cluster::Endpoints;
use crate::host::find::client_failure;
use crate::out;
use crate::report::{duration, sanitise};

/// Selects the processes to restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Goal {
    /// Processes whose installed program is not the running one.
    Upgrade,
    /// All processes.
    Restart,
}

/// Result for one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    Restarted,
    Planned,
    Unchanged,
    Skipped,
}

impl Outcome {
    fn word(self) -> &'static str {
        match self {
            Self::Restarted => "restarted",
            Self::Planned => "planned",
            Self::Unchanged => "unchanged",
            Self::Skipped => "skipped",
        }
    }
}

pub(super) struct Rollout<'a> {
    pub(super) args: &'a RollingArgs,
    /// All members, because the one that the user named restarts, too.
    pub(super) endpoints: Arc<Endpoints>,
    goal: Goal,
    json: bool,
    outcomes: RefCell<BTreeMap<Outcome, usize>>,
}

impl<'a> Rollout<'a> {
    pub(super) async fn new(
        context: &Context,
        args: &'a RollingArgs,
        goal: Goal,
        named: &Endpoints,
    ) -> Result<Self, Failure> {
        let reply = named.ask(async |client| client.nodes().await).await.map_err(|error| client_failure(&error))?;
        let addresses: Vec<String> = match reply.nodes.len() {
            // A single coordinator need not advertise an address that works.
            0 | 1 => named.addresses().to_vec(),
            _ => reply.nodes.into_iter().map(|row| row.address).collect(),
        };
        let endpoints = Endpoints::parse("the cluster", &addresses.join(","), access(&context.global.access)?)?;
        Ok(Self { args, endpoints, goal, json: context.json(), outcomes: RefCell::default() })
    }

    /// Returns true if a process with this installed program is to be restarted now. Otherwise reports why not.
    pub(super) fn selects(&self, name: &str, installed: &RestartAnswer) -> bool {
        let version = &installed.version;
        let (outcome, text) = match (self.goal, self.args.dry_run) {
            (_, true) if installed.leaving => (Outcome::Planned, "is already restarting or stopping".to_owned()),
            (Goal::Upgrade, _) if !installed.changed && !installed.leaving => {
                (Outcome::Unchanged, format!("already runs its installed program, muster {version}"))
            }
            (_, true) => (Outcome::Planned, format!("would restart as muster {version}")),
            (_, false) => return true,
        };
        self.note(outcome, name, &text);
        false
    }

    pub(super) fn restarted(&self, name: &str, version: &str, began: Instant) {
        self.note(
            Outcome::Restarted,
            name,
            &format!("runs muster {version} after {}", duration::show(began.elapsed())),
        );
    }

    pub(super) fn note(&self, outcome: Outcome, name: &str, text: &str) {
        *self.outcomes.borrow_mut().entry(outcome).or_default() += 1;
        self.say(outcome.word(), name, text);
    }

    pub(super) fn say(&self, step: &str, name: &str, text: &str) {
        // A restart that has begun continues even if the reader of the output has gone away.
        let _ = match self.json {
            true => out::put_json("restart", serde_json::json!({ "step": step, "name": name, "text": text })),
            false => out::put(&format!("{step:<11}{}\n", sanitise::line(format!("{name} {text}").trim_start()))),
        };
    }

    pub(super) fn summary(&self) -> String {
        let outcomes = self.outcomes.borrow();
        let counts: Vec<_> = outcomes.iter().map(|(outcome, count)| format!("{count} {}", outcome.word())).collect();
        if counts.is_empty() { "0 restarted".into() } else { counts.join(", ") }
    }

    pub(super) fn is_complete(&self) -> bool {
        !self.outcomes.borrow().contains_key(&Outcome::Skipped)
    }
}

/// Returns the failure that stops a rollout.
pub(super) fn stop(message: String) -> Failure {
    Failure { code: FAILED, message }
}

/// Stops the rollout if a process refuses its installed program.
pub(super) fn usable(name: &str, answer: RestartAnswer) -> Result<RestartAnswer, Failure> {
    if answer.refusal.is_empty() { Ok(answer) } else { Err(stop(format!("{name} keeps running: {}", answer.refusal))) }
}
