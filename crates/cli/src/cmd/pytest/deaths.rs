//! Warns that a local run has lost coverage or the data of plugins, because a pytest process died.

use muster_proto::v1::{AttemptReport, Outcome, TaskRow};

use super::loaded::Trouble;
use crate::exit_code::{FAILED, INCOMPLETE};
use crate::report::{Event, Reports};

/// Records which processes died during a run.
#[derive(Debug, Default)]
pub(crate) struct Deaths {
    /// A test has ended its process, or was stopped with it.
    of_runner: bool,
    /// muster's own processes were killed, and all of pytest with them.
    of_all: bool,
}

impl Deaths {
    pub(crate) fn note(&mut self, row: &TaskRow) {
        for outcome in row.attempts.iter().filter_map(|attempt| attempt.report.as_ref().map(AttemptReport::outcome)) {
            self.of_runner |= matches!(outcome, Outcome::Crashed | Outcome::TimedOut);
            self.of_all |= matches!(outcome, Outcome::Lost | Outcome::Preempted);
        }
    }

    /// Warns if the end of pytest may have seen only some tests. Its failure then says nothing about the run.
    pub(crate) fn explain(&self, troubles: &mut [Trouble], has_coverage: bool, reports: &mut Reports) {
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
