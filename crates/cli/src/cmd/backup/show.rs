//! Texts about backups.

use std::time::Duration;

use bytesize::ByteSize;
use muster_backup::Contents;
use muster_proto::v1::BackupState;
use serde_json::json;

use crate::cmd::Context;
use crate::exit_code::{CommandResult, Failure, INCOMPLETE, OK};
use crate::out;
use crate::report::text::thousands;
use crate::report::{duration, sanitise};

pub(super) fn age(wall_ms: u64) -> String {
    duration::show_coarse(Duration::from_millis(duration::wall_ms_now().saturating_sub(wall_ms)))
}

/// Prints what was done with a backup, and what it holds. Returns the exit code.
pub(super) fn contents(context: &Context, done: &str, location: &str, contents: &Contents) -> CommandResult {
    let Contents { header, runs, live_runs, tasks, tokens, files, missing_files, .. } = contents;
    if context.json() {
        let body = json!({
            "location": location, "cluster": header.cluster, "node": header.node, "index": header.index,
            "created_ms": header.created_ms, "version": header.version, "runs": runs, "live_runs": live_runs,
            "tasks": tasks, "tokens": tokens, "files": files, "missing_files": missing_files,
        });
        out::put_json(&format!("backup_{done}"), body)?;
    } else {
        let [runs, tasks, files] = [*runs, *tasks, *files].map(thousands);
        let [location, node, version] = [location, &header.node, &header.version].map(sanitise::line);
        out::put(&format!(
            "{done:<10}{location}\nfrom      {node} at entry {} · {} ago · muster {version}\n\
             holds     runs: {runs} ({live_runs} unfinished) · tasks: {tasks} · files: {files} · tokens: {tokens}\n",
            header.index,
            age(header.created_ms)
        ))?;
    }
    if *missing_files > 0 {
        out::complain(&lost(*missing_files));
        return Ok(INCOMPLETE);
    }
    Ok(OK)
}

fn lost(files: u64) -> String {
    format!("archives or project files that were lost before the backup: {files}; an older backup may have them")
}

pub(super) fn removed(context: &Context, location: &str) -> Result<(), Failure> {
    if context.json() {
        return out::put_json("backup_removed", json!({ "location": location }));
    }
    out::put(&format!("removed   {}\n", sanitise::line(location)))
}

/// Returns the lines of `muster status` about backups.
pub(crate) fn status(state: &BackupState) -> String {
    let schedule = match state.schedule {
        Some(schedule) => {
            let every = humantime::format_duration(Duration::from_secs(schedule.every_s));
            format!("every {every}, keeping {}", schedule.keep)
        }
        None => "no schedule".to_owned(),
    };
    let mut lines = match &state.last {
        Some(last) => vec![
            format!("{} ago · {} from {} · {schedule}", age(last.created_ms), ByteSize(last.bytes), last.node),
            last.location.clone(),
        ],
        None => vec![format!("none · {schedule}")],
    };
    lines.extend(state.last.iter().filter(|last| last.missing_files > 0).map(|last| lost(last.missing_files)));
    if !state.failure.is_empty() {
        lines.push(format!("FAILED {} ago: {}", age(state.attempt_ms), state.failure));
    }
    let lines: Vec<_> = lines.iter().map(|line| sanitise::line(line)).collect();
    format!("backup    {}\n", lines.join("\n          "))
}
