//! Shows an ended run, and names the runs that continue beside it.

use muster_proto::v1::{ListTasksRequest, RunSummary, TaskState};
use muster_report::ends::count_for;

use crate::args::run::ReportArgs;
use crate::cmd::fetch::Fetch;
use crate::cmd::outputs::{self, is_framework};
use crate::cmd::pytest::SessionEnds;
use crate::cmd::reporting::Reporting;
use crate::cmd::{Context, resolve};
use crate::exit_code::{CommandResult, INCOMPLETE};
use crate::host::{Reader, Session};
use crate::report::{Event, sanitise};

/// Tells the user which other runs continue beside their own, if this process has just begun to host.
pub(crate) async fn tell_of_others(session: &Session, own: &str) {
    let others = session.other_live_runs(own, false).await;
    if !others.is_empty() {
        let list = resolve::some(others.into_iter());
        session.say(format!("unfinished runs continue beside this one: {list} (muster cancel RUN ends one)")).await;
    }
}

/// Shows a run that has ended, from stored data.
pub(crate) async fn show_ended(
    context: &Context,
    reports: &ReportArgs,
    mut reader: Reader,
    run: &RunSummary,
) -> CommandResult {
    let mut fetch = Fetch::new(&context.place, &reports.fetch)?;
    let mut reporting = Reporting::create(context, reports, &run.run_id, false)?;
    reporting.reports.tell(Event::Headline(&format!("ended · {} · run {}", headline_of_ended(run), run.run_id)));
    reporting.reports.tell(Event::Opened(run));
    let mut request = ListTasksRequest { run_id: run.run_id.clone(), ..Default::default() };
    request.set_state(TaskState::Ended);
    let (whole, mut ends) = (is_framework(run), SessionEnds::of(run));
    fetch.in_copy = ends.in_copy;
    loop {
        let page = reader.tasks(&request).await?;
        for row in &page.rows {
            ends.note(run, row);
            fetch.note(row);
            let wanted = if whole { outputs::wanted(&run.run_id, row) } else { None };
            let output = match wanted {
                Some(wanted) => outputs::read(&mut reader, wanted).await,
                None => None,
            };
            reporting.row(row, output.as_deref());
        }
        if page.next_index == 0 {
            break;
        }
        request.from_index = page.next_index;
    }
    if count_for(run) {
        let mut troubles = ends.show(&mut reader, &mut reporting.reports, run).await;
        ends.explain(context.place.cluster.is_none(), &mut troubles, &mut reporting.reports);
        for trouble in troubles {
            reporting.spoil(trouble.code, trouble.line);
        }
    }
    if count_for(run) || !reports.fetch.is_empty() {
        for line in Box::pin(fetch.finish(context, run, &mut reporting.reports)).await {
            reporting.spoil(INCOMPLETE, line);
        }
    }
    Ok(reporting.finish(context, run).await)
}

pub(crate) fn headline_of_ended(run: &RunSummary) -> String {
    let what = run.options.as_ref().map_or("", |options| options.description.as_str());
    console::truncate_str(&sanitise::line(what), 40, "…").into_owned()
}
