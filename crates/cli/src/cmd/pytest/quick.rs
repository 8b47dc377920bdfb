//! Detects suites that are so quick that a second process would cost more time than it saves.

use std::time::Duration;

use muster_frameworks::pytest;
use muster_proto::v1::{ListRunsRequest, RunOptions, RunSummary, RunnerSpec, Verdict};

use crate::host::Session;
use crate::limits::{QUICK_RUNS_LOOKED_AT, QUICK_TASK_TIME_US_MAX};

/// Has all tests run in the process that loads them, if the same command took almost no time here before. Without
/// such a run, the first runner gets a head start. Returns true if the time of this command is known.
pub(super) async fn advise(
    session: &Session,
    options: &RunOptions,
    runner: &mut RunnerSpec,
    head_start: Duration,
) -> bool {
    let newest = ListRunsRequest { limit: QUICK_RUNS_LOOKED_AT, live_only: false };
    // If this fails, the next request fails too, and that error is reported.
    let Ok(client) = session.client().await else { return false };
    let runs = client.list(newest).await.map(|reply| reply.runs).unwrap_or_default();
    let last = runs.iter().find(|run| is_same(run, options)).filter(|run| is_typical(run));
    pytest::allow_head_start(runner, head_start);
    let Some(last) = last else { return false };
    pytest::describe_last_run(runner, last);
    if was_quick(last, head_start) {
        pytest::run_in_one_process(runner);
    }
    true
}

fn is_same(run: &RunSummary, options: &RunOptions) -> bool {
    // A rerun has only some of the tests, and differs from its run only in the description.
    let command = |options: &RunOptions| {
        let argv = options.runner.as_ref().map(|RunnerSpec { argv, .. }| argv.clone());
        (options.cwd.clone(), argv, options.description.clone())
    };
    run.verdict() != Verdict::Unspecified && run.options.as_ref().map(command) == Some(command(options))
}

/// Returns true if all tests have run to their end, and most have passed. Without their server, they end at once.
fn is_typical(run: &RunSummary) -> bool {
    let ledger = run.ledger.unwrap_or_default();
    run.verdict() != Verdict::Cancelled
        && ledger.crashed == 0
        && ledger.cancelled == 0
        && ledger.failed + ledger.skipped <= ledger.passed
}

fn was_quick(run: &RunSummary, head_start: Duration) -> bool {
    is_typical(run)
        && (run.task_time_us <= QUICK_TASK_TIME_US_MAX || Duration::from_micros(run.task_time_us) <= head_start)
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::Ledger;

    use super::*;

    fn of(cwd: &'static str, argument: &'static str) -> RunOptions {
        let runner = RunnerSpec { argv: vec!["/v/python".into(), argument.into()], ..RunnerSpec::default() };
        RunOptions { cwd: cwd.into(), runner: Some(runner), ..RunOptions::default() }
    }

    #[test]
    fn only_same_command_and_dir_match() {
        let run = RunSummary { options: Some(of("/p", "a")), verdict: Verdict::Passed.into(), ..RunSummary::default() };
        let going_on = RunSummary { verdict: Verdict::Unspecified.into(), ..run.clone() };
        assert!(is_same(&run, &of("/p", "a")) && !is_same(&going_on, &of("/p", "a")));
        assert!(!is_same(&run, &of("/p", "b")) && !is_same(&run, &of("/q", "a")));
    }

    #[test]
    fn slow_or_crashed_run_is_not_quick() {
        let run = |task_time_us, crashed| RunSummary {
            task_time_us,
            ledger: Some(Ledger { crashed, ..Ledger::default() }),
            verdict: Verdict::Failed.into(),
            ..RunSummary::default()
        };
        let most = QUICK_TASK_TIME_US_MAX;
        let quick = |head_start| [run(most, 0), run(most + 1, 0), run(0, 1)].map(|run| was_quick(&run, head_start));
        assert_eq!(quick(Duration::ZERO), [true, false, false]);
        assert_eq!(quick(Duration::from_secs(1)), [true, true, false]);
    }
}
