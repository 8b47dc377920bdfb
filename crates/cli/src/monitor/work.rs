//! Finds problems of the workers, and reasons why they get no tasks. Pure.

use muster_proto::v1::{CircuitState, WorkerRow};

use super::observation::Observation;
use crate::monitor::finding::{Finding, Problem, Severity};

/// Returns the findings about workers and runs, if a leader reports them.
pub(super) fn findings(seen: &Observation) -> Vec<Finding> {
    let workers = match (&seen.workers, &seen.runs) {
        (Ok(workers), Ok(_)) => workers,
        // A more severe finding already reports the missing leader.
        _ if seen.leader().is_none() => return Vec::new(),
        (Err(why), _) | (_, Err(why)) => {
            let what = "workers and runs could not be checked";
            return vec![Finding::new(Severity::Warning, Problem::WorkUnknown, "", what, why)];
        }
    };
    let mut found: Vec<Finding> = workers.iter().filter_map(worker).collect();
    let runs = seen.runs.as_deref().unwrap_or_default().iter();
    let ledgers: Vec<_> = runs.filter_map(|run| run.ledger).collect();
    let waiting: u64 = ledgers.iter().map(|ledger| ledger.pending + ledger.suspect).sum();
    let leased: u64 = ledgers.iter().map(|ledger| ledger.leased).sum();
    if leased > 0 && workers.is_empty() {
        let evidence = format!("{leased} tasks are leased to workers that are disconnected");
        found.push(Finding::new(Severity::Warning, Problem::NoWorkers, "", "there are no workers", &evidence));
    } else if waiting > 0 && !workers.iter().any(takes_tasks) {
        let what = if workers.is_empty() { "there are no workers" } else { "no worker takes tasks" };
        let evidence = format!("{waiting} tasks wait");
        found.push(Finding::new(Severity::Warning, Problem::NoWorkers, "", what, &evidence));
    } else if let Some(runs @ 1..) = seen.leader().map(|leader| leader.status.runs_without_worker) {
        let evidence = format!("in {runs} of the live runs; `muster why` names what a task needs");
        found.push(Finding::new(
            Severity::Warning,
            Problem::NoWorkers,
            "",
            "tasks wait that no worker can run",
            &evidence,
        ));
    }
    found
}

/// Returns true if the worker accepts tasks, now or when it has a free slot.
fn takes_tasks(worker: &WorkerRow) -> bool {
    !(worker.away || worker.draining || worker.quarantined || worker.circuit() == CircuitState::Open)
}

fn worker(worker: &WorkerRow) -> Option<Finding> {
    let name = &worker.name;
    let finding =
        |severity, problem, what: String, evidence: &str| Some(Finding::new(severity, problem, name, &what, evidence));
    match worker.circuit() {
        _ if worker.away => {
            let what = format!("the worker {name} is away");
            finding(Severity::Warning, Problem::Away, what, "it is connected to no coordinator")
        }
        _ if worker.quarantined => {
            let what = format!("{name} was quarantined by a user");
            finding(Severity::Note, Problem::HeldBack, what, &worker.quarantine_reason)
        }
        CircuitState::Open => {
            let what = format!("the circuit of {name} is open: it gets no tasks");
            finding(Severity::Warning, Problem::CircuitOpen, what, &worker.circuit_reason)
        }
        CircuitState::HalfOpen => {
            let what = format!("the circuit of {name} is half open: it gets one task at a time");
            finding(Severity::Warning, Problem::CircuitOpen, what, &worker.circuit_reason)
        }
        _ if worker.draining => finding(Severity::Note, Problem::HeldBack, format!("{name} drains"), ""),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::Ledger;

    use super::*;
    use crate::monitor::samples::{leader, run, seen, worker as row};

    #[test]
    fn absent_workers_are_reported() {
        let mut seen = seen([leader("a", 1)]);
        seen.runs = Ok(vec![run("nightly")]);
        let mut of = |workers: Vec<WorkerRow>| {
            seen.workers = Ok(workers);
            findings(&seen).into_iter().map(|finding| (finding.severity, finding.problem)).collect::<Vec<_>>()
        };
        let (away, none) = ((Severity::Warning, Problem::Away), (Severity::Warning, Problem::NoWorkers));
        let gone = WorkerRow { away: true, ..row("w1") };
        assert_eq!(of(vec![]), [none]);
        assert_eq!(of(vec![gone.clone(), row("w2")]), [away]);
        assert!(of(vec![gone, WorkerRow { draining: true, ..row("w2") }]).contains(&none));
    }

    #[test]
    fn leased_tasks_without_workers_shown() {
        let mut hangs = run("hangs");
        hangs.ledger = Some(Ledger { selected: 2, leased: 2, ..Ledger::default() });
        let mut seen = seen([leader("a", 1)]);
        (seen.runs, seen.workers) = (Ok(vec![hangs]), Ok(vec![]));
        assert_eq!(findings(&seen).len(), 1);
    }

    #[test]
    fn open_circuit_outranks_draining() {
        let mut seen = seen([leader("a", 1)]);
        let mut sick = row("w1");
        sick.set_circuit(CircuitState::Open);
        seen.workers = Ok(vec![sick, WorkerRow { draining: true, ..row("w2") }, row("w3")]);
        let found: Vec<_> = findings(&seen).into_iter().map(|finding| (finding.severity, finding.about)).collect();
        assert_eq!(found, [(Severity::Warning, "w1".into()), (Severity::Note, "w2".into())]);
    }
}
