//! Reports the cost of a change of leaders to clients that watch. The report names the lost or replaced leader and the
//! time without a leader. It also counts missing results that an earlier leader acknowledged, and attempts that must be
//! repeated. The cost is known when every worker that held leases has reported its acknowledged results or was given
//! up.

use std::collections::BTreeSet;
use std::time::Duration;

use muster_core::leader::results_missing;
use muster_proto::v1::{NoteKind, RegisterWorker};

use super::MainLoop;
use crate::consensus::Leadership;
use crate::watch::signals::note;

/// A change of leaders whose cost is not known yet.
#[derive(Debug)]
pub(crate) struct TakeOver {
    /// Previous leader, as far as this node knew.
    from: Option<String>,
    handed_over: bool,
    interregnum: Duration,
    /// Sessions with leases that have not reconnected to this leader yet.
    awaited: BTreeSet<u64>,
    repeated: usize,
    /// Number of results that the state lacks, although workers were told that they are recorded. `None` until a worker
    /// has compared.
    missing: Option<usize>,
}

impl MainLoop {
    /// Records that this node leads from now on.
    pub(crate) fn take_over(&mut self, now: &Leadership) {
        // A node that never knew a leader does not take over from one.
        let Some(interregnum) = now.interregnum else { return };
        let awaited = self.shared.read(|state| {
            let holds = state.sessions().filter(|session| session.lease_count() > 0);
            holds.map(|session| session.id()).collect()
        });
        let from = self.last_leader.take();
        let handed_over = now.handed_over;
        self.taking_over = Some(TakeOver { from, handed_over, interregnum, awaited, repeated: 0, missing: None });
        self.tell_take_over();
    }

    /// Checks, when a worker says hello, whether the state contains the results that the worker was told are recorded.
    pub(crate) fn compare(&mut self, hello: &RegisterWorker) {
        let Some(missing) = self.shared.read(|state| results_missing(state, hello)) else { return };
        if let Some(taking_over) = &mut self.taking_over {
            *taking_over.missing.get_or_insert(0) += missing;
        }
        if missing > 0 {
            let text = format!("the log lacks {missing} results that were confirmed to worker {}", hello.name);
            tracing::error!("{text}");
            self.shared.signals.note(None, &note(NoteKind::Warning, text));
        }
    }

    /// Records that a session has a stream to this node.
    pub(crate) fn came_over(&mut self, session: u64) {
        if let Some(taking_over) = &mut self.taking_over {
            taking_over.awaited.remove(&session);
            self.tell_take_over();
        }
    }

    /// Records that a session did not come over, and the number of its attempts that run again.
    pub(crate) fn stayed_away(&mut self, session: u64, repeated: usize) {
        if let Some(taking_over) = &mut self.taking_over
            && taking_over.awaited.remove(&session)
        {
            taking_over.repeated = taking_over.repeated.saturating_add(repeated);
            self.tell_take_over();
        }
    }

    fn tell_take_over(&mut self) {
        let Some(done) = self.taking_over.take_if(|taking_over| taking_over.awaited.is_empty()) else { return };
        let text = done.told(&self.shared.node);
        tracing::info!(term = self.leadership.term, "{text}");
        let note = note(NoteKind::LeaderChanged, text);
        let live: Vec<u64> = self.shared.read(|state| state.live_runs().map(|run| run.key()).collect());
        for run in live {
            self.shared.signals.remember(run, note.clone());
            self.shared.signals.note(Some(run), &note);
        }
    }
}

impl TakeOver {
    fn told(&self, node: &str) -> String {
        let seconds = self.interregnum.as_secs_f64();
        let mut text = match (&self.from, self.handed_over) {
            (Some(from), false) => format!("leader {from} lost, {node} elected in {seconds:.1} s"),
            (None, false) => format!("the leader was lost, {node} elected in {seconds:.1} s"),
            (Some(from), true) => format!("{from} handed over to {node}, which leads after {seconds:.2} s"),
            (None, true) => format!("{node} took over as leader after {seconds:.2} s"),
        };
        if let Some(missing) = self.missing {
            text.push_str(&format!(", {missing} results lost"));
        }
        // It is no longer known which of these attempts had begun, so the number is an upper bound.
        match self.repeated {
            0 => text.push_str(", 0 repeated"),
            repeated => text.push_str(&format!(", at most {repeated} repeated")),
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn taken_over(from: &str, handed_over: bool, missing: Option<usize>, repeated: usize) -> String {
        let interregnum = Duration::from_millis(272);
        let (from, awaited) = (Some(from.to_owned()), BTreeSet::new());
        TakeOver { from, handed_over, interregnum, awaited, repeated, missing }.told("n3")
    }

    #[test]
    fn note_omits_results_not_compared() {
        let lost = "leader n1 lost, n3 elected in 0.3 s";
        assert_eq!(taken_over("n1", false, Some(0), 0), format!("{lost}, 0 results lost, 0 repeated"));
        assert_eq!(taken_over("n1", false, Some(2), 5), format!("{lost}, 2 results lost, at most 5 repeated"));
        assert_eq!(taken_over("n1", false, None, 0), format!("{lost}, 0 repeated"));
        let planned = taken_over("n1", true, Some(0), 0);
        assert_eq!(planned, "n1 handed over to n3, which leads after 0.27 s, 0 results lost, 0 repeated");
    }
}
