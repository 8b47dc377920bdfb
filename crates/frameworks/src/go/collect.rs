//! Creates the list of a module's tests: `go test` builds the test programs, and muster lists their tests.

use crate::go::request::{GoError, KEEP_VARIABLE, Request};
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

use muster_proto::Bytes;
use muster_proto::v1::{CommandSpec, EnvVar, TestProgram};

use super::arguments::{Arguments, NO_TIMEOUT, ZERO_TIMEOUT, first_argument, with_joined_values};
use super::build::{self};
use super::cover::{self, CoverDir};
use super::files::room;
use super::gc;
use super::listing;
use super::names;
use super::profile::Profile;
use super::starts::{Starts, notes_in};
use crate::capture::{Start, record_in};
use crate::described::describe;
use crate::programs::{Listing, Test, Whole, program_name, variable, whole_group};

/// Variable for the directory in which Go builds. It is on the disk of the kept programs: a second name is cheaper than
/// a copy.
const WORK_VARIABLE: &str = "GOTMPDIR";
/// Arguments of a program that muster replaces or removes.
const REPLACED: [&str; 4] = ["run", "list", "coverprofile", "testlogfile"];
/// Argument for Go's coverage directory, which no longer exists when the program runs. The runner makes another.
const GONE: &str = "gocoverdir";
/// File beside a program for its profile, if it runs where it is built.
const OWN_PROFILE: &str = "coverage";
/// Beginning of the names of directories in which Go builds.
const BUILDS: &str = "/go-build";

/// Builds the tests with Go, and lists those of each package as soon as it is built. `listed` receives them when the
/// package's program can run. `tell` receives the lines that Go prints for people.
///
/// # Errors
/// See [`GoError`]. Tests that were reported before the error stay valid.
pub fn collect(
    request: &Request<'_>,
    tell: &mut dyn FnMut(&[u8]),
    listed: &(dyn Fn(Listing) + Sync),
) -> Result<(), GoError> {
    let io_error = |source| GoError::Io { path: request.dir.to_owned(), source };
    // If a run continues, an earlier Go process may still build. Its notes must not arrive here.
    let work = room(request.dir, "work").map_err(io_error)?;
    let starts = Starts::create(&work).map_err(io_error)?;
    let mut bell = starts.bell().map_err(io_error)?;
    let profile = Profile::of(request, &work);
    let mut command = build::command(request, profile.as_ref())?;
    record_in(&mut command, &notes_in(&work));
    command.env(KEEP_VARIABLE, request.dir);
    // For cgo's `-L`, Go 1.27 searches directories of the module, and refuses its own archives if it finds them there.
    let is_in_module = work.canonicalize().map_err(io_error)?.starts_with(real_base(request));
    if std::env::var_os(WORK_VARIABLE).is_none() && !is_in_module {
        command.env(WORK_VARIABLE, &work);
    }
    let (starts, over) = (Mutex::new(starts), AtomicBool::new(false));
    let packages = Packages::new(request, profile, listed);
    let take = || -> io::Result<()> {
        loop {
            // The thread that holds the lock waits for the next start. The other threads list tests, or wait for the
            // lock.
            let start = starts.lock().unwrap_or_else(PoisonError::into_inner).next(&over)?;
            match start {
                Some(start) => packages.add(start)?,
                None => return Ok(()),
            }
        }
    };
    let (built, taken) = thread::scope(|scope| {
        let processors = || thread::available_parallelism().map_or(1, usize::from);
        let takers = if request.is_serial { 1 } else { processors() };
        let takers: Vec<_> = (0..takers).map(|_| scope.spawn(take)).collect();
        let built = build::run(command, request.stop, tell);
        over.store(true, Ordering::Release);
        let rung = bell.write_all(b"\n");
        let taken =
            takers.into_iter().map(|taker| taker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        (built, taken.fold(rung, Result::and))
    });
    for line in packages.percentages.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        tell(line.as_bytes());
    }
    let covered = packages.profile.as_ref().map_or(Ok(()), Profile::end);
    // Files that cannot be removed here are removed with the programs.
    let _ = std::fs::remove_dir_all(&work);
    built.and_then(|()| taken.and(covered).map_err(io_error))
}

