//! A process that cannot be forked offers to run all tests itself. This module answers it.

use std::collections::BTreeSet;

use muster_frameworks::pytest::listing::End;
use muster_frameworks::pytest::offer::{ACCEPTANCE, Expected};
use muster_frameworks::pytest::{self, GroupBy};
use tokio::io::AsyncWriteExt;

use super::collected::Collected;
use crate::cmd::draft::{Draft, Goal};
use crate::exit_code::Failure;

/// Accepts the offer of a listing if that is quicker, and marks the listing as whole. The process goes on in any case.
/// With `trusts_history`, the durations of tests in other commands count.
pub(super) async fn answer(
    draft: &mut Draft<'_>,
    collected: &mut Collected,
    group_by: GroupBy,
    trusts_history: bool,
) -> Result<(), Failure> {
    let (connection, listing) = (collected.connection.take(), &mut collected.listing);
    let End::Done(done) = &mut listing.end else { return Ok(()) };
    // A resumed run has its groups already.
    let open = connection.zip(done.offer.take()).filter(|_| draft.existing_options().is_none());
    let Some((mut connection, offer)) = open else { return Ok(()) };
    let tasks = pytest::tasks(&listing.items, group_by).map_err(|error| Failure::collect(error.to_string()))?;
    let project = draft.open.project.clone();
    let durations = draft.follow().await?.session.durations(&project, &tasks).await;
    let wanted: Option<BTreeSet<&str>> = match &draft.goal {
        Goal::Run { .. } => None,
        Goal::Rerun { tasks, .. } => Some(tasks.iter().map(|task| task.item.as_str()).collect()),
    };
    let will_run = |at: &usize| {
        let item = &listing.items[*at];
        let is_wanted = wanted.as_ref().is_none_or(|wanted| wanted.contains(item.item.as_str()));
        is_wanted && item.skipped.is_empty() && !offer.skipped.contains(at)
    };
    let expected = |at: usize| Expected { group: tasks[at].group, us: durations[at].filter(|_| trusts_history) };
    let tests: Vec<Expected> = (0..tasks.len()).filter(will_run).map(expected).collect();
    // If the process has died, runners load the suite as they would have without its offer.
    if offer.is_quicker(&tests, group_by.is_pinned()) && connection.write_all(ACCEPTANCE).await.is_ok() {
        listing.header.whole = true;
        done.why.clear();
    }
    Ok(())
}
