//! Converts leases to messages for their workers. One message carries many leases, and the shared data of a run only
//! once.

use std::collections::{BTreeSet, VecDeque};

use crate::schedule::is_of_whole_program;
use crate::state::Run;
use crate::{State, view};
use muster_proto::Message;
use muster_proto::v1::{CancelMode, Lease, Leases, Revoke, TaskRef};

use super::doubts::Doubts;
use super::limits::{CONTEXTS_TOLD_MAX, LEASES_MESSAGE_BYTES_MAX};

/// Runs whose directory and environment were already sent on a stream.
#[derive(Debug, Default)]
pub(super) struct SentRuns {
    runs: BTreeSet<u64>,
    in_order: VecDeque<u64>,
    /// Runs up to this one may have been sent on an earlier stream.
    before: u64,
}

impl SentRuns {
    /// Notes that the worker had a stream before, and may therefore know every existing run.
    pub(super) fn comes_back(&mut self, state: &State) {
        self.before = state.runs().next_back().map_or(0, Run::key);
    }

    /// Returns true if the run must be sent: the first time, and again after many other runs.
    fn is_news(&mut self, run: u64) -> bool {
        if !self.runs.insert(run) {
            return false;
        }
        self.in_order.push_back(run);
        if self.in_order.len() > CONTEXTS_TOLD_MAX {
            self.in_order.pop_front().map(|oldest| self.runs.remove(&oldest));
        }
        true
    }

    /// Forgets that the worker was told of the run. Returns true if the worker may know the run.
    pub(super) fn forget(&mut self, run: u64) -> bool {
        let known = self.runs.remove(&run);
        if known {
            self.in_order.retain(|other| *other != run);
        }
        known || run <= self.before
    }
}

/// Returns the messages that bring these leases to their session. Leaves out leases that are no longer the current ones
/// of their tasks.
pub(super) fn leases(state: &State, doubts: &Doubts, told: &mut SentRuns, granted: &[(u64, TaskRef)]) -> Vec<Leases> {
    let mut messages = Vec::new();
    let (mut message, mut bytes) = (Leases::default(), 0);
    let current = |(token, task): &(u64, TaskRef)| {
        view::lease(state, *task, doubts.has(*task)).filter(|lease| lease.token == *token)
    };
    let mut leases: Vec<Lease> = granted.iter().filter_map(current).collect();
    mark_ends_of_programs(&mut leases);
    for lease in leases {
        let task = lease.task.unwrap_or_default();
        if told.is_news(task.run) {
            let context = state.run(task.run).map(view::run_context);
            bytes += context.as_ref().map_or(0, Message::encoded_len);
            message.contexts.extend(context);
        }
        bytes += lease.encoded_len();
        message.leases.push(lease);
        if bytes >= LEASES_MESSAGE_BYTES_MAX {
            messages.push(std::mem::take(&mut message));
            bytes = 0;
        }
    }
    if !message.leases.is_empty() {
        messages.push(message);
    }
    messages
}

/// Makes each program start with its last lease. The keeper gets them one by one, and a plan grants all that it can.
fn mark_ends_of_programs(leases: &mut [Lease]) {
    let mut later = BTreeSet::new();
    for lease in leases.iter_mut().rev().filter(|lease| is_of_whole_program(lease)) {
        lease.group_goes_on = !later.insert((lease.task.unwrap_or_default().run, lease.group));
    }
}

/// Returns the revokes that a reconnecting worker may have missed. They recall the leases of cancelled runs. From a
/// draining worker they also recall all leases that it has not started.
pub(super) fn revokes(state: &State, held: &[(u64, TaskRef)], draining: bool) -> Vec<Revoke> {
    let wanted = |mode: CancelMode| {
        let of_mode = |task: &TaskRef| state.run(task.run).and_then(|run| run.cancel()).map(|cancel| cancel.mode);
        let tokens: Vec<_> =
            held.iter().filter(|(_, task)| of_mode(task) == Some(mode)).map(|(token, _)| *token).collect();
        let kill_running = mode == CancelMode::Kill;
        (!tokens.is_empty()).then_some(Revoke { tokens, kill_running })
    };
    let tokens: Vec<_> = held.iter().filter(|_| draining).map(|(token, _)| *token).collect();
    let of_drain = (!tokens.is_empty()).then_some(Revoke { tokens, kill_running: false });
    [CancelMode::Kill, CancelMode::FinishRunning].into_iter().filter_map(wanted).chain(of_drain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_lease_ends_a_program() {
        let lease =
            |program| Lease { batched: true, group: u32::MAX - program, group_goes_on: true, ..Lease::default() };
        let mut leases = [1, 1, 2, 1].map(lease);
        mark_ends_of_programs(&mut leases);
        assert_eq!(leases.map(|lease| lease.group_goes_on), [true, true, false, false]);
    }

    #[test]
    fn old_run_is_announced_again() {
        let mut told = SentRuns::default();
        assert!(told.is_news(1));
        assert!(!told.is_news(1));
        for run in 2..=CONTEXTS_TOLD_MAX as u64 {
            assert!(told.is_news(run));
        }
        assert!(!told.is_news(1), "the limit is not passed yet");
        assert!(told.is_news(1_000_000));
        assert!(told.is_news(1), "forgotten by the limit");
        assert_eq!(told.runs.len(), CONTEXTS_TOLD_MAX);
    }
}