fn real_base(request: &Request<'_>) -> PathBuf {
    request.base.canonicalize().unwrap_or_else(|_| request.base.to_owned())
}

fn is_replaced(word: &str) -> bool {
    let flag = word.strip_prefix("-test.").unwrap_or_default();
    let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
    REPLACED.contains(&name) || name == GONE && value.contains(BUILDS)
}

/// Context for listing packages as Go builds them.
struct Packages<'a> {
    request: &'a Request<'a>,
    base: PathBuf,
    profile: Option<Profile>,
    /// Programs that have tests. They are kept for their names, each of which must be unique.
    programs: Mutex<Vec<TestProgram>>,
    /// Packages with a `TestMain`, none of whose tests is selected. Alone they would make a mistyped `-run` look like a
    /// pass, so they wait here. `None` once any package has something to run.
    unselected: Mutex<Option<Vec<Listing>>>,
    /// Lines with the coverage of packages that have no task.
    percentages: Mutex<Vec<String>>,
    listed: &'a (dyn Fn(Listing) + Sync),
}

impl<'a> Packages<'a> {
    fn new(request: &'a Request<'a>, profile: Option<Profile>, listed: &'a (dyn Fn(Listing) + Sync)) -> Self {
        Self {
            request,
            base: real_base(request),
            profile,
            programs: Mutex::default(),
            unselected: Mutex::new(Some(Vec::new())),
            percentages: Mutex::default(),
            listed,
        }
    }

    /// Lists the tests of a package, and reports them.
    fn add(&self, mut start: Start) -> io::Result<()> {
        gc::undo(&mut start);
        start.args = with_joined_values(start.args);
        let covers = self.request.arguments.covers;
        let selection = Arguments { wrapper: self.wrapper().to_vec(), covers, ..Arguments::of_program(&start.args) };
        start.args.retain(|word| !is_replaced(word));
        self.profile.as_ref().map_or(Ok(()), Profile::begin)?;
        if self.request.arguments.bench {
            // Benchmarks run after the tests, in their process.
            let name = names::of_package(Path::new(&start.cwd), &self.base);
            (self.listed)(self.as_whole(name, &start, selection.run.as_deref())?);
            return Ok(());
        }
        let mut listed = listing::list(&start, &selection, self.request.stop);
        if covers && listed.as_ref().is_ok_and(Vec::is_empty) && !listing::has_main(&start) {
            listed = self.cover_without_tests(&start)?.map(|()| Vec::new());
        }
        if listed.is_err() && self.request.stop.is_asked() {
            return Err(io::Error::other("the build was stopped"));
        }
        self.assemble(&start, selection.run.as_deref(), listed)
    }

    /// Runs a program that gets no task, because its statements still count. The inner error says why it failed.
    fn cover_without_tests(&self, start: &Start) -> io::Result<Result<(), String>> {
        let template = cover::dir_of(start).map(Path::new);
        let dir = template.map(|template| CoverDir::create(self.request.dir, template)).transpose()?;
        let mut start = start.clone();
        // Of two values for a variable, the program gets the last.
        start.env.extend(dir.as_ref().map(CoverDir::variable));
        let own = Path::new(start.program.as_deref().unwrap_or_default()).with_file_name(OWN_PROFILE);
        let profile = self.profile.as_ref().map(|_| format!("-test.coverprofile={}", own.display()));
        let flags = [Some("-test.run=^$".to_owned()), dir.as_ref().map(CoverDir::flag), profile];
        let flags = Vec::from_iter(flags.into_iter().flatten());
        let printed = match listing::run(&start, self.wrapper(), &flags, self.request.stop) {
            Ok(printed) => printed,
            Err(why) => return Ok(Err(why)),
        };
        self.profile.iter().try_for_each(|all| cover::add_profile(&own, Path::new(all.path())))?;
        let name = names::of_package(Path::new(&start.cwd), &self.base);
        // With `-json`, readers count each line on standard error as an error.
        let told = cover::told_in(&printed).filter(|_| !self.request.arguments.json);
        let line = told.map(|told| format!("coverage: {told} · {name}\n"));
        self.percentages.lock().unwrap_or_else(PoisonError::into_inner).extend(line);
        Ok(Ok(()))
    }

