//! Replaces a keeper that has died.

use std::io;
use std::time::Duration;

use muster_core::agent::Input;
use muster_proto::v1::{EndRunners, keeper_request};

use super::Session;
use crate::error::WorkerError;
use crate::limits::{KEEPER_DEATHS_MAX, KEEPER_KILLED_MS_MAX};
use crate::recovery::kill_processes::{self, Marks};
use crate::recovery::spool_reader;
use crate::spool;
use crate::system::cgroup;

impl Session<'_> {
    /// Handles the death of the keeper: kills its remaining processes, finds out which attempts had ended, and starts
    /// another keeper.
    pub(crate) async fn keeper_died(&mut self, error: &io::Error) -> Result<(), WorkerError> {
        let (Some(keeper), Some(session)) = (self.keeper.take(), self.agent.session()) else { return Ok(()) };
        let pid = i32::try_from(keeper.pid()).ok();
        let reason = match keeper.bury().await {
            Ok(status) => format!("the keeper process ended unexpectedly ({status}; {error})"),
            Err(waiting) => format!("the keeper process ended unexpectedly ({error}; {waiting})"),
        };
        tracing::error!("{reason}");
        let marks = Marks { cookie: self.cookie, session, keeper: pid };
        let wait = Duration::from_millis(KEEPER_KILLED_MS_MAX);
        let spool = self.config.data.spool(session);
        let cookie = self.cookie;
        let kill = move || {
            Ok::<u32, io::Error>(kill_processes::kill(marks, wait)? + cgroup::kill(&spool, cookie, None, wait)?)
        };
        match tokio::task::spawn_blocking(kill).await {
            Ok(Ok(killed)) => tracing::info!("killed {killed} leftover processes of the keeper"),
            Ok(Err(error)) => tracing::error!("some leftover processes of the keeper still run: {error}"),
            Err(error) => tracing::error!("cannot kill the leftover processes of the keeper: {error}"),
        }
        if let Err(error) = spool_reader::discard_runner_files(&self.config.data, session) {
            tracing::error!("cannot remove the files of the keeper's runners: {error}");
        }
        self.learn_from_spool(session);
        self.prepared.clear();
        self.forget_waiting();
        self.feed(Input::KeeperLost { reason: reason.clone() });
        self.keeper_deaths += 1;
        if self.keeper_deaths > KEEPER_DEATHS_MAX {
            return Err(WorkerError::KeeperDies { deaths: self.keeper_deaths, reason });
        }
        self.start_keeper(session)?;
        for run_id in self.owed_ends.keeper_died() {
            self.request(keeper_request::Kind::EndRunners(EndRunners { run_id }));
        }
        Ok(())
    }

    /// Handles ended attempts that the dead keeper had recorded but not reported. Those that it had reported are known,
    /// and are ignored.
    fn learn_from_spool(&mut self, session: u64) {
        let path = self.config.data.spool(session);
        let contents = std::fs::File::open(&path).map_err(|error| error.to_string());
        let contents = contents.and_then(|mut file| spool::read(&path, &mut file).map_err(|error| error.to_string()));
        match contents {
            Ok(contents) => contents.records.into_iter().for_each(|exited| self.ended(exited)),
            Err(error) => tracing::error!("{}: {error}", path.display()),
        }
    }
}
