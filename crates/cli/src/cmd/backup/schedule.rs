//! `muster backup schedule`.

use std::time::Instant;

use muster_proto::v1::BackupSchedule;
use muster_report::backup_json::BackupsJson;

use super::show;
use crate::args::backup::ScheduleArgs;
use crate::cmd::Context;
use crate::cmd::nodes::endpoints;
use crate::exit_code::{CommandResult, FAILED, Failure, OK};
use crate::host::find::client_failure;
use crate::limits::{BACKUP_FIRST_MAX, BACKUP_POLL};
use crate::out;

pub(super) async fn schedule(context: &Context, args: &ScheduleArgs) -> CommandResult {
    let endpoints = endpoints(context)?;
    let wanted = args.every.zip(args.keep).map(|(every, keep)| BackupSchedule { every_s: every.as_secs(), keep });
    let read = async || endpoints.ask(async |client| client.backups().await).await;
    let state = match wanted.is_some() || args.off {
        true => endpoints.ask(async |client| client.schedule_backups(wanted).await).await,
        false => read().await,
    };
    let (mut state, began) = (state.map_err(|error| client_failure(&error))?, Instant::now());
    // A wrong store should show now, and not on the day when a backup is needed.
    while wanted.is_some() && state.schedule == wanted && state.attempt_ms == 0 {
        let unknown = |why: &str| Failure::incomplete(format!("the schedule is set, but {why}; see `muster status`"));
        if began.elapsed() > BACKUP_FIRST_MAX {
            return Err(unknown("its first backup has not ended yet"));
        }
        tokio::time::sleep(BACKUP_POLL).await;
        let answer = match read().await {
            // If the coordinator that answered has died, another one continues the backup.
            Err(error) if error.is_retryable() => {
                endpoints.refused(&error);
                read().await
            }
            answer => answer,
        };
        state = answer.map_err(|error| unknown(&format!("its first backup could not be checked: {error}")))?;
    }
    if context.json() {
        out::put_json("backup_schedule", BackupsJson::new(&state))?;
    } else {
        out::put(&show::status(&state))?;
    }
    Ok(if state.failure.is_empty() { OK } else { FAILED })
}
