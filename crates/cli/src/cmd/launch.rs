//! The flow of `run` and `rerun` with every framework: list the tasks, choose among them, open or resume the run, submit
//! it, and follow it. A framework only lists.

use muster_frameworks::config::rules::TestRules;
use muster_proto::raw_profiles;
use muster_proto::v1::{OpenRun, RunSummary};

use super::draft::{Draft, Goal};
use super::follow::Follow;
use super::programs::growing::Growing;
use super::selection::{self, Selected};
use super::submit::{Submission, submit, submit_growing};
use super::{ended, fetch, programs, pytest, resolve, resume};
use crate::args::needs::Need;
use crate::exit_code::{CommandResult, Failure, INCOMPLETE};
use crate::host::Reader;
use crate::report::Event;
use crate::workspace;

/// Source of a run's tasks.
pub(super) enum Source {
    /// Commands, which are listed already.
    Commands(Box<Selected>),
    /// cargo, Go or an adapter.
    Programs(programs::Invocation),
    Pytest(pytest::Request),
}

/// The last step of the flow.
enum Prepared<'a> {
    Submit(Box<(Follow<'a>, Submission, Option<Growing>)>),
    /// The run exists and has ended.
    Show(Box<RunSummary>),
}

pub(super) async fn launch(mut draft: Draft<'_>, source: Source, rules: TestRules) -> CommandResult {
    let (context, reports) = (draft.context, draft.reports);
    let prepared = Box::pin(prepare(&mut draft, source, rules)).await;
    if let Err(failure) = &prepared {
        draft.report_failure(failure);
    }
    Box::pin(draft.leave()).await;
    match prepared? {
        Prepared::Show(run) => ended::show_ended(context, reports, Reader::open(&context.place).await?, &run).await,
        Prepared::Submit(parts) => match *parts {
            (follow, submission, Some(more)) => Box::pin(submit_growing(follow, submission, more)).await,
            (follow, submission, None) => Box::pin(submit(follow, submission)).await,
        },
    }
}

async fn prepare<'a>(draft: &mut Draft<'a>, mut source: Source, mut rules: TestRules) -> Result<Prepared<'a>, Failure> {
    let mut selected = match &mut source {
        Source::Commands(selected) => std::mem::take(&mut **selected),
        Source::Programs(asked) => programs::list_for(draft, asked.clone()).await?,
        Source::Pytest(request) => Box::pin(pytest::list_for(draft, request)).await?,
    };
    // Another terminal may have opened or finished the run while the tests were listed.
    let named = matches!(draft.goal, Goal::Run { named: true, .. }).then_some(draft.open.run_id.as_str());
    let existing = resume::find(draft.context, named).await?;
    let fresh = existing.is_none();
    if let Some(growing) = selected.more.take_if(|_| !fresh) {
        selected.tasks.extend(growing.rest().await?);
    }
    choose(draft, &source, &mut selected, &mut rules).await?;
    let Selected { mut tasks, mut headline, more, built, needed, imported, mut written, compiled_ahead, .. } = selected;
    // A revision may differ from the files here, and a worker that lists the tests could name any path.
    written.retain(|_| draft.sends_files());
    match existing {
        None => {
            if draft.sends_files() {
                let root = &draft.context.place.root;
                fetch::coverage::ask_for(draft.options(), root);
            }
            draft.send_files(workspace::Extra { built: [built, needed].concat(), imported }).await?;
            programs::compile_ahead::begin(draft, &tasks, &compiled_ahead).await?;
            draft.conceal_environment().await?;
        }
        Some((mut reader, run)) => {
            let specs = resume::specs_of(&mut reader, &run).await?;
            if let Source::Programs(asked) = &source {
                selection::in_order_of(&mut tasks, &specs);
                asked.keep_places(&mut tasks, &specs);
                if resume::may_lack_tasks(&run) {
                    tasks.truncate(specs.len());
                }
            }
            if matches!(source, Source::Pytest(_)) {
                pytest::keep_groups(&mut tasks, &specs);
            }
            resume::refuse_another(&run, &draft.open, &mut tasks, &specs)?;
            if resume::is_over(&run) {
                return Ok(Prepared::Show(Box::new(run)));
            }
            // The run keeps the environment and the files that it was opened with.
            draft.open = OpenRun { run_id: run.run_id, client: run.client, project: run.project, options: run.options };
            headline = format!("continues · {headline}");
        }
    }
    let place = &draft.context.place;
    let has_profiles = draft.options().runner.as_ref().is_some_and(raw_profiles::are_wanted);
    draft.follow().await?.fetch.submit(place, &written, has_profiles)?;
    let mut follow = draft.take_follow().await?;
    if let Some(build) = selected.go_build {
        build.keep(follow.session.clone());
    }
    let in_copy = workspace::is_copied(draft.open.options.as_ref());
    (follow.fetch.in_copy, follow.ends.in_copy) = (in_copy, in_copy);
    let submission = Submission { open: std::mem::take(&mut draft.open), tasks, headline, rules, fresh };
    Ok(Prepared::Submit(Box::new((follow, submission, more))))
}

/// Turns the listed tasks into those of the run. A test that a rerun does not find has no result, so the run is not green.
async fn choose(
    draft: &mut Draft<'_>,
    source: &Source,
    selected: &mut Selected,
    rules: &mut TestRules,
) -> Result<(), Failure> {
    let (earlier, headline) = match &mut draft.goal {
        Goal::Rerun { tasks, headline } => (std::mem::take(tasks), std::mem::take(headline)),
        Goal::Run { needs, .. } => {
            if let Source::Programs(asked) = source {
                asked.warn_of_amounts(needs);
            }
            Need::apply(needs, &mut selected.tasks);
            selected.more.iter_mut().for_each(|growing| growing.needs.clone_from(needs));
            if draft.sends_files() {
                Need::apply(&workspace::needs::of(&selected.built), &mut selected.tasks);
            }
            rules.apply(&mut selected.tasks);
            return Ok(());
        }
    };
    let listed = std::mem::take(&mut selected.tasks);
    let ((tasks, missing), headline) = match source {
        Source::Commands(_) => ((earlier, Vec::new()), headline),
        Source::Programs(_) => (programs::still_there(earlier, listed), headline),
        Source::Pytest(_) => (
            pytest::still_there(earlier, &listed, draft.options().groups_pinned),
            format!("{headline} · {}", selected.headline),
        ),
    };
    (selected.tasks, selected.headline) = (tasks, headline);
    rules.quarantine(&mut selected.tasks);
    let (count, names) = (missing.len(), resolve::some(missing.into_iter()));
    if selected.tasks.is_empty() {
        let framework = &draft.options().framework;
        return Err(Failure::nothing_selected(format!(
            "nothing selected: {framework} no longer finds these tests: {names}"
        )));
    }
    if count > 0 {
        let line = format!("{count} of the tests to run again were not found, and have no result: {names}");
        let reporting = &mut draft.follow().await?.reporting;
        reporting.reports.tell(Event::Say(&format!("WARNING {line}")));
        reporting.spoil(INCOMPLETE, line);
    }
    Ok(())
}
