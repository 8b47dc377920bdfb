//! `muster backup`.

mod create;
mod schedule;
pub(super) mod show;
mod stored;

use super::Context;
use crate::args::backup::{BackupArgs, BackupCommand};
use crate::exit_code::CommandResult;

pub(crate) async fn backup(context: &Context, args: &BackupArgs) -> CommandResult {
    match &args.what {
        BackupCommand::Create(args) => create::create(context, args).await,
        BackupCommand::List { store } => stored::list(context, store),
        BackupCommand::Verify { backup } => stored::verify(context, backup),
        BackupCommand::Restore(args) => stored::restore(context, args),
        BackupCommand::Schedule(args) => schedule::schedule(context, args).await,
    }
}
