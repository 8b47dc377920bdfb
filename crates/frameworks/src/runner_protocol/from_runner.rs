//! Messages from a template or a runner to the keeper.

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

use super::is_default;

/// A message to the keeper.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum RunnerMessage {
    /// The first message on each connection.
    Hello(Hello),
    /// A template that is still loading will not fork. So runners can begin to load the suite now.
    Spawn {
        /// The same as in [`Self::Ready`].
        #[serde(default, skip_serializing_if = "is_default")]
        runners_max: Option<NonZeroUsize>,
    },
    /// A template has loaded its suite.
    Ready {
        /// Runners can be forked from the template.
        fork: bool,
        /// The template runs the tests itself.
        #[serde(default)]
        whole: bool,
        /// Reason why it cannot be forked.
        #[serde(default)]
        why: String,
        /// Number of runners that the suite allows at once, if it has a limit.
        #[serde(default, skip_serializing_if = "is_default")]
        runners_max: Option<NonZeroUsize>,
        /// The first runner gets all tests as long as it seems to end them within this time; 0 = no head start.
        #[serde(default, skip_serializing_if = "is_default")]
        head_start_ms: u64,
    },
    /// A template has forked a runner, which may not have connected yet.
    Forked {
        /// Number of that runner.
        id: u64,
        /// Its process id.
        pid: i32,
    },
    /// A template could not fork a runner.
    ForkFailed {
        /// Number of that runner.
        id: u64,
        /// The system's error.
        why: String,
    },
    /// A runner asks for tests.
    Want {
        /// Maximum number of tests to send at once.
        #[serde(default = "one")]
        items: u32,
        /// How far the runner has run its tests as the framework would have.
        #[serde(default, skip_serializing_if = "is_default")]
        ordered: Ordered,
        /// True if it can wait for a check as a spare, while a new process takes its slot.
        #[serde(default, skip_serializing_if = "is_default")]
        can_wait: bool,
    },
    /// A test begins.
    Start {
        /// Token of its lease.
        token: u64,
    },
    /// The test in flight has set up fixtures that it shares with others.
    SetUp {},
    /// A test of a suite that has its result begins again, because the next one may need it.
    Repeat {
        /// Its name.
        item: String,
    },
    /// A test of the batch's company has begun or ended.
    Companion {},
    /// A test program has died. The runner starts nothing until the keeper has stopped what it has left behind.
    Died {},
    /// A runner has taken a database or server, or has learnt that it is its own.
    Database {
        /// Tests of other runners may need it, and it seems that none of those is listed earlier.
        shared: bool,
    },
    /// A runner has dropped the tests that it had not begun.
    Recalled {
        /// One of them whose start it had already announced.
        #[serde(default)]
        token: Option<u64>,
    },
    /// A test has ended.
    Result(Box<TestResult>),
}

fn one() -> u32 {
    1
}

/// The tests that a runner has run before its last one, without having torn down what they share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ordered {
    /// Earlier tests of the file are missing, or later ones have run.
    #[default]
    No,
    /// All earlier tests of the file.
    File,
    /// All earlier tests of the suite.
    Suite,
}

/// Identity of a template or runner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// `template` or `runner`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub role: String,
    /// Number that the keeper gave the process.
    pub id: u64,
    /// Secret that the keeper gave the process.
    pub key: String,
    /// Process id.
    pub pid: i32,
}

/// Result of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TestResult {
    /// Token of its lease.
    pub token: u64,
    /// Outcome of the test.
    pub outcome: Outcome,
    /// Reason for a failure or skip, in one line.
    #[serde(default, skip_serializing_if = "is_default")]
    pub message: String,
    /// `setup`, `call` or `teardown`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub phase: String,
    /// File of the failure or skip.
    #[serde(default, skip_serializing_if = "is_default")]
    pub file: String,
    /// Line in that file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub line: u32,
    /// Set if the test was expected to fail.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expectation: Option<Expectation>,
    /// Names and values that the test recorded.
    #[serde(default, skip_serializing_if = "is_default")]
    pub properties: Vec<(String, String)>,
    /// Duration, if the runner knows it better than the keeper.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wall_us: Option<u64>,
    /// Processor time in user mode.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user_us: u64,
    /// Processor time in the kernel.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sys_us: u64,
    /// Largest resident set of the process so far.
    #[serde(default, skip_serializing_if = "is_default")]
    pub memory_peak_kib: u64,
    /// Size of the test's output file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub output_bytes: u64,
    /// A part of the output could not be written.
    #[serde(default, skip_serializing_if = "is_default")]
    pub output_lost: bool,
    /// The output is not complete yet. The same result is sent again with it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub more: bool,
    /// Size of the runner's own output so far.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stdio_bytes: Option<u64>,
    /// Later output of the runner does not belong to this test.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stdio_other: bool,
    /// The test failed without the tests that are listed before it. It must run once more, after them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub doubtful: bool,
    /// The doubtful test is checked in one process with such tests of other files, while no other runner runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shares_check: bool,
    /// The doubtful test may have met another runner, so its check must run alone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collided: bool,
    /// The check of the doubtful test has repeated too few tests, so it needs a second one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub widens: bool,
    /// Only the teardown of a shared fixture has failed, and the check of the doubtful test repeats later tests too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub early_teardown: bool,
    /// The failure of the doubtful test may end the run, so later tests wait for its check.
    #[serde(default, skip_serializing_if = "is_default")]
    pub may_stop: bool,
    /// With this failure, the run has as many as it allows. So runners are asked to interrupt later tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub interrupts: bool,
    /// The runner has set up something for its session that a new process should not set up again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_process: bool,
    /// How the program of a suspect test ended, if nothing outside has ended it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub crash: String,
    /// With `crash`: the last output of that process. It is shown if no test crashes alone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub crash_output: String,
    /// The failure is that of the program, after its tests. Only the runner needs to know.
    #[serde(skip)]
    pub after_tests: bool,
    /// Reason why the framework has ended its session; no more tests may run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stop: String,
    /// Exit code of the process that ended with the test.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exit_code: Option<i32>,
    /// Signal that killed that process.
    #[serde(default, skip_serializing_if = "is_default")]
    pub signal: u32,
    /// That process left a core dump.
    #[serde(default, skip_serializing_if = "is_default")]
    pub core_dumped: bool,
}

/// Outcome of a test.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The test passed.
    Passed,
    /// The test failed.
    Failed,
    /// The framework skipped the test.
    Skipped,
    /// The test crashed the process in which it ran.
    Crashed,
    /// The test was in flight with others when their process died. It is not known which of them caused that.
    Suspect,
    /// The test needs something that can exist only once, and another runner holds it. The test must run there.
    Elsewhere,
    /// The test could not be executed on this machine.
    #[default]
    Env,
}

/// Result of a test that was expected to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Expectation {
    /// It failed.
    Xfailed,
    /// It passed.
    Xpassed,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn result_may_lack_or_add_fields() {
        let known = r#""type":"result","token":7,"outcome":"passed","expectation":"xfailed","properties":[["a","b"]]"#;
        let read: RunnerMessage = serde_json::from_str(&format!(r#"{{{known},"new":1}}"#)).expect("a result");
        assert_eq!(serde_json::to_string(&read).expect("JSON"), format!("{{{known}}}"));
    }
}
