//! Submits a run and follows it. `run` and `rerun` share this code.

use crate::cmd::background_submit::{BackgroundSubmit, add_all, cancelled_meanwhile, submit_failure};

use muster_client::{RetryPolicy, submit_run_with};
use muster_frameworks::config::rules::TestRules;
use muster_proto::v1::{OpenRun, TaskSpec};
use tokio::sync::oneshot;

use super::follow::Follow;
use super::programs::growing::Growing;
use crate::exit_code::CommandResult;
use crate::report::Event;

/// A run to submit.
pub(crate) struct Submission {
    pub(crate) open: OpenRun,
    pub(crate) tasks: Vec<TaskSpec>,
    /// Summary of the selected tasks, for the headline.
    pub(crate) headline: String,
    /// Rules of the project for tests, by test name. They are already applied to `tasks`.
    pub(crate) rules: TestRules,
    /// Whether the run is new, as far as this process knows. If so, this process measures its duration.
    pub(crate) fresh: bool,
}

/// Same as [`submit`], but more tasks become known while the first ones run.
pub(crate) async fn submit_growing(mut follow: Follow<'_>, submission: Submission, more: Growing) -> CommandResult {
    let Submission { open, tasks, headline, rules, fresh } = submission;
    follow.headline(&headline).await;
    follow.interrupts.following(&follow.run_id, !fresh);
    let (stop, (opened, is_open)) = (more.stop(), oneshot::channel());
    let adding = tokio::spawn(add_all(follow.session.clone(), open, (tasks, rules), more, opened));
    // If the run could not be opened, following it reports the error.
    let _ = is_open.await;
    follow.grows = Some(BackgroundSubmit { adding, stop });
    follow.run().await
}

/// Submits the run and follows it to its end.
pub(crate) async fn submit(mut follow: Follow<'_>, submission: Submission) -> CommandResult {
    let Submission { open, tasks, headline, rules, fresh } = submission;
    let (session, run_id) = (follow.session.clone(), follow.run_id.clone());
    follow.headline(&headline).await;
    rules.notices().iter().for_each(|line| follow.reporting.reports.tell(Event::Say(line)));
    follow.interrupts.following(&run_id, !fresh);
    let selected = tasks.len();
    if let Err(error) = submit_run_with(&*session, RetryPolicy::default(), open, tasks).await {
        let Some(line) = cancelled_meanwhile(&session, &run_id, Some(selected)).await else {
            return Err(submit_failure(&session, &error));
        };
        session.say(line).await;
    }
    follow.run().await
}

/// Returns the name of the submitting client, for people.
pub(crate) fn client_name() -> String {
    let user = std::env::var("USER").unwrap_or_else(|_| "unknown".to_owned());
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{user}@{host}")
}

/// Returns an id for a new run.
pub(crate) fn new_run_id() -> String {
    muster_proto::ids::run_id_from_random(rand::random())
}
