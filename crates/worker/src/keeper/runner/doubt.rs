//! Tests that failed when run out of the listed order, and that run once more in that order.

use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::stretch::file_of;

fn run_of(start: &Start) -> u64 {
    start.task.unwrap_or_default().run
}

impl Keeper {
    /// Returns the tests for a runner that was created for this test alone. If the test is in doubt, the other doubtful
    /// tests of its file are added, in listed order. Then the tests that are listed before them run once for all of
    /// them.
    pub(super) fn with_others_in_doubt(&mut self, first: Start) -> Vec<Start> {
        let doubtful = &self.runners.doubtful;
        let (run, file) = (run_of(&first), file_of(&first));
        if !doubtful.contains(&(run, first.token)) {
            return vec![first];
        }
        let comes_along =
            |start: &Start| run_of(start) == run && doubtful.contains(&(run, start.token)) && file_of(start) == file;
        let (mut batch, rest): (Vec<Start>, Vec<Start>) =
            std::mem::take(&mut self.queue).into_iter().partition(comes_along);
        self.queue = rest.into();
        batch.push(first);
        batch.sort_by_key(|start| start.task.unwrap_or_default().index);
        batch
    }
}
