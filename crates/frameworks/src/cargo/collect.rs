//! Creates the list of a project's tests: cargo builds the test programs, and each program lists its tests.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;

use muster_proto::Bytes;
use muster_proto::v1::{CommandSpec, EnvVar, TestProgram};

use super::arguments::Arguments;
use super::artifacts::{self, Artifacts, METADATA_END};
use super::capture::{self, REAL_RUSTDOC_VARIABLE, RUSTDOC, Start};
use super::compile_ahead::is_safe_ahead;
use super::config::{Config, variable_for};
use super::doc_examples::{has_no_examples, one_slot};
use super::harness_words::{Words, kept};
use super::listing::{ListCommand, list_all};
use super::manifest::{Harness, harness_of};
use super::user_runner::{RUNTOOL, RUNTOOL_ARG, Runners, Targets, runner_key};
use crate::process::side_by_side;
use crate::programs::{Listing, Test, Whole, program_name, variable, whole_group};

/// End of the name of a task that has the doc tests of a package.
pub const DOC_TESTS: &str = " doc-tests";
/// Options with which rustdoc writes its errors as JSON, for cargo to read.
const FOR_CARGO: [&str; 2] = ["--error-format", "--json"];
/// Name of the link to this program. It contains no space.
const RUNNER: &str = "runner";
/// Variables that muster sets to record the starts, besides those for runners.
const OURS: [&str; 2] = [REAL_RUSTDOC_VARIABLE, "RUSTDOC"];
const COLOUR_VARIABLE: &str = "CARGO_TERM_COLOR";

/// Request for a list of tests.
#[derive(Debug)]
pub struct Request<'a> {
    /// Directory in which the command was started.
    pub cwd: &'a Path,
    /// Manifest that the user has requested. Without one, cargo finds the nearest manifest.
    pub manifest: Option<&'a Path>,
    /// Directory for the files of this collection only.
    pub dir: &'a Path,
    /// Path of this program, and the argument that makes it run [`capture::program_main`].
    pub capture: (&'a Path, &'a str),
    /// Arguments after `--`.
    pub arguments: &'a Arguments,
    /// True if cargo's messages are shown on a terminal that supports colours.
    pub colour: bool,
    /// True if each test runs in a process of its own.
    pub isolate: bool,
    /// True if the tests of a program are distributed over several slots.
    pub split: bool,
}

/// Reason why the tests could not be listed.
#[derive(Debug, thiserror::Error)]
pub enum CargoError {
    /// Cargo cannot be started.
    #[error("cannot start cargo: {0}; is it installed, and in PATH?")]
    Start(io::Error),
    /// The build failed. Cargo has already printed the reason.
    #[error("cargo test could not build the tests ({0}): see its output above")]
    Build(ExitStatus),
    /// A program does not list its tests.
    #[error("{program} cannot list its tests: {why}")]
    Listing {
        /// The program.
        program: String,
        /// The reason.
        why: String,
    },
    /// A runner is set, and rustc does not describe the target.
    #[error("cargo's configuration has a runner, but {rustc} cannot tell whether it applies: {why}")]
    Conditions {
        /// The `rustc` command that was asked.
        rustc: String,
        /// Why not.
        why: String,
    },
    /// Cargo has built programs but did not start them through muster. Their tests would be missing.
    #[error(
        "cargo ran {count} test programs without muster, such as {first}: if they are for another target, name it with -- --target TRIPLE"
    )]
    NotCaptured {
        /// Number of programs that cargo ran by itself.
        count: usize,
        /// One of them.
        first: String,
    },
    /// Cargo started a program that it did not report as built.
    #[error("cargo ran {0} without reporting that it built it: muster cannot tell whose tests it contains")]
    NotBuilt(String),
    /// An argument or a path is not UTF-8.
    #[error("{0} is not UTF-8: muster cannot pass it to cargo")]
    NotText(String),
    /// The path of the runner contains a space, which cargo takes for the end of a word.
    #[error("{} has a space in its path, and cargo would split it there: set TMPDIR to another directory", .0.display())]
    Space(PathBuf),
    /// Files could not be written or read.
    #[error("cannot record what cargo does in {}: {source}", .path.display())]
    Io {
        /// Path that could not be written or read.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
}

