//! Reads the outputs of many tests, which only their workers have. One by one, each would cost a round trip.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use muster_proto::v1::{OutputRequest, TaskRow};
use tokio::time::Instant;

use crate::limits::SILENT_WORKER_PAUSE_FACTOR;

#[derive(Default)]
pub(super) struct OutputBatches {
    /// The time until which a worker is not asked. Otherwise each test of a lost worker would wait for it again.
    paused: BTreeMap<String, Instant>,
}

impl OutputBatches {
    /// Returns the worker that has this output, unless it has just been waited for in vain.
    pub(super) fn worker_to_ask<'a>(&self, row: &'a TaskRow, wanted: &OutputRequest) -> Option<&'a String> {
        let worker = &row.attempts.iter().rfind(|attempt| attempt.number == wanted.attempt)?.worker;
        self.paused.get(worker).is_none_or(|until| *until <= Instant::now()).then_some(worker)
    }

    /// Returns the output for each row, or `None` if it is not wanted or not available.
    pub(super) async fn read<F: Future<Output = Option<Vec<u8>>>>(
        &mut self,
        rows: &[TaskRow],
        wanted: impl Fn(&TaskRow) -> Option<OutputRequest>,
        ask: impl Fn(OutputRequest) -> F,
    ) -> Vec<Option<Vec<u8>>> {
        let began = Instant::now();
        let one = async |row: &TaskRow| {
            let wanted = wanted(row)?;
            let worker = self.worker_to_ask(row, &wanted)?;
            Some(ask(wanted).await.ok_or_else(|| (worker.clone(), began.elapsed())))
        };
        let answers = join_all(rows.iter().map(&one)).await;
        // Whole seconds, so that a quick refusal of one output hides no others.
        let mut pause = |(worker, waited): (String, Duration)| {
            let pause = Duration::from_secs(waited.as_secs()) * SILENT_WORKER_PAUSE_FACTOR;
            let until = self.paused.entry(worker).or_insert(began);
            *until = (*until).max(began + pause);
        };
        answers.into_iter().map(|answer| answer?.map_err(&mut pause).ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskResult;

    use super::*;
    use crate::cmd::outputs::printed;
    use crate::report::human::tests::failed_row;

    /// The clock is simulated.
    #[tokio::test(start_paused = true)]
    async fn lost_worker_is_waited_for_once() {
        let rows = [(0, "lost"), (1, "lost"), (2, "well"), (3, "well")].map(|(index, worker)| {
            let mut row = failed_row(index, "t", 0, b"said");
            row.set_result(TaskResult::Passed);
            row.attempts[0].worker = worker.into();
            row
        });
        let ask = |wanted: OutputRequest| async move {
            if wanted.index < 2 {
                tokio::time::sleep(Duration::from_secs(5)).await;
            }
            (wanted.index == 3).then(Vec::new)
        };
        let (mut outputs, began) = (OutputBatches::default(), Instant::now());
        for _ in 0..3 {
            let read = outputs.read(&rows, |row| printed("r", row), ask).await;
            assert_eq!(read, [None, None, None, Some(Vec::new())]);
        }
        assert_eq!(began.elapsed().as_secs(), 5);
    }
}
