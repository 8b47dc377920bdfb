//! Words of the glossary that only JSON and listings use.

use muster_proto::v1::{CancelReason, CircuitState, LoadLevel, NoteKind, TaskResult, TaskState};

/// Returns the word for a task's state: `pending`, `leased`, `suspect`, `ended`.
pub fn task_state(state: TaskState) -> &'static str {
    match state {
        TaskState::Unspecified => "unspecified",
        TaskState::Pending => "pending",
        TaskState::Leased => "leased",
        TaskState::Ended => "ended",
        TaskState::Suspect => "suspect",
    }
}

/// Returns the state of a circuit: `closed`, `open`, `half_open`.
pub fn circuit_state(state: CircuitState) -> &'static str {
    match state {
        CircuitState::Closed | CircuitState::Unspecified => "closed",
        CircuitState::Open => "open",
        CircuitState::HalfOpen => "half_open",
    }
}

/// Returns the reason why a run was told to stop early; `None` if it was not.
pub fn cancel_reason(reason: CancelReason) -> Option<&'static str> {
    match reason {
        CancelReason::Unspecified => None,
        CancelReason::Requested => Some("requested"),
        CancelReason::Interrupted => Some("interrupted"),
        CancelReason::Deadline => Some("deadline"),
        CancelReason::MaxFail => Some("max_fail"),
        CancelReason::Framework => Some("framework"),
    }
}

/// Returns the load level of a coordinator; `None` if it reported none.
pub fn load_level(level: LoadLevel) -> Option<&'static str> {
    match level {
        LoadLevel::Unspecified => None,
        LoadLevel::Normal => Some("normal"),
        LoadLevel::Busy => Some("busy"),
        LoadLevel::Overloaded => Some("overloaded"),
        LoadLevel::ReadOnly => Some("read_only"),
    }
}

/// Returns the kind of a note.
pub fn note_kind(kind: NoteKind) -> &'static str {
    match kind {
        NoteKind::Unspecified => "unspecified",
        NoteKind::WorkerJoined => "worker_joined",
        NoteKind::WorkerLost => "worker_lost",
        NoteKind::WorkerLeft => "worker_left",
        NoteKind::AttemptRetried => "attempt_retried",
        NoteKind::LeaderChanged => "leader_changed",
        NoteKind::Cancelling => "cancelling",
        NoteKind::Recovered => "recovered",
        NoteKind::Warning => "warning",
        NoteKind::NeedsMet => "needs_met",
        NoteKind::FailureSuspect => "failure_suspect",
        NoteKind::FailureReclassed => "failure_reclassed",
        NoteKind::CircuitMoved => "circuit_moved",
        NoteKind::LevelChanged => "level_changed",
        NoteKind::QuarantineChanged => "quarantine_changed",
        NoteKind::DrainChanged => "drain_changed",
        NoteKind::TestCircuitMoved => "test_circuit_moved",
    }
}

/// Reads a result from the word in an argument.
///
/// # Errors
/// Returns an error that lists the valid words.
pub fn parse_result(word: &str) -> Result<TaskResult, String> {
    let all = [
        TaskResult::Passed,
        TaskResult::Flaky,
        TaskResult::Skipped,
        TaskResult::Failed,
        TaskResult::TimedOut,
        TaskResult::Crashed,
        TaskResult::Infra,
        TaskResult::Cancelled,
    ];
    let known = || all.map(TaskResult::word).join(", ");
    all.into_iter().find(|result| result.word() == word).ok_or_else(|| format!("not one of: {}", known()))
}

/// Reads a state from the word in an argument.
///
/// # Errors
/// Returns an error that lists the valid words.
pub fn parse_state(word: &str) -> Result<TaskState, String> {
    // Only the worker knows whether a leased task has started, but users ask for running tasks.
    let word = if word == "running" { task_state(TaskState::Leased) } else { word };
    let all = [TaskState::Pending, TaskState::Leased, TaskState::Suspect, TaskState::Ended];
    let known = || all.map(task_state).join(", ");
    all.into_iter().find(|state| task_state(*state) == word).ok_or_else(|| format!("not one of: {}", known()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn word_errors_list_valid_words() {
        assert_eq!(parse_result("timed_out"), Ok(TaskResult::TimedOut));
        assert_eq!(parse_state("leased"), Ok(TaskState::Leased));
        assert_eq!(parse_state("running"), Ok(TaskState::Leased));
        assert!(parse_result("broken").is_err_and(|error| error.contains("passed, flaky")));
        assert!(parse_state("unspecified").is_err());
    }
}
