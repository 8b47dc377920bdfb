//! Turns the keeper into the messenger at its end, if its worker was killed. The messenger is a program that tells the
//! coordinators that nothing of the session still runs. The keeper itself knows no coordinator.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use super::complain;
use super::state::Keeper;
use crate::system::cgroup;

impl Keeper {
    /// Replaces this process by the messenger and does not return, unless no messenger is needed or it cannot start.
    /// The spool can be used by others from then on.
    pub(super) fn become_messenger(&self) {
        let Some((program, args)) = self.messenger.split_first().filter(|_| !self.link.is_open()) else { return };
        // The next process that reads the spool kills everything that is left in the keeper's group.
        if let Err(error) = cgroup::leave(&self.options.spool) {
            return complain(&format!("cannot leave its control group, so its end is not reported: {error}"));
        }
        let args = args.iter().map(|word| OsStr::from_bytes(word));
        let mut command = Command::new(OsStr::from_bytes(program));
        let error = command.args(args).stdin(Stdio::null()).stdout(Stdio::null()).exec();
        complain(&format!("cannot start {}: {error}", OsStr::from_bytes(program).display()));
    }
}
