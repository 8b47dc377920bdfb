//! The keeper's data about templates and runners.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use muster_frameworks::runner_protocol::{RunnerMessage, TestResult};
use muster_proto::v1::Start;

use super::super::attempt::Attempt;
use super::super::spawn::Context;
use super::order::CatchUp;
use super::process_cost::Ended;
use crate::limits::GROUP_WAIT_MS_MAX;
use crate::system::clock;
use crate::system::deadlock::Blocked;

/// Bit that marks the tokens of templates and runners. No lease has it.
pub(super) const PROCESS_TOKEN_BIT: u64 = 1 << 63;

/// State of a template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The template loads the suite.
    Loading,
    /// The template is ready: runners can be made.
    Ready { runners: Origin },
    /// The template has died. Its runners end the tests that they have, and get no more.
    Lost,
    /// The template was lost, or ran the tests itself and has exited. Another one loads the suite for the remaining tests.
    Over { exit_code: i32, signal: u32 },
    /// The suite cannot be loaded, or its processes keep dying. No test of its run can be executed here.
    Failed { why: String },
}

/// Origin of a suite's runners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// The template forks the runners.
    Forked,
    /// Each runner loads the suite by itself.
    Spawned,
    /// There is only one runner: the process that loaded the suite runs all of it, as its framework does.
    Template,
}

/// The process that has loaded the suite of a run, and from which runners are forked.
pub(crate) struct Template {
    pub(super) id: u64,
    pub(super) stage: Stage,
    /// Process of the template; `None` once it has exited.
    pub(crate) process: Option<Attempt>,
    /// Context that starts the template, and the runners that are not forked.
    pub(super) context: Context,
    /// File for the template's output. Output of its runners outside of their tests is added.
    pub(super) output_path: PathBuf,
    /// True if a command waits for its list of tests.
    pub(super) lists: bool,
    /// Number of consecutive runners that ended without a test in flight.
    pub(super) deaths: u32,
    /// True if the template must end after its last runner.
    pub(super) ending: bool,
    /// Size of the file at `output_path` when the template was told to end, or before muster's first line in it.
    pub(super) printed_before_end: Option<u64>,
    /// Worst exit code of the runners that were told to stop.
    pub(super) runners_exit_code: i32,
    /// Exit code and signal of an earlier template or a killed runner, whose reports were lost.
    pub(super) lost: Option<(i32, u32)>,
    pub(super) second_load: SecondLoad,
    /// The test after whose hang the slots got no new runners, and its sign.
    pub(super) stuck: Option<String>,
    /// Runners without a slot: those that began to load the suite before the template was ready, or a spare.
    pub(super) early: Vec<Early>,
    /// The suite's own limit of runners at once.
    pub(super) runners_max: Option<NonZeroUsize>,
    /// The head start of its first runner; 0 = none.
    pub(super) head_start_ms: u64,
}

/// A runner without a slot.
pub(super) struct Early {
    pub(super) id: u64,
    /// Slot number that its tests see.
    pub(super) number: usize,
    pub(super) stdio_path: PathBuf,
    pub(super) process: Attempt,
    pub(super) has_loaded: bool,
    /// Its request for tests, while it is connected.
    pub(super) want: Option<RunnerMessage>,
    /// True if it was told to end, or was killed.
    pub(super) is_ending: bool,
    /// Set if it has had a slot, and now waits for a check.
    pub(super) spare: Option<Spare>,
}

/// What the keeper knows of a spare, besides its process.
#[derive(Clone, Copy)]
pub(super) struct Spare {
    pub(super) run: u64,
    /// Index of its last test.
    pub(super) last: u32,
    /// As in [`Runner`].
    pub(super) stdio_told_bytes: u64,
}

/// Whether a runner can become a spare, by its last `want`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum CanWait {
    #[default]
    No,
    /// It will ask again after its teardown.
    Perhaps,
    Yes,
}

