//! `muster rerun RUN [--failed]`: a new run of the same tasks, or of those that did not pass.

use std::collections::BTreeMap;

use muster_frameworks::go::arguments::SKIPPED_BY_FAIL_FAST;
use muster_proto::v1::{ListTasksRequest, OpenRun, TaskRow, TaskSpec, Verdict};
use muster_report::cause::has_cause;

use super::draft::{Draft, Goal};
use super::launch::{Source, launch};
use super::submit::{client_name, new_run_id};
use super::{Context, programs, pytest, resolve, test_rules};
use crate::args::RerunArgs;
use crate::exit_code::{CommandResult, Failure};
use crate::host::Reader;
use crate::out;
use crate::workspace::Plan;

pub(crate) async fn rerun(context: &Context, args: &RerunArgs) -> CommandResult {
    let mut reader = Reader::open(&context.place).await?;
    let before = resolve::run_id(context, &mut reader, &args.run).await?;
    let run = reader.get_with_environment(&before).await?;
    if run.verdict() == Verdict::Unspecified {
        let attach = context.hints(&before).attach();
        return Err(Failure::usage(format!("run {before} has not ended; follow it first: {attach}")));
    }
    let run_id = args.run_id.clone().unwrap_or_else(new_run_id);
    if reader.find(&run_id).await?.is_some() {
        return Err(Failure::usage(format!("run {run_id} already exists; a rerun is a new run: use another --run-id")));
    }
    let tasks = tasks_again(&mut reader, &before, args).await?;
    drop(reader);
    if tasks.is_empty() {
        return Err(Failure::nothing_selected(match &args.cause {
            Some(id) => {
                format!("nothing selected: run {before} has no cause {id:?}; `muster report {before}` lists them")
            }
            None => format!("nothing selected: every task of run {before} passed"),
        }));
    }
    if run.partial {
        out::complain(&format!(
            "run {before} did not list all its tests, so this rerun lacks some too: use `muster run` for all"
        ));
    }
    let what = match &args.cause {
        Some(id) => format!("rerun {before} --cause {id}"),
        None if args.failed => format!("rerun {before} --failed"),
        None => format!("rerun {before}"),
    };
    let mut options = run.options.clone().unwrap_or_default();
    options.description = what.clone();
    let headline = format!("{what} · {} of {} tasks", tasks.len(), run.ledger.unwrap_or_default().selected);
    let mut hosting = args.hosting.clone();
    let source = match options.runner.as_ref().map(programs::Invocation::of) {
        None => Source::Commands(Box::default()),
        Some(None) => {
            let is_default = hosting.slots.is_none() && context.place.cluster.is_none();
            if let Some(runner) = &mut options.runner {
                muster_frameworks::pytest::expect_default_slots(runner, is_default);
            }
            hosting.follow("-n", pytest::slots(&options, hosting.slots));
            Source::Pytest(pytest::Request::default())
        }
        Some(Some(asked)) => {
            hosting.follow("-p", asked.slots(hosting.slots));
            Source::Programs(asked)
        }
    };
    let (plan, rules) = (Plan::again(&options, &context.place), test_rules::read(&context.place)?);
    let open = OpenRun { run_id, client: client_name(), project: run.project, options: Some(options) };
    let draft = Draft::new(context, &hosting, &args.reports, open, plan, Goal::Rerun { tasks, headline });
    Box::pin(launch(draft, source, rules)).await
}

async fn tasks_again(reader: &mut Reader, run_id: &str, args: &RerunArgs) -> Result<Vec<TaskSpec>, Failure> {
    let mut chosen = Vec::new();
    let request = ListTasksRequest { run_id: run_id.to_owned(), with_specs: true, ..Default::default() };
    reader
        .each_task(request, |row, spec| {
            if !(args.failed && is_done(&row)) && args.cause.as_ref().is_none_or(|id| has_cause(&row, id)) {
                chosen.extend(spec.map(|spec| (row.index, spec)));
            }
            Ok(())
        })
        .await?;
    Ok(renumbered(chosen))
}

/// Returns true if `--failed` leaves the task out. A test that Go has not begun after a failure counts as cancelled.
fn is_done(row: &TaskRow) -> bool {
    let report = row.attempts.last().and_then(|attempt| attempt.report.as_ref());
    row.result().is_green() && !report.is_some_and(|report| report.message.ends_with(SKIPPED_BY_FAIL_FAST))
}

/// Renumbers the tasks. A task waits only for tasks in the new run, because the others have passed.
fn renumbered(chosen: Vec<(u32, TaskSpec)>) -> Vec<TaskSpec> {
    let new: BTreeMap<u32, u32> = chosen.iter().map(|(old, _)| *old).zip(0..).collect();
    let renumber = |(_, mut spec): (u32, TaskSpec)| {
        spec.after = spec.after.iter().filter_map(|old| new.get(old).copied()).collect();
        spec
    };
    chosen.into_iter().map(renumber).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rerun_renumbers_dependencies() {
        let spec =
            |name: &str, after: &[u32]| TaskSpec { name: name.into(), after: after.to_vec(), ..Default::default() };
        let again = renumbered(vec![(2, spec("c", &[0])), (5, spec("f", &[0, 2])), (7, spec("h", &[5]))]);
        let after: Vec<&[u32]> = again.iter().map(|spec| spec.after.as_slice()).collect();
        assert_eq!(after, [&[] as &[u32], &[0], &[1]]);
    }
}
