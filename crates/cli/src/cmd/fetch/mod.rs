//! Brings back the files that tests have written in the workers' copies of the project.
//!
//! A worker could send any file, such as a `conftest.py`. So muster writes only files that the user has asked for, and
//! reports that pytest also wrote while it listed the tests. The others are only named.

mod apply;
pub(super) mod coverage;
mod download;
mod local;
mod merge;
mod pattern;
mod profile;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use muster_frameworks::adapter::CONFIG;
use muster_proto::raw_profiles;
use muster_proto::v1::{Outcome, RunSummary, RunnerSpec, TaskRow};

use super::programs::Invocation;
use super::{Context, resolve};
use crate::exit_code::Failure;
use crate::host::{ProjectDir, Reader};
use crate::limits::{CHANGES_UNASKED_WAIT_MAX, FINISH_WAIT_MAX};
use crate::report::{Event, Reports, sanitise};
use crate::workspace::{counted, shown};
use download::Contents;
use merge::{Lists, Merged, Target, merge};
use pattern::Pattern;

const NO_RAW_PROFILES: &str =
    "WARNING no coverage came back: the programs must be built for it, and workers need a current muster";

/// The files that a command wants, and the workers that may have them.
#[derive(Debug, Default)]
pub(crate) struct Fetch {
    wanted: Vec<Pattern>,
    /// True if `--fetch` or an option of the tests has named files. `muster.toml` alone does not count.
    is_chosen: bool,
    workers: BTreeSet<String>,
    /// True if the workers have copies of the project. Watch events leave out the workspace.
    pub(crate) in_copy: bool,
    /// True for `muster run` and `muster rerun`, which work in the run's own project.
    submits: bool,
    /// The time in which pytest listed the tests here, if it did.
    pub(crate) listing: Option<Range<SystemTime>>,
    /// Set if this command has sent the project's files.
    pub(crate) sent_at: Option<SystemTime>,
    /// Set if pytest ends once more in this project, from this time on.
    pub(crate) joined_at: Option<SystemTime>,
}

impl Fetch {
    /// Takes the values of `--fetch`.
    ///
    /// # Errors
    /// A usage error if one is no valid glob, or is outside the project.
    pub(crate) fn new(place: &ProjectDir, patterns: &[PathBuf]) -> Result<Self, Failure> {
        let wanted = patterns.iter().map(|text| parse(place, &place.cwd, "--fetch", text));
        Ok(Self { wanted: wanted.collect::<Result<_, _>>()?, is_chosen: !patterns.is_empty(), ..Self::default() })
    }

    /// For a command that submits the run: adds the project's settings, and the paths that the tests were told to write.
    /// With `has_profiles`, it also adds LLVM's files of coverage.
    ///
    /// # Errors
    /// A usage error if the settings are invalid.
    pub(crate) fn submit(
        &mut self,
        place: &ProjectDir,
        written: &[PathBuf],
        has_profiles: bool,
    ) -> Result<(), Failure> {
        let config = muster_frameworks::workspace::read(&place.root.join(CONFIG));
        for text in config.map_err(|error| Failure::usage(error.to_string()))?.fetch {
            self.wanted.push(parse(place, &place.root, &format!("{CONFIG}: workspace.fetch:"), text.as_ref())?);
        }
        self.wanted.extend(written.iter().filter_map(|path| Pattern::literal(&place.root, path)));
        if has_profiles {
            let everywhere = format!("**/*.{}", raw_profiles::EXTENSION);
            self.wanted.push(parse(place, &place.root, raw_profiles::VARIABLE, everywhere.as_ref())?);
        }
        self.is_chosen |= has_profiles || !written.is_empty();
        self.submits = true;
        Ok(())
    }

    /// Records the worker that ran a test first. Another one that only confirms its failure has no files of its own.
    pub(crate) fn note(&mut self, row: &TaskRow) {
        let ran = |outcome| {
            matches!(
                outcome,
                Outcome::Passed | Outcome::Failed | Outcome::Skipped | Outcome::Crashed | Outcome::TimedOut
            )
        };
        let first = row.attempts.iter().find(|attempt| attempt.report.as_ref().is_some_and(|own| ran(own.outcome())));
        if let Some(attempt) = first.filter(|attempt| !self.workers.contains(&attempt.worker)) {
            self.workers.insert(attempt.worker.clone());
        }
    }

    /// Fetches the wanted files of an ended run, and names the others. Returns the reasons why the run is incomplete.
    pub(crate) async fn finish(&self, context: &Context, run: &RunSummary, reports: &mut Reports) -> Vec<String> {
        let runner = run.options.as_ref().and_then(|options| options.runner.as_ref());
        let Some(runner) = runner.filter(|_| self.in_copy) else {
            if !self.submits && !self.wanted.is_empty() {
                reports.tell(Event::Say("WARNING nothing to fetch: no tests of yours ran in a copy of the project"));
            }
            return Vec::new();
        };
        let is_needed = !self.wanted.is_empty() || !runner.writes.is_empty();
        if !(is_needed || self.submits) {
            return Vec::new();
        }
        let troubles = self.bring(context, run, runner, is_needed, reports).await;
        if is_needed {
            return troubles;
        }
        troubles.iter().for_each(|line| reports.tell(Event::Say(&format!("WARNING {line}"))));
        Vec::new()
    }