/// Outcome of the runners that load the suite themselves.
#[derive(Default)]
pub(super) struct SecondLoad {
    /// True if one of them has loaded it.
    pub(super) has_worked: bool,
    /// Error of the first one that could not.
    pub(super) error: Option<String>,
}

impl Template {
    /// Returns true if the process that loaded the suite runs the tests itself.
    pub(super) fn is_whole(&self) -> bool {
        self.stage == Stage::Ready { runners: Origin::Template }
    }
}

/// A test that is in flight.
pub(super) struct Current {
    pub(super) start: Start,
    pub(super) started_us: u64,
    pub(super) started_wall_ms: u64,
    /// End of the test's time limit on the monotonic clock, if it has one.
    pub(super) until_ms: Option<u64>,
    /// True if the test was told to stop.
    pub(super) revoked: bool,
    /// Result of the test, if only its printed output is missing.
    pub(super) told: Option<Box<TestResult>>,
}

impl Current {
    pub(super) fn elapsed_us(&self) -> u64 {
        crate::system::clock::monotonic_us().saturating_sub(self.started_us)
    }
}

/// A process that executes tests of a run in a slot. Once the process is known, it is the slot's attempt.
#[derive(Default)]
pub(crate) struct Runner {
    pub(super) id: u64,
    pub(super) run: u64,
    pub(super) run_id: String,
    /// Slot number that its tests see, as in `MUSTER_SLOT`.
    pub(super) number: usize,
    /// Time by which the runner must connect, on the monotonic clock; `None` if it has connected or its process is
    /// known.
    pub(super) expected_until_ms: Option<u64>,
    /// Process id of a forked runner, as its template has told it.
    pub(super) forked_pid: Option<i32>,
    /// A test that only this runner may execute, until it is handed over.
    pub(super) reserved: Option<Start>,
    /// True if the runner executes only one test.
    pub(super) isolated: bool,
    /// Tests that were handed over but have not started.
    pub(super) fed: VecDeque<Start>,
    /// Tests in flight. There is more than one only if the program runs several tests of a batch in parallel.
    /// Those that lack only their output come first, and may be thousands.
    pub(super) current: VecDeque<Current>,
    /// True once the runner has asked for tests.
    pub(super) has_loaded: bool,
    /// True if the runner has asked for tests and got no answer yet.
    pub(super) wants: bool,
    /// Number of tests that the runner has asked for at once.
    pub(super) takes: u32,
    /// Time since which the runner delays a teardown until it knows its next test.
    pub(super) holds_since_ms: Option<u64>,
    /// Time when it last got the answer for such a teardown.
    pub(super) hold_ended_ms: u64,
    /// Group of the last test that was handed over.
    pub(super) group: u32,
    /// Position of that test in the listing.
    pub(super) at: Option<u64>,
    pub(super) opening: Opening,
    /// Tests of its latest batch that have ended.
    pub(super) ended: Ended,
    pub(super) catch_up: CatchUp,
    pub(super) can_wait: CanWait,
    /// Time when the runner was made, on the monotonic clock.
    pub(super) since_ms: u64,
    /// True if the runner was told that no tests follow the ones it has.
    pub(super) told_drained: bool,
    /// True if the runner was told to give back the tests that it has not begun, and has not answered yet.
    pub(super) recalled: bool,
    /// Tokens of handed-over tests that the coordinator wants for another worker.
    pub(super) wanted_back: BTreeSet<u64>,
    /// Time of the next request to interrupt its test, on the monotonic clock; `None` if that holds up nothing.
    pub(super) interrupt_ms: Option<u64>,
    /// True if a new process could not replace the runner cheaply.
    pub(super) keeps_process: bool,
    /// True if it has a database or server that the suite shares, and has taken it before other tests needed it.
    pub(super) has_database: bool,
    /// See [`super::waiting::Stand::ordered_from`].
    pub(super) ordered_from: u64,
    /// Time when the framework ended its session. The runner executes no more tests after that.
    pub(super) session_over_ms: Option<u64>,
    /// Groups that are pinned to this runner: it was created for them, or has had tests of them.
    pub(super) claims: BTreeSet<u32>,
    pub(super) stay: Stay,
    /// Time that the runner waits for the rest of a group that runs together.
    pub(super) gathers: Stay,
    /// In a batch with companions: time when one of them last began, or any test ended, on the monotonic clock.
    pub(super) companion_ms: Option<u64>,
    /// Name of the test of a suite that it runs again, until its next test starts.
    pub(super) repeats: Option<String>,
    /// Time when its program died, as long as it waits for the end of the leftovers.
    pub(super) program_died_ms: Option<u64>,
    /// Time limit and grace of each companion, in milliseconds. They also apply once its own tests have ended.
    pub(super) companion_limit: Option<(u64, u64)>,
    /// True if another runner of its run has existed at the same time.
    pub(super) had_company: bool,
    pub(super) stuck: Stuck,
    /// True if the runner was told to stop.
    pub(super) stopping: bool,
    /// File for the runner's output that its tests' capture does not catch.
    pub(super) stdio_path: PathBuf,
    pub(super) stdio: Option<File>,
    /// Bytes of that file that belong to ended tests.
    pub(super) stdio_told_bytes: u64,
}

