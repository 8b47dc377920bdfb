//! The check in listed order of a test whose process has ended with it, after a crash or a hang.

use std::io;

use muster_frameworks::pytest;
use muster_proto::v1::{KeeperStarted, Start, keeper_event};

use super::super::state::Keeper;
use super::waiting::run_of;

impl Keeper {
    /// Returns true if the order of the run's tests may matter, and can differ from the listed one. On a cluster, a
    /// check would repeat tests that have ended their process on other workers.
    pub(super) fn checks_order(&self, run: u64) -> bool {
        let spec = self.contexts.get(&run).and_then(Option::as_ref).and_then(|context| context.told().runner.as_ref());
        !self.is_whole(run) && spec.is_some_and(|spec| pytest::is_here(spec) && !pytest::is_independent(spec))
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
        (start.isolate, start.confirms, start.has_passed) = (true, true, true);
        self.run_alone(run_of(start), start.token);
    }
}
