//! Tells workers about the phases of runs, so that resources kept ready for a run are released in time. Workers learn
//! that no task of a run waits for a lease any more, and that a run has ended. Soft state: a reconnecting worker is
//! told again.

use std::collections::{BTreeMap, BTreeSet};

use crate::State;
use crate::state::{Run, Session};
use muster_proto::v1::coordinator_message::Kind;
use muster_proto::v1::{Drained, RunsEnded};

use super::limits::RUNS_ENDED_TOLD_MAX;

/// Returns the runs whose remaining tasks are all leased.
pub(super) fn drained(state: &State) -> BTreeSet<u64> {
    state.live_runs().filter(|run| run.is_drained()).map(Run::key).collect()
}

/// Returns those of the given runs of which the session holds leases.
fn held_of(session: &Session, runs: &BTreeSet<u64>) -> Vec<u64> {
    let held: BTreeSet<u64> = session.leases().map(|(_, task)| task.run).collect();
    held.intersection(runs).copied().collect()
}

/// Returns the messages about phases that a reconnecting worker may have missed.
pub(super) fn missed(state: &State, session: &Session, drained: &BTreeSet<u64>) -> Vec<Kind> {
    let drained = held_of(session, drained);
    let ended =
        state.runs().rev().filter(|run| run.ended()).take(RUNS_ENDED_TOLD_MAX).map(Run::key).collect::<Vec<_>>();
    let drained = (!drained.is_empty()).then_some(Kind::Drained(Drained { runs: drained }));
    let ended = (!ended.is_empty()).then_some(Kind::RunsEnded(RunsEnded { runs: ended }));
    drained.into_iter().chain(ended).collect()
}

/// Returns the sessions that hold leases of these runs, each with its runs.
pub(super) fn holders_of(state: &State, runs: &BTreeSet<u64>) -> BTreeMap<u64, Vec<u64>> {
    if runs.is_empty() {
        return BTreeMap::new();
    }
    let of_session = |session: &Session| (session.id(), held_of(session, runs));
    state.sessions().map(of_session).filter(|(_, runs)| !runs.is_empty()).collect()
}
