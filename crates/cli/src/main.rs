//! The `muster` command: reads its arguments, runs one command, gives its exit code.

mod args;
mod cmd;
mod environment;
mod exit_code;
mod host;
mod huge_pages;
mod limits;
mod log_rotation;
mod logging;
mod monitor;
mod out;
mod own_variables;
mod recover;
mod reexec;
mod report;
mod service;
mod signals;
mod spawning;
mod style;
mod traces;
mod worker_user;
mod workspace;

use std::process::ExitCode;

use muster_frameworks::cargo::capture;
use muster_frameworks::go::{capture as capture_go, link};

/// With glibc's allocator, a coordinator under load spends a fifth of its time on memory management.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of threads besides the reporting thread and the consensus thread: one for the coordinator, one for the
/// worker.
const RUNTIME_THREADS: usize = 2;

fn main() -> ExitCode {
    huge_pages::restore();
    spawning::say_when_threads_run_out();
    // These commands run first, because they need a single thread and their arguments are not written by people.
    let mut words = std::env::args_os();
    if words.next().is_some_and(|program| capture::is_rustdoc(&program)) {
        return capture::rustdoc_main(words);
    }
    match words.next().as_ref().and_then(|word| word.to_str()) {
        Some(host::hosting::KEEPER) => return muster_worker::keeper_main(words),
        Some(host::hosting::RUNNER) => return muster_runner::main(words),
        Some(cmd::MEMBER) => return cmd::become_member(words),
        Some(cmd::CAPTURE) => return capture::program_main(words),
        Some(cmd::CAPTURE_GO) => return capture_go::program_main(words),
        Some(link::COMMAND) => return link::tool_main(words),
        _ => {}
    }
    let cli = match own_variables::tidy().and_then(|()| args::Cli::from_command_line()) {
        Ok(cli) => cli,
        Err(failure) => return end(Err(failure)),
    };
    if let args::Command::Worker(worker) = &cli.command
        && let Some(Err(failure)) = worker.user.as_deref().map(worker_user::set_variables)
    {
        return end(Err(failure));
    }
    // Coordinator and worker have their own log levels, which may be set in a file.
    let begins_later = matches!(cli.command, args::Command::Coordinator(_) | args::Command::Worker(_));
    let _logging = match (!begins_later).then(|| logging::begin(None, None, logging::LogFormat::Text)).transpose() {
        Ok(logging) => logging,
        Err(failure) => return end(Err(failure)),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(RUNTIME_THREADS).enable_all().build();
    let runtime = match runtime {
        Ok(runtime) => runtime,
        Err(error) => return end(Err(exit_code::Failure::cluster(format!("cannot start threads: {error}")))),
    };
    let result = runtime.block_on(cmd::run(cli));
    runtime.shutdown_timeout(limits::THREADS_END_MAX);
    if result.is_ok() && reexec::is_due() {
        return end(Err(reexec::exec()));
    }
    end(result)
}

fn end(result: exit_code::CommandResult) -> ExitCode {
    match result {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            if !failure.message.is_empty() {
                out::complain(&failure.message);
            }
            ExitCode::from(failure.code)
        }
    }
}
