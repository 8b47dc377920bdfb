//! `archive_run`: the tasks of an ended run are stored outside the state and leave memory. So do its environment and
//! its programs, which every start of a node would load for each old run. Idempotent.

use std::sync::Arc;

use muster_proto::encrypted;
use muster_proto::v1::ArchiveRun;

use super::Answer;
use crate::State;
use crate::chunked::Chunked;
use crate::effect::{Refusal, Reply};
use crate::state::Run;

/// Bytes in the digest of an archive.
const DIGEST_BYTES: std::ops::RangeInclusive<usize> = 8..=64;
/// First format in which archived runs have no environment and no programs in the state.
const BRIEF_ARCHIVED: u32 = 12;

impl State {
    /// Returns true if only the archive of a run has its environment and its programs, once it is archived.
    pub fn archives_environments(&self) -> bool {
        self.stored.format >= BRIEF_ARCHIVED
    }

    /// Returns true if an entry of this format changes all runs that are archived already.
    pub(super) fn migrates_archived(&self, format: u32) -> bool {
        format >= BRIEF_ARCHIVED && !self.archives_environments() && !self.index.archived.is_empty()
    }

    /// Drops the environments of the runs that older formats have archived. Their archives have them, too.
    pub(super) fn migrate_archived(&mut self) {
        for key in self.index.archived.clone() {
            drop_environment(self.run_mut(key).expect("archived runs are kept runs"));
        }
    }

    pub(super) fn archive_run(&mut self, command: &ArchiveRun) -> Answer {
        let key = self.run_key(&command.run_id)?;
        let id = &command.run_id;
        if !DIGEST_BYTES.contains(&command.digest.len()) {
            let len = command.digest.len();
            return Err(Refusal::Invalid(format!("archive of run {id:?} names a digest of {len} bytes")));
        }
        let archives_environments = self.archives_environments();
        let run = self.run_mut(key).expect("has a key");
        if !run.ended {
            return Err(Refusal::Precondition(format!("run {id:?} has not ended and cannot be archived")));
        }
        if run.archived.is_some() {
            return Ok(Reply::Done);
        }
        let tasks = u64::from(run.task_count());
        run.archived = Some(command.digest.clone());
        run.tasks = Chunked::default();
        run.finished = Chunked::default();
        if archives_environments {
            drop_environment(run);
        }
        self.index.drop_tasks(key, tasks);
        self.index.archived.insert(key);
        Ok(Reply::Done)
    }
}

fn drop_environment(run: &mut Run) {
    let options = Arc::make_mut(&mut run.options);
    // The id of the key stays, because a repeated `open_run` must be encrypted as the first one was.
    let key_id = encrypted::parts(&options.env).and_then(|(id, _)| id.try_into().ok());
    options.env = key_id.map(|id| encrypted::wrap(id, &[])).unwrap_or_default();
    if let Some(runner) = &mut options.runner {
        (runner.env, runner.programs) = (Vec::new(), Vec::new());
    }
}
