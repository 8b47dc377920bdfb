//! `muster run`: chooses the framework and the options of a run. [`super::launch`] does the rest.

use std::ffi::OsString;

use muster_frameworks::Framework;
use muster_proto::v1::{OpenRun, RunOptions};

use super::draft::{Draft, Goal};
use super::framework::{self, Chosen};
use super::launch::{Source, launch};
use super::reporting::Reporting;
use super::submit::{client_name, new_run_id};
use super::{Context, ended, programs, pytest, resume, selection, test_rules};
use crate::args::RunArgs;
use crate::args::run::{Collect, Confirm, Isolate};
use crate::environment;
use crate::exit_code::{CommandResult, Failure};
use crate::host::ProjectDir;
use crate::limits::ENV_OPTIONS_MAX;
use crate::out;
use crate::workspace::Plan;

pub(crate) async fn run(context: &Context, mut args: RunArgs) -> CommandResult {
    if args.env.len() > ENV_OPTIONS_MAX {
        return Err(Failure::usage(format!(
            "{} --env options given; at most {ENV_OPTIONS_MAX} are allowed",
            args.env.len()
        )));
    }
    refuse_to_collect(&args, context)?;
    let rules = test_rules::read(&context.place)?;
    let commands = args.what.cmds.is_some() || args.what.each.is_some();
    let plan = Plan::of(&args.workspace, &context.place, commands)?;
    if commands && plan.copies() && !args.reports.fetch.is_empty() {
        return Err(Failure::usage(
            "--fetch is for tests of a framework: let commands write to --workspace shared:PATH",
        ));
    }
    let (run_id, source) = (args.run_id.clone().unwrap_or_else(new_run_id), source(context, &mut args, commands));
    let report = |failure: &Failure| Reporting::of_failure(context, &args.reports, &run_id, "muster", failure);
    let (source, options) = source.inspect_err(report)?;
    let existing = match resume::find(context, args.run_id.as_deref()).await.inspect_err(report)? {
        // Loading a suite executes its code, which is too much for showing a result.
        Some((reader, run)) if resume::is_over(&run) && matches!(source, Source::Pytest(_)) => {
            resume::refuse_other_options(&run, &options)?;
            return ended::show_ended(context, &args.reports, reader, &run).await;
        }
        found => found.map(|(_, run)| Box::new(run)),
    };
    let goal = Goal::Run { needs: args.policy.all_needs(), named: args.run_id.is_some(), existing };
    let open =
        OpenRun { run_id, client: client_name(), project: context.place.project.clone(), options: Some(options) };
    Box::pin(launch(Draft::new(context, &args.hosting, &args.reports, open, plan, goal), source, rules)).await
}

/// Returns the source of the tasks, and the options of the run as far as they are known before the tasks are listed.
fn source(context: &Context, args: &mut RunArgs, commands: bool) -> Result<(Source, RunOptions), Failure> {
    let place = &context.place;
    warn_of_descriptors(&args.command);
    if commands {
        let (selected, description) = selection::select(args)?;
        return Ok((Source::Commands(Box::new(selected)), selection::options(args, place, &description)));
    }
    let Some(asked) = asked(context, args)? else {
        let (request, options) = pytest::Request::of(args, place)?;
        args.hosting.follow("-n", pytest::slots(&options, args.hosting.slots));
        return Ok((Source::Pytest(request), options));
    };
    if args.collect == Collect::Worker {
        return Err(not_on_workers(&asked.framework));
    }
    let (env, framework) = (environment::select_all(std::env::vars_os(), &args.env), asked.framework.clone());
    let options = RunOptions { env, framework, ..selection::options(args, place, &asked.description()) };
    Ok((Source::Programs(asked), options))
}

/// Warns of the path that a shell gives for `<(...)`. Otherwise tests would only say that it does not exist.
fn warn_of_descriptors(words: &[OsString]) {
    for path in words.iter().filter_map(|word| word.to_str()?.rsplit(['=', '@']).next()) {
        let descriptor = path.strip_prefix("/dev/fd/").or_else(|| path.strip_prefix("/proc/self/fd/"));
        if descriptor.and_then(|number| number.parse::<u32>().ok()).is_some_and(|number| number > 2) {
            out::complain(&format!(
                "tests cannot open {path}, because they inherit no pipes of your shell; use a file"
            ));
        }
    }
}

/// Returns the request to a framework whose tests are in programs; `None` if the tests are pytest's.
fn asked(context: &Context, args: &mut RunArgs) -> Result<Option<programs::Invocation>, Failure> {
    let (chosen, note) = framework::choose(args, &context.place)?;
    if let Some(note) = note {
        out::complain(&note);
    }
    let (isolate, split) = (args.isolate == Isolate::Process, args.isolate == Isolate::Split);
    let Chosen::Programs { framework, path, words } = chosen else {
        let why = match args.isolate {
            Isolate::Process => {
                "--isolate process is not for pytest: each test would load the suite; use --group-by none to share least"
            }
            Isolate::Split => "--isolate split is not for pytest: use --group-by to choose which tests stay together",
            _ => return Ok(None),
        };
        return Err(Failure::usage(why));
    };
    let has_default_slots = context.place.cluster.is_none() && args.hosting.slots.is_none();
    let mut asked = programs::Invocation { framework, path, isolate, split, words, has_default_slots };
    // The run would be green although tests were skipped after the failure.
    if let Some(cause) = excuse(args, &context.place)?
        && asked.drop_fail_fast()
    {
        out::complain(&format!("-failfast is ignored, because {cause}; use --fail-fast, before the --"));
    }
    if asked.stops_at_failure(&context.place.cwd) {
        args.policy.max_fail.get_or_insert(1);
    }
    args.reports.go_json = asked.wants_go_json();
    if args.reports.go_json && context.json() {
        return Err(Failure::usage("-json and --output json both need standard output: use -json with --events FILE"));
    }
    args.hosting.follow("-p", asked.slots(args.hosting.slots));
    Ok(Some(asked))
}

/// Returns the reason why a failure may not fail the run, if there is one.
fn excuse(args: &RunArgs, place: &ProjectDir) -> Result<Option<&'static str>, Failure> {
    Ok(if args.policy.retries > 0 {
        Some("a failed test may pass on a retry")
    } else if test_rules::read(place)?.may_excuse_failures() {
        Some("muster.toml retries or quarantines tests")
    } else if place.cluster.is_some() && args.policy.confirm_failures != Some(Confirm::Off) {
        Some("a failed test may pass on another worker")
    } else {
        None
    })
}

/// Refuses invalid uses of `--collect` before muster looks at the project.
fn refuse_to_collect(args: &RunArgs, context: &Context) -> Result<(), Failure> {
    let commands = args.what.cmds.is_some() || args.what.each.is_some();
    match args.collect {
        Collect::Local => Ok(()),
        Collect::Worker if commands => Err(Failure::usage(
            "--collect worker is for pytest: commands are listed on the submitting machine, from its files",
        )),
        Collect::Worker if context.place.cluster.is_none() => {
            Err(Failure::usage("--collect worker needs --cluster: without it, this process lists the tests"))
        }
        Collect::Worker => match args.framework.as_deref() {
            None => Ok(()),
            Some(name) if name == Framework::Pytest.name() => Ok(()),
            Some(name) => Err(not_on_workers(name)),
        },
    }
}

fn not_on_workers(framework: &str) -> Failure {
    Failure::usage(format!(
        "--collect worker is for pytest: tests of {framework} are built and listed on the submitting machine"
    ))
}
