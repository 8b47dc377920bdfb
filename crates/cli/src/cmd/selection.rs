//! Determines the requested tasks of a run, and the differences between two selections.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use muster_frameworks::cargo::doc_examples::without_slot_mark;
use muster_frameworks::cargo::rustup::restore_proxy;
use muster_frameworks::config::causes;
use muster_frameworks::go::arguments::NO_TIMEOUT;
use muster_frameworks::go::capture::forget_place;
use muster_frameworks::{Framework, ListError, command};
use muster_proto::v1::{ConfirmFailures, RetryElsewhere, RunOptions, RunnerSpec, TaskSpec};

use super::programs::go_builds::Build;
use super::programs::growing::Growing;
use super::resolve::some;
use crate::args::RunArgs;
use crate::args::run::{Confirm, Elsewhere, Flaky, Policy};
use crate::environment;
use crate::exit_code::Failure;
use crate::host::ProjectDir;
use crate::report::duration::millis;
use crate::report::{hints, sanitise};

/// Shortest pause before a retry, and the longest pause after several retries.
const RETRY_BACKOFF_MS: (u64, u64) = (100, 10_000);

/// Selected tasks, with the data to run and to describe them.
#[derive(Default)]
pub(crate) struct Selected {
    pub(crate) tasks: Vec<TaskSpec>,
    /// Text for the headline, such as `commands · 120 from jobs.txt`.
    pub(crate) headline: String,
    /// Runner for the tasks that are tests.
    pub(crate) runner: Option<RunnerSpec>,
    /// Source of more tasks, which become known while the first ones run.
    pub(crate) more: Option<Growing>,
    /// The place of Go's programs.
    pub(crate) go_build: Option<Build>,
    /// Programs that were built.
    pub(crate) built: Vec<PathBuf>,
    /// Other results of the build that workers need.
    pub(crate) needed: Vec<PathBuf>,
    /// Files that were loaded when the tests were listed.
    pub(crate) imported: Vec<PathBuf>,
    /// Files and directories of the project that the user has told the tests to write.
    pub(crate) written: Vec<PathBuf>,
    /// Names of the doc tests that may be compiled before their turn.
    pub(crate) compiled_ahead: BTreeSet<String>,
}

/// Lists the tasks that the arguments select. Also returns a description for listings, such as `--cmds jobs.txt`.
///
/// # Errors
/// Exit code 4 if there are no tasks, 5 if they cannot be listed, 2 if the arguments are invalid.
pub(crate) fn select(args: &RunArgs) -> Result<(Selected, String), Failure> {
    let (tasks, from, description) = match (&args.what.cmds, &args.what.each) {
        (Some(path), _) => {
            let from = if path == Path::new("-") { "standard input".into() } else { path.to_string_lossy() };
            let path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
            let tasks = command::from_cmds_file(path, args.policy.shell).map_err(|error| list_failure(&error))?;
            let shell = if args.policy.shell { " --shell" } else { "" };
            let description = format!("--cmds {}{shell}", hints::quote(&from));
            (tasks, from.into_owned(), description)
        }
        (None, Some(glob)) => {
            let template: Vec<Bytes> = args.command.iter().map(|word| word.as_bytes().to_vec().into()).collect();
            let tasks = command::from_glob(glob, &template).map_err(|error| list_failure(&error))?;
            let words = args.command.iter().map(|word| hints::quote(&sanitise::line_bytes(word.as_bytes())));
            let words = words.collect::<Vec<_>>().join(" ");
            (tasks, glob.clone(), format!("--each {} -- {words}", hints::quote(glob)))
        }
        (None, None) => unreachable!("without either of them the tests of the project are meant"),
    };
    let from = sanitise::line(&from);
    let headline = format!("commands · {} from {}", tasks.len(), console::truncate_str(&from, 40, "…"));
    Ok((Selected { tasks, headline, ..Selected::default() }, sanitise::line(&description).into_owned()))
}

fn list_failure(error: &ListError) -> Failure {
    match error {
        ListError::Empty { .. } => Failure::nothing_selected(error.to_string()),
        ListError::Pattern { .. } | ListError::Template { .. } => Failure::usage(error.to_string()),
        _ => Failure::collect(error.to_string()),
    }
}

