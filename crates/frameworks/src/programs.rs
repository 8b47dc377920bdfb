//! Tests in test programs: the result of a listing for cargo, Go or an adapter, and the tasks for it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use muster_proto::Message;
use muster_proto::limits::{TASK_ITEM_BYTES_MAX, TASK_SPEC_BYTES_MAX, WHOLE_GROUP_MIN};
use muster_proto::v1::{CommandSpec, KeyValue, TaskSpec, TestProgram};

use crate::cargo::DOC_TESTS;
use crate::naming::{Names, bounded, printable};

/// Advice for doc tests with too long a command. From Rust 1.100 on, it names a directory for each dependency.
const NO_DOC_TESTS: &str = ": leave out the doc tests with -- --tests, or set doctest = false in that package";

/// Programs, tests and commands that were found.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    /// Programs, in the framework's order.
    pub programs: Vec<TestProgram>,
    /// Their tests, in the framework's order.
    pub tests: Vec<Test>,
    /// Commands that are one task each.
    pub wholes: Vec<Whole>,
    /// Notices for people: which tests are not covered, and why.
    pub notices: Vec<String>,
    /// Programs that were built: those with tests, and those that tests may start.
    pub built: Vec<PathBuf>,
    /// Set if tests and wholes begin in the order of the programs, even if history knows their durations. Holds the
    /// number of programs before each whole.
    pub in_order: Option<Vec<usize>>,
    /// Names of the doc tests that may be compiled before their turn.
    pub compiled_ahead: BTreeSet<String>,
}

/// A test of a program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Test {
    /// Index of the program in [`Listing::programs`].
    pub program: usize,
    /// Name of the test in the program.
    pub name: String,
    /// Tests with the same number run one after another in one process, if possible; 0 means no group.
    pub group: u32,
}

/// Command that runs as one task, even if it contains several tests.
#[derive(Clone, Debug, PartialEq)]
pub struct Whole {
    /// Name of the task.
    pub name: String,
    /// Command that is executed.
    pub command: CommandSpec,
}

/// Error for a test or command that is too large for a task.
#[derive(Debug, thiserror::Error)]
#[error("the task of test {name} has {bytes} bytes, {max} at most{}", if .name.ends_with(DOC_TESTS) { NO_DOC_TESTS } else { "" })]
pub struct TooLarge {
    name: String,
    bytes: usize,
    max: usize,
}

/// Creates one task for each test, named `PROGRAM TEST`, and one for each whole.
///
/// # Errors
/// Returns [`TooLarge`] for a test or command that is larger than the system can transport.
pub fn tasks(listing: &Listing) -> Result<Vec<TaskSpec>, TooLarge> {
    Tasks::default().of(listing)
}

/// Creates tasks for several listings, with unique names.
#[derive(Default)]
pub struct Tasks(Names);

impl Tasks {
    /// Works like [`tasks`].
    ///
    /// # Errors
    /// The same as for [`tasks`].
    pub fn of(&mut self, listing: &Listing) -> Result<Vec<TaskSpec>, TooLarge> {
        make(&mut self.0, listing)
    }
}

fn make(names: &mut Names, listing: &Listing) -> Result<Vec<TaskSpec>, TooLarge> {
    let mut tasks = Vec::with_capacity(listing.tests.len() + listing.wholes.len());
    for (test, number) in listing.tests.iter().zip(1..) {
        let program = listing.programs.get(test.program).map_or("", |program| program.name.as_str());
        let item = format!("{program} {}", test.name);
        let name = names.make(&bounded(printable(item.as_bytes())), number);
        let wholes_before = |before: &Vec<usize>| before.partition_point(|programs| *programs <= test.program);
        let priority = listing.in_order.as_ref().map_or(0, |before| priority(test.program + wholes_before(before)));
        let task = TaskSpec { name, item, group: test.group, priority, ..TaskSpec::default() };
        tasks.push(checked(task)?);
    }
    for (at, whole) in listing.wholes.iter().enumerate() {
        let number = tasks.len() + 1;
        let name = names.make(&bounded(printable(whole.name.as_bytes())), number);
        let before = listing.in_order.as_ref().and_then(|before| before.get(at));
        let priority = before.map_or(0, |before| priority(before + at));
        tasks.push(checked(TaskSpec { name, command: Some(whole.command.clone()), priority, ..TaskSpec::default() })?);
    }
    Ok(tasks)
}

/// Returns a lower priority for a later place.
pub fn priority(place: usize) -> i32 {
    i32::try_from(place).map_or(i32::MIN, |place| -place)
}

/// Splits the item of such a task into program and test.
pub fn of_item(item: &str) -> (&str, &str) {
    item.split_once(' ').unwrap_or((item, ""))
}

fn checked(task: TaskSpec) -> Result<TaskSpec, TooLarge> {
    let (bytes, item) = (task.encoded_len(), task.item.len());
    if item > TASK_ITEM_BYTES_MAX {
        return Err(TooLarge { name: task.name, bytes: item, max: TASK_ITEM_BYTES_MAX });
    }
    if bytes > TASK_SPEC_BYTES_MAX {
        return Err(TooLarge { name: task.name, bytes, max: TASK_SPEC_BYTES_MAX });
    }
    Ok(task)
}

