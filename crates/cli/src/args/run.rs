//! Arguments of the commands that start or resume runs: `run`, `attach`, `rerun`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser};
use clap::{Args, ValueEnum};
use muster_frameworks::config;
use muster_input::duration;
use muster_proto::v1::RetryCauses;

use super::needs::Need;
use super::pytest::PytestArgs;
use super::value::path;
use super::workspace::WorkspaceArgs;
use crate::environment::{ALLOWED_BY_DEFAULT, EnvOption, SECRET_BY_DEFAULT};
use crate::limits::SLOTS_MAX;

/// Largest retry budget.
const RETRIES_MAX: i64 = 100;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  muster run                                        the tests of a project: pytest, cargo, Go
  muster run tests/unit -k 'not slow' -- -p no:randomly
  muster run -- --workspace --features full -- --skip slow     arguments for cargo, and for its test harness
  muster run ./pkg/... -- -race -short                         packages of Go, and flags for go test
  muster run --cmds jobs.txt --slots 4
  muster run --cmds - --shell --timeout 30s < jobs.sh
  muster run --each 'tests/**/*.sh' --retries 2 -- bash {}
  muster run --cmds jobs.txt --run-id nightly-7     again with the same id: goes on where it was")]
pub(crate) struct RunArgs {
    /// Tests to run. pytest: files, directories, node ids. cargo: a directory with a Cargo.toml. Go: packages, such as
    /// ./pkg/... An adapter: parts of test ids [default: everything the framework finds].
    #[arg(value_name = "PATH", conflicts_with_all = ["cmds", "each"])]
    pub(crate) paths: Vec<OsString>,
    #[command(flatten)]
    pub(crate) what: Selection,
    /// Framework to run, if a project has several or none is recognised: cargo, go, pytest, or the name of an adapter
    /// in muster.toml
    #[arg(long, value_name = "NAME", conflicts_with_all = ["cmds", "each"])]
    pub(crate) framework: Option<String>,
    /// Share processes between tests (batch), or start one per test (process; not for pytest)
    #[arg(long, value_name = "HOW", default_value = "batch", conflicts_with_all = ["cmds", "each"])]
    pub(crate) isolate: Isolate,
    #[command(flatten)]
    pub(crate) pytest: PytestArgs,
    #[command(flatten)]
    pub(crate) policy: Policy,
    #[command(flatten)]
    pub(crate) workspace: WorkspaceArgs,
    /// Machine that lists the tests: this one, or a worker (with --cluster, for pytest). With a worker, the tests'
    /// environment is not needed here.
    #[arg(long, value_name = "WHERE", default_value = "local")]
    pub(crate) collect: Collect,
    #[command(flatten)]
    pub(crate) hosting: Hosting,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
    /// Run id; the same id again resumes that run
    #[arg(long, value_name = "ID", value_parser = run_id)]
    pub(crate) run_id: Option<String>,
    /// Environment variables for commands, beside PATH, HOME, LANG and a few others (--help lists them): NAME or a
    /// pattern such as 'AWS_*' passes on the current value, NAME=VALUE sets one, '*' passes on all. Tests of a
    /// framework get all variables
    #[arg(long, value_name = "NAME[=VALUE]", long_help = env_help(),
          value_parser = OsStringValueParser::new().try_map(|text| EnvOption::parse(&text)))]
    pub(crate) env: Vec<EnvOption>,
    /// After `--`: arguments for pytest, cargo, go test or an adapter's command; with --each, the command for each
    /// file, where {} stands for the file
    #[arg(last = true, value_name = "ARGUMENT", conflicts_with = "cmds")]
    pub(crate) command: Vec<OsString>,
}

/// Commands to run instead of the tests of a framework.
#[derive(Clone, Debug, Args)]
#[group(multiple = false)]
pub(crate) struct Selection {
    /// File with one command per line; - reads standard input
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) cmds: Option<PathBuf>,
    /// Glob of files; the command after `--` runs once for each
    #[arg(long, value_name = "GLOB")]
    pub(crate) each: Option<String>,
}