/// Returns the tests that the runner has and has not ended.
pub(super) fn held_by(runner: &Runner) -> impl Iterator<Item = &Start> {
    runner.current.iter().map(|current| &current.start).chain(&runner.fed).chain(&runner.reserved)
}

impl Runner {
    /// Notes that the test in flight has set up shared fixtures. Returns its token and that time, if it opens its group.
    pub(super) fn note_setup(&mut self) -> Option<(u64, u64)> {
        let current = self.current.front().filter(|current| current.start.token == self.opening.token)?;
        let setup_us = clock::monotonic_us().saturating_sub(current.started_us).max(1);
        self.opening.setup_us = Some(setup_us);
        Some((self.opening.token, setup_us))
    }

    /// Returns true if no test is in flight or handed over.
    pub(super) fn is_idle(&self) -> bool {
        self.current.is_empty() && self.fed.is_empty() && self.reserved.is_none()
    }

    /// Returns true if the runner waits for tests.
    pub(super) fn is_free(&self) -> bool {
        self.wants && self.is_idle() && !self.stopping
    }

    /// Returns true if a test is in flight that still counts, and is not a check or a retry in its own process.
    pub(super) fn has_unchecked_test(&self) -> bool {
        self.current.front().is_some_and(|current| !current.revoked && !current.start.isolate)
    }

    /// Takes out a test that was handed over, whatever its position.
    pub(super) fn take_fed(&mut self, token: u64) -> Option<Start> {
        let search = || self.fed.iter().position(|start| start.token == token);
        // Tokens are usually in order, but parallel tests begin in any.
        let at = self.fed.binary_search_by_key(&token, |start| start.token).ok().or_else(search)?;
        self.fed.remove(at)
    }

    /// Takes out a test that is in flight.
    pub(super) fn take_current(&mut self, token: u64) -> Option<Current> {
        let is_it = |current: &Current| current.start.token == token;
        // Outputs arrive in the order of their results.
        let first = self.current.front().filter(|current| is_it(current)).map(|_| 0);
        self.current.remove(first.or_else(|| self.current.iter().rposition(is_it))?)
    }

    /// Returns the tests in flight that have no result yet.
    pub(super) fn running(&self) -> impl Iterator<Item = &Current> {
        self.current.iter().rev().take_while(|current| current.told.is_none())
    }

    /// Keeps a test that has its result until its output arrives.
    pub(super) fn wait_for_output(&mut self, current: Current) {
        self.current.insert(self.current.len() - self.running().count(), current);
    }

