//! Converts the state to messages: rows and summaries for clients, leases for workers. Nothing here changes the state.

use std::collections::BTreeMap;

use muster_proto::v1::{
    Attempt, CancelReason, CircuitState, KeyValue, Lease as LeaseMessage, Quarantine, Resource, RunContext, RunSummary,
    TaskRef, TaskResult, TaskRow, TaskSpec, TaskState, TenantRow, WorkerRow,
};

use crate::State;
use crate::cause;
use crate::company::{self, Ran};
use crate::moved_groups;
use crate::state::{Circuit, Phase, Run, Session, Task, Tenant};

/// Returns the summary of a run, without its tasks.
pub fn run_summary(run: &Run) -> RunSummary {
    let mut summary = RunSummary {
        run_id: run.id().to_owned(),
        project: run.project().to_owned(),
        client: run.client.to_string(),
        options: Some(run.options().clone()),
        ledger: Some(run.ledger()),
        sealed: run.sealed(),
        partial: run.partial,
        abandoned: run.abandoned,
        joined_end: run.joined_end.clone(),
        archived: run.archived().is_some(),
        opened_wall_ms: run.opened_wall_ms,
        ended_wall_ms: run.ended_wall_ms,
        attempts: run.attempts,
        attempts_repeated: run.attempts_repeated,
        task_time_us: run.task_time_us,
        suspected: run.suspected,
        confirmed: run.confirmed,
        reclassed: run.reclassed,
        retried: run.retried,
        retries_refused: run.retries_refused,
        ..RunSummary::default()
    };
    summary.set_verdict(run.verdict);
    summary.set_cancel_reason(run.cancel().map_or(CancelReason::Unspecified, |cancel| cancel.reason));
    summary
}

/// Returns one task with its attempts; `None` if the run has no such task in memory.
pub fn task_row(state: &State, run: &Run, index: u32) -> Option<TaskRow> {
    let task = run.task(index)?;
    let mut row = TaskRow {
        index,
        name: task.name().to_owned(),
        attempts: task.attempts().iter().cloned().map(told).collect(),
        expected_us: task.expected_us,
        reason: reason(run, index, task),
        quarantined: task.quarantined(),
        quarantine: quarantine(task),
        ..TaskRow::default()
    };
    match task.phase() {
        Phase::Pending { .. } if run.suspicion(index).is_some() => row.set_state(TaskState::Suspect),
        Phase::Pending { .. } => row.set_state(TaskState::Pending),
        Phase::Leased(lease) => {
            row.set_state(TaskState::Leased);
            row.lease_token = lease.token;
            row.lease_worker =
                state.session(lease.session).map_or_else(String::new, |session| session.name().to_owned());
        }
        Phase::Ended(result) => {
            row.set_state(TaskState::Ended);
            row.set_result(*result);
        }
    }
    Some(row)
}

/// Replaces the cause in an attempt's report by a complete message.
fn told(mut attempt: Attempt) -> Attempt {
    if let Some(report) = attempt.report.as_mut().filter(|report| report.cause.is_some()) {
        report.message = cause::message(report);
        report.cause = None;
    }
    attempt
}

/// Returns the owner, last day and reason of a quarantined test.
pub(crate) fn quarantine(task: &Task) -> Option<Quarantine> {
    if task.quarantined() { task.spec().quarantine.map(|known| *known) } else { None }
}

