//! Lists the tests of a pytest suite as tasks, here or on a worker.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use futures::future::OptionFuture;
use muster_frameworks::pytest::listing::{Done, Header, Listing};
use muster_frameworks::pytest::{self, GroupBy};
use muster_proto::v1::{RunContext, RunOptions, RunnerSpec, TaskSpec};

use super::cache::Cache;
use super::collect::{cannot_list, collect};
use super::collected::Collected;
use super::joint::Joint;
use super::remote::collect_on_worker;
use super::{offer, quick, suite, verdict};
use crate::args::RunArgs;
use crate::args::needs::Need;
use crate::cmd::draft::{Draft, Goal};
use crate::cmd::follow::Follow;
use crate::cmd::selection::Selected;
use crate::exit_code::{Failure, OK};
use crate::host::ProjectDir;
use crate::report::{Event, sanitise};
use crate::workspace::{Extra, without_dots};

/// Details of a suite that are not in the run's options. A rerun has none.
#[derive(Default)]
pub(crate) struct Request {
    /// Source of the interpreter, such as `.venv`. `None` if a worker finds it.
    found: Option<PathBuf>,
    group_by: GroupBy,
    head_start: Duration,
}

impl Request {
    /// Finds the interpreter. Also returns the options for a new run.
    pub(crate) fn of(args: &RunArgs, place: &ProjectDir) -> Result<(Self, RunOptions), Failure> {
        let found = suite::find(args, place)?;
        let options = suite::options(args, place, &found);
        let found = found.interpreter.map(|interpreter| interpreter.found.into());
        Ok((Self { found, group_by: args.pytest.group_by.into(), head_start: args.pytest.head_start }, options))
    }
}

/// Lists the tests of a run, and adds the suite's own settings to the options of a new run.
pub(in crate::cmd) async fn list_for(draft: &mut Draft<'_>, request: &Request) -> Result<Selected, Failure> {
    let in_copy = draft.copies_files();
    let collected = load(draft, request).await?;
    let (Listing { header, items, .. }, options) = (&collected.listing, draft.options().clone());
    let done = accept(draft.follow().await?, &collected.listing, &options).await?;
    let group_by = match header.one_process.is_empty() {
        true => request.group_by.or_as_distributed(&header.dist),
        false => GroupBy::Suite,
    };
    // Only the tests of one group are leased in the listed order, whatever their history says.
    let tasks = pytest::tasks(items, if header.whole { GroupBy::Suite } else { group_by })
        .map_err(|error| Failure::collect(error.to_string()))?;
    let mut headline = verdict::collected(&collected, &done);
    let is_whole_list = matches!(draft.goal, Goal::Run { .. });
    let writes = plan_end(draft, header).await?;
    if draft.context.place.cluster.is_some() && collected.on.is_none() && !header.cache.is_empty() {
        draft.follow().await?.cache = Some(Cache::new(PathBuf::from(&header.cache), &tasks));
    }
    let root = &draft.context.place.root;
    let written = written(header, &options, root);
    let is_lost = in_copy && written.iter().any(|path| !path.starts_with(root));
    if !writes.is_empty() && (is_lost || !in_copy) {
        let line = format!("WARNING each worker writes its own files for {}", sanitise::line(&writes.join(", ")));
        draft.follow().await?.reporting.reports.tell(Event::Say(&line));
    }
    if let Some(runner) = &mut draft.options().runner {
        pytest::expect_shape(runner, if is_whole_list { &header.shape } else { "" });
        pytest::expect_at_end(runner, header.end_can_fail, header.rewrites);
        (runner.writes_in_copy, runner.writes) = (is_lost && !writes.is_empty(), writes);
    }
    if is_whole_list {
        draft.options().groups_pinned = group_by.is_pinned() || stays_on_one_worker(draft, header);
        if options.max_fail == 0 {
            draft.options().max_fail = header.maxfail;
        }
        let found = request.found.clone().unwrap_or_else(|| suite::program(&options.runner.unwrap_or_default()).into());
        headline = format!("{} · {headline}", suite::called(header, &found, &draft.context.place.root));
    }
    let imported = header.imported.iter().map(PathBuf::from).collect();
    Ok(Selected { tasks, headline, imported, written, ..Selected::default() })
}