    /// Returns the number of bytes that the runner has printed since its last test. If a test in flight has more in its
    /// own output, returns that size.
    pub(crate) fn printed_bytes(&self) -> u64 {
        use std::os::unix::ffi::OsStrExt;
        let bytes_in = |path: &[u8]| {
            // The output file does not exist until something is written to it.
            std::fs::metadata(std::ffi::OsStr::from_bytes(path)).map_or(0, |metadata| metadata.len())
        };
        self.running().map(|current| bytes_in(&current.start.output_path)).fold(self.unclaimed_bytes(), u64::max)
    }

    /// Returns the number of printed bytes that belong to no test yet.
    fn unclaimed_bytes(&self) -> u64 {
        let size = self.stdio.as_ref().and_then(|file| file.metadata().ok()).map_or(0, |metadata| metadata.len());
        size.saturating_sub(self.stdio_told_bytes)
    }

    /// Returns offset and size of the output since the last test. `until` limits the total bytes.
    pub(super) fn printed(&mut self, until: Option<u64>) -> (u64, u64) {
        let size = || self.stdio.as_ref().and_then(|file| file.metadata().ok()).map_or(0, |metadata| metadata.len());
        let from = self.stdio_told_bytes;
        self.stdio_told_bytes = until.unwrap_or_else(size).max(from);
        (from, self.stdio_told_bytes - from)
    }
}

/// Reason to think that a test will never end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    /// All threads wait for each other.
    Deadlock,
    /// Its server could not start, probably because of another slot's, and it has not noticed that.
    FailedServer,
}

/// The signs of a hang in one runner.
#[derive(Default)]
pub(super) struct Stuck {
    /// Its threads, if they all waited for each other at the last look.
    pub(super) blocked: Option<Blocked>,
    /// Token of a test whose server has failed, and the time since which that is known.
    pub(super) failed_server: Option<(u64, u64)>,
    /// Reason for which the runner was stopped.
    pub(super) sign: Option<Sign>,
}

/// The first test of a runner's latest group. Its time includes the setup of what the group shares.
#[derive(Clone, Copy, Default)]
pub(super) struct Opening {
    pub(super) group: u32,
    pub(super) token: u64,
    /// Its duration; the expected one until it has ended.
    pub(super) us: u64,
    /// Time until it had set up its shared fixtures, once the runner has said so.
    pub(super) setup_us: Option<u64>,
}

/// The time that a runner stays idle because more tests of its group are on the way.
#[derive(Default)]
pub(super) struct Stay {
    /// Start of that time on the monotonic clock.
    since_ms: Option<u64>,
}

impl Stay {
    /// Returns true if the runner keeps waiting: more of its group is `expected`, and the wait has not been too long.
    pub(super) fn goes_on(&mut self, expected: bool, now_ms: u64) -> bool {
        let since_ms = self.since_ms.unwrap_or(now_ms);
        let stays = expected && now_ms < since_ms + GROUP_WAIT_MS_MAX;
        self.since_ms = stays.then_some(since_ms);
        stays
    }

    /// Returns the time of the next check; `None` if the runner does not stay idle.
    pub(super) fn until_ms(&self) -> Option<u64> {
        self.since_ms.map(|since_ms| since_ms + GROUP_WAIT_MS_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_stay_sets_no_wakeup() {
        let mut stay = Stay::default();
        assert!(stay.goes_on(true, 5));
        assert!(stay.goes_on(true, 4 + GROUP_WAIT_MS_MAX), "counted from when it began");
        assert_eq!(stay.until_ms(), Some(5 + GROUP_WAIT_MS_MAX));
        assert!(!stay.goes_on(true, 5 + GROUP_WAIT_MS_MAX));
        assert_eq!(stay.until_ms(), None, "a time in the past would keep the keeper awake");
    }

    #[test]
    fn stay_ends_when_the_group_is_over() {
        let mut stay = Stay::default();
        assert!(stay.goes_on(true, 5) && !stay.goes_on(false, 6));
        assert_eq!(stay.until_ms(), None);
    }
}