/// Builds the tests with cargo and lists them. `tell` receives the lines that cargo prints for people.
///
/// # Errors
/// See [`CargoError`].
pub fn collect(request: &Request<'_>, tell: &mut dyn FnMut(&[u8])) -> Result<Listing, CargoError> {
    let cargo_args = texts(&request.arguments.cargo)?;
    let variable = |name: &str| std::env::var(name).ok();
    let config = Config::read(request.cwd, &cargo_args, &variable);
    let targets = Targets::new(&config, request.arguments.toolchain.as_deref(), &cargo_args);
    let (triples, runners, real_rustdoc) = (targets.triples(), targets.runners()?, config.tool(RUSTDOC));
    let notes = request.dir.join("starts");
    let io_error = |source| CargoError::Io { path: request.dir.to_owned(), source };
    File::create(&notes).map_err(io_error)?;
    let (rustdoc, runner) = (request.dir.join(RUSTDOC), request.dir.join(RUNNER));
    for name in [&rustdoc, &runner] {
        std::os::unix::fs::symlink(request.capture.0, name).map_err(io_error)?;
    }
    let runner = runner_words(&runner, request.capture.1)?;
    let runner_variables: Vec<String> = triples.iter().map(|triple| variable_for(&runner_key(triple))).collect();
    let mut command = cargo(request, triples.iter().filter_map(|triple| runner_option(&config, triple, &runner)));
    crate::capture::record_in(&mut command, &notes);
    command.env("RUSTDOC", &rustdoc).env(REAL_RUSTDOC_VARIABLE, &real_rustdoc);
    command.envs(runner_variables.iter().map(|variable| (variable, &runner)));
    let Built { artifacts, mut built, libraries } = run(command, tell)?;
    let starts = capture::noted(&notes).map_err(io_error)?;
    built.extend(needed_by_rustdoc(&starts, libraries));
    all_captured(&starts, &artifacts)?;
    let ours = OURS.into_iter().chain(request.colour.then_some(COLOUR_VARIABLE));
    let ours: Vec<&str> = ours.chain(runner_variables.iter().map(String::as_str)).collect();
    let (runners, rustdoc, ours) = (&runners, real_rustdoc.as_str(), ours.as_slice());
    let (isolate, split) = (request.isolate, request.split);
    let limits_jobs = config.get(&["build", "jobs"]).is_some() || cargo_args.iter().any(|word| names_jobs(word));
    let assembly =
        Assembly { artifacts: &artifacts, runners, rustdoc, ours, isolate, split, limits_jobs, dir: request.dir };
    Ok(Listing { built, ..assembly.listing(&starts)? })
}

/// Returns the libraries that doc tests are compiled with, and their metadata if cargo passes that separately.
fn needed_by_rustdoc(starts: &[Start], mut libraries: Vec<PathBuf>) -> Vec<PathBuf> {
    let words = || starts.iter().filter(|start| start.program.is_none()).flat_map(|start| &start.args);
    let (has_doc_tests, reads_metadata) = (words().next().is_some(), words().any(|word| word.ends_with(METADATA_END)));
    libraries.retain(|path| has_doc_tests && (reads_metadata || !path.to_string_lossy().ends_with(METADATA_END)));
    libraries
}

fn names_jobs(word: &str) -> bool {
    word.starts_with("-j") || word.starts_with("--jobs")
}

fn texts(words: &[OsString]) -> Result<Vec<String>, CargoError> {
    let text =
        |word: &OsString| word.clone().into_string().map_err(|word| CargoError::NotText(word.display().to_string()));
    words.iter().map(text).collect()
}

/// Returns the value that makes muster the runner of a target. In a variable, spaces separate the words. The variable
/// overrides a string or an array in a configuration file.
fn runner_words(program: &Path, word: &str) -> Result<String, CargoError> {
    let path = program.to_str().ok_or_else(|| CargoError::NotText(program.display().to_string()))?;
    if path.contains(char::is_whitespace) {
        return Err(CargoError::Space(program.to_owned()));
    }
    Ok(format!("{path} {word}"))
}

/// Returns the option that makes muster the runner if the user's `--config` would override the variable.
fn runner_option(config: &Config<'_>, triple: &str, runner: &str) -> Option<String> {
    // Cargo replaces a value only by one of the same type.
    let is_array = config.in_options(&runner_key(triple))?.value.is_array();
    let value: toml::Value = if is_array { runner.split(' ').collect::<Vec<_>>().into() } else { runner.into() };
    Some(format!("--config=target.{}.runner={value}", toml::Value::from(triple)))
}