    /// Returns a package as one task. Only a runner collects coverage, so the task is then a test without a name.
    fn as_whole(&self, name: String, start: &Start, run: Option<&str>) -> io::Result<Listing> {
        if !self.request.arguments.covers {
            let command = whole(self.wrapper(), start, run);
            return Ok(Listing { wholes: vec![Whole { name, command }], ..Listing::default() });
        }
        let mut program = self.program(&name, start, run, 1);
        // The runner reads no results from the output, so only the user's `-v` counts.
        let at = first_argument(&program.argv);
        QUIET.clone_into(&mut program.argv[at]);
        describe(self.request.dir, &program)?;
        let group = if program.together { whole_group(&program.name) } else { 0 };
        let tests = vec![Test { program: 0, name: String::new(), group }];
        Ok(Listing { programs: vec![program], tests, ..Listing::default() })
    }

    fn assemble(&self, start: &Start, run: Option<&str>, listed: Result<Vec<String>, String>) -> io::Result<()> {
        let name = names::of_package(Path::new(&start.cwd), &self.base);
        let mut listing = Listing::default();
        match listed {
            Err(why) => {
                let notice = format!("{name} cannot list its tests ({why}): it runs as a whole");
                listing = Listing { notices: vec![notice], ..self.as_whole(name, start, run)? };
            }
            Ok(tests) if tests.is_empty() && listing::has_main(start) => {
                listing = self.as_whole(name, start, run)?;
                if !listing::has_no_tests(start)
                    && let Some(waiting) = &mut *self.unselected.lock().unwrap_or_else(PoisonError::into_inner)
                {
                    waiting.push(listing);
                    return Ok(());
                }
            }
            Ok(tests) if tests.is_empty() => return Ok(()),
            Ok(tests) => {
                // A package and its external tests may use the same name. Go selects and reports them as one.
                let mut seen = BTreeSet::new();
                let (tests, twins): (Vec<_>, _) = tests.into_iter().partition(|test| seen.insert(test.clone()));
                let program = TestProgram { twins, ..self.program(&name, start, run, tests.len()) };
                let group = if program.together { whole_group(&program.name) } else { 0 };
                describe(self.request.dir, &program)?;
                listing.programs.push(program);
                listing.tests.extend(tests.into_iter().map(|name| Test { program: 0, name, group }));
            }
        }
        let earlier = self.unselected.lock().unwrap_or_else(PoisonError::into_inner).take();
        earlier.into_iter().flatten().chain([listing]).for_each(self.listed);
        Ok(())
    }

    fn program(&self, name: &str, start: &Start, run: Option<&str>, tests: usize) -> TestProgram {
        let mut programs = self.programs.lock().unwrap_or_else(PoisonError::into_inner);
        let program = TestProgram {
            name: program_name(name, &programs),
            argv: self.argv(start, run),
            cwd: start.cwd.clone(),
            env: start.added(&OURS).map(|(key, value)| variable(key, value)).collect(),
            dialect: "go".to_owned(),
            alone: self.request.isolate,
            together: !self.request.isolate,
            tests: u32::try_from(tests).unwrap_or(0),
            ..TestProgram::default()
        };
        programs.push(program.clone());
        program
    }

    fn wrapper(&self) -> &[String] {
        &self.request.arguments.wrapper
    }

    fn argv(&self, start: &Start, run: Option<&str>) -> Vec<String> {
        let run = run.map(|run| format!("-test.run={run}"));
        let profile = self.profile.as_ref().map(|profile| format!("-test.coverprofile={}", profile.path()));
        let head =
            self.wrapper().iter().chain(&start.program).cloned().chain([VERBOSE.to_owned()]).chain(run).chain(profile);
        // Zero is the program's default, so only the runner notices that the argument is missing.
        let is_unlimited = self.is_unlimited(start);
        let is_passed = |word: &&String| *word != QUIET && !(is_unlimited && *word == ZERO_TIMEOUT);
        head.chain(start.args.iter().filter(is_passed).cloned()).collect()
    }

