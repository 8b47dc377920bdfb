//! `muster run` for tests that are built into programs: builds the programs, lists their tests, and makes tasks from
//! the list. There is one file for each framework.

pub(super) mod adapter;
mod cargo;
pub(super) mod compile_ahead;
mod go;
pub(super) mod go_builds;
pub(super) mod growing;
mod rewriting;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use std::time::Instant;

use muster_frameworks::cargo::{DOC_TESTS, needed, rustup, share_variables};
use muster_frameworks::go::arguments::Arguments;
use muster_frameworks::programs::{self, Listing};
use muster_frameworks::{BATCH_PLUGIN, Framework, described};
use muster_proto::Bytes;
use muster_proto::v1::{RunSummary, RunnerSpec, TaskSpec, TestProgram};
use muster_report::plural::counted;

use super::draft::{Draft, Goal};
use super::selection::Selected;
use crate::args::needs::Need;
use crate::exit_code::Failure;
use crate::host::ProjectDir;
use crate::out;
use crate::report::{hints, sanitise};
use crate::workspace::without_dots;

/// Hidden command that takes the place of a test program, to find out how cargo starts it.
pub(crate) const CAPTURE: &str = "capture";
/// The same command for Go.
pub(crate) const CAPTURE_GO: &str = "capture-go";

/// Request to a framework. It is also stored with the run, so that it can be repeated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Invocation {
    /// Its name.
    pub(super) framework: String,
    /// For cargo: the manifest, unless it is the one that cargo finds itself. For an adapter: its `muster.toml`.
    pub(super) path: Option<PathBuf>,
    /// Whether each test runs in its own process.
    pub(super) isolate: bool,
    /// Whether the tests of a program are distributed over several slots.
    pub(super) split: bool,
    /// Words after `--`. For Go they include the packages, and for an adapter also the words before `--`.
    pub(super) words: Vec<OsString>,
    /// True for a local run without `--slots`. The run does not store it.
    pub(super) has_default_slots: bool,
}

impl Invocation {
    /// Warns that amounts divide the programs, which the plain tool runs in one process each.
    pub(super) fn warn_of_amounts(&self, needs: &[Need]) {
        let is_whole = [Framework::Cargo.name(), Framework::Go.name()].contains(&self.framework.as_str());
        for need in needs.iter().filter(|_| is_whole && !self.isolate && !self.split) {
            if let Need::Amount(name, amount) = need {
                out::complain(&format!(
                    "--needs {name}={amount} counts for each test, so a test program may run in several processes; \
                     if its tests share state, select workers by a label instead"
                ));
            }
        }
    }

    /// Returns the file that Go's `-coverprofile` names.
    pub(super) fn profile(&self, cwd: &Path) -> Option<PathBuf> {
        let arguments = (self.framework == Framework::Go.name()).then(|| Arguments::read(&self.words).ok())??;
        arguments.profile_in(cwd).as_deref().map(without_dots)
    }

    /// Returns the directory that Go's `-artifacts` fills.
    fn artifacts(&self, cwd: &Path) -> Option<PathBuf> {
        let arguments = (self.framework == Framework::Go.name()).then(|| Arguments::read(&self.words).ok())??;
        arguments.artifacts_in(cwd).as_deref().map(without_dots)
    }

    /// Returns the words for [`RunnerSpec::argv`]. The worker replaces them with its own runner.
    fn to_argv(&self) -> Vec<Bytes> {
        let how = match self {
            Self { isolate: true, .. } => "process",
            Self { split: true, .. } => "split",
            _ => "batch",
        };
        let path = self.path.clone().unwrap_or_default().into_os_string();
        let head = [self.framework.clone().into(), how.into(), path];
        head.into_iter().chain(self.words.iter().cloned()).map(|word: OsString| Bytes::from(word.into_vec())).collect()
    }

