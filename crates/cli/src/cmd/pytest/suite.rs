//! Derives the pytest suite from the arguments: its interpreter, and the way to start it.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use muster_frameworks::Framework;
use muster_frameworks::pytest::interpreter::{self, Surroundings};
use muster_frameworks::pytest::listing::Header;
use muster_frameworks::pytest::python::Interpreter;
use muster_frameworks::pytest::{self, Suite};
use muster_proto::v1::{RunOptions, RunnerSpec};

use super::super::{selection, test_rules};
use crate::args::RunArgs;
use crate::args::run::Collect;
use crate::environment;
use crate::exit_code::Failure;
use crate::host::ProjectDir;
use crate::report::{hints, sanitise};

/// Program that workers start unless the user names an interpreter.
const PYTHON: &str = "python3";

/// Details of the suite that are known before any test process starts.
pub(super) struct Found {
    /// The Python interpreter. `None` if a worker finds it.
    pub(super) interpreter: Option<Interpreter>,
    pub(super) spec: RunnerSpec,
    /// Description for listings, such as `pytest tests -k x`.
    pub(super) description: String,
}

/// Finds the interpreter and describes the suite.
///
/// # Errors
/// Exit code 5 if there is no interpreter with pytest.
pub(super) fn find(args: &RunArgs, place: &ProjectDir) -> Result<Found, Failure> {
    let (told, there) = (args.pytest.python.as_deref(), args.collect == Collect::Worker);
    let interpreter = if there { None } else { Some(ask(told, place)?) };
    let program = interpreter.as_ref().map_or_else(|| on_worker(told, place), |found| found.program.clone());
    let (here, policy) = (place.cluster.is_none(), &args.policy);
    let all_count = here && policy.retries == 0 && !test_rules::read(place)?.may_excuse_failures();
    let suite = Suite {
        paths: args.paths.clone(),
        keywords: args.pytest.keywords.clone(),
        marks: args.pytest.marks.clone(),
        arguments: args.command.clone(),
        hash_seed: std::env::var_os("PYTHONHASHSEED").is_some(),
        here,
        independent: args.pytest.independent,
        failures_max: all_count.then(|| selection::failures_max(policy.fail_fast, policy.max_fail)),
    };
    let mut spec = pytest::runner_spec(&program, &suite, !args.pytest.no_fork);
    spec.listed_by_worker = there;
    pytest::expect_default_slots(&mut spec, here && args.hosting.slots.is_none());
    let description = describe(&spec);
    Ok(Found { interpreter, spec, description })
}

/// Finds the interpreter on this machine.
fn ask(told: Option<&Path>, place: &ProjectDir) -> Result<Interpreter, Failure> {
    // The answer is kept there. If this fails, the run reports it when it needs the directory.
    let _ = place.create();
    let interpreter = interpreter::find(&Surroundings {
        cwd: &place.cwd,
        root: &place.root,
        told,
        virtual_env: std::env::var_os("VIRTUAL_ENV"),
        path: std::env::var_os("PATH"),
        known: &place.data.interpreter(),
    });
    interpreter.map_err(|error| Failure::collect(error.to_string()))
}

/// Returns the program that a worker starts. A named program may be in the project. The worker looks up a name without
/// a slash in its `PATH`.
fn on_worker(told: Option<&Path>, place: &ProjectDir) -> PathBuf {
    let told = told.unwrap_or_else(|| Path::new(PYTHON));
    let is_name = told.components().count() == 1 && !told.is_absolute();
    if is_name { told.to_owned() } else { place.cwd.join(told) }
}

/// Returns a description such as `pytest tests -k 'not slow'`.
fn describe(spec: &RunnerSpec) -> String {
    let words = spec.argv.iter().skip(2).map(|word| hints::quote(&sanitise::line_bytes(word)));
    std::iter::once("pytest".to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}

/// Returns the options for a new run of the suite, before its tests are listed.
pub(super) fn options(args: &RunArgs, place: &ProjectDir, found: &Found) -> RunOptions {
    let env = match args.collect {
        Collect::Local => environment::select_all(std::env::vars_os(), &args.env),
        Collect::Worker => environment::select_for_workers(std::env::vars_os(), &args.env),
    };
    let by = muster_frameworks::pytest::GroupBy::from(args.pytest.group_by);
    RunOptions {
        env,
        framework: Framework::Pytest.name().to_owned(),
        runner: Some(found.spec.clone()),
        groups_pinned: by.is_pinned(),
        ..selection::options(args, place, &found.description)
    }
}

/// Returns a description such as `pytest 9.2.0 · Python 3.12 (.venv)`. `found` is the source of the interpreter.
pub(super) fn called(header: &Header, found: &Path, root: &Path) -> String {
    let python = sanitise::line(&header.python);
    let python: Vec<&str> = python.split('.').take(2).collect();
    // An environment above the working directory is shown relative to the project's root.
    let found = found.strip_prefix(root).unwrap_or(found).display();
    format!("{} · Python {} ({found})", sanitise::line(&header.framework), python.join("."))
}

/// Returns the program that a run uses as its interpreter.
pub(super) fn program(spec: &RunnerSpec) -> OsString {
    let bytes = spec.argv.first().map(|word| word.as_ref()).unwrap_or_default();
    std::ffi::OsStr::from_bytes(bytes).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_description_is_pytest_command() {
        let suite = Suite { paths: vec!["a b".into()], keywords: Some("x or y".into()), ..Suite::default() };
        let spec = pytest::runner_spec(Path::new("/p"), &suite, true);
        assert_eq!(describe(&spec), "pytest 'a b' -k 'x or y'");
        assert_eq!(program(&spec), "/p");
    }

    #[test]
    fn interpreter_name_shows_its_origin() {
        let header = Header { framework: "pytest 9.2.0".into(), python: "3.12.1".into(), ..Header::default() };
        let name = |found| called(&header, Path::new(found), Path::new("/p"));
        assert_eq!(name(".venv"), "pytest 9.2.0 · Python 3.12 (.venv)");
        assert_eq!(name("/p/a/venv"), "pytest 9.2.0 · Python 3.12 (a/venv)");
    }
}