/// Returns the group of all tests of a program, which share its process. The group depends only on the name: programs
/// are built in a different order each time, and a continued run must find its groups again. If two programs get the
/// same group, they run one after the other.
pub(crate) fn whole_group(program: &str) -> u32 {
    let [a, b, c, d, ..] = xxhash_rust::xxh3::xxh3_64(program.as_bytes()).to_le_bytes();
    u32::from_le_bytes([a, b, c, d]) | WHOLE_GROUP_MIN
}

/// Puts the programs into `count` groups. If the groups are pinned, at most so many programs run at once.
pub fn limit_groups(tasks: &mut [TaskSpec], count: u32) {
    for task in tasks {
        let program = if task.item.is_empty() { &task.name } else { of_item(&task.item).0 };
        task.group = WHOLE_GROUP_MIN | (whole_group(program) % count.max(1));
    }
}

/// Creates an environment variable for a program.
pub(crate) fn variable(key: impl Into<String>, value: impl Into<String>) -> KeyValue {
    KeyValue { key: key.into(), value: value.into() }
}

/// Returns a unique name for a program. It contains no space, because a space separates it from the name of a test.
pub(crate) fn program_name(wanted: &str, taken: &[TestProgram]) -> String {
    let wanted = printable(wanted.as_bytes()).replace(' ', "_");
    let is_taken = |name: &str| taken.iter().any(|program| program.name == name);
    let numbered = (2..).map(|number| format!("{wanted}#{number}"));
    std::iter::once(wanted.clone()).chain(numbered).find(|name| !is_taken(name)).unwrap_or(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A continued run must find its groups again, even if the programs are built in another order.
    #[test]
    fn a_group_is_known_by_its_program() {
        assert_eq!(whole_group("a"), whole_group("a"));
        assert_ne!(whole_group("a"), whole_group("b"));
        assert!(["", "a", "b"].into_iter().all(|name| whole_group(name) >= WHOLE_GROUP_MIN));
    }

    #[test]
    fn task_names_join_program_and_test() {
        let program = TestProgram { name: "a::t".into(), ..TestProgram::default() };
        let test = |name: &str| Test { program: 0, name: name.into(), group: 3 };
        let whole = Whole { name: "a doc-tests".into(), command: CommandSpec::default() };
        let listing = Listing {
            programs: vec![program],
            tests: vec![test("x::y"), test("\u{1b}")],
            wholes: vec![whole],
            ..Listing::default()
        };
        let tasks = tasks(&listing).expect("small");
        let named: Vec<_> = tasks.iter().map(|task| (task.name.as_str(), task.item.as_str(), task.group)).collect();
        assert_eq!(named, [("a::t x::y", "a::t x::y", 3), ("a::t \\x1b", "a::t \u{1b}", 3), ("a doc-tests", "", 0)]);
        assert!(tasks[2].command.is_some());
        assert_eq!(of_item(&tasks[0].item), ("a::t", "x::y"));
        assert_eq!(of_item("a/b.v2 a test, with words"), ("a/b.v2", "a test, with words"));
    }

    #[test]
    fn ordered_task_priorities_decrease() {
        let program = |name: &str| TestProgram { name: name.into(), ..TestProgram::default() };
        let test = |program| Test { program, name: "x".into(), group: 0 };
        let whole = |name: &str| Whole { name: name.into(), command: CommandSpec::default() };
        let listing = Listing {
            programs: vec![program("a"), program("b")],
            tests: vec![test(0), test(1)],
            wholes: ["c", "d", "e", "f"].map(whole).into(),
            in_order: Some(vec![1, 1, 2, 2]),
            ..Listing::default()
        };
        let mut tasks = tasks(&listing).expect("small");
        tasks.sort_by_key(|task| std::cmp::Reverse(task.priority));
        assert_eq!(tasks.iter().map(|task| task.name.as_str()).collect::<Vec<_>>(), ["a x", "c", "d", "b x", "e", "f"]);
        assert!(tasks.is_sorted_by(|one, next| one.priority > next.priority), "history would decide a tie");
    }

    #[test]
    fn test_with_too_long_name_is_refused() {
        let test = Test { program: 0, name: "x".repeat(TASK_ITEM_BYTES_MAX), group: 0 };
        assert!(tasks(&Listing { tests: vec![test], ..Listing::default() }).is_err());
    }

    #[test]
    fn too_large_doc_tests_get_advice() {
        let command = CommandSpec { argv: vec![vec![b'x'; TASK_SPEC_BYTES_MAX].into()], ..CommandSpec::default() };
        let listing = Listing { wholes: vec![Whole { name: "a doc-tests".into(), command }], ..Listing::default() };
        assert!(tasks(&listing).expect_err("too large").to_string().contains("doctest = false"));
    }

    #[test]
    fn programs_of_one_name_are_numbered() {
        let first = TestProgram { name: "a_b".into(), ..TestProgram::default() };
        assert_eq!(program_name("a b", &[first]), "a_b#2");
    }
}
