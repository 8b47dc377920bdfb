//! Entries of format 1 put sentences into the state. The wording is part of that format: not one letter may change.

use muster_proto::v1::{Cause, CauseKind, CircuitState};

/// Returns the sentence for a cause. `said`: the message so far.
pub(super) fn of(cause: &Cause, said: &str) -> String {
    let Cause { worker, other, count, text, .. } = cause;
    let outcome = cause.outcome().word();
    match cause.kind() {
        CauseKind::Lost => format!("worker {worker} lost: {text}"),
        CauseKind::Silent => format!("worker {worker} lost: nothing was heard of it for the lease's time to live"),
        CauseKind::Replaced => format!("worker {worker} lost: a new process of the same worker took its place"),
        CauseKind::Distrusted => {
            let said = if said.is_empty() { outcome.to_owned() } else { format!("{outcome}: {said}") };
            let why =
                if other.is_empty() { "nobody can rely on that".to_owned() } else { format!("passed on {other}") };
            let state = match cause.circuit() {
                CircuitState::Unspecified => "it is quarantined",
                CircuitState::HalfOpen => "its circuit is half open",
                CircuitState::Open | CircuitState::Closed => "its circuit is open",
            };
            format!("{said}; {why}, so this is laid to worker {worker}: {state}")
        }
        CauseKind::NoOtherWorker => {
            let said = if said.is_empty() { outcome } else { said };
            format!("{said}; not repeated: for {count} s there was no other worker than {worker} that fits")
        }
        CauseKind::Infrastructure if *count == 0 => format!("an infrastructure failure again: {said}"),
        CauseKind::Infrastructure => format!("{count} infrastructure failures in a row, the last one: {said}"),
        CauseKind::PassedElsewhere if *count == 0 => format!("{text:?} failed here again and passed on {other}"),
        CauseKind::PassedElsewhere => {
            format!("{count} tests that failed here passed on other workers, the last one {text:?} on {other}")
        }
        CauseKind::Unspecified => String::new(),
    }
}
