//! Load levels of the leader and their effects. The levels are those that coordinators ship with. Each level refuses
//! the same commands as in `muster-coordinator`.

use muster_core::leader::{Gauges, Level};
use muster_proto::v1::command::Kind;

use super::World;
use super::leader::LeaderNode;
use crate::fact::Fact;
use crate::limits::{HAND_OVER_PM, PUSHBACK_MS_FULL, PUSHBACK_MS_OVERLOADED};

impl LeaderNode {
    /// Returns the time after which a client may repeat a command refused because of the load, in milliseconds. Returns
    /// `None` if the command is not refused.
    pub(super) fn sheds(&self, kind: &Kind) -> Option<u64> {
        let (bearable, pushback_ms) = match kind {
            Kind::OpenRun(_) | Kind::AddTasks(_) => (Level::Busy, PUSHBACK_MS_OVERLOADED),
            Kind::SealRun(_) | Kind::DrainWorker(_) | Kind::QuarantineWorker(_) => {
                (Level::Overloaded, PUSHBACK_MS_FULL)
            }
            _ => return None,
        };
        (self.core.load().level() > bearable).then_some(pushback_ms)
    }
}

impl World {
    /// Reads the gauges of the current leader. A leader without disk space hands over if another node can take over.
    pub(super) fn weigh_load(&mut self) {
        let now_us = self.now_us();
        let Some(leader) = &mut self.leader else { return };
        let (until_us, gauges) = self.strains[leader.node];
        let changed = leader.core.observe_load(&if now_us < until_us { gauges } else { Gauges::default() });
        let level = leader.core.load().level();
        if changed {
            self.trace.line(now_us, || format!("the leader is at {level:?}"));
            self.see(&Fact::Level { level });
        }
        if level == Level::ReadOnly && self.chance.leader.chance(HAND_OVER_PM) {
            self.trace.line(now_us, || "it hands over".into());
            self.crash_leader();
        }
    }
}
