//! The state of the cluster in one sentence, and the problems that need a person.

use muster_proto::v1::{CircuitState, LoadLevel, StatusReply, WorkerRow};
use muster_report::node_json::MemberView;
use muster_report::status_json::StatusJson;
use serde::Serialize;
use utoipa::ToSchema;

use super::cluster;
use super::problem::Reply;
use super::visitor::Visitor;
use crate::api;

/// The state of the cluster, as one node sees it.
#[derive(Serialize, ToSchema)]
struct Health<'a> {
    /// `healthy`, `degraded`, `down`, or `stored` if no coordinator runs.
    verdict: &'static str,
    sentence: String,
    findings: Vec<Finding>,
    /// The answering node.
    status: StatusJson<'a>,
    /// Addresses of the coordinators; empty for the runs of one machine.
    addresses: Vec<&'a str>,
    /// The node's clock.
    now_ms: u64,
}

/// A problem that needs a person.
#[derive(Serialize, ToSchema)]
struct Finding {
    text: String,
    /// The page with the details: `cluster`, `workers`, `queue`.
    page: &'static str,
}

/// Returns the health of the cluster. The status is 200 whatever the verdict; probes use `/readyz`.
#[utoipa::path(get, path = "/api/v1/health", responses((status = 200, description = "The health", body = Health)))]
pub(super) async fn health(mut visitor: Visitor) -> Reply {
    let workers = cluster::worker_rows(&mut visitor).await;
    let ((_, members), app) = (cluster::members(&visitor).await, &visitor.app);
    let status = api::show_status::call(&app.shared)?;
    let mut findings = Vec::new();
    if app.hosted {
        findings.extend(of_nodes(&status, &members).into_iter().map(|text| Finding { text, page: "cluster" }));
        findings.extend(workers.iter().filter_map(of_worker).map(|text| Finding { text, page: "workers" }));
        if status.runs_without_worker > 0 {
            findings.push(Finding { text: "Tasks wait that no connected worker can run.".into(), page: "queue" });
        } else if workers.is_empty() {
            findings.push(Finding { text: "No worker is connected.".into(), page: "workers" });
        }
    }
    let (verdict, sentence) = match findings.len() {
        _ if !app.hosted => ("stored", "Nothing is running on this machine.".into()),
        _ if visitor.stale_as_of.is_some() => ("down", format!("{} reaches no leader.", status.node)),
        0 => ("healthy", "All coordinators and workers are healthy.".into()),
        1 => ("degraded", "The cluster works, but 1 problem needs you.".into()),
        count => ("degraded", format!("The cluster works, but {count} problems need you.")),
    };
    let addresses = members.iter().map(|member| member.row.address.as_str()).filter(|at| !at.is_empty()).collect();
    let (status, now_ms) = (StatusJson::new(&status, app.hosted), app.shared.config.clock.wall_ms());
    visitor.reply(Health { verdict, sentence, findings, status, addresses, now_ms })
}

fn of_nodes(status: &StatusReply, members: &[MemberView]) -> Vec<String> {
    let silent = |member: &MemberView| {
        Some(format!("Coordinator {} is unavailable: {}.", member.row.name, member.said.as_ref().err()?))
    };
    let mut texts: Vec<String> = members.iter().filter_map(silent).collect();
    if !matches!(status.level(), LoadLevel::Normal | LoadLevel::Unspecified) {
        texts.push(format!("Coordinator {} refuses some work: {}.", status.node, status.level_reason));
    }
    if let Some(days) = status.certificate_left_s.map(|left| left / 86_400).filter(|days| *days < 14) {
        texts.push(format!("The certificate of {} expires in {days} days.", status.node));
    }
    let backups = status.backups.clone().unwrap_or_default();
    let age_s = backups.last.map(|last| status.wall_ms.saturating_sub(last.created_ms) / 1_000);
    if !backups.failure.is_empty() {
        texts.push(format!("The last scheduled backup failed: {}.", backups.failure));
    } else if backups.schedule.zip(age_s).is_some_and(|(schedule, age_s)| age_s / 2 > schedule.every_s) {
        texts.push("The scheduled backup is overdue.".into());
    }
    texts
}

fn of_worker(worker: &WorkerRow) -> Option<String> {
    let name = &worker.name;
    match worker.circuit() {
        _ if worker.away => Some(format!("Worker {name} has lost its connection.")),
        _ if worker.quarantined => Some(format!("Worker {name} is quarantined.")),
        CircuitState::Open | CircuitState::HalfOpen => {
            Some(format!("Worker {name} is not trusted: {}.", worker.circuit_reason))
        }
        CircuitState::Closed | CircuitState::Unspecified => None,
    }
}
