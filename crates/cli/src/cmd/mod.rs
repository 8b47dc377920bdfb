//! One file for each command. Each command gets the context and its arguments, and returns an exit code or the reason
//! for a failure.

mod attach;
mod audit;
pub(crate) mod background_submit;
mod backup;
pub(crate) mod bench;
mod cancel;
mod certs;
mod cluster;
mod completions;
mod coordinator;
mod doctor;
mod draft;
mod drain;
pub(crate) mod ended;
mod fetch;
mod follow;
mod framework;
mod gc;
mod go_json;
mod launch;
mod logs;
mod man;
mod monitor;
mod nodes;
mod open;
mod output_batches;
mod outputs;
mod programs;
mod pytest;
mod quarantine;
mod recover;
mod report;
mod reporting;
mod rerun;
mod resolve;
mod resume;
mod rolling;
mod run;
mod runs;
mod selection;
pub(crate) mod status;
mod submit;
mod tasks;
mod tenants;
mod test_rules;
mod token;
mod why;
mod worker;
pub(crate) mod workers;

pub(crate) use cluster::MEMBER;
pub(crate) use cluster::become_member;
pub(crate) use programs::{CAPTURE, CAPTURE_GO};

use crate::args::{Cli, Command, Global, OutputForm};
use crate::exit_code::CommandResult;
use crate::host::ProjectDir;
use crate::host::access::access;
use crate::host::cluster::Endpoints;
use crate::report::hints::Hints;
use crate::style::Screen;

/// Global options, locations and screen settings that every command uses.
pub(crate) struct Context {
    pub(crate) global: Global,
    pub(crate) place: ProjectDir,
    pub(crate) screen: Screen,
}

impl Context {
    /// Returns the commands for a run, as the user would have to type them.
    pub(crate) fn hints(&self, run_id: &str) -> Hints {
        let hints = Hints::new(run_id, self.global.data_dir.as_deref(), self.global.cluster.as_deref());
        let Some(endpoints) = &self.place.cluster else { return hints };
        hints.with_access(&self.global.access).with_site(endpoints.site())
    }

    /// Returns true if the user requested `--output json`.
    pub(crate) fn json(&self) -> bool {
        self.global.output == OutputForm::Json
    }
}

/// Runs the command.
pub(crate) async fn run(cli: Cli) -> CommandResult {
    let mut place = ProjectDir::find(cli.global.data_dir.as_deref())?;
    if let Some(cluster) = &cli.global.cluster {
        place.cluster = Some(Endpoints::parse("--cluster", cluster, access(&cli.global.access)?)?);
    }
    let screen = Screen::of_stdout(cli.global.color);
    let context = Context { global: cli.global, place, screen };
    match cli.command {
        Command::Run(args) => Box::pin(run::run(&context, *args)).await,
        Command::Attach(args) => attach::attach(&context, &args).await,
        Command::Rerun(args) => Box::pin(rerun::rerun(&context, &args)).await,
        Command::Cancel(args) => cancel::cancel(&context, &args).await,
        Command::Runs(args) => runs::runs(&context, &args).await,
        Command::Tasks(args) => tasks::tasks(&context, args).await,
        Command::Logs(args) => logs::logs(&context, &args).await,
        Command::Why(args) => why::why(&context, &args).await,
        Command::Report(args) => Box::pin(report::report(&context, &args)).await,
        Command::Open(args) => Box::pin(open::open(&context, &args)).await,
        Command::Bench(args) => Box::pin(bench::main(&args, context.json())).await,
        Command::Coordinator(args) => Box::pin(coordinator::coordinator(&context, &args)).await,
        Command::Worker(args) => Box::pin(worker::worker(&context, &args)).await,
        Command::Audit(args) => audit::audit(&context, &args),
        Command::Gc(args) => gc::gc(&context, &args).await,
        Command::Cluster(args) => Box::pin(cluster::cluster(&context, &args)).await,
        Command::Nodes(args) => nodes::nodes(&context, &args).await,
        Command::Admin(args) => nodes::admin(&context, args).await,
        Command::Backup(args) => Box::pin(backup::backup(&context, &args)).await,
        Command::Upgrade(args) => Box::pin(rolling::roll(&context, &args.options, rolling::Goal::Upgrade)).await,
        Command::Restart(args) => Box::pin(rolling::roll(&context, &args.options, rolling::Goal::Restart)).await,
        Command::Monitor(args) => Box::pin(monitor::monitor(&context, &args)).await,
        Command::Recover(args) => Box::pin(recover::recover(&context, &args)).await,
        Command::Doctor(args) => Box::pin(doctor::doctor(&context, &args)).await,
        Command::Certs(args) => certs::certs(&context, args),
        Command::Token(args) => token::token(&context, args).await,
        Command::Workers(args) => workers::workers(&context, &args).await,
        Command::Drain(args) => drain::drain(&context, &args.worker, true).await,
        Command::Undrain(args) => drain::drain(&context, &args.worker, false).await,
        Command::Quarantine(args) => quarantine::quarantine(&context, &args.worker, args.reason.as_deref()).await,
        Command::Tenants(args) => tenants::tenants(&context, &args).await,
        Command::Release(args) if args.free_name => quarantine::free_name(&context, &args.worker).await,
        Command::Release(args) => quarantine::release(&context, &args.worker).await,
        Command::Status(args) => status::status(&context, &args).await,
        Command::Completions(args) => completions::completions(&args),
        Command::Man(args) => man::man(&args),
    }
}