    /// Restores the request from the words of `to_argv`.
    pub(super) fn of(spec: &RunnerSpec) -> Option<Self> {
        let word = |bytes: &Bytes| std::ffi::OsStr::from_bytes(bytes).to_owned();
        let (head, words) = spec.argv.split_at_checked(3)?;
        if spec.plugin != BATCH_PLUGIN {
            return None;
        }
        let framework = String::from_utf8_lossy(&head[0]).into_owned();
        let path = (!head[2].is_empty()).then(|| PathBuf::from(word(&head[2])));
        let (isolate, split) = (head[1] == "process", head[1] == "split");
        Some(Self {
            framework,
            path,
            isolate,
            split,
            words: words.iter().map(word).collect(),
            has_default_slots: false,
        })
    }

    /// Returns the number of tasks to run at once, from `told` and from the words for the framework.
    pub(super) fn slots(&self, told: Option<u32>) -> Option<u32> {
        if self.framework == Framework::Go.name() { go::slots(&self.words, told) } else { told }
    }

    /// Makes the framework run all tests after a failure. Returns true if it would not have.
    pub(super) fn drop_fail_fast(&mut self) -> bool {
        self.framework == Framework::Go.name() && go::drop_fail_fast(&mut self.words)
    }

    /// Returns true if the framework is asked to end the whole run at its first failure.
    pub(super) fn stops_at_failure(&self, cwd: &Path) -> bool {
        self.framework == Framework::Go.name() && go::stops_at_failure(&self.words, cwd)
    }

    /// Returns true if the output of passing tests is to be shown.
    pub(super) fn is_verbose(&self) -> bool {
        match Framework::named(&self.framework) {
            Some(Framework::Cargo) => cargo::is_verbose(&self.words),
            Some(Framework::Go) => go::is_verbose(&self.words),
            _ => false,
        }
    }

    /// Returns true if the plain tool runs one program after another, so that a program may rely on earlier ones.
    fn is_serial(&self) -> bool {
        match Framework::named(&self.framework) {
            Some(Framework::Cargo) => !self.isolate && !self.split,
            Some(Framework::Go) => go::is_serial(&self.words, self.has_default_slots),
            _ => false,
        }
    }

    /// Gives tasks the priority that a run holds, if it only stands for their order. An older muster has numbered them
    /// in another way, and a package that did not build has moved the others.
    pub(super) fn keep_places(&self, tasks: &mut [TaskSpec], held: &[TaskSpec]) {
        if self.is_serial() || self.framework == Framework::Go.name() {
            let places = tasks.iter_mut().zip(held).filter(|(task, held)| task.priority.max(held.priority) <= 0);
            places.for_each(|(task, held)| task.priority = held.priority);
        }
    }

    pub(super) fn wants_go_json(&self) -> bool {
        self.framework == Framework::Go.name() && Arguments::read(&self.words).is_ok_and(|arguments| arguments.json)
    }

    pub(super) fn measures_coverage(&self) -> bool {
        self.framework == Framework::Go.name() && Arguments::read(&self.words).is_ok_and(|arguments| arguments.covers)
    }

    /// Returns true if the last test of a program reports the code coverage of all its tests.
    pub(super) fn says_coverage(&self) -> bool {
        self.framework == Framework::Go.name()
    }

    /// Returns a description such as `cargo test --lib`.
    pub(super) fn description(&self) -> String {
        let (head, path_option) = match Framework::named(&self.framework) {
            Some(Framework::Cargo) => ("cargo test", Some("--manifest-path")),
            Some(Framework::Go) => ("go test", None),
            _ => (self.framework.as_str(), None),
        };
        let path = self.path.iter().map(|path| path.clone().into_os_string());
        let path = path_option.filter(|_| self.path.is_some()).map(OsString::from).into_iter().chain(path);
        let words = path.chain(self.words.iter().cloned());
        let words = words.map(|word| hints::quote(&sanitise::line_bytes(word.as_bytes())));
        std::iter::once(head.to_owned()).chain(words).collect::<Vec<_>>().join(" ")
    }
}