/// Returns why a task ended if no attempt explains it, or why a failed task has not ended yet.
fn reason(run: &Run, index: u32, task: &Task) -> String {
    if let Some(suspicion) = run.suspicion(index) {
        return format!("failed on {}; another worker will run it", suspicion.worker);
    }
    if task.result() != Some(TaskResult::Cancelled) {
        return String::new();
    }
    let culprit = task.after().iter().filter_map(|before| run.task(*before)).find_map(|before| {
        let result = before.result()?;
        (!matches!(result, TaskResult::Passed | TaskResult::Flaky)).then(|| (before.name(), result.word()))
    });
    match (culprit, run.cancel().map(|cancel| cancel.reason)) {
        (Some((name, word)), _) => format!("depends on {name:?}, which ended {word}"),
        (None, Some(CancelReason::Requested)) => "the run was cancelled".into(),
        (None, Some(CancelReason::Interrupted)) => "the run was interrupted".into(),
        (None, Some(CancelReason::Deadline)) => "the run's deadline passed".into(),
        (None, Some(CancelReason::MaxFail)) => match run.options().max_fail {
            1 => "the run stopped after 1 failure".into(),
            count => format!("the run stopped after {count} failures"),
        },
        (None, Some(CancelReason::Framework)) => "the test framework ended the session".into(),
        (None, _) => String::new(),
    }
}

/// Returns the specification of a task as it was added.
pub fn task_spec(run: &Run, index: u32) -> Option<TaskSpec> {
    let mut spec = run.task(index)?.spec();
    spec.retry_rules = run.retry_rules(index).cloned().map(Box::new);
    Some(spec)
}

/// Returns the current lease of a task, as the message for its worker.
/// `was_doubtful` says that a failure of the task has waited for its check.
pub fn lease(state: &State, at: TaskRef, was_doubtful: bool) -> Option<LeaseMessage> {
    let run = state.run(at.run)?;
    let task = run.task(at.index)?;
    let held = task.lease()?;
    let spec = task.spec();
    let options = run.options();
    let batched = !spec.item.is_empty() && run.has_programs();
    let worker = state.session(held.session).map(|held| held.name());
    let has_lost_check = was_doubtful && run.is_suite() && company::was_lost(task);
    let needs_check =
        has_lost_check || company::needs_check(run, at.index, task) || company::has_left_its_cause(run, task, worker);
    let is_doubted = !spec.item.is_empty() && needs_check;
    let last_failure =
        company::last_failure(run, task, is_doubted).filter(|_| !spec.item.is_empty()).unwrap_or_default();
    let may_have_moved = !last_failure.is_empty() && !company::is_known_to(run, task, worker);
    let company = match is_doubted || may_have_moved {
        true => company::of(run, at.index, &spec.item),
        false => company::before_loss(run, at.index, task, &spec.item),
    };
    let confirms = is_doubted && (run.is_suite() || !company.is_empty());
    let group_before = match worker {
        Some(worker) if run.is_suite() => moved_groups::to_repeat(run, at.index, task, worker),
        _ if is_doubted || may_have_moved || company.is_empty() => Vec::new(),
        _ => moved_groups::of_lost_program(run, at.index, task, &spec.item),
    };
    let files =
        |ran| if confirms && run.is_suite() { company::earlier_files(run, at.index, task, ran) } else { Vec::new() };
    Some(LeaseMessage {
        task: Some(at),
        token: held.token,
        attempt: task.granted(),
        run_id: run.id().to_owned(),
        name: spec.name,
        command: spec.command,
        timeout_ms: if spec.timeout_ms > 0 { spec.timeout_ms } else { options.timeout_ms },
        grace_ms: options.grace_ms,
        expected_us: task.expected_us,
        item: spec.item.clone(),
        group: spec.group,
        isolate: task.goes_alone(),
        batched,
        has_locks: spec.exclusive || !spec.locks.is_empty(),
        confirms,
        has_crashed: confirms && task.attempts().last().is_some_and(company::is_own_crash),
        has_lost_check,
        last_failure,
        company_us: if may_have_moved { company::time_of(run, at.index, &spec.item, company.len()) } else { 0 },
        company,
        earlier_files: files(Ran::OnItsWorker),
        files_elsewhere: files(Ran::Elsewhere),
        group_before,
        group_goes_on: state.index.next_of_group(at.run, task.group()).any(|next| !run.take_turns(at.index, next)),
        holds: state.session(held.session).map_or_else(Vec::new, |session| held_by(session, run, task)),
    })
}

