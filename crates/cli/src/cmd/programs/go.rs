//! Support for Go: its options, and the thread that follows its build.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use muster_frameworks::described;
use muster_frameworks::go::arguments::{Arguments, is_fail_fast};
use muster_frameworks::go::{GoError, Request, Stop, collect, cover, detect, settings, version};
use muster_frameworks::programs::{Tasks, limit_groups, priority};
use muster_proto::v1::{RunSummary, TestProgram};
use muster_report::plural::counted;
use tokio::sync::mpsc;

use super::go_builds::Build;
use super::growing::{Growing, News};
use super::{CAPTURE_GO, Invocation, failed};
use crate::cmd::framework::TOP;
use crate::exit_code::Failure;
use crate::host::ProjectDir;
use crate::limits::GROWING_NEWS_MAX;

/// Starts Go. `held` is the run with this id. It keeps its coverage, and a live one keeps the place of its programs.
///
/// # Errors
/// When Go cannot be started.
pub(super) fn begin(
    place: &ProjectDir,
    cwd: &Path,
    asked: &Invocation,
    held: Option<&RunSummary>,
) -> Result<(Growing, Build, TestProgram), Failure> {
    let arguments = Arguments::read(&asked.words).map_err(Failure::usage)?;
    if place.cluster.is_some() {
        arguments.refuse_on_cluster().map_err(Failure::usage)?;
    }
    let works_in = arguments.dir_in(cwd);
    if !works_in.is_dir() {
        return Err(Failure::usage(format!("-C: {} is not a directory", works_in.display())));
    }
    place.create()?;
    let build = Build::open(place, held).map_err(|error| place.unusable(&error))?;
    let dir = build.dir();
    let text = dir.to_str().ok_or_else(|| failed(&format!("{} is not UTF-8, which Go requires", dir.display())))?;
    let program = described::stand_in(text, asked.isolate);
    let mark =
        detect::detect(&works_in, &place.root, &[]).or_else(|_| detect::detect(&works_in, Path::new(TOP), &[])).ok();
    let base = mark.as_deref().and_then(Path::parent).unwrap_or(&works_in).to_owned();
    let (sender, news) = mpsc::channel(GROWING_NEWS_MAX);
    let stop = Stop::default();
    let go = Go {
        cwd: cwd.to_owned(),
        base,
        dir: dir.to_owned(),
        arguments,
        isolate: asked.isolate,
        is_serial: asked.is_serial(),
        goes_on: held.is_some(),
        at_once: at_once_on_cluster(place, asked),
        stop: stop.clone(),
        news: sender,
    };
    // This thread does not belong to the runtime, so this process can end whatever the thread waits for.
    let thread = std::thread::Builder::new().name("go test".to_owned()).spawn(move || go.follow());
    thread.map_err(|error| failed(&error))?;
    Ok((Growing::new(stop, news), build, program))
}

/// Returns the number of packages to test at once: the value of `-p` in the arguments or in the variable for flags, or
/// `told` if that is smaller.
pub(super) fn slots(words: &[OsString], told: Option<u32>) -> Option<u32> {
    Arguments::read(words).ok().and_then(|arguments| arguments.at_once).into_iter().chain(told).min()
}

/// Returns true if Go would test one package at a time. Without `-p`, that depends on `GOMAXPROCS` or on this machine,
/// which count only with `has_default_slots`.
pub(super) fn is_serial(words: &[OsString], has_default_slots: bool) -> bool {
    let variable = || std::env::var("GOMAXPROCS").ok()?.parse().ok().filter(|count| *count > 0);
    let processors = || u32::try_from(std::thread::available_parallelism().ok()?.get()).ok();
    slots(words, None).or_else(|| has_default_slots.then(|| variable().or_else(processors))?) == Some(1)
}

/// Returns the value of `-p` for a run on a cluster. There, groups must keep this limit, because the workers have their
/// own slots.
pub(super) fn at_once_on_cluster(place: &ProjectDir, asked: &Invocation) -> Option<u32> {
    place.cluster.as_ref().and_then(|_| asked.slots(None))
}

/// Turns `-failfast` off, also if it is in the variable for flags. Returns true if it was on.
pub(super) fn drop_fail_fast(words: &mut Vec<OsString>) -> bool {
    let count = words.len();
    words.retain(|word| !word.to_str().is_some_and(is_fail_fast));
    let was_given = words.len() < count;
    let in_variable = settings::flags().iter().any(|flag| is_fail_fast(flag));
    if in_variable {
        words.insert(0, "-failfast=false".into());
    }
    was_given || in_variable
}

