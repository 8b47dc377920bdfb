//! Warns that a local run has lost coverage or the data of plugins, because a pytest process died.

use muster_proto::v1::{Outcome, TaskRow};

use super::loaded::{DIED_WITH_TEST, Trouble};
use crate::exit_code::{FAILED, INCOMPLETE};
use crate::report::{Event, Reports};

/// Records which processes died during a run.
#[derive(Debug, Default)]
pub(crate) struct Deaths {
    /// A test has ended its process, or was stopped with it.
    of_runner: bool,
    /// muster's own processes were killed, and all of pytest with them.
    of_all: bool,
    /// Start of the latest attempt, in milliseconds since 1970, and whether a quarantined test died in it.
    latest: (u64, bool),
}

impl Deaths {
    pub(crate) fn note(&mut self, row: &TaskRow) {
        for report in row.attempts.iter().filter_map(|attempt| attempt.report.as_ref()) {
            let has_died = matches!(report.outcome(), Outcome::Crashed | Outcome::TimedOut);
            self.of_runner |= has_died;
            self.of_all |= matches!(report.outcome(), Outcome::Lost | Outcome::Preempted);
            self.latest = self.latest.max((report.started_wall_ms, has_died && row.quarantined));
        }
    }

    /// Warns if the end of pytest may have seen only some tests. Its failure then says nothing about the run.
    pub(crate) fn explain(&self, troubles: &mut Vec<Trouble>, has_coverage: bool, reports: &mut Reports) {
        // In a single process, the last test takes the end of pytest with it. That is part of its failure.
        if self.latest.1 && !has_coverage {
            for trouble in troubles.extract_if(.., |trouble| trouble.line == DIED_WITH_TEST) {
                reports.tell(Event::Say(&format!("WARNING {}", trouble.line)));
            }
        }
        if !(self.of_all || self.of_runner && has_coverage) {
            return;
        }
        let line = "WARNING a process of pytest was killed: coverage and the reports of plugins may lack some tests";
        reports.tell(Event::Say(line));
        for trouble in troubles.iter_mut().filter(|trouble| trouble.code == FAILED) {
            trouble.code = INCOMPLETE;
            trouble.line.push_str("; it did not see all tests: run them again");
        }
    }
}
