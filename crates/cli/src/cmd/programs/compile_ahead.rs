//! Asks the worker of this process to compile doc tests while earlier tests run.

use std::collections::BTreeSet;

use muster_frameworks::BATCH_PLUGIN;
use muster_proto::Message;
use muster_proto::v1::{CommandSpec, CompileAhead, RunContext, RunnerSpec, Start, TaskSpec};

use crate::cmd::draft::Draft;
use crate::exit_code::Failure;
use crate::limits::COMPILE_AHEAD_BYTES_MAX;

/// Sends the commands of the tasks with these `names`. Call it before the run's environment is encrypted.
///
/// # Errors
/// When this process can neither host nor join.
pub(in super::super) async fn begin(
    draft: &mut Draft<'_>,
    tasks: &[TaskSpec],
    names: &BTreeSet<String>,
) -> Result<(), Failure> {
    if names.is_empty() || draft.context.place.cluster.is_some() || tasks.iter().any(|task| task.exclusive) {
        return Ok(());
    }
    let chosen = tasks.iter().filter(|task| names.contains(&task.name));
    let starts = chosen.filter_map(|task| {
        let CommandSpec { argv, cwd, env, .. } = task.command.clone()?;
        Some(Start { name: task.name.clone(), argv, cwd, env, ..Start::default() })
    });
    let mut bytes = 0;
    let commands = starts.take_while(|start| {
        bytes += start.encoded_len();
        bytes <= COMPILE_AHEAD_BYTES_MAX
    });
    let context = RunContext {
        run_id: draft.open.run_id.clone(),
        cwd: draft.options().cwd.clone(),
        env: draft.options().env.clone(),
        runner: Some(RunnerSpec { plugin: BATCH_PLUGIN.to_owned(), ..RunnerSpec::default() }),
        ..RunContext::default()
    };
    let request = CompileAhead { context: Some(context), commands: commands.collect() };
    draft.follow().await?.session.compile_ahead(request).await;
    Ok(())
}
