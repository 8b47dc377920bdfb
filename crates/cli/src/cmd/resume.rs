//! Finds the run that `--run-id` names, and checks that the command asks for the same run.

use muster_frameworks::Framework;
use muster_proto::v1::{CancelReason, ListTasksRequest, OpenRun, RunOptions, RunSummary, TaskSpec, Verdict};

use super::pytest::SessionEnds;
use super::{Context, selection};
use crate::exit_code::Failure;
use crate::host::Reader;

/// Returns the run with this id, if it exists, and the reader that found it.
pub(super) async fn find(context: &Context, run_id: Option<&str>) -> Result<Option<(Reader, RunSummary)>, Failure> {
    let Some(run_id) = run_id.filter(|_| context.place.may_hold_runs()) else { return Ok(None) };
    let mut reader = Reader::open(&context.place).await?;
    Ok(reader.find(run_id).await?.map(|run| (reader, run)))
}

/// Returns true if a repeated command can only show the run.
pub(super) fn is_over(run: &RunSummary) -> bool {
    run.verdict() != Verdict::Unspecified && !SessionEnds::lacks_join(run)
}

/// Returns true if the run may have been cancelled before all its tests were built.
pub(super) fn may_lack_tasks(run: &RunSummary) -> bool {
    let grows = run.options.as_ref().is_some_and(|options| options.framework == Framework::Go.name());
    grows && is_over(run) && run.cancel_reason() != CancelReason::Unspecified
}

/// Refuses to continue a run whose tasks (`specs`) or options differ from the requested ones. Quarantined tasks keep
/// the state that they had when they were submitted.
///
/// # Errors
/// A usage error that names the differences.
pub(super) fn refuse_another(
    held: &RunSummary,
    open: &OpenRun,
    asked: &mut [TaskSpec],
    specs: &[TaskSpec],
) -> Result<(), Failure> {
    selection::keep_quarantine(asked, specs);
    let complete = held.sealed || held.verdict() != Verdict::Unspecified;
    let mut lines = selection::task_differences(asked, specs, complete).unwrap_or_default();
    if let (Some(asked), Some(held)) = (&open.options, &held.options) {
        lines.extend(selection::option_differences(asked, held));
    }
    if lines.is_empty() { Ok(()) } else { Err(selection::another_run(&held.run_id, &lines)) }
}

/// Refuses to show an ended run if the user now asks for other options. The suite is not loaded for this check, so
/// options that only the suite defines count as unchanged.
pub(super) fn refuse_other_options(held: &RunSummary, asked: &RunOptions) -> Result<(), Failure> {
    let before = held.options.clone().unwrap_or_default();
    let max_fail = if asked.max_fail == 0 { before.max_fail } else { asked.max_fail };
    let asked = RunOptions { max_fail, groups_pinned: before.groups_pinned, ..asked.clone() };
    match selection::option_differences(&asked, &before).as_slice() {
        [] => Ok(()),
        lines => Err(selection::another_run(&held.run_id, lines)),
    }
}

/// Returns the tasks of a run.
pub(super) async fn specs_of(reader: &mut Reader, held: &RunSummary) -> Result<Vec<TaskSpec>, Failure> {
    let mut specs = Vec::new();
    let request = ListTasksRequest { run_id: held.run_id.clone(), with_specs: true, ..Default::default() };
    reader
        .each_task(request, |_, spec| {
            specs.extend(spec);
            Ok(())
        })
        .await?;
    Ok(specs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ended_run_ignores_suite_options() {
        let held = RunOptions { max_fail: 1, groups_pinned: true, retries: 2, ..Default::default() };
        let run = RunSummary { run_id: "r".into(), options: Some(held), ..Default::default() };
        let asked = RunOptions { retries: 2, ..Default::default() };
        assert_eq!(refuse_other_options(&run, &asked), Ok(()));
        let failure = refuse_other_options(&run, &RunOptions { max_fail: 3, ..asked }).expect_err("another limit");
        assert!(failure.message.contains("--max-fail: now 3, in the run 1"), "{failure}");
    }
}