/// Returns the options for a new run.
pub(crate) fn options(args: &RunArgs, place: &ProjectDir, description: &str) -> RunOptions {
    let Policy {
        timeout,
        grace,
        retries,
        crash_retries,
        infra_retries,
        flaky,
        confirm_failures,
        fail_fast,
        max_fail,
        deadline,
        priority,
        ..
    } = args.policy;
    RunOptions {
        retries,
        crash_retries,
        infra_retries,
        timeout_ms: timeout.map_or(0, millis),
        grace_ms: millis(grace),
        max_fail: failures_max(fail_fast, max_fail),
        deadline_ms: deadline.map_or(0, millis),
        priority,
        flaky_fails: flaky == Flaky::Fail,
        confirm_failures: confirm(confirm_failures, place).into(),
        retry_on: args.policy.retry_on.clone(),
        never_on: args.policy.never_retry_on.clone(),
        retry_percent_max: args.policy.retry_max_percent.unwrap_or(0),
        retry_elsewhere: elsewhere(args.policy.retry_elsewhere).into(),
        retry_backoff_ms: RETRY_BACKOFF_MS.0,
        retry_backoff_ms_max: RETRY_BACKOFF_MS.1,
        cwd: place.cwd.clone().into_os_string().into_vec().into(),
        env: environment::select(std::env::vars_os(), &args.env),
        framework: Framework::Command.name().to_owned(),
        description: description.to_owned(),
        ..Default::default()
    }
}

/// On a single machine there is no other worker that could confirm a failure.
fn confirm(asked: Option<Confirm>, place: &ProjectDir) -> ConfirmFailures {
    match asked {
        Some(Confirm::Auto) => ConfirmFailures::Auto,
        Some(Confirm::Off) => ConfirmFailures::Off,
        None if place.cluster.is_some() => ConfirmFailures::Auto,
        None => ConfirmFailures::Unspecified,
    }
}

fn elsewhere(asked: Option<Elsewhere>) -> RetryElsewhere {
    match asked {
        Some(Elsewhere::Require) => RetryElsewhere::Require,
        Some(Elsewhere::Prefer) | None => RetryElsewhere::Unspecified,
    }
}

/// Returns the failure for an existing run that differs from the requested one.
pub(crate) fn another_run(run_id: &str, lines: &[String]) -> Failure {
    Failure::usage(format!(
        "run {run_id} already exists, with other tasks or options:\n{}\nuse another --run-id, or the same tasks and options",
        lines.join("\n"),
    ))
}

/// Moves the tasks that a run already holds to the front, in the order of the run. If tasks were added as they became
/// known, their order may differ from that of the list.
pub(crate) fn in_order_of(tasks: &mut [TaskSpec], held: &[TaskSpec]) {
    let places: BTreeMap<&str, usize> = held.iter().map(|spec| spec.name.as_str()).zip(0..).collect();
    tasks.sort_by_key(|task| places.get(task.name.as_str()).copied().unwrap_or(usize::MAX));
}

/// Keeps the quarantine state of tasks that a run already holds. The quarantine list or the date may have changed since
/// then.
pub(crate) fn keep_quarantine(asked: &mut [TaskSpec], held: &[TaskSpec]) {
    let held: BTreeMap<&str, &TaskSpec> = held.iter().map(|spec| (spec.name.as_str(), spec)).collect();
    for task in asked {
        if let Some(held) = held.get(task.name.as_str()) {
            task.quarantine.clone_from(&held.quarantine);
        }
    }
}

