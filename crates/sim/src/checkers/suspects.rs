//! Tracks which tasks wait for another worker's confirmation, as the facts tell. Shared by checkers that count them.

use std::collections::BTreeMap;

use muster_proto::v1::Outcome;

use super::{TaskKey, key};
use crate::fact::Fact;

/// Observations about suspect tasks.
#[derive(Default)]
pub(super) struct Suspects {
    /// Names of the workers, by session.
    workers: BTreeMap<u64, String>,
    /// Worker on which each task failed last.
    failed_on: BTreeMap<TaskKey, String>,
    /// Suspect tasks and the worker on which each of them failed.
    open: BTreeMap<TaskKey, String>,
    /// Suspect tasks that have just failed on another worker too. That second failure may turn out to be worth nothing.
    failed_again: BTreeMap<TaskKey, String>,
}

impl Suspects {
    /// Returns the worker on which the task failed, while the task waits for another worker or runs on one.
    pub(super) fn accuser(&self, task: TaskKey) -> Option<&str> {
        self.open.get(&task).map(String::as_str)
    }

    /// Returns the number of a worker's failures that wait for another worker. Includes those that waited until the
    /// current entry.
    pub(super) fn doubted(&self, worker: &str) -> usize {
        self.open.values().chain(self.failed_again.values()).filter(|accuser| *accuser == worker).count()
    }

    /// Returns the name of the worker that has this session.
    pub(super) fn worker(&self, session: u64) -> &str {
        self.workers.get(&session).map_or("", String::as_str)
    }

    pub(super) fn see(&mut self, fact: &Fact<'_>) {
        match *fact {
            Fact::SessionOpened { session, worker } => {
                self.workers.insert(session, worker.name.clone());
            }
            Fact::AttemptEnded { task, session, outcome, .. } if is_failure(outcome) => {
                let task = key(task);
                if let Some(accuser) = self.open.remove(&task) {
                    self.failed_again.insert(task, accuser);
                }
                self.failed_on.insert(task, self.worker(session).to_owned());
            }
            Fact::Suspected { task } => {
                let worker = self.failed_on.get(&key(task)).cloned().unwrap_or_default();
                self.open.insert(key(task), worker);
            }
            Fact::Reclassed { task, .. } => {
                if let Some(accuser) = self.failed_again.remove(&key(task)) {
                    self.open.insert(key(task), accuser);
                }
            }
            Fact::Granted { task, .. } => {
                self.failed_again.remove(&key(task));
            }
            Fact::Recorded { task, .. } | Fact::RetriedUnconfirmed { task } => {
                self.open.remove(&key(task));
                self.failed_again.remove(&key(task));
            }
            _ => {}
        }
    }
}

/// Returns true for a failure that the test itself may have caused.
pub(super) fn is_failure(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Failed | Outcome::TimedOut | Outcome::Crashed)
}