/// Returns true if a suite in one process must not go to a second worker. That one would lack what earlier tests have
/// left, so that a failure could pass there. A run that an older muster has begun keeps its setting.
fn stays_on_one_worker(draft: &Draft<'_>, header: &Header) -> bool {
    let Goal::Run { existing, .. } = &draft.goal else { return false };
    let held = existing.as_ref().and_then(|run| run.options.as_ref());
    draft.context.place.cluster.is_some()
        && !header.one_process.is_empty()
        && held.is_none_or(|held| held.groups_pinned)
}

/// Decides whether pytest ends once for all workers of a cluster. Returns the options whose files the workers write.
async fn plan_end(draft: &mut Draft<'_>, header: &Header) -> Result<Vec<String>, Failure> {
    let place = draft.context.place.clone();
    let Some(runner) = draft.options().runner.as_mut().filter(|_| place.cluster.is_some()) else {
        return Ok(Vec::new());
    };
    let joins = joins(header, runner);
    pytest::expect_bundles(runner, joins);
    let writes = if joins { header.writes.clone() } else { [&header.joined[..], &header.writes].concat() };
    let options = draft.options().clone();
    let follow = draft.follow().await?;
    let context = context_of(&follow.run_id, &options);
    follow.ends.joint = joins.then(|| Joint { place, context, options: header.joined.clone() });
    Ok(writes)
}

/// This machine may have no Python if a worker has listed the tests.
fn joins(header: &Header, runner: &RunnerSpec) -> bool {
    header.joins && !runner.listed_by_worker
}

/// Returns the paths that the workers write because of the run's options, as they are on this machine.
fn written(header: &Header, options: &RunOptions, root: &Path) -> Vec<PathBuf> {
    let cwd = Path::new(OsStr::from_bytes(&options.cwd));
    let joined = header.joined_paths.iter().filter(|_| !options.runner.as_ref().is_some_and(|own| joins(header, own)));
    let named = header.written.iter().chain(joined).map(|path| without_dots(&cwd.join(path)));
    named.chain(header.rewrites.then(|| root.to_owned())).collect()
}

/// Has the suite loaded, with the environment and files that its tests will have.
async fn load(draft: &mut Draft<'_>, request: &Request) -> Result<Collected, Failure> {
    let on_worker = draft.options().runner.as_ref().is_some_and(|spec| spec.listed_by_worker);
    let installing = OptionFuture::from((!on_worker).then(|| install_plugin(&draft.context.place)));
    let (entry, follow) = tokio::join!(installing, draft.follow());
    follow?;
    let entry = entry.transpose().map_err(cannot_list)?;
    match draft.existing_options().cloned() {
        Some(RunOptions { mut env, workspace, .. }) => {
            crate::host::private_env::reveal(&mut env);
            draft.options().env = env;
            draft.options().workspace = workspace.filter(|_| on_worker);
        }
        None if on_worker => draft.send_files(Extra::default()).await?,
        None => {}
    }
    let has_more_slots = draft.is_plain_pytest && draft.follow().await?.session.slots_now().await > 1;
    draft.options().runner.iter_mut().for_each(|runner| pytest::expect_one_slot(runner, has_more_slots));
    let options = draft.options().clone();
    if on_worker {
        // The worker must match the requirements that all tasks of the run have.
        let mut like = TaskSpec::default();
        match &draft.goal {
            Goal::Run { needs, .. } => Need::apply(needs, std::slice::from_mut(&mut like)),
            Goal::Rerun { tasks, .. } => like = tasks.first().cloned().unwrap_or_default(),
        }
        return collect_on_worker(draft.follow().await?, &options, &like).await;
    }
    let is_new_here = matches!(draft.goal, Goal::Run { existing: None, .. }) && draft.context.place.cluster.is_none();
    let follow = draft.follow().await?;
    let mut context = context_of(&follow.run_id, &options);
    let has_own_time = match context.runner.as_mut().filter(|_| is_new_here) {
        Some(runner) => quick::advise(&follow.session, &options, runner, request.head_start).await,
        None => false,
    };
    if let (Some(runner), Some(entry)) = (&mut context.runner, entry) {
        pytest::fill_in(&mut runner.argv, &entry);
    }
    let began = SystemTime::now();
    let collected = collect(follow, context).await;
    follow.fetch.listing = Some(began..SystemTime::now());
    let mut collected = collected?;
    let group_by = request.group_by.or_as_distributed(&collected.listing.header.dist);
    // The same tests may be far slower with the options of this command.
    offer::answer(draft, &mut collected, group_by, !has_own_time).await?;
    Ok(collected)
}