/// Builds and lists the tests in `cwd`. The output of the framework goes to standard error immediately. For Go this
/// returns after the first tests; the other tests follow while these run. `held` is the run with this id, if it exists.
///
/// # Errors
/// Exit code 5 if no test can be run, 4 if there are no tests, 2 for arguments that muster cannot pass on.
async fn select(
    place: &ProjectDir,
    cwd: &Path,
    asked: Invocation,
    held: Option<&RunSummary>,
) -> Result<Selected, Failure> {
    let began = Instant::now();
    if asked.framework == Framework::Go.name() {
        let (mut growing, build, program) = go::begin(place, cwd, &asked, held)?;
        let tasks = growing.first().await?.ok_or_else(|| nothing_in(&asked))?;
        let headline = format!("{} · tests run as soon as their package is built", asked.framework);
        let runner = Some(runner(&asked, vec![program]));
        return Ok(Selected {
            tasks,
            headline,
            runner,
            more: Some(growing),
            go_build: Some(build),
            ..Selected::default()
        });
    }
    let (cwd, of_task) = (cwd.to_owned(), asked.clone());
    let listed = tokio::task::spawn_blocking(move || list(&cwd, &of_task)).await;
    let listing = listed.map_err(|error| Failure::collect(format!("listing failed: {error}")))??;
    for notice in &listing.notices {
        out::complain(notice);
    }
    let tasks = programs::tasks(&listing).map_err(|error| failed(&error))?;
    if tasks.is_empty() {
        return Err(nothing_in(&asked));
    }
    let headline = headline(&asked.framework, &listing, began.elapsed().as_secs_f64());
    let runner = Some(runner(&asked, listing.programs));
    let (built, compiled_ahead) = (listing.built, listing.compiled_ahead);
    Ok(Selected { tasks, headline, runner, built, compiled_ahead, ..Selected::default() })
}

/// Same as [`select`], but returns all tests at once.
///
/// # Errors
/// Same as for [`select`].
async fn select_all(
    place: &ProjectDir,
    cwd: &Path,
    asked: Invocation,
    held: Option<&RunSummary>,
) -> Result<Selected, Failure> {
    let (began, framework) = (Instant::now(), asked.framework.clone());
    let mut selected = select(place, cwd, asked, held).await?;
    if let Some(growing) = selected.more.take() {
        selected.tasks.extend(growing.rest().await?);
        let (tests, seconds) = (counted(selected.tasks.len(), "test"), began.elapsed().as_secs_f64());
        selected.headline = format!("{framework} · {tests} listed in {seconds:.2} s");
    }
    Ok(selected)
}

/// Same as [`select`], for a run whose programs are sent to other machines. Every program is named.
///
/// # Errors
/// Same as for [`select`].
async fn select_to_send(
    place: &ProjectDir,
    cwd: &Path,
    asked: Invocation,
    held: Option<&RunSummary>,
) -> Result<Selected, Failure> {
    let mut selected = select_all(place, cwd, asked, held).await?;
    let Some(runner) = &mut selected.runner else { return Ok(selected) };
    let commands = || selected.tasks.iter().filter_map(|task| task.command.as_ref());
    let env = runner.programs.iter().flat_map(|program| &program.env);
    let env = env.map(|variable| (variable.key.as_bytes(), variable.value.as_bytes()));
    let env =
        env.chain(commands().flat_map(|whole| &whole.env).map(|variable| (&variable.key[..], &variable.value[..])));
    selected.needed = needed::files(&selected.built, env).map_err(|error| failed(&error))?;
    let stand_in = |program: &TestProgram| program.dialect == described::DIALECT;
    let Some(at) = runner.programs.iter().position(stand_in) else { return Ok(selected) };
    let TestProgram { argv, alone, together, .. } = runner.programs.remove(at);
    for dir in argv.iter().map(Path::new) {
        let all = described::all(dir).map_err(|error| failed(&format!("{}: {error}", dir.display())))?;
        let built = all.iter().flat_map(|program| &program.argv).map(PathBuf::from);
        let wholes = commands().flat_map(|whole| &whole.argv).map(|word| OsStr::from_bytes(word).into());
        selected.built.extend(built.chain(wholes).filter(|path| path.starts_with(dir)));
        selected.needed.extend(go::cover_files(&all)?);
        runner.programs.extend(all.into_iter().map(|program| TestProgram { alone, together, ..program }));
    }
    Ok(selected)
}