fn cargo(request: &Request<'_>, overrides: impl Iterator<Item = String>) -> Command {
    let mut command = Command::new("cargo");
    command.args(request.arguments.toolchain.iter().map(|name| format!("+{name}")));
    let short = if request.arguments.short_messages { ",json-diagnostic-short" } else { "" };
    command.args(["test", "--no-fail-fast", "--message-format", &format!("json-render-diagnostics{short}")]);
    if let Some(manifest) = request.manifest {
        command.arg("--manifest-path").arg(manifest);
    }
    command.args(&request.arguments.cargo).args(overrides).arg("--").args(&request.arguments.harness);
    if request.colour {
        command.env(COLOUR_VARIABLE, "always");
    }
    command.current_dir(request.cwd).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Files that cargo has built.
struct Built {
    artifacts: Artifacts,
    built: Vec<PathBuf>,
    libraries: Vec<PathBuf>,
}

enum Line {
    ForPeople(Vec<u8>),
    Message(Vec<u8>),
}

/// Runs cargo until it exits.
fn run(mut command: Command, tell: &mut dyn FnMut(&[u8])) -> Result<Built, CargoError> {
    let mut child = command.spawn().map_err(CargoError::Start)?;
    let (said, lines) = mpsc::sync_channel(100);
    relay(child.stdout.take(), said.clone(), Line::Message);
    relay(child.stderr.take(), said, Line::ForPeople);
    let (mut artifacts, mut built, mut libraries) = (BTreeMap::new(), Vec::new(), Vec::new());
    for line in lines {
        match line {
            Line::Message(line) => {
                let line = String::from_utf8_lossy(&line);
                artifacts.extend(artifacts::read(&line));
                built.extend(artifacts::built(&line).into_iter().chain(artifacts::loadable(&line)).map(PathBuf::from));
                libraries.extend(artifacts::libraries(&line).into_iter().map(PathBuf::from));
            }
            Line::ForPeople(line) if is_of_interest(&line) => tell(&line),
            Line::ForPeople(_) => {}
        }
    }
    let status = child.wait().map_err(CargoError::Start)?;
    if status.success() { Ok(Built { artifacts, built, libraries }) } else { Err(CargoError::Build(status)) }
}

fn relay<R: Read + Send + 'static>(from: Option<R>, said: mpsc::SyncSender<Line>, line: fn(Vec<u8>) -> Line) {
    thread::spawn(move || {
        let mut from = BufReader::new(from?);
        loop {
            let mut bytes = Vec::new();
            match from.read_until(b'\n', &mut bytes) {
                Ok(0) | Err(_) => return None::<()>,
                Ok(_) => said.send(line(bytes)).ok()?,
            }
        }
    });
}

/// Returns false for empty lines and for misleading ones: cargo reports that it runs each program, although muster does
/// not run it yet. The report that the build has finished is left out too.
fn is_of_interest(line: &[u8]) -> bool {
    let mut text = String::from_utf8_lossy(line).into_owned();
    while let Some(at) = text.find('\u{1b}') {
        let end = text[at..].find('m').map_or(text.len(), |end| at + end + 1);
        text.replace_range(at..end, "");
    }
    let first = text.split_whitespace().next();
    !matches!(first, None | Some("Running" | "Doc-tests" | "Finished" | "Executable"))
}

/// Checks that every test program that was built was started through muster.
fn all_captured(starts: &[Start], artifacts: &Artifacts) -> Result<(), CargoError> {
    let started: BTreeSet<&str> = starts.iter().filter_map(|start| start.program.as_deref()).collect();
    let mut missing = artifacts.iter().filter(|(path, _)| !started.contains(path.as_str()));
    match missing.next() {
        Some((_, first)) => Err(CargoError::NotCaptured { count: 1 + missing.count(), first: first.program_name() }),
        None => Ok(()),
    }
}

/// Context for reading a list of starts.
struct Assembly<'a> {
    artifacts: &'a Artifacts,
    runners: &'a Runners,
    /// The real one.
    rustdoc: &'a str,
    /// Variables that muster sets to record the starts.
    ours: &'a [&'a str],
    isolate: bool,
    split: bool,
    /// True if the user limits cargo's jobs, usually for lack of memory.
    limits_jobs: bool,
    /// For files.
    dir: &'a Path,
}

