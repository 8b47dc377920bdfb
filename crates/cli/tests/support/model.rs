//! `model.json` of a fixture: the expected results.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Model {
    /// Subject of the fixture, for human readers.
    #[expect(dead_code, reason = "a fixture must have it, but only people read it")]
    pub(crate) about: String,
    /// Another fixture whose files this one also uses. Its own files are added to them or replace them.
    pub(crate) like: Option<String>,
    /// Arguments of pytest, for both muster and pytest itself.
    #[serde(default)]
    pub(crate) arguments: Vec<String>,
    /// Options of `muster run`.
    #[serde(default)]
    pub(crate) options: Vec<String>,
    #[serde(default = "two")]
    pub(crate) slots: u32,
    /// True if pytest-randomly shuffles the tests.
    #[serde(default)]
    pub(crate) random: bool,
    pub(crate) exit: i32,
    /// Exit code of pytest itself, if it differs from muster's.
    pub(crate) plain_exit: Option<i32>,
    /// By the name of the test: its result, then its expectation or the phase in which it ended. Several possible
    /// values are separated by `|`.
    pub(crate) tests: BTreeMap<String, String>,
    /// Tests, by their JUnit name, that end differently than with pytest itself, and the reason.
    #[serde(default)]
    pub(crate) differs: BTreeMap<String, String>,
    /// Excess of pytest's own counts over muster's. pytest counts the reports of the phases of a test, not the test.
    #[serde(default)]
    pub(crate) counted_twice: BTreeMap<String, usize>,
    /// Texts that muster must print.
    #[serde(default)]
    pub(crate) says: Vec<String>,
    /// Texts that the output of a test must contain, by test name.
    #[serde(default)]
    pub(crate) output: BTreeMap<String, Vec<String>>,
    /// Titles of sections at the end of pytest's output that are the same for muster and pytest.
    #[serde(default)]
    pub(crate) same_sections: Vec<String>,
    /// True if muster and pytest must cover the same lines.
    #[serde(default)]
    pub(crate) same_coverage: bool,
    /// Files that the tests write, and the rules for their lines.
    #[serde(default)]
    pub(crate) logs: BTreeMap<String, Vec<Rule>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Rule {
    /// The lines are the same as those of pytest itself, in any order.
    Same,
    /// All lines are identical.
    OneLine,
    /// `KEY VALUE`: each key has only one value.
    OneValuePerKey,
    /// `PID up NAME` and `PID down NAME`: each process tears down everything that it set up, in reverse order.
    Nested,
    /// `PID TEXT`: how often each text occurs. `[1, 2]` means at least once and at most twice.
    Counts(BTreeMap<String, Often>),
    /// `PID TEXT`: each of these texts comes from only one process.
    OneProcess(Vec<String>),
    /// The lines are ids of processes that have exited.
    Gone,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(untagged)]
pub(crate) enum Often {
    Exactly(usize),
    Between(usize, usize),
}

impl Often {
    pub(crate) fn holds(self, count: usize) -> bool {
        match self {
            Self::Exactly(often) => count == often,
            Self::Between(least, most) => (least..=most).contains(&count),
        }
    }
}

fn two() -> u32 {
    2
}

impl Model {
    #[track_caller]
    pub(crate) fn of(fixture: &Path) -> Self {
        let path = fixture.join("model.json");
        let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
    }
}
