//! The ledger as an equation, and the verdict in words.

use muster_proto::v1::{CancelReason, Ledger, RunSummary, Verdict};

use crate::report::text::thousands;
use crate::style::Style;

type Paint = fn(Style, &str) -> String;

/// Returns `120 selected = 118 passed + 1 flaky + 1 failed`. Unaccounted tasks follow in capital letters.
pub(crate) fn equation(ledger: &Ledger, style: Style) -> String {
    let terms: [(u64, &str, Paint); 8] = [
        (ledger.passed, "passed", Style::green),
        (ledger.flaky, "flaky", Style::yellow),
        (ledger.skipped, "skipped", Style::yellow),
        (ledger.failed, "failed", Style::red),
        (ledger.timed_out, "timed_out", Style::red),
        (ledger.crashed, "crashed", Style::red),
        (ledger.infra, "infra", Style::red),
        (ledger.cancelled, "cancelled", Style::yellow),
    ];
    let shown = terms.iter().enumerate().filter(|(at, (count, ..))| *at == 0 || *count > 0);
    let shown: Vec<String> = shown.map(|(_, (count, word, paint))| paint(style, &format!("{count} {word}"))).collect();
    let mut line = format!("{} selected = {}", ledger.selected, shown.join(" + "));
    if ledger.unaccounted() > 0 {
        line.push_str(&format!(" · {}", style.red(&format!("{} UNACCOUNTED", ledger.unaccounted()))));
    }
    if !ledger.closes() {
        let sum = ledger.ended() + ledger.unaccounted();
        line.push_str(&format!(" · {}", style.red(&format!("THE LEDGER DOES NOT CLOSE: the terms add up to {sum}"))));
    }
    line
}

/// Returns the results of quarantined tests, such as `quarantined: 2 failed, 1 passed`. The terms of the equation
/// include them, but they do not make the verdict failed. Empty if there are none.
pub(crate) fn quarantined(ledger: &Ledger, style: Style) -> String {
    let Some(results) = &ledger.quarantined else { return String::new() };
    let terms = [
        (results.failed, "failed"),
        (results.timed_out, "timed_out"),
        (results.crashed, "crashed"),
        (results.infra, "infra"),
        (results.flaky, "flaky"),
        (results.passed, "passed"),
        (results.skipped, "skipped"),
        (results.cancelled, "cancelled"),
    ];
    let shown = terms.iter().filter(|(count, _)| *count > 0).map(|(count, word)| format!("{count} {word}"));
    let left = results.selected.saturating_sub(terms.iter().map(|(count, _)| count).sum());
    let left = (left > 0).then(|| format!("{left} UNACCOUNTED"));
    let text = shown.chain(left).collect::<Vec<_>>().join(", ");
    let failed = if results.failures() > 0 { style.yellow(&text) } else { text };
    format!("quarantined: {failed}\n")
}

/// Returns the verdict for people, with the reason.
pub(crate) fn verdict(run: &RunSummary, style: Style) -> String {
    let ledger = run.ledger.unwrap_or_default();
    let holes = run.partial || ledger.infra + ledger.unaccounted() > 0 || !ledger.closes();
    match run.verdict() {
        Verdict::Unspecified => style.yellow("running"),
        Verdict::Passed if run.exit_code() == 7 => style.red("passed, but flaky tests fail this run"),
        Verdict::Passed => style.green("passed"),
        Verdict::Failed if run.partial => style.red("failed, INCOMPLETE: not all that was asked for could be run"),
        Verdict::Failed if holes => style.red("failed, INCOMPLETE"),
        Verdict::Failed if run.cancel_reason() == CancelReason::MaxFail => {
            style.red("failed, stopped at the failure limit")
        }
        Verdict::Failed if run.cancel_reason() == CancelReason::Framework => {
            style.red("failed, stopped by the test framework")
        }
        Verdict::Failed => style.red("failed"),
        Verdict::Incomplete if run.abandoned => {
            style.red("INCOMPLETE: the client went silent before it had sent all tasks")
        }
        Verdict::Incomplete if run.partial => style.red("INCOMPLETE: not all that was asked for could be run"),
        Verdict::Incomplete if run.cancel_reason() == CancelReason::Framework => {
            style.red("INCOMPLETE: stopped by the test framework")
        }
        Verdict::Incomplete => style.red("INCOMPLETE"),
        Verdict::Cancelled => style.yellow(match run.cancel_reason() {
            CancelReason::Deadline => "cancelled: the deadline of the run passed",
            CancelReason::Interrupted => "cancelled: interrupted",
            _ => "cancelled on request",
        }),
    }
}