impl Assembly<'_> {
    fn listing(&self, starts: &[Start]) -> Result<Listing, CargoError> {
        let mut listing = Listing::default();
        let (mut asked, mut names) = (Vec::new(), BTreeMap::new());
        for (place, start) in starts.iter().enumerate() {
            let Some(program) = &start.program else { continue };
            let artifact = self.artifacts.get(program).ok_or_else(|| CargoError::NotBuilt(program.clone()))?;
            names.insert(place, artifact.program_name());
            let harness = harness_of(artifact, Path::new(program));
            if harness != Harness::Unknown {
                asked.push((place, ListCommand { start, argv: self.argv(start), args: kept(&start.args), harness }));
            }
        }
        let (places, asked): (Vec<usize>, Vec<ListCommand<'_>>) = asked.into_iter().unzip();
        let listed = list_all(&asked, self.dir)?;
        let mut tests: BTreeMap<usize, (&ListCommand<'_>, Vec<String>)> = BTreeMap::new();
        for ((place, asked), names) in places.into_iter().zip(&asked).zip(listed) {
            tests.extend(names.map(|names| (place, (asked, names))));
        }
        let (mut before, mut documented) = (Vec::new(), Vec::new());
        for (place, start) in starts.iter().enumerate() {
            match (tests.remove(&place), names.remove(&place)) {
                (Some((asked, tests)), Some(name)) => self.program(&mut listing, name, asked, tests),
                (_, Some(name)) => {
                    let command = self.command(self.argv(start).iter().chain(&start.args), start);
                    listing.wholes.push(Whole { name, command });
                    before.push(listing.programs.len());
                }
                (_, None) => documented.push(start),
            }
        }
        let doc_tests = self.all_doc_tests(&documented);
        let ahead = doc_tests.iter().filter(|whole| self.may_use_idle_slots() && is_safe_ahead(&whole.command));
        listing.compiled_ahead = ahead.map(|whole| whole.name.clone()).collect();
        listing.wholes.extend(doc_tests);
        before.resize(listing.wholes.len(), listing.programs.len());
        listing.in_order = (!self.isolate && !self.split).then_some(before);
        Ok(listing)
    }

    /// Returns true if programs run one at a time, and the user has not limited cargo's jobs.
    fn may_use_idle_slots(&self) -> bool {
        !(self.isolate || self.split || self.limits_jobs)
    }

    fn argv(&self, start: &Start) -> Vec<String> {
        self.runners.of(start).iter().chain(&start.program).cloned().collect()
    }

    /// Adds a program and its tests. The tests form one group if they share a process.
    fn program(&self, listing: &mut Listing, name: String, asked: &ListCommand<'_>, tests: Vec<String>) {
        let ListCommand { start, argv, args, harness } = asked;
        let dialect = if *harness == Harness::Standard { "libtest" } else { "exit-code" }.to_owned();
        let number = listing.programs.len();
        let together = !self.isolate && !self.split;
        let name = program_name(&name, &listing.programs);
        let group = if together { whole_group(&name) } else { 0 };
        listing.programs.push(TestProgram {
            name,
            argv: argv.iter().cloned().chain(Words::read(args).ignored).collect(),
            cwd: start.cwd.clone(),
            env: start.added(self.ours).map(|(key, value)| variable(key, value)).collect(),
            dialect,
            alone: self.isolate,
            together,
            args: args.clone(),
            tests: u32::try_from(tests.len()).unwrap_or(0),
            twins: Vec::new(),
        });
        listing.tests.extend(tests.into_iter().map(|name| Test { program: number, name, group }));
    }

    fn command<'a>(&self, argv: impl Iterator<Item = &'a String>, start: &Start) -> CommandSpec {
        let bytes = |text: &str| Bytes::copy_from_slice(text.as_bytes());
        CommandSpec {
            argv: argv.map(|word| bytes(word)).collect(),
            cwd: bytes(&start.cwd),
            env: start.added(self.ours).map(|(key, value)| EnvVar { key: bytes(key), value: bytes(value) }).collect(),
            list: None,
        }
    }

    /// Returns the documentation tests of these packages. Those without examples come last, and need one slot each.
    fn all_doc_tests(&self, starts: &[&Start]) -> Vec<Whole> {
        if starts.len() < 2 || !self.may_use_idle_slots() {
            return starts.iter().map(|start| self.doc_tests(start)).collect();
        }
        let (mut alone, mut last) = (Vec::new(), Vec::new());
        for (start, has_none) in starts.iter().zip(side_by_side(starts, |start| has_no_examples(start))) {
            let mut whole = self.doc_tests(start);
            whole.command.env.extend(has_none.then(one_slot));
            if has_none { last.push(whole) } else { alone.push(whole) }
        }
        [alone, last].concat()
    }

    /// Returns the documentation tests of a package, which rustdoc builds and runs by itself. Options that make rustdoc
    /// run them through muster are replaced by the user's own runner, if there is one. Its messages are for people.
    fn doc_tests(&self, start: &Start) -> Whole {
        let (mut argv, runner) = (vec![self.rustdoc.to_owned()], self.runners.of(start));
        let mut words = start.args.iter();
        while let Some(word) = words.next() {
            let (option, is_whole) = word.split_once('=').map_or((word.as_str(), false), |(option, _)| (option, true));
            if ![RUNTOOL, RUNTOOL_ARG].contains(&option) && !FOR_CARGO.contains(&option) {
                argv.push(word.clone());
                continue;
            }
            if !is_whole {
                words.next();
            }
            if option == RUNTOOL {
                let options = std::iter::once(RUNTOOL).chain(std::iter::repeat(RUNTOOL_ARG));
                argv.extend(options.zip(runner).flat_map(|(option, word)| [option.to_owned(), word.clone()]));
            }
        }
        let package = start.env.iter().find(|(key, _)| key == "CARGO_PKG_NAME").map_or("", |(_, name)| name.as_str());
        Whole { name: format!("{package}{DOC_TESTS}"), command: self.command(argv.iter(), start) }
    }
}