/// All tests of a serial group get its amounts, because a process keeps its slots and GPUs.
fn held_by(session: &Session, run: &Run, task: &Task) -> Vec<Resource> {
    let mut amounts = session.amounts(task.fit());
    if let Some(group) = run.serial_group(task.group()).filter(|_| !session.shared.is_empty()) {
        let of_group = session.resources().keys().map(|name| (name.as_str(), session.held_by_group(group, name)));
        amounts.extend(of_group.filter(|(_, amount)| *amount > 0));
    }
    amounts.into_iter().map(|(name, amount)| Resource { name: name.to_owned(), amount }).collect()
}

/// Returns the context that all leases of a run share.
pub fn run_context(run: &Run) -> RunContext {
    let options = run.options();
    RunContext {
        run: run.key(),
        run_id: run.id().to_owned(),
        cwd: options.cwd.clone(),
        env: options.env.clone(),
        runner: options.runner.clone(),
        groups_pinned: options.groups_pinned,
        workspace: options.workspace.clone(),
        max_fail: options.max_fail,
    }
}

/// Returns the rows of all sessions.
pub fn worker_rows(state: &State) -> Vec<WorkerRow> {
    state.sessions().map(|session| worker_row(state, session)).collect()
}

/// Returns the tenants that have a run or a configured weight.
pub fn tenant_rows(state: &State) -> Vec<TenantRow> {
    let mut waiting: BTreeMap<&str, u64> = BTreeMap::new();
    for run in state.live_runs() {
        *waiting.entry(run.tenant()).or_default() += run.ledger().pending + run.ledger().suspect;
    }
    let shown = state.tenants().filter(|(_, tenant)| tenant.runs() > 0 || tenant.weight() != 1);
    let row = |(name, tenant): (&str, &Tenant)| TenantRow {
        name: name.to_owned(),
        weight: tenant.weight(),
        runs: tenant.runs(),
        leased: tenant.leased(),
        waiting: waiting.get(name).copied().unwrap_or(0),
    };
    shown.map(row).collect()
}

/// Returns the workers that are quarantined or whose circuit is not closed. Workers that are not connected have session
/// 0.
pub fn broken_rows(state: &State) -> Vec<WorkerRow> {
    let broken = state.circuits().filter(|(_, circuit)| circuit.is_broken() || circuit.quarantine().is_some());
    let row = |worker: &str| {
        let session = state.sessions().find(|session| session.name() == worker);
        let absent = || WorkerRow { name: worker.to_owned(), ..circuit_row(state, worker) };
        session.map_or_else(absent, |session| worker_row(state, session))
    };
    broken.map(|(worker, _)| row(worker)).collect()
}

/// Returns a worker's row with the fields about its circuit.
fn circuit_row(state: &State, worker: &str) -> WorkerRow {
    let circuit = state.circuit(worker);
    let left_us = circuit.and_then(Circuit::open_until).map(|until| until.us().saturating_sub(state.log_time().us()));
    WorkerRow {
        circuit: circuit.map_or(CircuitState::Closed, Circuit::state).into(),
        circuit_reason: circuit.map(Circuit::reason).unwrap_or_default(),
        circuit_left_ms: left_us.map_or(0, |us| us.div_ceil(1000)),
        quarantined: circuit.is_some_and(|circuit| circuit.quarantine().is_some()),
        quarantine_reason: circuit.and_then(Circuit::quarantine).unwrap_or_default().to_owned(),
        doubted: u32::try_from(state.doubted(worker)).unwrap_or(u32::MAX),
        ..WorkerRow::default()
    }
}

fn worker_row(state: &State, session: &Session) -> WorkerRow {
    let label = |(key, value): (&String, &String)| KeyValue { key: key.clone(), value: value.clone() };
    let resource = |(name, amount): (&String, &u64)| Resource { name: name.clone(), amount: *amount };
    WorkerRow {
        name: session.name().to_owned(),
        session: session.id(),
        slots: session.slots(),
        labels: session.labels().iter().map(label).collect(),
        resources: session.resources().iter().map(resource).collect(),
        leased: session.lease_count(),
        draining: session.draining(),
        ..circuit_row(state, session.name())
    }
}