/// Returns true if Go would start no further package after a failure.
pub(super) fn stops_at_failure(words: &[OsString], cwd: &Path) -> bool {
    Arguments::read(words).is_ok_and(|read| read.fail_fast && version::fails_fast_across_packages(&read.dir_in(cwd)))
}

/// Returns true if people are to see the output of passing tests. With `-json`, it is in the JSON.
pub(super) fn is_verbose(words: &[OsString]) -> bool {
    Arguments::read(words).is_ok_and(|arguments| (arguments.verbose || arguments.bench) && !arguments.json)
}

/// Returns the files that workers need to measure the coverage of these programs.
///
/// # Errors
/// When the files cannot be listed.
pub(super) fn cover_files(programs: &[TestProgram]) -> Result<Vec<PathBuf>, Failure> {
    let variables = programs.iter().flat_map(|program| &program.env).filter(|variable| variable.key == cover::VARIABLE);
    let templates: BTreeSet<&str> = variables.map(|variable| variable.value.as_str()).collect();
    let files = |template: &str| {
        cover::files_of(Path::new(template)).map_err(|error| failed(&format!("cannot read {template}: {error}")))
    };
    Ok(templates.into_iter().map(files).collect::<Result<Vec<_>, _>>()?.concat())
}

/// Data of the thread that builds and lists the tests.
struct Go {
    cwd: PathBuf,
    base: PathBuf,
    dir: PathBuf,
    arguments: Arguments,
    isolate: bool,
    is_serial: bool,
    goes_on: bool,
    at_once: Option<u32>,
    stop: Stop,
    news: mpsc::Sender<News>,
}

impl Go {
    /// Sends an event. If there is no receiver any more, stops Go.
    fn tell(&self, news: News) {
        if self.news.blocking_send(news).is_err() {
            self.stop.stop();
        }
    }

    fn follow(self) {
        let began = Instant::now();
        let (tests, packages) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let result = self.collect(&tests, &packages);
        let (tests, packages) = (tests.into_inner(), packages.into_inner());
        let line = format!(
            "go · {} of {} built and listed in {:.2} s",
            counted(tests, "test"),
            counted(packages, "package"),
            began.elapsed().as_secs_f64()
        );
        self.tell(News::End(result.map(|()| line)));
    }

    fn collect(&self, tests: &AtomicUsize, packages: &AtomicUsize) -> Result<(), Failure> {
        let program = std::env::current_exe().map_err(|error| failed(&error))?;
        let request = Request {
            cwd: &self.cwd,
            base: &self.base,
            dir: &self.dir,
            capture: (&program, CAPTURE_GO),
            arguments: &self.arguments,
            isolate: self.isolate,
            is_serial: self.is_serial,
            goes_on: self.goes_on,
            stop: &self.stop,
        };
        let (tasks, wrong) = (Mutex::new(Tasks::default()), Mutex::new(None));
        let listed = |listing: muster_frameworks::programs::Listing| {
            listing.notices.iter().for_each(|notice| self.tell(News::Notice(notice.clone())));
            let made = tasks.lock().unwrap_or_else(PoisonError::into_inner).of(&listing);
            match made {
                Ok(mut made) => {
                    let place = packages.fetch_add(1, Ordering::Relaxed);
                    for task in &mut made {
                        // The test that stands for a whole package has no name.
                        task.name.truncate(task.name.trim_end().len());
                        if self.is_serial {
                            task.priority = priority(place);
                        }
                    }
                    self.at_once.iter().for_each(|count| limit_groups(&mut made, *count));
                    tests.fetch_add(made.len(), Ordering::Relaxed);
                    self.tell(News::Tasks(made));
                }
                Err(error) => {
                    *wrong.lock().unwrap_or_else(PoisonError::into_inner) = Some(failed(&error));
                    self.stop.stop();
                }
            }
        };
        let ended = collect(&request, &mut |line| self.tell(News::Printed(line.to_owned())), &listed);
        match wrong.into_inner().unwrap_or_else(PoisonError::into_inner) {
            Some(failure) => Err(failure),
            None => ended.map_err(|error: GoError| failed(&error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_slots_use_the_smaller_limit() {
        let words = |line: &str| line.split_whitespace().map(OsString::from).collect::<Vec<_>>();
        assert_eq!([None, Some(1), Some(4)].map(|told| slots(&words("-p 2 ./..."), told)), [Some(2), Some(1), Some(2)]);
        assert_eq!([None, Some(3)].map(|told| slots(&words("./... -args -p 2"), told)), [None, Some(3)]);
    }
}
