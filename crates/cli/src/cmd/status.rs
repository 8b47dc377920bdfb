//! `muster status`.

use super::Context;
use crate::args::StatusArgs;
use crate::exit_code::{CommandResult, OK};
use crate::host::Reader;
use crate::out;
use crate::report::status_json::StatusJson;
use crate::report::{json_words, sanitise};
use muster_coordinator::limits::CERTIFICATE_WARNING_DAYS;
use muster_core::leader::Timing;
use muster_proto::v1::StatusReply;

pub(crate) async fn status(context: &Context, args: &StatusArgs) -> CommandResult {
    let mut reader = Reader::open_as(&context.place, args.freshness.stale).await?;
    let status = reader.status().await?;
    let hosted = reader.is_hosted();
    if context.json() {
        reader.put_json("status", StatusJson::new(&status, hosted))?;
        return Ok(OK);
    }
    let who = if hosted {
        let role = if status.leader { "leader" } else { "follower" };
        format!(
            "process {} · muster {} · node {} · {role} in term {}",
            status.pid, status.version, status.node, status.term
        )
    } else {
        "no process hosts this project now; this is the stored state".to_owned()
    };
    let mut text = format!("{who}\n");
    match &context.place.cluster {
        Some(endpoints) => text.push_str(&format!("cluster   {}\n", endpoints.addresses().join(", "))),
        None => {
            text.push_str(&format!("data      {}\n", context.place.data.root().display()));
            text.push_str(&format!("project   {}\n", sanitise::line(&context.place.project)));
        }
    }
    text.push_str(&format!("runs      {} live\n", status.live_runs));
    if hosted {
        let away = match status.slots_away {
            0 => String::new(),
            away => format!(", {away} of them on workers that are away"),
        };
        text.push_str(&format!("slots     {}{away}\n", status.slots));
        text.push_str(&workers(&status));
    }
    if hosted {
        text.push_str(&load(&status));
    }
    if context.place.cluster.is_some() {
        text.extend(status.backups.as_ref().map(super::backup::show::status));
    }
    if let Some(left) = certificate(&status) {
        text.push_str(&format!("identity  {left}\n"));
    }
    for trouble in status.circuits.iter().filter_map(super::workers::trouble) {
        text.push_str(&format!("circuit   {trouble}\n"));
    }
    text.push_str(&format!(
        "log       last {} · applied {} · snapshot {}\n",
        status.last_log_index, status.applied_index, status.snapshot_index
    ));
    text.push_str(&reader.age());
    out::put(&text)?;
    Ok(OK)
}

/// Returns a line that says when a worker counts as lost. A node with an earlier version does not report this.
fn workers(status: &StatusReply) -> String {
    let StatusReply { heartbeat_ms, lease_ttl_ms, reconnect_grace_ms, .. } = *status;
    match lease_ttl_ms {
        0 => String::new(),
        _ => format!("workers   {}\n", Timing { heartbeat_ms, lease_ttl_ms, reconnect_grace_ms }),
    }
}

/// Returns a warning if the node's certificate expires soon.
pub(crate) fn certificate(status: &StatusReply) -> Option<String> {
    let days = status.certificate_left_s? / (24 * 3_600);
    let soon = days < CERTIFICATE_WARNING_DAYS;
    soon.then(|| {
        format!(
            "the certificate of {} expires in {days} days: issue a new one with muster certs issue",
            sanitise::line(&status.node)
        )
    })
}

/// Returns the load level, its reason, and the state of memory and disk.
fn load(status: &StatusReply) -> String {
    let level = match json_words::load_level(status.level()) {
        None => "unknown".to_owned(),
        Some(level) if status.level_reason.is_empty() => level.to_owned(),
        Some(level) => format!("{} · {}", level.replace('_', "-"), sanitise::line(&status.level_reason)),
    };
    let mut text = format!("load      {level}\n");
    let mib = |bytes: u64| bytes >> 20;
    if status.memory_bytes > 0 {
        let (used, limit) = (mib(status.memory_bytes), mib(status.memory_limit_bytes));
        text.push_str(&format!("memory    {used} MiB, of {limit} MiB that it may use\n"));
    }
    if status.disk_reserve_bytes > 0 {
        let (free, reserve) = (mib(status.disk_free_bytes), mib(status.disk_reserve_bytes));
        text.push_str(&format!("disk      {free} MiB free, {reserve} MiB of them in reserve\n"));
    }
    if status.refused > 0 {
        text.push_str(&format!("refused   {} requests, because of the load\n", status.refused));
    }
    text
}