/// Returns the message that too many tasks failed to repeat all of them.
pub(super) fn storm(run: &RunSummary) -> String {
    let (refused, retried) = (thousands(run.retries_refused), thousands(run.retried));
    let selected = thousands(run.ledger.unwrap_or_default().selected);
    format!(
        "NO MORE RETRIES: {retried} of {selected} tasks were retried after failures, {refused} more failures were not (--retry-max-percent)"
    )
}

/// Describes the outcome of failures that were checked on another worker.
pub(super) fn doubts(run: &RunSummary) -> String {
    let failures =
        |count: u64| if count == 1 { "1 failure".to_owned() } else { format!("{} failures", thousands(count)) };
    let mut text = format!("{} checked on another worker", failures(run.suspected));
    if run.confirmed > 0 {
        text.push_str(&format!(" · {} confirmed there", thousands(run.confirmed)));
    }
    if run.reclassed > 0 {
        text.push_str(&format!(" · {} blamed on a worker whose circuit was open", failures(run.reclassed)));
    }
    text
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::QuarantinedResults;

    use super::*;

    const PLAIN: Style = Style { colour: false };

    fn run(ledger: Ledger, cancelled: CancelReason) -> RunSummary {
        let mut run = RunSummary { ledger: Some(ledger), ..Default::default() };
        run.set_verdict(ledger.verdict(cancelled));
        run.set_cancel_reason(cancelled);
        run
    }

    #[test]
    fn only_passed_is_shown_when_zero() {
        let line = |ledger| equation(&ledger, PLAIN);
        assert_eq!(line(Ledger { selected: 2, passed: 2, ..Default::default() }), "2 selected = 2 passed");
        assert_eq!(line(Ledger { selected: 1, failed: 1, ..Default::default() }), "1 selected = 0 passed + 1 failed");
        assert_eq!(
            line(Ledger {
                selected: 36,
                passed: 1,
                flaky: 2,
                skipped: 3,
                failed: 4,
                timed_out: 5,
                crashed: 6,
                infra: 7,
                cancelled: 8,
                ..Default::default()
            }),
            "36 selected = 1 passed + 2 flaky + 3 skipped + 4 failed + 5 timed_out + 6 crashed + 7 infra + 8 cancelled"
        );
    }

    #[test]
    fn what_is_missing_is_loud() {
        let ledger = Ledger { selected: 5, passed: 2, pending: 2, leased: 1, ..Default::default() };
        assert_eq!(equation(&ledger, PLAIN), "5 selected = 2 passed · 3 UNACCOUNTED");
        let broken = Ledger { selected: 5, passed: 2, ..Default::default() };
        assert!(equation(&broken, PLAIN).contains("DOES NOT CLOSE: the terms add up to 2"));
    }

    #[test]
    fn quarantined_tests_have_own_line() {
        let results = QuarantinedResults { selected: 4, failed: 2, passed: 1, ..Default::default() };
        let ledger = Ledger { selected: 9, quarantined: Some(results), ..Default::default() };
        assert_eq!(quarantined(&ledger, PLAIN), "quarantined: 2 failed, 1 passed, 1 UNACCOUNTED\n");
        assert_eq!(quarantined(&Ledger::default(), PLAIN), "");
    }

    #[test]
    fn missing_results_mean_incomplete() {
        let ledger = Ledger { selected: 2, failed: 1, infra: 1, ..Default::default() };
        assert_eq!(verdict(&run(ledger, CancelReason::Unspecified), PLAIN), "failed, INCOMPLETE");
        let partial = RunSummary { partial: true, ..run(ledger, CancelReason::MaxFail) };
        assert_eq!(verdict(&partial, PLAIN), "failed, INCOMPLETE: not all that was asked for could be run");
        let left = RunSummary { abandoned: true, partial: true, ..run(Ledger::default(), CancelReason::Unspecified) };
        let left = RunSummary { verdict: Verdict::Incomplete.into(), ..left };
        assert!(verdict(&left, PLAIN).contains("the client went silent"));
        let ledger = Ledger { selected: 1, infra: 1, ..Default::default() };
        assert_eq!(verdict(&run(ledger, CancelReason::Unspecified), PLAIN), "INCOMPLETE");
        assert_eq!(
            verdict(&run(Ledger::default(), CancelReason::Deadline), PLAIN),
            "cancelled: the deadline of the run passed"
        );
    }
}
