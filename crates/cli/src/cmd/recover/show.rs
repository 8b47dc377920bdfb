//! Prints the output of `muster recover`: findings with their evidence, repairs with their reasons, and progress steps.

use serde::Serialize;

use super::Diagnosis;
use crate::cmd::Context;
use crate::exit_code::Failure;
use crate::monitor::finding::{Problem, Severity};
use crate::monitor::json::FindingJson;
use crate::monitor::plain::title;
use crate::out;
use crate::recover::config::Config;
use crate::recover::plan::{Repair, by_hand};
use crate::report::{duration, sanitise};

#[derive(Serialize)]
struct DiagnosisJson<'a> {
    verdict: &'static str,
    summary: &'a str,
    findings: Vec<FindingJson<'a>>,
    /// Repairs in the order in which they would be done. Null if none were requested.
    repairs: Option<Vec<RepairJson<'a>>>,
}

#[derive(Serialize)]
struct RepairJson<'a> {
    repair: String,
    node: &'a str,
    reason: &'a str,
    command: &'a str,
    risk: &'a str,
    /// Reason why the repair must wait. Null if it can be done now.
    waits_for: Option<&'a str>,
    /// Whether the daemon does this repair without a user.
    unattended: bool,
}

impl<'a> From<&'a Repair> for RepairJson<'a> {
    fn from(repair: &'a Repair) -> Self {
        Self {
            repair: repair.title(),
            node: &repair.node,
            reason: &repair.reason,
            command: &repair.command,
            risk: repair.risk,
            waits_for: repair.waits_for.as_deref(),
            unattended: repair.unattended,
        }
    }
}

/// Shows the findings, and also the repairs if `planned` is true.
pub(super) fn diagnosis(context: &Context, found: &Diagnosis, config: &Config, planned: bool) -> Result<(), Failure> {
    let Diagnosis { seen, health, repairs } = found;
    if context.json() {
        let body = DiagnosisJson {
            verdict: health.verdict.word(),
            summary: &health.summary,
            findings: health.findings.iter().map(FindingJson::from).collect(),
            repairs: planned.then(|| repairs.iter().map(RepairJson::from).collect()),
        };
        return out::put_json("diagnosis", body);
    }
    let style = context.screen.style;
    let mut text = format!("{}  {}\n", title(health.verdict, style), health.summary);
    for finding in &health.findings {
        let severity = match finding.severity {
            Severity::Critical => style.red("critical"),
            Severity::Warning => style.yellow("warning "),
            Severity::Note => style.dim("note    "),
        };
        text.push_str(&format!("\n{severity}  {}\n", finding.what));
        if !finding.evidence.is_empty() {
            text.push_str(&format!("    seen    {}\n", finding.evidence));
        }
        let repaired = finding.problem == Problem::Down && repairs.iter().any(|repair| repair.node == finding.about);
        if let Some(advice) = by_hand(finding, seen, config).filter(|_| !repaired) {
            text.push_str(&format!("    to do   {}\n", sanitise::line(&advice)));
        }
    }
    if planned {
        text.push_str(&plan(repairs));
    }
    out::put(&text)
}

fn plan(repairs: &[Repair]) -> String {
    if repairs.is_empty() {
        return "\nno repairs\n".to_owned();
    }
    let mut text = String::new();
    for (repair, number) in repairs.iter().zip(1..) {
        let Repair { reason, command, risk, waits_for, unattended, .. } = repair;
        text.push_str(&format!("\n{number}. {}\n", sanitise::line(&repair.title())));
        let waits = waits_for.as_ref().map(|what| ("waits", format!("for {what}")));
        let who = if *unattended { "apply or daemon" } else { "apply: a person decides" };
        let lines = [("why", reason.clone()), ("command", command.clone()), ("risk", (*risk).to_owned())];
        for (what, line) in lines.into_iter().chain(waits).chain([("done by", who.to_owned())]) {
            text.push_str(&format!("   {what:<9}{}\n", sanitise::line(&line)));
        }
    }
    text
}

/// Prints an event with the time. A repair does not stop because its output has no reader. If standard output cannot be
/// written, the event goes to standard error.
pub(super) fn step(context: &Context, what: &str, text: &str) {
    let at_ms = duration::wall_ms_now();
    let at = humantime::format_rfc3339_seconds(std::time::SystemTime::now());
    let written = match context.json() {
        true => out::put_json("recovery", serde_json::json!({ "at_ms": at_ms, "what": what, "text": text })),
        false => out::put(&format!("{at}  {what:<8}  {}\n", sanitise::paragraph(text))),
    };
    if written.is_err() {
        out::complain(&format!("{at}  {what:<8}  {text}"));
    }
}