/// Options for running tasks and for stopping the run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Policy {
    /// Run each line of --cmds with `sh -c`, instead of splitting it into arguments
    #[arg(long, requires = "cmds", conflicts_with = "each")]
    pub(crate) shell: bool,
    /// Time limit for one attempt
    #[arg(long, value_name = "DUR", value_parser = duration::parse)]
    pub(crate) timeout: Option<Duration>,
    /// Time between SIGTERM and SIGKILL
    #[arg(long, value_name = "DUR", value_parser = duration::parse_or_zero, default_value = "5s")]
    pub(crate) grace: Duration,
    /// Retries of a task that failed or timed out
    #[arg(long, value_name = "N", value_parser = retries, default_value = "0")]
    pub(crate) retries: u32,
    /// Retries of a task whose process was killed by a signal
    #[arg(long, value_name = "N", value_parser = retries, default_value = "1")]
    pub(crate) crash_retries: u32,
    /// Retries of a task that was lost with its worker or could not be started
    #[arg(long, value_name = "N", value_parser = retries, default_value = "3")]
    pub(crate) infra_retries: u32,
    /// Retry only these failures: test, crash, timeout, or exit:N for an exit code [default: all]. Infrastructure
    /// failures are always retried
    #[arg(long, value_name = "WORD,WORD", value_parser = causes)]
    pub(crate) retry_on: Option<RetryCauses>,
    /// Failures that are final at once, without retry or second worker: test, crash, timeout, infra, exit:N; overrides
    /// --retry-on
    #[arg(long, value_name = "WORD,WORD", value_parser = causes)]
    pub(crate) never_retry_on: Option<RetryCauses>,
    /// Retry on another worker: if possible, after crashes and infrastructure failures (prefer), or always (require;
    /// the failure is final if there is no other worker for a minute) [default: prefer]
    #[arg(long, value_name = "HOW")]
    pub(crate) retry_elsewhere: Option<Elsewhere>,
    /// Retry at most this percentage of the tasks after failures, always up to 20 tasks; later failures are final
    /// [default: 10]
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(u32).range(1..=100))]
    pub(crate) retry_max_percent: Option<u32>,
    /// Count tasks that pass only on a retry as pass or fail in the exit code.
    #[arg(long, value_name = "WHAT", default_value = "pass")]
    pub(crate) flaky: Flaky,
    /// Run a failed task on a second matching worker before the failure is final [default: auto on a cluster, off on
    /// one machine]
    #[arg(long, value_name = "WHEN")]
    pub(crate) confirm_failures: Option<Confirm>,
    /// Stop at the first failure, like --max-fail 1
    #[arg(long, conflicts_with = "max_fail")]
    pub(crate) fail_fast: bool,
    /// Stop after N failures [default: pytest's -x or --maxfail, Go's -failfast]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) max_fail: Option<u32>,
    /// Time limit for the run, from when its first tests are listed
    #[arg(long, value_name = "DUR", value_parser = duration::parse)]
    pub(crate) deadline: Option<Duration>,
    /// Run priority; higher runs first
    #[arg(long, value_name = "N", default_value = "0", allow_negative_numbers = true)]
    pub(crate) priority: i32,
    /// Requirements for a worker: labels, and amounts that each task holds while it runs. Amounts are of cpu, gpu,
    /// memory_mib, disk_mib, or of resources that workers declare with --resource.
    #[arg(long, value_name = "K=V,K=V", value_parser = needs)]
    pub(crate) needs: Vec<Needs>,
}

/// Capacity of a process that hosts a run.
#[derive(Clone, Debug, Args)]
pub(crate) struct Hosting {
    /// Number of tasks to run at once [default: the number of processors]
    #[arg(long, value_name = "N", env = "MUSTER_SLOTS", hide_env_values = true,
          value_parser = clap::value_parser!(u32).range(1..=i64::from(SLOTS_MAX)))]
    pub(crate) slots: Option<u32>,
    /// The option to name if the process that hosts has other slots. `None` if the run obeys it on any slots.
    #[arg(skip = Some("--slots"))]
    pub(crate) option: Option<&'static str>,
}

