//! The check in listed order of a test whose process has ended with it, after a crash or a hang.

use std::io;

use muster_frameworks::pytest;
use muster_proto::v1::{KeeperStarted, RunnerSpec, Start, keeper_event};

use super::super::state::Keeper;
use super::waiting::run_of;

impl Keeper {
    /// Returns true if the order of the run's tests may matter, and can differ from the listed one.
    pub(super) fn checks_order(&self, run: u64) -> bool {
        !self.is_whole(run) && self.suite_spec(run).is_some_and(|spec| !pytest::is_independent(spec))
    }

    /// Returns true for a suite on a cluster.
    pub(super) fn has_other_workers(&self, run: u64) -> bool {
        self.suite_spec(run).is_some_and(|spec| !pytest::is_here(spec))
    }

    fn suite_spec(&self, run: u64) -> Option<&RunnerSpec> {
        self.contexts.get(&run)?.as_ref()?.told().runner.as_ref().filter(|_| self.is_suite(run))
    }

    /// Queues an attempt for its check, without a result.
    pub(super) fn doubt_death(&mut self, mut start: Start) -> io::Result<()> {
        let doubtful = KeeperStarted { token: start.token, doubtful: true, ..KeeperStarted::default() };
        self.check_death(&mut start);
        self.queue.push_back(start);
        self.link.push(keeper_event::Kind::Started(doubtful))
    }

    /// Makes an attempt such a check.
    pub(super) fn check_death(&mut self, start: &mut Start) {
        // The check includes the files that may have caused the death, so its pass is final.
        (start.isolate, start.confirms, start.needs_more) = (true, true, true);
        self.run_alone(run_of(start), start.token);
    }
}