/// Returns the differences between the requested tasks and those that a run holds, as lines for people. Returns `None`
/// if there are none. `complete` means that the run holds all its tasks; otherwise it may hold only the first ones.
pub(crate) fn task_differences(asked: &[TaskSpec], held: &[TaskSpec], complete: bool) -> Option<Vec<String>> {
    if !complete && held.len() <= asked.len() && asked[..held.len()] == *held {
        return None;
    }
    let by_name = |specs: &'_ [TaskSpec]| -> BTreeMap<String, TaskSpec> {
        specs.iter().map(|spec| (spec.name.clone(), spec.clone())).collect()
    };
    let (here, there) = (by_name(asked), by_name(held));
    let names = |map: &BTreeMap<String, TaskSpec>| map.keys().cloned().collect::<BTreeSet<_>>();
    let (only_here, only_there) = (&names(&here) - &names(&there), &names(&there) - &names(&here));
    let changed: Vec<&String> = here
        .iter()
        .filter(|(name, spec)| there.get(*name).is_some_and(|held| !is_same(held, spec)))
        .map(|(name, _)| name)
        .collect();
    let other_needs = here.iter().filter(|(name, spec)| there.get(*name).is_some_and(|held| !needs_same(held, spec)));
    let other_needs: Vec<&String> = other_needs.map(|(name, _)| name).collect();
    let mut lines = Vec::new();
    let mut tell = |what: &str, names: Vec<&String>| {
        if !names.is_empty() {
            let list = some(names.into_iter().map(|name| sanitise::line(name).into_owned()));
            lines.push(format!("  {what}: {list}"));
        }
    };
    tell("only selected now", only_here.iter().collect());
    tell("only in the run", only_there.iter().collect());
    tell("changed command or group", changed);
    tell("changed --needs", other_needs);
    let ruled = here.iter().filter(|(name, spec)| there.get(*name).is_some_and(|held| !rules_same(held, spec)));
    tell("changed timeout, priority or retry rules", ruled.map(|(name, _)| name).collect());
    let company = |spec: &TaskSpec, all: &[TaskSpec]| {
        let before = spec.after.iter().filter_map(|at| all.get(*at as usize)).map(|before| before.name.clone());
        (before.collect::<BTreeSet<_>>(), spec.locks.iter().cloned().collect::<BTreeSet<_>>(), spec.exclusive)
    };
    let goes_otherwise = here
        .iter()
        .filter(|(name, spec)| there.get(*name).is_some_and(|other| company(spec, asked) != company(other, held)));
    tell("changed after, locks or exclusive", goes_otherwise.map(|(name, _)| name).collect());
    if lines.is_empty() && !complete {
        lines.push("  the same tasks in another order, while the run is not complete".to_owned());
    }
    (!lines.is_empty()).then_some(lines)
}

/// Returns true if two tasks of the same name have the same command, item and group.
fn is_same(a: &TaskSpec, b: &TaskSpec) -> bool {
    let command = |spec: &TaskSpec| {
        let mut command = spec.command.as_ref().map(without_slot_mark);
        command.iter_mut().for_each(restore_proxy);
        command.iter_mut().for_each(forget_place);
        command
    };
    (&a.item, a.group) == (&b.item, b.group) && (a.command == b.command || command(a) == command(b))
}

/// Returns true if two tasks have the same time limit, priority and retry rules.
fn rules_same(a: &TaskSpec, b: &TaskSpec) -> bool {
    (a.timeout_ms, a.priority, &a.retry_rules) == (b.timeout_ms, b.priority, &b.retry_rules)
}

/// Returns true if two tasks have the same requirements for a worker.
fn needs_same(a: &TaskSpec, b: &TaskSpec) -> bool {
    (&a.needs, &a.resources) == (&b.needs, &b.resources)
}

/// Returns the number of failures after which the run stops. 0 = never.
pub(crate) fn failures_max(fail_fast: bool, max_fail: Option<u32>) -> u32 {
    if fail_fast { 1 } else { max_fail.unwrap_or(0) }
}

