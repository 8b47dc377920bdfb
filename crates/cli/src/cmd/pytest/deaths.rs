//! Warns that a run has lost coverage or the data of plugins, because a pytest process died.

use std::collections::BTreeSet;

use muster_proto::v1::{Outcome, TaskRow};

use super::loaded::{DIED_WITH_TEST, Trouble};
use crate::exit_code::{FAILED, INCOMPLETE};
use crate::report::{Event, Reports};

/// Records which processes died during a run.
#[derive(Debug, Default)]
pub(crate) struct Deaths {
    /// muster's own processes were killed, and all of pytest with them.
    pub(crate) of_all: bool,
    /// Names of the workers on which that has happened, or a test has died with its process.
    workers: BTreeSet<String>,
    /// Start of the latest attempt, in milliseconds since 1970, and whether a quarantined test died in it.
    latest: (u64, bool),
}

impl Deaths {
    pub(crate) fn note(&mut self, row: &TaskRow) {
        for attempt in &row.attempts {
            let Some(report) = &attempt.report else { continue };
            let has_died = matches!(report.outcome(), Outcome::Crashed | Outcome::TimedOut);
            let is_lost = matches!(report.outcome(), Outcome::Lost | Outcome::Preempted);
            self.of_all |= is_lost;
            self.workers.extend((has_died || is_lost).then(|| attempt.worker.clone()));
            self.latest = self.latest.max((report.started_wall_ms, has_died && row.quarantined));
        }
    }

    pub(crate) fn has_any(&self, counts: impl Fn(&str) -> bool) -> bool {
        self.workers.iter().any(|worker| counts(worker))
    }

    /// In a single process, the last test takes the end of pytest with it. That is part of its failure.
    pub(crate) fn excuse_quarantined(&self, troubles: &mut Vec<Trouble>, reports: &mut Reports) {
        for trouble in troubles.extract_if(.., |trouble| self.latest.1 && trouble.line == DIED_WITH_TEST) {
            reports.tell(Event::Say(&format!("WARNING {}", trouble.line)));
        }
    }
}

/// Says that the end of pytest may lack tests, and makes its failure incomplete.
pub(crate) fn warn(troubles: &mut [Trouble], reports: &mut Reports) {
    let line = "WARNING a process of pytest was killed: coverage and the reports of plugins may lack some tests";
    reports.tell(Event::Say(line));
    for trouble in troubles.iter_mut().filter(|trouble| trouble.code == FAILED) {
        trouble.code = INCOMPLETE;
        trouble.line.push_str("; it did not see all tests: run them again");
    }
}
