//! Failures that wait on their workers for a check. If such a worker is lost, the next attempt must be that check: alone,
//! the test may pass. The log does not have these failures, so a new leader knows only those of living workers.

use std::collections::BTreeSet;

use muster_proto::v1::TaskRef;

use crate::state::State;

/// Run and index of each open task whose failure has waited for a check.
#[derive(Debug, Default)]
pub(super) struct Doubts(BTreeSet<(u64, u32)>);

impl Doubts {
    pub(super) fn note(&mut self, task: TaskRef) {
        self.0.insert((task.run, task.index));
    }

    pub(super) fn has(&self, task: TaskRef) -> bool {
        self.0.contains(&(task.run, task.index))
    }

    pub(super) fn forget_ended(&mut self, state: &State) {
        self.0.retain(|&(run, index)| state.task(TaskRef { run, index }).is_some_and(|task| task.result().is_none()));
    }
}