impl Hosting {
    /// Takes the number of slots that results from this option of the framework.
    pub(crate) fn follow(&mut self, option: &'static str, slots: Option<u32>) {
        if std::mem::replace(&mut self.slots, slots) != slots {
            // A framework that is told to use one process does so on any slots.
            self.option = (slots != Some(1)).then_some(option);
        }
    }
}

/// Reports of a run, and their destinations.
#[derive(Clone, Debug, Args)]
pub(crate) struct ReportArgs {
    /// Write a JUnit XML report at the end [default: pytest's --junitxml]
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub(crate) junit: Option<PathBuf>,
    /// Write events to a file as they happen, one JSON object per line
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub(crate) events: Option<PathBuf>,
    /// Copy these files to your project if tests write them on the workers of a cluster: a file, a directory or a glob.
    /// May be repeated
    #[arg(long, value_name = "PATH", value_parser = path())]
    pub(crate) fetch: Vec<PathBuf>,
    /// Print every failure in full, even if an earlier one has the same cause
    #[arg(long)]
    pub(crate) all_failures: bool,
    /// Hide the progress line
    #[arg(long)]
    pub(crate) no_progress: bool,
    /// True if Go's `-json` takes standard output.
    #[arg(skip)]
    pub(crate) go_json: bool,
}

/// `--isolate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Isolate {
    /// Tests share processes, as in the framework itself
    Batch,
    /// The tests of one program are split over the slots, in several processes at once
    Split,
    /// One process per test
    Process,
}

/// `--collect`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Collect {
    /// On this machine
    Local,
    /// On a worker
    Worker,
}

/// `--flaky`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Flaky {
    /// Exit code 0
    Pass,
    /// Exit code 7
    Fail,
}

/// Value of the option `--retry-elsewhere`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Elsewhere {
    /// Another worker if possible, where the last one may be at fault
    Prefer,
    /// Never the same worker twice in a row
    Require,
}

/// Value of the option `--confirm-failures`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Confirm {
    /// If another matching worker is connected
    Auto,
    /// Never
    Off,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  muster attach last
  muster attach k3m9 --junit report.xml")]