/// Installs the plugin on another thread, so that the coordinator can start meanwhile.
async fn install_plugin(place: &ProjectDir) -> Result<PathBuf, Failure> {
    place.create()?;
    let dir = place.data.plugins();
    let installed = tokio::task::spawn_blocking(move || pytest::install(&dir)).await;
    installed.unwrap_or_else(|error| Err(error.into())).map_err(|error| place.unusable(&error))
}

/// Applies a listing to the reports and to the end of the run. If there is no test to run, the reports say why.
async fn accept(follow: &mut Follow<'_>, listing: &Listing, options: &RunOptions) -> Result<Done, Failure> {
    let forks = options.runner.as_ref().is_some_and(|spec| spec.fork);
    (follow.ends.has_coverage, follow.ends.rewrites) = (listing.header.end_can_fail, listing.header.rewrites);
    follow.reporting.listed(listing, &junit_here(&listing.header, options))?;
    let judged = verdict::judge(listing, forks, &mut follow.reporting.reports);
    let Err(mut failure) = judged else { return judged };
    follow.reporting.nothing_run(follow.context, listing);
    if let Some(loaded) = follow.loaded.take()
        && loaded.accepts_no_tests(&follow.session, &follow.interrupts, &mut follow.reporting.reports).await
    {
        failure = Failure { code: OK, message: format!("{failure}; a plugin set pytest's exit code to 0") };
    }
    Err(failure)
}

/// Returns the path of the JUnit file that pytest was asked to write, as a path on this machine.
fn junit_here(header: &Header, options: &RunOptions) -> String {
    let (asked, cwd) = (Path::new(&header.junitxml), OsStr::from_bytes(&options.cwd));
    let below = asked.strip_prefix(&header.cwd).ok().filter(|_| !header.cwd.is_empty() && !header.junitxml.is_empty());
    below.map_or_else(|| header.junitxml.clone(), |below| Path::new(cwd).join(below).to_string_lossy().into_owned())
}

/// Returns the data that a worker needs to load the suite of a run with these options.
fn context_of(run_id: &str, options: &RunOptions) -> RunContext {
    RunContext {
        run: 0,
        run_id: run_id.to_owned(),
        cwd: options.cwd.clone(),
        env: options.env.clone(),
        runner: options.runner.clone(),
        groups_pinned: options.groups_pinned,
        workspace: None,
        max_fail: options.max_fail,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn junit_path_maps_to_submitter() {
        let options = RunOptions { cwd: "/home/a/p".into(), ..Default::default() };
        let here = |asked: &str, cwd: &str| {
            junit_here(&Header { junitxml: asked.into(), cwd: cwd.into(), ..Header::default() }, &options)
        };
        assert_eq!(here("/w/trees/p/out/r.xml", "/w/trees/p"), "/home/a/p/out/r.xml");
        assert_eq!(here("/tmp/r.xml", "/w/trees/p"), "/tmp/r.xml");
        assert_eq!((here("", "/w"), here("/w/r.xml", "")), (String::new(), "/w/r.xml".into()));
    }
}