    async fn bring(
        &self,
        context: &Context,
        run: &RunSummary,
        runner: &RunnerSpec,
        is_needed: bool,
        reports: &mut Reports,
    ) -> Vec<String> {
        let mut reader = match Reader::open(&context.place).await {
            Ok(reader) => reader,
            Err(failure) => return vec![format!("cannot read the files of the workers: {failure}")],
        };
        let (lists, mut troubles) = self.lists(&mut reader, &run.run_id, is_needed).await;
        let merged = merge(&lists, self.workers.len(), &self.target(&context.place.root, run));
        let contents = Contents { reader, run_id: &run.run_id, lists: &lists, files: BTreeMap::new() };
        let (done, failed) = apply::all(&merged, contents, &context.place.root).await;
        if !done.is_empty() {
            reports.tell(Event::Say(&format!("updated {} from the workers: {}", counted(done.len()), names(&done))));
        }
        let mut paths = lists.values().flatten().map(|entry| Path::new(OsStr::from_bytes(&entry.path)));
        if raw_profiles::are_wanted(runner) && !lists.is_empty() && !paths.any(raw_profiles::is_one) {
            reports.tell(Event::Say(NO_RAW_PROFILES));
        }
        troubles.extend((!failed.is_empty()).then(|| format!("cannot fetch {}", resolve::some(failed.into_iter()))));
        troubles.extend(self.explain(context, &run.run_id, runner, &merged, reports));
        troubles
    }

    fn target<'a>(&'a self, root: &'a Path, run: &'a RunSummary) -> Target<'a> {
        let profile = run.options.as_ref().and_then(|options| {
            Invocation::of(options.runner.as_ref()?)?.profile(Path::new(OsStr::from_bytes(&options.cwd)))
        });
        let runner = run.options.as_ref().and_then(|options| options.runner.as_ref());
        let raw_profiles_of = runner.is_some_and(raw_profiles::are_wanted).then_some(run.run_id.as_str());
        let opened_at = SystemTime::UNIX_EPOCH + Duration::from_millis(run.opened_wall_ms);
        let (listing, copied_at) = (self.listing.clone(), self.sent_at.unwrap_or(opened_at));
        Target { root, wanted: &self.wanted, profile, raw_profiles_of, listing, copied_at, joined_at: self.joined_at }
    }

    /// Also returns a line for each worker without a list.
    async fn lists(&self, reader: &mut Reader, run_id: &str, is_needed: bool) -> (Lists<'_>, Vec<String>) {
        let until = Instant::now() + if is_needed { FINISH_WAIT_MAX } else { CHANGES_UNASKED_WAIT_MAX };
        let (mut lists, mut missing) = (Lists::new(), Vec::new());
        for worker in &self.workers {
            match download::list(reader, run_id, worker, until).await {
                Ok(entries) => _ = lists.insert(worker, entries),
                Err(why) => missing
                    .push(sanitise::line(&format!("cannot read the files that tests wrote on {worker}: {why}")).into()),
            }
        }
        (lists, missing)
    }

    /// Tells the user about the files that are not in their place. Returns the lines that make the run incomplete.
    fn explain(
        &self,
        context: &Context,
        run_id: &str,
        runner: &RunnerSpec,
        Merged { unasked, differing, edited, .. }: &Merged<'_>,
        reports: &mut Reports,
    ) -> Vec<String> {
        let (mut troubles, attach) = (Vec::new(), context.hints(run_id).attach());
        let again = format!("{attach} --fetch {}", way_to_root(&context.place));
        if !unasked.is_empty() {
            let (count, names) = (counted(unasked.len()), names(unasked));
            let may_lack = |option: &String| {
                option != raw_profiles::VARIABLE || unasked.iter().any(|path| raw_profiles::is_one(path))
            };
            if !self.is_chosen && runner.writes.iter().any(may_lack) {
                let options = sanitise::line(&runner.writes.join(", ")).into_owned();
                troubles
                    .push(format!("the files for {options} are still on the workers: {names}; fetch them: {again}"));
            } else {
                reports.tell(Event::Say(&format!("tests changed {count} on the workers: {names}; to fetch: {again}")));
            }
        }
        if !differing.is_empty() {
            let line = format!("the workers disagree about {}; each version is in NAME.from-WORKER", names(differing));
            match runner.writes.is_empty() {
                true => reports.tell(Event::Say(&format!("WARNING {line}"))),
                false => troubles.push(line),
            }
        }
        if !edited.is_empty() {
            let names = names(edited);
            troubles.push(format!("not fetched, because they have changed here since the run began: {names}"));
        }
        troubles
    }
}

fn parse(place: &ProjectDir, base: &Path, origin: &str, text: &Path) -> Result<Pattern, Failure> {
    Pattern::new(&place.root, base, text).map_err(|why| Failure::usage(format!("{origin} '{}': {why}", shown(text))))
}

fn names(paths: &[PathBuf]) -> String {
    resolve::some(paths.iter().map(|path| shown(path)))
}

/// Returns the project's root as seen from the working directory, such as `../..`.
fn way_to_root(place: &ProjectDir) -> String {
    match place.cwd.strip_prefix(&place.root).map_or(0, |below| below.components().count()) {
        0 => ".".to_owned(),
        depth => vec![".."; depth].join("/"),
    }
}