fn runner(asked: &Invocation, programs: Vec<TestProgram>) -> RunnerSpec {
    let (plugin, argv) = (BATCH_PLUGIN.to_owned(), asked.to_argv());
    RunnerSpec { plugin, argv, programs, one_at_a_time: asked.is_serial(), ..RunnerSpec::default() }
}

fn nothing_in(asked: &Invocation) -> Failure {
    Failure::nothing_selected(format!("nothing selected: {} has no tests", asked.description()))
}

/// Returns a line such as `cargo · 1,080 tests of 14 programs, 1 doc-test program (0.31 s)`. An adapter counts as the
/// only program of its tests.
fn headline(framework: &str, listing: &Listing, seconds: f64) -> String {
    if framework != Framework::Cargo.name() {
        return format!("{framework} · {} listed in {seconds:.2} s", counted(listing.tests.len(), "test"));
    }
    let (tests, programs) = (counted(listing.tests.len(), "test"), counted(listing.programs.len(), "program"));
    let mut text = format!("{framework} · {tests} of {programs} built and listed in {seconds:.2} s");
    let packages = listing.wholes.iter().filter(|whole| whole.name.ends_with(DOC_TESTS)).count();
    if packages > 0 {
        text.push_str(&format!(" · doc tests of {}", counted(packages, "package")));
    }
    if listing.wholes.len() > packages {
        text.push_str(&format!(" · {} without a test list", counted(listing.wholes.len() - packages, "program")));
    }
    text
}

fn list(cwd: &Path, asked: &Invocation) -> Result<Listing, Failure> {
    match Framework::named(&asked.framework) {
        Some(Framework::Cargo) => cargo::list(cwd, asked),
        _ => adapter::list(asked),
    }
}

/// Returns the failure for a missing or unusable list of tests.
fn failed(error: &dyn std::fmt::Display) -> Failure {
    Failure::collect(error.to_string())
}

/// Returns the tasks of an earlier run that still exist, with their earlier settings, and the names of the missing
/// ones.
pub(super) fn still_there(tasks: Vec<TaskSpec>, now: Vec<TaskSpec>) -> (Vec<TaskSpec>, Vec<String>) {
    let wanted: BTreeMap<&str, &TaskSpec> = tasks.iter().map(|task| (task.name.as_str(), task)).collect();
    let names: BTreeSet<String> = now.iter().map(|task| task.name.clone()).collect();
    let gone = tasks.iter().filter(|task| !names.contains(&task.name));
    let gone = gone.map(|task| sanitise::line(&task.name).into_owned()).collect();
    let there = now.into_iter().filter_map(|task| {
        let before = wanted.get(task.name.as_str())?;
        let (needs, resources, retry_rules) =
            (before.needs.clone(), before.resources.clone(), before.retry_rules.clone());
        Some(TaskSpec {
            timeout_ms: before.timeout_ms,
            priority: before.priority,
            needs,
            resources,
            retry_rules,
            ..task
        })
    });
    (there.collect(), gone)
}