pub(crate) struct AttachArgs {
    /// Run id, a unique prefix of it, or `last`
    #[arg(value_name = "RUN")]
    pub(crate) run: String,
    #[command(flatten)]
    pub(crate) hosting: Hosting,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  muster rerun last --failed
  muster rerun k3m9 --failed --run-id k3m9-again")]
pub(crate) struct RerunArgs {
    /// Run id, a unique prefix of it, or `last`
    #[arg(value_name = "RUN")]
    pub(crate) run: String,
    /// Only tasks that failed, timed out, crashed, were lost or were cancelled
    #[arg(long)]
    pub(crate) failed: bool,
    /// Only tasks that failed with this cause
    #[arg(long, value_name = "ID", conflicts_with = "failed")]
    pub(crate) cause: Option<String>,
    /// Id of the new run
    #[arg(long, value_name = "ID", value_parser = run_id)]
    pub(crate) run_id: Option<String>,
    #[command(flatten)]
    pub(crate) hosting: Hosting,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

fn env_help() -> String {
    format!(
        "Environment variables for the tasks: NAME or a pattern such as 'AWS_*' lets through what is set here, \
         NAME=VALUE sets; '*' lets everything through. The environment is stored with the run, so that it is the same \
         wherever and whenever a task runs.\n\n\
         Tests of a framework get all of it, as they do from the framework itself, except what is called MUSTER_*.\n\n\
         Commands get only what is named, so that secrets stay out. Let through anyway: {}.\n\n\
         Except what looks like a secret: {}.",
        ALLOWED_BY_DEFAULT.join(" "),
        SECRET_BY_DEFAULT.join(" "),
    )
}

fn run_id(text: &str) -> Result<String, String> {
    muster_proto::ids::validate_run_id(text)?;
    // `last` is reserved: it names the newest run on every command line.
    if text == "last" { Err("is what the newest run is called".into()) } else { Ok(text.to_owned()) }
}

/// The needs in one `--needs` option.
#[derive(Clone, Debug)]
pub(crate) struct Needs(Vec<Need>);

impl Policy {
    /// Returns the needs of all `--needs` options.
    pub(crate) fn all_needs(&self) -> Vec<Need> {
        self.needs.iter().flat_map(|needs| needs.0.clone()).collect()
    }
}

fn needs(text: &str) -> Result<Needs, String> {
    let need = |part: &str| Need::parse(part).map_err(|why| format!("'{part}': {why}"));
    parts(text).map(need).collect::<Result<_, _>>().map(Needs)
}

/// Splits a comma-separated list. Ignores empty parts, because scripts that join lists may leave a comma at the end.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn causes(text: &str) -> Result<RetryCauses, String> {
    if parts(text).next().is_none() {
        return Err("names no failure".into());
    }
    config::causes::parse(parts(text))
}

fn retries(text: &str) -> Result<u32, String> {
    match text.parse::<u32>() {
        Ok(number) if i64::from(number) <= RETRIES_MAX => Ok(number),
        Ok(number) => Err(format!("{number} is more than {RETRIES_MAX}")),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Cli, Command};

    fn parse(line: &str) -> Result<Box<RunArgs>, String> {
        let cli = Cli::try_parse_from(line.split(' ')).map_err(|error| error.to_string())?;
        match cli.command {
            Command::Run(args) => Ok(args),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn one_selection_is_enough() {
        assert!(parse("muster run").is_ok_and(|args| args.paths.is_empty()), "the project says what to run");
        assert!(parse("muster run tests --cmds a").is_err());
        assert!(parse("muster run tests --each a -- b {}").is_err());
        let pytest = parse("muster run tests a.py::b -k x -m y --no-fork -- -x --cov").expect("right");
        assert_eq!((pytest.paths.len(), pytest.command.len(), pytest.pytest.no_fork), (2, 2, true));
        assert!(parse("muster run --cmds a --python b").is_err(), "an interpreter is for pytest");
        assert!(parse("muster run --cmds a --each b -- c {}").is_err());
        assert!(parse("muster run --cmds a -- c {}").is_err(), "a command belongs to --each");
        assert_eq!(parse("muster run --each *.sh -- sh -x {}").expect("right").command, ["sh", "-x", "{}"]);
    }

    #[test]
    fn invalid_option_values_are_rejected() {
        for line in [
            "muster run --cmds a --slots 0",
            "muster run --cmds a --slots 1000000",
            "muster run --cmds a --timeout soon",
            "muster run --cmds a --timeout 0",
            "muster run --cmds a --retries 101",
            "muster run --cmds a --retry-on test,flaky",
            "muster run --cmds a --never-retry-on exit:0",
            "muster run --cmds a --retry-max-percent 0",
            "muster run --cmds a --retry-max-percent 101",
            "muster run --cmds a --run-id ../x",
            "muster run --cmds a --run-id last",
            "muster run --cmds a --env =x",
            "muster run --cmds a --fail-fast --max-fail 2",
            "muster run --cmds a --max-fail 0",
            "muster run --each a --shell -- b {}",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
        let args =
            parse("muster run --cmds a --grace 0 --priority -3 --timeout 1.5 --env A=b --env C*").expect("right");
        assert_eq!((args.policy.grace, args.policy.priority), (Duration::ZERO, -3));
        assert_eq!(args.policy.timeout, Some(Duration::from_millis(1500)));
        assert_eq!(args.env, [EnvOption::Set("A".into(), "b".into()), EnvOption::Allow("C*".into())]);
    }
}