#[cfg(test)]
mod tests {
    use super::super::artifacts::Artifact;
    use super::*;

    #[test]
    fn test_runs_hide_cargo_progress() {
        assert!(!is_of_interest(b"\x1b[1m\x1b[92m     Running\x1b[0m tests/a.rs (target/debug/deps/a-1)\n"));
        assert!(!is_of_interest(b"\n") && !is_of_interest(b"   Doc-tests bytes\n"));
        assert!(is_of_interest(b"   Compiling bytes v1.12.2\n") && is_of_interest(b"error: no such thing\n"));
    }

    #[test]
    fn doc_tests_run_as_one_command() {
        let args = ["--test", "src/lib.rs", "--test-runtool", "/m", "--test-runtool-arg", "capture", "--edition=2021"];
        let args = args.into_iter().chain(["--error-format", "json", "--json=diagnostic-short"]);
        let start = Start {
            program: None,
            args: args.map(str::to_owned).collect(),
            cwd: "/w".into(),
            env: vec![("CARGO_PKG_NAME".into(), "p".into()), ("CARGO_PKG_X".into(), "new".into())],
        };
        let Whole { name, command } = assembly(&Artifacts::new(), &Runners::default()).doc_tests(&start);
        assert_eq!(name, "p doc-tests");
        assert_eq!(command.argv[1..], ["--test", "src/lib.rs", "--edition=2021"]);
        assert!(command.env.iter().any(|variable| variable.key == "CARGO_PKG_X"));

        let runners = Runners { host: ["qemu", "-L", "/"].map(str::to_owned).into(), ..Runners::default() };
        let Whole { command, .. } = assembly(&Artifacts::new(), &runners).doc_tests(&start);
        let runner = ["--test-runtool", "qemu", "--test-runtool-arg", "-L", "--test-runtool-arg", "/"];
        let wanted: Vec<&str> = ["--test", "src/lib.rs"].into_iter().chain(runner).chain(["--edition=2021"]).collect();
        assert_eq!(command.argv[1..], wanted, "as cargo would have it");
    }

    fn assembly<'a>(artifacts: &'a Artifacts, runners: &'a Runners) -> Assembly<'a> {
        let (isolate, split, dir) = (false, false, Path::new("/nowhere"));
        Assembly { artifacts, runners, rustdoc: RUSTDOC, ours: &OURS, isolate, split, limits_jobs: false, dir }
    }

    fn artifacts(programs: &[&str]) -> Artifacts {
        let text = |text: &str| text.to_owned();
        let artifact = |target: &str| Artifact {
            package: text("p"),
            manifest: text("/w/Cargo.toml"),
            kind: text("test"),
            target: text(target),
        };
        programs.iter().map(|name| (format!("/t/{name}"), artifact(name))).collect()
    }

    fn start(program: Option<&str>) -> Start {
        Start { program: program.map(|name| format!("/t/{name}")), ..Start::default() }
    }

    #[test]
    fn programs_run_without_muster_fail() {
        let starts = [start(Some("a")), start(None)];
        all_captured(&starts, &artifacts(&["a"])).expect("all of them");
        let error = all_captured(&starts, &artifacts(&["a", "b", "c"])).expect_err("two are missing").to_string();
        assert!(error.contains("ran 2 test programs") && error.contains("such as p::b"), "{error}");
    }

    #[test]
    fn unknown_program_is_an_error() {
        let error =
            assembly(&artifacts(&["a"]), &Runners::default()).listing(&[start(Some("b"))]).expect_err("b is not known");
        assert!(matches!(&error, CargoError::NotBuilt(program) if program == "/t/b"), "{error}");
    }
}