/// Builds and lists the tests of a run, and puts the programs into its options.
///
/// # Errors
/// Same as for [`select`].
pub(super) async fn list_for(draft: &mut Draft<'_>, asked: Invocation) -> Result<Selected, Failure> {
    if Framework::named(&asked.framework).is_some() {
        draft.build_here().await?;
    }
    let (place, cwd) = (&draft.context.place, PathBuf::from(std::ffi::OsStr::from_bytes(&draft.options().cwd)));
    let rewrites = rewriting::asked_by(&asked, &draft.options().env).filter(|_| draft.copies_files());
    let profile = asked.profile(&cwd).filter(|_| place.cluster.is_some());
    if profile.as_ref().is_some_and(|path| !(draft.sends_files() && path.starts_with(&place.root))) {
        return Err(Failure::usage(
            "on a cluster, -coverprofile needs a path in the project, and --workspace snapshot",
        ));
    }
    let artifacts = asked.artifacts(&cwd).filter(|_| draft.copies_files());
    let at_once = go::at_once_on_cluster(place, &asked);
    if matches!(draft.goal, Goal::Run { named: false, .. }) {
        draft.connect();
    }
    let held = if let Goal::Run { existing, .. } = &draft.goal { existing.as_deref() } else { None };
    let mut selected = match &draft.goal {
        _ if draft.sends_files() => select_to_send(place, &cwd, asked, held).await?,
        Goal::Run { existing: None, .. } => select(place, &cwd, asked, None).await?,
        // The comparison with an earlier run needs the complete list.
        _ => select_all(place, &cwd, asked, held).await?,
    };
    if place.cluster.is_none() {
        selected.tasks.iter_mut().filter_map(|task| task.command.as_mut()).for_each(rustup::skip_proxy);
    }
    // Each worker appends to its copy of the profile.
    selected.needed.extend(profile.clone());
    let writes = [
        rewrites.map(|option| (option, place.root.clone())),
        profile.map(|path| ("-coverprofile".into(), path)),
        artifacts.map(|path| ("-artifacts".into(), path)),
    ];
    for (option, path) in writes.into_iter().flatten() {
        selected.runner.iter_mut().for_each(|runner| runner.writes.push(option.clone()));
        selected.written.push(path);
    }
    draft.options().groups_pinned |= at_once.is_some();
    selected.runner.iter_mut().for_each(share_variables);
    draft.options().runner = selected.runner.take();
    Ok(selected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_options_are_kept_with_run() {
        let asked = Invocation {
            framework: Framework::Cargo.name().into(),
            path: Some("/w/Cargo.toml".into()),
            isolate: true,
            split: false,
            words: vec!["--lib".into(), "--".into()],
            has_default_slots: false,
        };
        let spec = RunnerSpec { plugin: BATCH_PLUGIN.into(), argv: asked.to_argv(), ..RunnerSpec::default() };
        assert_eq!(Invocation::of(&spec), Some(asked.clone()));
        assert_eq!(asked.description(), "cargo test --manifest-path /w/Cargo.toml --lib --");
        assert_eq!(Invocation::of(&RunnerSpec::default()), None);
    }

    #[test]
    fn headline_tells_doc_tests_from_programs() {
        let whole = |name: &str| programs::Whole { name: name.into(), command: Default::default() };
        let listing =
            Listing { wholes: ["a doc-tests", "a::ui", "b doc-tests"].map(whole).into(), ..Listing::default() };
        let end = "listed in 1.00 s · doc tests of 2 packages · 1 program without a test list";
        assert!(headline("cargo", &listing, 1.0).ends_with(end));
        assert!(headline("cargo", &Listing::default(), 1.0).ends_with("listed in 1.00 s"));
    }

    #[test]
    fn rerun_names_missing_tests() {
        let task = |name: &str, item: &str| TaskSpec { name: name.into(), item: item.into(), ..TaskSpec::default() };
        let (there, gone) =
            still_there(vec![task("a", "old"), task("b", "old")], vec![task("a", "new"), task("c", "new")]);
        assert_eq!((there, gone), (vec![task("a", "new")], vec!["b".to_owned()]));
        let ruled = |item: &str| TaskSpec { timeout_ms: 7, priority: 1, ..task("a", item) };
        assert_eq!(still_there(vec![ruled("old")], vec![task("a", "new")]).0, [ruled("new")]);
    }
}