    /// Returns true if the user has asked for no time limit.
    fn is_unlimited(&self, start: &Start) -> bool {
        let mut timeouts = start.args.iter().filter(|word| word.starts_with("-test.timeout="));
        timeouts.all(|word| word == ZERO_TIMEOUT) && !self.request.arguments.flags.iter().any(|flag| flag == NO_TIMEOUT)
    }
}

/// Argument that makes a program report its tests. With `-test.v=test2json`, Go would replace `os.Stderr`, and tests see that.
const VERBOSE: &str = "-test.v=true";
/// Argument that programs get if the user has not set `-v`.
const QUIET: &str = "-test.v=false";
/// Variables that muster sets to record the starts.
const OURS: [&str; 2] = [KEEP_VARIABLE, WORK_VARIABLE];

fn whole(wrapper: &[String], start: &Start, run: Option<&str>) -> CommandSpec {
    let run = run.map(|run| format!("-test.run={run}"));
    let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
    CommandSpec {
        argv: wrapper.iter().chain(&start.program).chain(&run).chain(&start.args).map(|word| bytes(word)).collect(),
        cwd: bytes(&start.cwd),
        env: start.added(&OURS).map(|(key, value)| EnvVar { key: bytes(key), value: bytes(value) }).collect(),
        list: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::go::stop::Stop;

    fn request<'a>(dir: &'a Path, arguments: &'a Arguments, stop: &'a Stop) -> Request<'a> {
        Request {
            cwd: Path::new("/w"),
            base: Path::new("/w"),
            dir,
            capture: (Path::new("/m"), "capture-go"),
            arguments,
            isolate: false,
            is_serial: false,
            goes_on: false,
            stop,
        }
    }

    #[test]
    fn program_gets_unreplaced_arguments() {
        let kept = ["-test.paniconexit0", "-test.timeout=10m0s", "-test.count=1", "-test.gocoverdir=/mine", "x"];
        let others = ["-test.v=false", "-test.run=A/b", "-test.gocoverdir=/t/go-build1/b001/gocoverdir"];
        let args = others.iter().chain(&kept).map(|word| (*word).to_owned()).collect();
        let mut start = Start { program: Some("/k/a.test".into()), args, ..Start::default() };
        start.args.retain(|word| !is_replaced(word));
        let arguments = Arguments { run: Some("A/b".into()), profile: Some("c.out".into()), ..Arguments::default() };
        let (dir, stop) = (tempfile::tempdir().expect("a temporary directory"), Stop::default());
        let request = request(dir.path(), &arguments, &stop);
        let tell = |_| unreachable!("no package is added");
        let packages = Packages::new(&request, Profile::of(&request, dir.path()), &tell);
        let wanted = ["/k/a.test", "-test.v=true", "-test.run=A/b", "-test.coverprofile=/w/c.out"];
        assert_eq!(packages.argv(&start, Some("A/b")), [&wanted[..], &kept].concat());
    }

    #[test]
    fn unlistable_package_is_one_task() {
        let start = Start { program: Some("/k/a.test".into()), cwd: "/w/a".into(), ..Start::default() };
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (arguments, stop) = (Arguments::default(), Stop::default());
        let request = request(dir.path(), &arguments, &stop);
        let told = Mutex::new(Vec::new());
        let tell = |listing| told.lock().expect("no panic").push(listing);
        let packages = Packages::new(&request, None, &tell);
        packages.assemble(&start, None, Err("exit status: 1".to_owned())).expect("told");
        let b = Start { cwd: "/w/b".into(), ..start };
        packages.assemble(&b, None, Ok(vec!["TestA".into()])).expect("described");
        packages.assemble(&b, None, Ok(Vec::new())).expect("nothing to tell");
        let told = told.lock().expect("no panic");
        assert_eq!((told.len(), told[0].wholes[0].name.as_str()), (2, "a"));
        assert!(told[0].notices[0].contains("exit status: 1"));
        assert_eq!(told[1].programs[0].name, "b");
        assert!(crate::described::path(dir.path(), "b").is_file(), "the runner finds it");
        assert_eq!(told[1].tests, [Test { program: 0, name: "TestA".into(), group: whole_group("b") }]);
    }
}
