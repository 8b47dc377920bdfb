//! Messages from the keeper to a template or a runner.

use muster_proto::v1::TestProgram;
use serde::{Deserialize, Serialize};

use super::is_default;
use crate::programs;

/// A message from the keeper.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum KeeperMessage {
    /// Tells a template to fork a runner.
    Fork(Place),
    /// Tells a template that runs the tests itself that it is the runner from now on.
    Serve(Place),
    /// Tells a template to end the framework's session.
    Finish {},
    /// Gives a runner tests.
    Run(Batch),
    /// Tells a runner that there is no further test for now.
    Drained {},
    /// Tells the runner of a suite that its next test comes only after a result.
    Later {
        /// The test in flight.
        token: u64,
    },
    /// Takes back the tests that a runner has not begun.
    Recall {},
    /// Answers a runner that has told of its database, or of the death of a program.
    Noted {},
    /// Tells a runner to exit.
    Stop {},
}

/// The slot of a new runner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Number for its hello.
    pub id: u64,
    /// Index of the slot.
    pub slot: u64,
    /// Number of slots.
    pub slots: u64,
    /// File for the runner's own output.
    pub stdio: String,
    /// Mark by which the keeper finds the runner's processes.
    pub cookie: String,
    /// Environment variables; those without a value are removed.
    pub env: Vec<(String, Option<String>)>,
}

/// Tests for one runner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    /// The tests, in order.
    pub items: Vec<Item>,
    /// The program that contains them, if the runner executes tests of several programs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub program: Option<Program>,
    /// Each test needs its own process.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alone: bool,
    /// Names of the program's tests among which these tests run, in listed order.
    #[serde(default, skip_serializing_if = "is_default")]
    pub company: Vec<String>,
    /// More tests of this batch follow in the next message. The other fields are those of the last one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub more: bool,
}

/// A test to run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Token of its lease.
    pub token: u64,
    /// The framework's name of the test. In a program: the program's name, a space, and the test's name.
    pub item: String,
    /// Position of the test in its run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub index: u32,
    /// File for the test's output.
    pub output: String,
    /// Value of `MUSTER_METRICS` while the test runs alone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub metrics: String,
    /// The test runs after all tests that are listed before it in its file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub in_order: bool,
    /// With `in_order`: the runner was not made for this check, so a failure may be doubtful again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub catches_up: bool,
    /// With `in_order`: the earlier tests of these files run before it, too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier_files: Vec<String>,
    /// With `in_order`, on a cluster: the tests up to the last one of this batch that have ended on other workers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub earlier: Option<Vec<EarlierTest>>,
    /// Without `in_order`: tests of its group whose worker was lost or drained. A runner repeats those that it has not run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub group_before: Vec<EarlierTest>,
    /// Without `in_order`: the runner with the first tests of its group had to make way. A new one repeats them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub group_was_cut: bool,
    /// With `in_order`: these tests were killed from outside. They run before it like tests that have ended.
    #[serde(default, skip_serializing_if = "is_default")]
    pub killed: Vec<String>,
    /// With `in_order`: an earlier check has asked for this one, whose result is final.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wide: bool,
    /// Number of the test's group if that is never divided, otherwise 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub whole_group: u32,
    /// A failure is final, in whatever order the test ran.
    #[serde(default, skip_serializing_if = "is_default")]
    pub settled: bool,
    /// The test has crashed, or failed on another worker, so a pass says nothing about its order.
    #[serde(default, skip_serializing_if = "is_default")]
    pub confirms: bool,
    /// The runner may answer that the test must run elsewhere.
    #[serde(default, skip_serializing_if = "is_default")]
    pub others: bool,
    /// All earlier tests of the suite on this machine have ended, or this runner has them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub leads: bool,
    /// Time after which the keeper stops the test; 0 = never.
    #[serde(default, skip_serializing_if = "is_default")]
    pub timeout_ms: u64,
    /// Value of `TRACEPARENT` while the test runs alone.
    #[serde(default, skip_serializing_if = "is_default")]
    pub traceparent: Option<String>,
    /// Variables that the runner of a suite sets before the test, and keeps.
    #[serde(default, skip_serializing_if = "is_default")]
    pub env: Vec<(String, Option<String>)>,
}

/// A test that a check may repeat although it ran on another worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierTest {
    /// The framework's name of the test.
    pub item: String,
    /// Position of the test in its run.
    pub index: u32,
    /// Number of its group if that is never divided, otherwise 0.
    pub whole_group: u32,
    /// Its duration; `None` if it has ended its process.
    pub wall_us: Option<u64>,
}

impl Item {
    /// Returns the name of the test in its program.
    pub fn name(&self) -> &str {
        programs::of_item(&self.item).1
    }
}

/// A program that contains tests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// Name with which its tests begin.
    pub name: String,
    /// Command that starts it.
    pub argv: Vec<String>,
    /// Working directory.
    pub cwd: String,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// The way to select its tests and to read their results.
    pub dialect: String,
    /// All its tests share one process, with as many threads as there are slots.
    #[serde(default, skip_serializing_if = "is_default")]
    pub together: bool,
    /// Arguments after `argv` if all its tests run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub args: Vec<String>,
    /// Number of these tests.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tests: u32,
    /// Names that two of its tests have. Both get one result.
    #[serde(default, skip_serializing_if = "is_default")]
    pub twins: Vec<String>,
}

impl Program {
    /// Describes `program` under this name. One entry of a run can stand for programs of many names.
    pub fn of(name: &str, program: &TestProgram) -> Self {
        let TestProgram { argv, cwd, env, dialect, together, args, tests, twins, .. } = program.clone();
        let env = env.into_iter().map(|variable| (variable.key, variable.value)).collect();
        Self { name: name.to_owned(), argv, cwd, env, dialect, together, args, tests, twins }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keeper_fields_are_ignored() {
        let text = r#"{"type":"run","new":1,"items":[{"token":7,"item":"p::t a::b","output":"/o","metrics":"/m"}],
            "program":{"name":"p::t","argv":["/t"],"cwd":"/","env":[["A","b"]],"dialect":"libtest"},"alone":true}"#;
        let Ok(KeeperMessage::Run(batch)) = serde_json::from_str(text) else { panic!("a batch") };
        assert_eq!((batch.items[0].token, batch.items[0].name(), batch.alone), (7, "a::b", true));
        assert_eq!(batch.program.expect("a program").env, [("A".to_owned(), "b".to_owned())]);
        assert_eq!(serde_json::from_str::<KeeperMessage>(r#"{"type":"stop"}"#).expect("known"), KeeperMessage::Stop {});
    }
}
