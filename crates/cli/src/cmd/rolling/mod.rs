//! `muster upgrade` and `muster restart --rolling`: followers, then the leader, then workers. The command keeps no state,
//! so an interrupted upgrade continues when it is repeated.

mod coordinators;
mod gate;
mod rollout;
mod workers;

pub(super) use rollout::Goal;
use rollout::Rollout;

use super::Context;
use super::nodes::endpoints;
use crate::args::rolling::{Only, RollingArgs};
use crate::exit_code::{CommandResult, Failure, INCOMPLETE, OK};

pub(super) async fn roll(context: &Context, args: &RollingArgs, goal: Goal) -> CommandResult {
    let names_one = args.command.iter().any(|word| word.contains("{node}") || word.contains("{host}"));
    if !args.command.is_empty() && (!names_one || args.only == Some(Only::Workers)) {
        return Err(Failure::usage("the command after -- must restart one coordinator: name it with {node} or {host}"));
    }
    let rollout = Rollout::new(context, args, goal, &*endpoints(context)?).await?;
    let rolled = async {
        if args.only != Some(Only::Workers) {
            coordinators::restart_all(&rollout).await?;
        }
        if args.only != Some(Only::Coordinators) {
            workers::restart_all(&rollout).await?;
        }
        Ok::<(), Failure>(())
    };
    match rolled.await {
        Ok(()) => rollout.say("done", "", &rollout.summary()),
        Err(Failure { code, message }) => {
            return Err(Failure { code, message: format!("{message}\nstopped: {}", rollout.summary()) });
        }
    }
    Ok(if rollout.is_complete() { OK } else { INCOMPLETE })
}
