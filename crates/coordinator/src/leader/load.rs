//! Measures the remaining capacity of this node at each tick, and reacts to it.

use std::sync::Arc;

use muster_core::leader::{Gauges, Level};
use muster_core::limits::{RUNS_LIVE_MAX, TASKS_LIVE_MAX};
use muster_proto::v1::{Ledger, NoteKind};
use tokio::time::{Duration, Instant};

use super::MainLoop;
use crate::consensus::ClusterChange;
use crate::limits::{HAND_OVER_MS_MIN, RESULT_BYTES, TASKS_AHEAD};
use crate::net::admission::words;
use crate::watch::signals::note;

impl MainLoop {
    /// Reads the gauges and updates the load level. Clients that watch runs are told when an overload begins or ends.
    pub(crate) fn weigh_load(&mut self) {
        let (gauges, before) = (self.gauges(), self.leader.load().level());
        self.shared.counters.set_gauges(gauges);
        if self.leader.observe_load(&gauges) {
            self.shared.admission.set_load(self.leader.load());
            let (node, level, reason) = (&self.shared.node, self.leader.load().level(), self.leader.load().reason());
            tracing::warn!(?level, reason, "the load level has changed");
            let text = match level {
                Level::Unspecified | Level::Normal => format!("coordinator {node} has room again"),
                Level::Busy | Level::Overloaded | Level::ReadOnly => {
                    format!("coordinator {node} is {}: {reason}", words(level))
                }
            };
            // Below `Overloaded`, only progress messages become less frequent. Clients that wait for results need not
            // know that.
            if before.max(level) >= Level::Overloaded {
                self.shared.signals.note(None, &note(NoteKind::LevelChanged, text));
            }
        }
        if self.leader.load().level() == Level::ReadOnly && self.leadership.is_leader {
            self.hand_over("space is low");
        }
    }

    fn gauges(&self) -> Gauges {
        let share = |of: u64, max: u64| of.saturating_mul(1_000) / max;
        let config = &self.shared.config;
        let mut gauges = Gauges { memory: config.gauges.memory(), disk: config.gauges.disk(), ..Gauges::default() };
        let mut runs_go_on = false;
        if self.leadership.is_leader {
            let (runs, tasks, waiting, slots) = self.shared.read(|state| {
                let ledgers = state.live_runs().map(|run| run.ledger());
                let count = |(runs, waiting, leased), ledger: Ledger| {
                    (runs + 1, waiting + ledger.pending, leased + ledger.leased)
                };
                let (runs, waiting, leased) = ledgers.fold((0u64, 0u64, 0u64), count);
                gauges.promised_bytes = (waiting + leased) * RESULT_BYTES;
                let slots = state.sessions().map(|session| u64::from(session.slots())).sum::<u64>();
                (runs, state.live_tasks(), waiting, slots)
            });
            gauges.queue_permille = self.leader.queue_permille();
            gauges.wait_ms =
                u64::try_from(self.leader.longest_wait(config.clock.monotonic()).as_millis()).unwrap_or(u64::MAX);
            gauges.state_permille = share(runs, RUNS_LIVE_MAX as u64).max(share(tasks, TASKS_LIVE_MAX));
            runs_go_on = waiting < TASKS_AHEAD * slots && gauges.bears_the_rest_of_runs();
        }
        self.shared.admission.let_runs_go_on(runs_go_on);
        gauges
    }

    /// Moves leadership to another node, if there is one. This leader would keep the other nodes from working.
    pub(super) fn hand_over(&mut self, why: &'static str) {
        let recently = |at: Instant| at.elapsed() < Duration::from_millis(HAND_OVER_MS_MIN);
        let voters = self.shared.consensus.members().iter().filter(|member| member.voter).count();
        if voters < 2 || self.handed_over_at.is_some_and(recently) {
            return;
        }
        self.handed_over_at = Some(Instant::now());
        let consensus = Arc::clone(&self.shared.consensus);
        tokio::spawn(async move {
            match consensus.change(ClusterChange::Transfer { to: None }).await {
                Ok(done) => tracing::warn!(done, "handed over leadership because {why}"),
                Err(error) => tracing::warn!(%error, "cannot hand over leadership although {why}"),
            }
        });
    }
}
