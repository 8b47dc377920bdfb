//! Restarts the workers. Each one hands back the tasks that have not started, and finishes the others first.

use std::time::Instant;

use futures::{StreamExt, TryStreamExt, stream};
use muster_client::ClientError;
use muster_proto::v1::{RestartAnswer, RestartWorkerRequest, WorkerRow};
use tonic::Code;

use super::rollout::{Outcome, Rollout, stop, usable};
use crate::exit_code::Failure;
use crate::host::find::client_failure;
use crate::limits::{ROLLING_POLL, ROLLING_RECONNECT_MAX, ROLLING_WORKERS_MAX};

pub(super) async fn restart_all(rollout: &Rollout<'_>) -> Result<(), Failure> {
    let mut workers = list(rollout).await.map_err(|error| client_failure(&error))?;
    workers.sort_by(|one, other| one.name.cmp(&other.name));
    let checks = stream::iter(&workers).map(|worker| check(rollout, worker)).buffered(ROLLING_WORKERS_MAX.into());
    let mut selected = Vec::new();
    for (worker, checked) in workers.iter().zip(checks.collect::<Vec<_>>().await) {
        match checked {
            Ok(answer) => {
                if rollout.selects(&worker.name, &usable(&worker.name, answer)?) {
                    selected.push(worker);
                }
            }
            Err(error)
                if matches!(error.code(), Some(Code::Aborted | Code::DeadlineExceeded | Code::Unimplemented)) =>
            {
                rollout.note(Outcome::Skipped, &worker.name, &format!("must be restarted on its machine: {error}"));
            }
            Err(error) => return Err(client_failure(&error)),
        }
    }
    let restarts = stream::iter(selected).map(|worker| restart(rollout, worker));
    restarts.buffer_unordered(rollout.args.workers_at_once.into()).try_collect().await
}

async fn list(rollout: &Rollout<'_>) -> Result<Vec<WorkerRow>, ClientError> {
    rollout.endpoints.ask(async |client| client.workers().await).await
}

async fn order(rollout: &Rollout<'_>, worker: &WorkerRow, check_only: bool) -> Result<RestartAnswer, ClientError> {
    let request = RestartWorkerRequest { worker: worker.name.clone(), session: worker.session, check_only };
    rollout.endpoints.ask(async |client| client.restart_worker(request.clone()).await).await
}

/// Asks for the installed program. The worker may still be looking for the new leader.
async fn check(rollout: &Rollout<'_>, worker: &WorkerRow) -> Result<RestartAnswer, ClientError> {
    let began = Instant::now();
    loop {
        match order(rollout, worker, true).await {
            Err(error) if error.is_retryable() && began.elapsed() < ROLLING_RECONNECT_MAX => {}
            answered => return answered,
        }
        tokio::time::sleep(ROLLING_POLL).await;
    }
}

async fn restart(rollout: &Rollout<'_>, worker: &WorkerRow) -> Result<(), Failure> {
    let (name, began) = (&worker.name, Instant::now());
    // The list may be hours old by now.
    let workers = list(rollout).await.map_err(|error| client_failure(&error))?;
    let Some(old) = workers.into_iter().find(|now| now.name == *name) else {
        rollout.note(Outcome::Skipped, name, "has left the cluster");
        return Ok(());
    };
    let new = next_session(rollout, &old).await?;
    let running = usable(name, check(rollout, &new).await.map_err(|error| client_failure(&error))?)?;
    if running.changed || running.leaving {
        return Err(stop(format!("worker {name} connected again without its installed program: repeat the command")));
    }
    rollout.restarted(name, &running.version, began);
    Ok(())
}

/// Orders a session to restart, and waits for the worker's next one.
async fn next_session(rollout: &Rollout<'_>, old: &WorkerRow) -> Result<WorkerRow, Failure> {
    let (name, began) = (&old.name, Instant::now());
    let (mut is_accepted, mut worked_at) = (false, began);
    loop {
        let why = match list(rollout).await.map(|all| all.into_iter().find(|now| now.name == *name && !now.away)) {
            Ok(Some(now)) if now.session != old.session => return Ok(now),
            Ok(Some(_)) if is_accepted && began.elapsed() >= rollout.args.drain_timeout => {
                return Err(stop(format!(
                    "worker {name} still runs tasks after --drain-timeout, and restarts when they end: repeat the command"
                )));
            }
            Ok(Some(_)) if is_accepted => None,
            Ok(Some(now)) => match order(rollout, old, false).await {
                Ok(answer) => {
                    usable(name, answer)?;
                    is_accepted = true;
                    if now.leased > 0 {
                        rollout.say("waiting", name, "finishes its running tasks");
                    }
                    None
                }
                // An idle worker can leave before its answer does. The order names the session, so it can be repeated.
                Err(error) => Some(error.to_string()),
            },
            Ok(None) => Some("it has not connected again; see its log".to_owned()),
            Err(error) => Some(error.to_string()),
        };
        match why {
            None => worked_at = Instant::now(),
            Some(why) if worked_at.elapsed() >= rollout.args.timeout => {
                return Err(stop(format!("worker {name}: {why}")));
            }
            Some(_) => {}
        }
        tokio::time::sleep(ROLLING_POLL).await;
    }
}
