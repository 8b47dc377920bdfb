//! `muster attach RUN`: follows a run, and hosts it if no other process does. Shows a run that has ended.

use std::time::SystemTime;

use crate::cmd::ended::show_ended;
use muster_proto::v1::{RunSummary, Verdict};

use super::follow::Follow;
use super::pytest::SessionEnds;
use super::{Context, programs, resolve};
use crate::args::AttachArgs;
use crate::exit_code::CommandResult;
use crate::host::Reader;
use crate::report::sanitise;

pub(crate) async fn attach(context: &Context, args: &AttachArgs) -> CommandResult {
    let mut reader = Reader::open(&context.place).await?;
    let run_id = resolve::run_id(context, &mut reader, &args.run).await?;
    let run = reader.get(&run_id).await?;
    if run.verdict() != Verdict::Unspecified {
        return show_ended(context, &args.reports, reader, &run).await;
    }
    drop(reader);
    let asked = run.options.as_ref().and_then(|options| programs::Invocation::of(options.runner.as_ref()?));
    let mut hosting = args.hosting.clone();
    match (asked, &run.options) {
        (Some(asked), _) => hosting.follow("-p", asked.slots(hosting.slots)),
        (None, Some(options)) => hosting.follow("-n", super::pytest::slots(options, hosting.slots)),
        (None, None) => {}
    }
    let mut follow = Follow::begin(context, &hosting, &args.reports, &run_id, false)?;
    follow.ends = SessionEnds::of(&run);
    follow.fetch.in_copy = follow.ends.in_copy;
    let began_ms = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(0));
    follow.session.client().await?;
    follow.ends.hosted_since_ms = follow.session.hosts_now().then_some(began_ms);
    follow.headline(&headline(&run)).await;
    if !run.sealed {
        let cancel = format!("muster cancel {run_id}");
        follow
            .session
            .say(format!(
                "WARNING not all tasks of this run were submitted yet. If the submitting command died, repeat \
                 it with --run-id {run_id}, or end the run: {cancel}"
            ))
            .await;
    }
    follow.interrupts.following(&run_id, true);
    follow.run().await
}

fn headline(run: &RunSummary) -> String {
    let ledger = run.ledger.unwrap_or_default();
    let what = run.options.as_ref().map_or("", |options| options.description.as_str());
    let what = sanitise::line(what);
    let what = console::truncate_str(&what, 40, "…");
    format!("continues · {what} · {} of {} have a result", ledger.ended(), ledger.selected)
}