/// Returns the differences between the requested options and those with which a run was opened. Ignores the
/// environment, because it differs between terminals.
pub(crate) fn option_differences(asked: &RunOptions, held: &RunOptions) -> Vec<String> {
    let cwd = |options: &RunOptions| sanitise::line_bytes(&options.cwd);
    let runner = |options: &RunOptions| {
        let words = options.runner.iter().flat_map(|spec| &spec.argv);
        // Runs of an older muster have the plain spelling.
        let words = words.map(|word| if word == NO_TIMEOUT { &b"-timeout=0"[..] } else { word });
        let words: Vec<String> = words.map(|word| hints::quote(&sanitise::line_bytes(word))).collect();
        if words.is_empty() { "none".to_owned() } else { words.join(" ") }
    };
    let forks = |options: &RunOptions| options.runner.as_ref().is_some_and(|spec| spec.fork).to_string();
    let independent = |options: &RunOptions| {
        options.runner.as_ref().is_some_and(muster_frameworks::pytest::is_independent).to_string()
    };
    let confirms = |options: &RunOptions| match options.confirm_failures() {
        ConfirmFailures::Auto => "auto",
        ConfirmFailures::Off | ConfirmFailures::Unspecified => "off",
    };
    let collect = |options: &RunOptions| {
        let on_worker = options.runner.as_ref().is_some_and(|spec| spec.listed_by_worker);
        if on_worker { "worker" } else { "local" }.to_owned()
    };
    let percent = |options: &RunOptions| match options.retry_percent_max {
        0 => "not given".to_owned(),
        percent => percent.to_string(),
    };
    let elsewhere = |options: &RunOptions| match options.retry_elsewhere() {
        RetryElsewhere::Require => "require".to_owned(),
        RetryElsewhere::Prefer | RetryElsewhere::Unspecified => "prefer".to_owned(),
    };
    let never = |options: &RunOptions| {
        options.never_on.as_ref().map_or_else(|| "none".to_owned(), |causes| causes::shown(Some(causes)))
    };
    let only = |options: &RunOptions| causes::shown(options.retry_on.as_ref());
    let pairs = [
        ("framework", runner(asked), runner(held)),
        ("--collect", collect(asked), collect(held)),
        ("forked", forks(asked), forks(held)),
        ("--independent", independent(asked), independent(held)),
        ("groups pinned", asked.groups_pinned.to_string(), held.groups_pinned.to_string()),
        ("--retries", asked.retries.to_string(), held.retries.to_string()),
        ("--crash-retries", asked.crash_retries.to_string(), held.crash_retries.to_string()),
        ("--infra-retries", asked.infra_retries.to_string(), held.infra_retries.to_string()),
        ("--retry-on", only(asked), only(held)),
        ("--never-retry-on", never(asked), never(held)),
        ("--retry-max-percent", percent(asked), percent(held)),
        ("--retry-elsewhere", elsewhere(asked), elsewhere(held)),
        ("--timeout", format!("{} ms", asked.timeout_ms), format!("{} ms", held.timeout_ms)),
        ("--grace", format!("{} ms", asked.grace_ms), format!("{} ms", held.grace_ms)),
        ("--max-fail", asked.max_fail.to_string(), held.max_fail.to_string()),
        ("--deadline", format!("{} ms", asked.deadline_ms), format!("{} ms", held.deadline_ms)),
        ("--priority", asked.priority.to_string(), held.priority.to_string()),
        ("--flaky fail", asked.flaky_fails.to_string(), held.flaky_fails.to_string()),
        ("--confirm-failures", confirms(asked).to_owned(), confirms(held).to_owned()),
        ("directory", cwd(asked), cwd(held)),
    ];
    let differ = pairs.into_iter().filter(|(_, asked, held)| asked != held);
    differ.map(|(what, asked, held)| format!("  {what}: now {asked}, in the run {held}")).collect()
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{CommandSpec, Quarantine};

    use super::*;

    fn specs(names: &[&str]) -> Vec<TaskSpec> {
        let spec = |name: &&str| TaskSpec { name: (*name).into(), ..Default::default() };
        names.iter().map(spec).collect()
    }

    #[test]
    fn task_order_makes_no_difference() {
        assert_eq!(task_differences(&specs(&["a", "b"]), &specs(&["a", "b"]), true), None);
        assert_eq!(task_differences(&specs(&["b", "a"]), &specs(&["a", "b"]), true), None);
    }

    #[test]
    fn task_differences_name_both_sides() {
        let lines = task_differences(&specs(&["a", "c\x1b"]), &specs(&["a", "b"]), true).expect("they differ");
        assert_eq!(lines, ["  only selected now: c\\x1b", "  only in the run: b"]);
        let many: Vec<String> = (0..9).map(|n| format!("t{n}")).collect();
        let many = specs(&many.iter().map(String::as_str).collect::<Vec<_>>());
        let lines = task_differences(&many, &[], true).expect("they differ");
        assert_eq!(lines, ["  only selected now: t0, t1, t2, t3, t4 and 4 more"]);
    }

    #[test]
    fn changed_command_is_a_difference() {
        let mut other = specs(&["a"]);
        other[0].command = Some(CommandSpec { argv: vec![Bytes::from_static(b"x")], ..Default::default() });
        assert_eq!(task_differences(&specs(&["a"]), &other, true), Some(vec!["  changed command or group: a".into()]));
    }

    #[test]
    fn dependencies_are_compared_by_name() {
        let after = |names: &[&str], at: u32| {
            let mut all = specs(names);
            all.iter_mut().filter(|spec| spec.name == "c").for_each(|spec| spec.after = vec![at]);
            all
        };
        assert_eq!(task_differences(&after(&["a", "b", "c"], 0), &after(&["b", "a", "c"], 1), true), None);
        let differ = Some(vec!["  changed after, locks or exclusive: c".to_owned()]);
        assert_eq!(task_differences(&after(&["a", "b", "c"], 0), &after(&["a", "b", "c"], 1), true), differ);
        for change in [|spec: &mut TaskSpec| spec.exclusive = true, |spec: &mut TaskSpec| spec.locks.push("db".into())]
        {
            let mut other = specs(&["c"]);
            change(&mut other[0]);
            assert_eq!(task_differences(&specs(&["c"]), &other, true), differ);
        }
    }

    #[test]
    fn incomplete_run_holds_first_tasks() {
        assert_eq!(task_differences(&specs(&["a", "b"]), &specs(&["a"]), false), None);
        assert!(task_differences(&specs(&["b", "a"]), &specs(&["a", "b"]), false).is_some());
        assert!(task_differences(&specs(&["a"]), &specs(&["a", "b"]), false).is_some());
    }

    #[test]
    fn resumed_run_keeps_quarantine_state() {
        let known = Box::new(Quarantine { owner: "ann".into(), ..Default::default() });
        let (mut asked, mut held) = (specs(&["a", "b", "c"]), specs(&["b", "a"]));
        (asked[0].quarantine, held[0].quarantine) = (Some(Box::default()), Some(known.clone()));
        keep_quarantine(&mut asked, &held);
        let kept: Vec<_> = asked.into_iter().map(|task| task.quarantine).collect();
        assert_eq!(kept, [None, Some(known), None]);
    }

    #[test]
    fn tasks_held_by_the_run_come_first() {
        let mut asked = specs(&["a", "b", "c", "d"]);
        in_order_of(&mut asked, &specs(&["c", "a"]));
        assert_eq!(asked, specs(&["c", "a", "b", "d"]));
        assert_eq!(task_differences(&asked, &specs(&["c", "a"]), false), None);
    }

    #[test]
    fn changed_options_show_both_values() {
        let held = RunOptions { retries: 1, ..Default::default() };
        assert_eq!(option_differences(&held, &held), Vec::<String>::new());
        let lines = option_differences(&RunOptions { retries: 2, ..Default::default() }, &held);
        assert_eq!(lines, ["  --retries: now 2, in the run 1"]);
        let spec = RunnerSpec { argv: vec!["/p".into(), "{plugin}".into(), "a b".into()], ..Default::default() };
        let lines = option_differences(&RunOptions { runner: Some(spec), ..held.clone() }, &held);
        assert_eq!(lines, ["  framework: now /p '{plugin}' 'a b', in the run none"]);
    }

    #[test]
    fn older_go_run_with_timeout_has_the_same_options() {
        let with = |flag: &'static str| {
            let runner = muster_proto::v1::RunnerSpec { argv: vec!["go".into(), flag.into()], ..Default::default() };
            RunOptions { runner: Some(runner), ..RunOptions::default() }
        };
        assert_eq!(option_differences(&with(NO_TIMEOUT), &with("-timeout=0")), [""; 0]);
        assert_eq!(option_differences(&with(NO_TIMEOUT), &with("-timeout=1h")).len(), 1);
    }
}
