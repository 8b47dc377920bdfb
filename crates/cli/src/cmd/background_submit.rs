//! Adds tasks to a run while it is already being followed.

use std::sync::Arc;

use muster_client::{RetryPolicy, SubmitError};
use muster_frameworks::config::rules::TestRules;
use muster_frameworks::go::Stop;
use muster_proto::v1::{CancelReason, OpenRun, TaskSpec};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::cmd::programs::growing::{Growing, News};
use crate::exit_code::Failure;
use crate::host::Session;
use crate::host::find::client_failure;
use crate::limits::GROWING_SILENT_MAX;
use crate::report::sanitise::{self, Colours};

/// The background task that adds tasks to the run.
pub(crate) struct BackgroundSubmit {
    pub(crate) adding: JoinHandle<Result<Option<Failure>, SubmitError>>,
    pub(crate) stop: Stop,
}

impl BackgroundSubmit {
    /// Stops the search for more tasks.
    pub(crate) fn stop(&self) {
        self.stop.stop();
    }

    /// Waits until no more tasks will be added. Returns the reason if some tasks are missing.
    ///
    /// # Errors
    /// When the tasks could not be added.
    pub(crate) async fn end(&mut self, session: &Session, run_id: &str) -> Result<Option<Failure>, Failure> {
        match (&mut self.adding).await {
            Ok(Ok(end)) => Ok(end),
            Ok(Err(error)) => match cancelled_meanwhile(session, run_id, None).await {
                Some(line) => {
                    session.say(line).await;
                    Ok(None)
                }
                None => Err(submit_failure(session, &error)),
            },
            Err(error) => Err(Failure::cluster(format!("adding tasks failed: {error}"))),
        }
    }
}

impl Drop for BackgroundSubmit {
    fn drop(&mut self) {
        self.stop.stop();
    }
}

/// Opens the run, adds tasks as they become known, and seals the run. Returns the reason if some tasks are missing.
pub(super) async fn add_all(
    session: Arc<Session>,
    open: OpenRun,
    (first, mut rules): (Vec<TaskSpec>, TestRules),
    mut more: Growing,
    opened: oneshot::Sender<()>,
) -> Result<Option<Failure>, SubmitError> {
    let mut run = muster_client::Growing::open(&*session, RetryPolicy::default(), open).await?;
    // If the receiver was dropped, no caller needs this signal.
    let _ = opened.send(());
    run.add(first).await?;
    let failure = loop {
        let Ok(news) = tokio::time::timeout(GROWING_SILENT_MAX, more.next()).await else {
            match run.goes_on().await {
                // The cluster is overloaded. The run still exists, and can wait for longer than the cluster has refused
                // requests.
                Err(SubmitError::Client(error)) if error.is_overload() => {}
                said => said?,
            }
            continue;
        };
        match news {
            News::Tasks(mut tasks) => {
                rules.apply(&mut tasks);
                run.add(tasks).await?;
            }
            News::Notice(line) => session.say(line).await,
            News::Printed(line) => session.say(sanitise::lines(&line, Colours::Drop).collect::<String>()).await,
            News::End(Ok(line)) => {
                session.say(line).await;
                break None;
            }
            News::End(Err(failure)) => break Some(failure),
        }
    };
    if failure.is_none() {
        for line in rules.notices() {
            session.say(line).await;
        }
    }
    run.seal(failure.is_some()).await?;
    Ok(failure)
}

/// Returns the message for a run that was refused because it was cancelled during its submission. The cause may be a
/// signal, `--max-fail`, or another client. The run holds the tasks that were submitted before. Returns `None` if the
/// run was refused for another reason.
pub(crate) async fn cancelled_meanwhile(session: &Session, run_id: &str, selected: Option<usize>) -> Option<String> {
    let run = session.client().await.ok()?.get(run_id).await.ok()?;
    if run.cancel_reason() == CancelReason::Unspecified {
        return None;
    }
    let held = run.ledger.unwrap_or_default().selected;
    let of = selected.map(|selected| format!(" of {selected}")).unwrap_or_default();
    Some(format!("CANCEL  the run was cancelled during submission: {held}{of} tasks are in it"))
}

/// Returns the failure for a run that could not be submitted.
pub(crate) fn submit_failure(session: &Session, error: &SubmitError) -> Failure {
    match error {
        SubmitError::Client(error) => session.refused().unwrap_or_else(|| client_failure(error)),
        SubmitError::TaskTooLarge { .. } | SubmitError::TooManyTasks { .. } => Failure::collect(error.to_string()),
        SubmitError::OtherTasks { .. } => Failure::usage(error.to_string()),
    }
}
