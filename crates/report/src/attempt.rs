//! Describes the end of an attempt in words.

use muster_proto::v1::{Attempt, AttemptReport, Outcome, TaskResult, TaskRow};

use crate::{duration, sanitise};

/// Names of Linux signals 1 to 31, in order.
const SIGNALS: [&str; 31] = [
    "SIGHUP",
    "SIGINT",
    "SIGQUIT",
    "SIGILL",
    "SIGTRAP",
    "SIGABRT",
    "SIGBUS",
    "SIGFPE",
    "SIGKILL",
    "SIGUSR1",
    "SIGSEGV",
    "SIGUSR2",
    "SIGPIPE",
    "SIGALRM",
    "SIGTERM",
    "SIGSTKFLT",
    "SIGCHLD",
    "SIGCONT",
    "SIGSTOP",
    "SIGTSTP",
    "SIGTTIN",
    "SIGTTOU",
    "SIGURG",
    "SIGXCPU",
    "SIGXFSZ",
    "SIGVTALRM",
    "SIGPROF",
    "SIGWINCH",
    "SIGIO",
    "SIGPWR",
    "SIGSYS",
];

/// Returns the name of a signal: `SIGSEGV`, or `signal 40` if it has no fixed name.
pub fn signal_name(number: u32) -> String {
    let named = usize::try_from(number).ok().and_then(|n| n.checked_sub(1)).and_then(|at| SIGNALS.get(at));
    named.map_or_else(|| format!("signal {number}"), |name| (*name).to_owned())
}

/// Describes the end of an attempt without durations: `exit code 3`, `killed by SIGSEGV`, `timed out`. The worker's
/// message follows if it says more.
pub fn end(report: &AttemptReport) -> String {
    let fact = match report.outcome() {
        Outcome::Passed => "passed".to_owned(),
        Outcome::Skipped => "skipped".to_owned(),
        Outcome::TimedOut => "timed out".to_owned(),
        Outcome::Lost => "lost with its worker".to_owned(),
        Outcome::Env => "could not be prepared".to_owned(),
        Outcome::Preempted => "taken from its worker".to_owned(),
        Outcome::Returned => "handed back unstarted".to_owned(),
        Outcome::Cancelled => "cancelled".to_owned(),
        Outcome::Failed if is_error(report) => format!("error at {}", sanitise::line(phase(report))),
        _ if report.signal != 0 => format!("killed by {}", signal_name(report.signal)),
        _ if report.exit_code >= 0 => format!("exit code {}", report.exit_code),
        outcome => outcome.word().to_owned(),
    };
    let message = sanitise::line(&report.message);
    if message.is_empty() || message.contains(&fact) {
        return if message.is_empty() { fact } else { message.into_owned() };
    }
    format!("{fact}: {message}")
}

/// Returns the phase in which a test did not pass. Empty if no framework reported one.
fn phase(report: &AttemptReport) -> &str {
    report.detail.as_ref().map_or("", |detail| &detail.phase)
}

/// Returns true if a test failed outside its own body, during setup or teardown.
pub fn is_error(report: &AttemptReport) -> bool {
    matches!(phase(report), "setup" | "teardown")
}

/// Returns the location of the failure: `tests/test_a.py:12`. Returns `None` if no framework reported it.
pub fn place(report: &AttemptReport) -> Option<String> {
    let detail = report.detail.as_ref().filter(|detail| !detail.file.is_empty())?;
    let file = sanitise::line(&detail.file);
    Some(if detail.line > 0 { format!("{file}:{}", detail.line) } else { file.into_owned() })
}

/// Describes one attempt in one line: `attempt 2: exit code 3 · 0.012 s`.
pub fn summary(attempt: &Attempt) -> String {
    let report = attempt.report.clone().unwrap_or_default();
    format!("attempt {}: {} · {}", attempt.number, end(&report), duration::show_us(report.wall_us))
}

/// Returns true if a reader must see the attempt. Such an attempt ended badly, and was not cancelled, preempted or
/// returned.
pub fn is_bad(attempt: &Attempt) -> bool {
    attempt.report.as_ref().is_some_and(|report| {
        matches!(
            report.outcome(),
            Outcome::Failed
                | Outcome::TimedOut
                | Outcome::Crashed
                | Outcome::Lost
                | Outcome::Env
                | Outcome::Unspecified
        )
    })
}

/// Returns true if a result is shown individually. Skipped and cancelled tasks are only counted: there may be thousands
/// of them, and `muster tasks` lists them.
pub fn is_shown(result: TaskResult) -> bool {
    result.is_failure() || matches!(result, TaskResult::Flaky | TaskResult::Infra)
}

/// Returns the last unsuccessful attempt and the earlier unsuccessful ones.
pub fn bad_attempts(row: &TaskRow) -> Option<(&Attempt, Vec<&Attempt>)> {
    let mut bad: Vec<&Attempt> = row.attempts.iter().filter(|attempt| is_bad(attempt)).collect();
    bad.pop().map(|last| (last, bad))
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TestDetail;

    use super::*;

    fn report(outcome: Outcome) -> AttemptReport {
        let mut report = AttemptReport { exit_code: -1, ..Default::default() };
        report.set_outcome(outcome);
        report
    }

    #[test]
    fn attempt_end_shows_code_or_signal() {
        assert_eq!(end(&AttemptReport { exit_code: 3, ..report(Outcome::Failed) }), "exit code 3");
        let crashed = AttemptReport { signal: 11, ..report(Outcome::Crashed) };
        assert_eq!(end(&crashed), "killed by SIGSEGV");
        let told = AttemptReport { message: "killed by SIGSEGV (core dumped)".into(), ..crashed };
        assert_eq!(end(&told), "killed by SIGSEGV (core dumped)");
        let env = AttemptReport { message: "no directory\n/x".into(), ..report(Outcome::Env) };
        assert_eq!(end(&env), "could not be prepared: no directory\\n/x");
    }

    #[test]
    fn framework_failure_shows_location() {
        let detail = TestDetail { phase: "setup".into(), file: "t/test_a.py".into(), line: 12, ..Default::default() };
        let failed = AttemptReport { message: "no db".into(), detail: Some(detail), ..report(Outcome::Failed) };
        assert_eq!(
            (end(&failed).as_str(), place(&failed).as_deref()),
            ("error at setup: no db", Some("t/test_a.py:12"))
        );
        let detail = TestDetail { phase: "call".into(), file: "evil\x1b".into(), ..Default::default() };
        let failed = AttemptReport { message: "assert 1 == 2".into(), detail: Some(detail), ..report(Outcome::Failed) };
        assert_eq!((end(&failed).as_str(), place(&failed).as_deref()), ("failed: assert 1 == 2", Some("evil\\x1b")));
        assert_eq!(place(&report(Outcome::Failed)), None);
    }

    #[test]
    fn signals_have_their_linux_names() {
        assert_eq!(signal_name(9), "SIGKILL");
        assert_eq!(signal_name(31), "SIGSYS");
        assert_eq!(signal_name(0), "signal 0");
        assert_eq!(signal_name(40), "signal 40");
    }
}
