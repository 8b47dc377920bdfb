//! The leases this worker holds: queued here, given to the keeper, ended but not yet durable.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use muster_proto::v1::{AttemptReport, Lease, Outcome, TaskRef};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::limits::ENDED_TOKENS_MAX;
use crate::schedule::{file_of, is_of_whole_program};

/// Tests of a suite or program that one slot works through: the run, and the group or else a digest of the stretch.
type Lane = (u64, u32, u64);

/// `delivery` identifies the message that has brought the lease.
fn lane_of(lease: &Lease, delivery: u64) -> Option<Lane> {
    let run = lease.task.filter(|_| !lease.item.is_empty() && (!lease.batched || is_of_whole_program(lease)))?.run;
    match lease.group {
        0 => Some((run, 0, xxh3_64_with_seed(file_of(&lease.item)?.as_bytes(), delivery))),
        group => Some((run, group, 0)),
    }
}

/// A lease that the keeper has.
#[derive(Clone, Debug)]
pub(super) struct HeldLease {
    pub(super) task: TaskRef,
    pub(super) grace_ms: u64,
    pub(super) expected_us: u64,
    lane: Option<Lane>,
    /// Slots that the lease takes.
    pub(super) slots: u32,
    /// Changes only by [`LeaseTable::start`] and [`LeaseTable::end`].
    pub(super) stage: Stage,
    /// Outcome of the attempt if this worker stops it.
    pub(super) stopped_as: Option<Outcome>,
    /// Set if the attempt has set up what its group shares: how long that took.
    pub(super) setup_us: Option<u64>,
    /// Set if the attempt has failed, and gets a check: how long it took.
    pub(super) doubtful_us: Option<u64>,
    /// The attempt waits for another process, which will start it again.
    pub(super) postponed: bool,
}

/// Progress of a granted lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The keeper has the lease and has not reported it as started.
    Waiting,
    /// The process runs.
    Running { since_ms: u64 },
    /// The process and everything it started have exited. The report is being made.
    Ended,
}

/// Every lease of the session that the worker still answers for.
#[derive(Debug, Default)]
pub(super) struct LeaseTable {
    held: VecDeque<(Lease, Option<Lane>)>,
    given: BTreeMap<u64, HeldLease>,
    /// Tokens of the leases in `held`. This and the next fields spare each input a walk through thousands of leases.
    held_tokens: BTreeSet<u64>,
    /// Start times and tokens of the given leases that are running. Failures of a program count until it has ended.
    running: BTreeSet<(u64, u64)>,
    /// The same for the doubtful ones, which `running` lacks.
    doubtful: BTreeSet<(u64, u64)>,
    /// Those of both sets that the coordinator was not told of on the current stream.
    unannounced: BTreeSet<(u64, u64)>,
    /// Number and slots of the given leases that have not ended.
    occupied_count: usize,
    occupied_slots: u32,
    /// The part of these slots that belongs to doubtful attempts.
    doubtful_slots: u32,
    /// Number of leases of each lane that have not ended.
    lanes: BTreeMap<Lane, u32>,
    /// Tokens of leases that are reported but not yet acknowledged.
    reported: BTreeSet<u64>,
    /// Tokens of leases that were acknowledged lately.
    ended: BTreeSet<u64>,
    ended_in_order: VecDeque<u64>,
}

impl LeaseTable {
    /// Adds a lease. Returns `false` if it was delivered before.
    pub(super) fn take(&mut self, lease: Lease, delivery: u64) -> bool {
        let token = lease.token;
        let known = self.given.contains_key(&token)
            || self.reported.contains(&token)
            || self.ended.contains(&token)
            || !self.held_tokens.insert(token);
        if !known {
            let lane = lane_of(&lease, delivery);
            lane.into_iter().for_each(|lane| *self.lanes.entry(lane).or_default() += 1);
            self.held.push_back((lease, lane));
        }
        !known
    }

    /// Returns the next lease for the keeper.
    pub(super) fn next_held(&self) -> Option<&Lease> {
        self.held.front().map(|(lease, _)| lease)
    }

    /// Moves the next lease to the keeper, where it takes `slots` slots.
    pub(super) fn give(&mut self, slots: u32) -> Option<Lease> {
        let (lease, lane) = self.held.pop_front()?;
        let given = HeldLease {
            task: lease.task.unwrap_or_default(),
            grace_ms: lease.grace_ms,
            expected_us: lease.expected_us,
            lane,
            slots,
            stage: Stage::Waiting,
            stopped_as: None,
            setup_us: None,
            doubtful_us: None,
            postponed: false,
        };
        self.held_tokens.remove(&lease.token);
        self.given.insert(lease.token, given);
        self.occupied_count += 1;
        self.occupied_slots += slots;
        Some(lease)
    }

    /// Removes a lease that was never given to the keeper.
    pub(super) fn take_back(&mut self, token: u64) -> Option<Lease> {
        self.held_tokens.take(&token)?;
        let at = self.held.iter().position(|(lease, _)| lease.token == token)?;
        let (lease, lane) = self.held.remove(at)?;
        leave(&mut self.lanes, lane);
        Some(lease)
    }

    /// Removes all leases that were never given to the keeper.
    pub(super) fn take_back_all(&mut self) -> Vec<Lease> {
        self.held_tokens.clear();
        self.held.iter().for_each(|(_, lane)| leave(&mut self.lanes, *lane));
        self.held.drain(..).map(|(lease, _)| lease).collect()
    }

    pub(super) fn given(&self) -> impl ExactSizeIterator<Item = (u64, &HeldLease)> {
        self.given.iter().map(|(token, given)| (*token, given))
    }

    pub(super) fn given_mut(&mut self) -> impl Iterator<Item = (u64, &mut HeldLease)> {
        self.given.iter_mut().map(|(token, given)| (*token, given))
    }

    pub(super) fn find(&mut self, token: u64) -> Option<&mut HeldLease> {
        self.given.get_mut(&token)
    }

    /// Returns the start time and the slots of the attempts that began at `until_ms` or before, the newest first.
    /// Doubtful ones are left out.
    pub(super) fn running_since(&self, until_ms: u64) -> impl Iterator<Item = (u64, u32)> {
        self.running.range(..=(until_ms, u64::MAX)).rev().map(|(since_ms, token)| (*since_ms, self.given[token].slots))
    }

    /// Returns the start time of the oldest attempt that is not announced.
    pub(super) fn unannounced_since_ms(&self) -> Option<u64> {
        self.unannounced.first().map(|(since_ms, _)| *since_ms)
    }

    /// Marks the attempts that began at `until_ms` or before as announced. Returns those that were not, by token.
    pub(super) fn announce(&mut self, until_ms: u64) -> BTreeMap<u64, &HeldLease> {
        let mut due = BTreeMap::new();
        while self.unannounced_since_ms().is_some_and(|since_ms| since_ms <= until_ms) {
            due.extend(self.unannounced.pop_first().map(|(_, token)| (token, &self.given[&token])));
        }
        due
    }

    /// Has all running attempts announced again.
    pub(super) fn forget_announcements(&mut self) {
        self.unannounced = &self.running | &self.doubtful;
    }

    /// Notes that the attempt of a waiting or postponed lease has started.
    pub(super) fn start(&mut self, token: u64, now_ms: u64) {
        let Some(given) = self.given.get_mut(&token) else { return };
        match given.stage {
            Stage::Waiting => {}
            Stage::Running { since_ms } if given.postponed => {
                self.running.remove(&(since_ms, token));
                self.unannounced.remove(&(since_ms, token));
            }
            Stage::Running { .. } | Stage::Ended => return,
        }
        (given.stage, given.postponed) = (Stage::Running { since_ms: now_ms }, false);
        self.running.insert((now_ms, token));
        self.unannounced.insert((now_ms, token));
    }

    /// Notes the duration of a running attempt's setup, so that it is announced.
    pub(super) fn note_setup(&mut self, token: u64, wall_us: u64) {
        if let Some(HeldLease { stage: Stage::Running { since_ms }, setup_us, .. }) = self.given.get_mut(&token) {
            *setup_us = Some(wall_us);
            self.unannounced.insert((*since_ms, token));
        }
    }

    /// Notes that a running attempt waits again, so that this is announced. A doubtful one is known to wait.
    pub(super) fn postpone(&mut self, token: u64) {
        if let Some(HeldLease { stage: Stage::Running { since_ms }, doubtful_us: None, postponed, .. }) =
            self.given.get_mut(&token)
        {
            *postponed = true;
            self.unannounced.insert((*since_ms, token));
        }
    }

    /// Notes that a running attempt is doubtful, so that it is announced again. It leaves its slots to other leases,
    /// because its check may come only after all of those.
    pub(super) fn doubt(&mut self, token: u64, wall_us: u64) {
        let Some(given) = self.given.get_mut(&token) else { return };
        let Stage::Running { since_ms } = given.stage else { return };
        self.unannounced.insert((since_ms, token));
        (given.doubtful_us, given.postponed) = (Some(wall_us), false);
        if self.running.remove(&(since_ms, token)) {
            self.doubtful.insert((since_ms, token));
            self.doubtful_slots += given.slots;
            leave(&mut self.lanes, given.lane.take());
        }
    }

    /// Notes that an attempt has ended. Returns its lease, unless that was known.
    pub(super) fn end(&mut self, token: u64) -> Option<&HeldLease> {
        let given = self.given.get_mut(&token).filter(|given| given.stage != Stage::Ended)?;
        if let Stage::Running { since_ms } = std::mem::replace(&mut given.stage, Stage::Ended) {
            self.running.remove(&(since_ms, token));
            self.unannounced.remove(&(since_ms, token));
            if self.doubtful.remove(&(since_ms, token)) {
                self.doubtful_slots -= given.slots;
            }
        }
        leave(&mut self.lanes, given.lane);
        self.occupied_count -= 1;
        self.occupied_slots -= given.slots;
        Some(given)
    }

    /// Notes that the report of an attempt is made.
    pub(super) fn reported(&mut self, token: u64) -> Option<HeldLease> {
        self.end(token);
        let given = self.given.remove(&token)?;
        self.reported.insert(token);
        Some(given)
    }

    /// Notes the report of a lease that was never given to the keeper.
    pub(super) fn reported_unstarted(&mut self, report: &AttemptReport) {
        self.reported.insert(report.token);
    }

    /// Notes that a report is durable at the coordinator.
    pub(super) fn acknowledged(&mut self, token: u64) {
        if self.reported.remove(&token) && self.ended.insert(token) {
            self.ended_in_order.push_back(token);
        }
        while self.ended_in_order.len() > ENDED_TOKENS_MAX {
            if let Some(oldest) = self.ended_in_order.pop_front() {
                self.ended.remove(&oldest);
            }
        }
    }

    /// Returns the newest `count` tokens whose reports were acknowledged.
    pub(super) fn recorded(&self, count: usize) -> Vec<u64> {
        self.ended_in_order.iter().rev().take(count).copied().collect()
    }

    /// Returns the number of leases queued here.
    pub(super) fn held_count(&self) -> usize {
        self.held.len()
    }

    /// Returns the number of given leases that still take a slot or wait for one.
    pub(super) fn occupied_count(&self) -> usize {
        self.occupied_count
    }

    /// Returns the number of slots that these leases take or will take.
    pub(super) fn occupied_slots(&self) -> u32 {
        self.occupied_slots
    }

    /// Returns the part of these slots that belongs to doubtful attempts.
    pub(super) fn doubtful_slots(&self) -> u32 {
        self.doubtful_slots
    }

    /// Returns the number of leases that have at least `depth` others of their lane before them.
    pub(super) fn deeper_than(&self, depth: u32, counts_files: bool) -> u32 {
        let lanes = self.lanes.iter().filter(|((_, group, _), _)| counts_files || *group > 0);
        lanes.map(|(_, leases)| leases.saturating_sub(depth)).sum()
    }

    /// Returns true if every lease has been reported.
    pub(super) fn is_empty(&self) -> bool {
        self.held.is_empty() && self.given.is_empty()
    }

    /// Returns true if a lease of this run is queued.
    pub(super) fn holds_of_run(&self, run: u64) -> bool {
        self.held.iter().any(|(lease, _)| lease.task.is_some_and(|task| task.run == run))
    }

    /// Returns true if a lease of this run is queued or given to the keeper.
    pub(super) fn has_run(&self, run: u64) -> bool {
        self.holds_of_run(run) || self.given.values().any(|given| given.task.run == run)
    }
}

fn leave(lanes: &mut BTreeMap<Lane, u32>, lane: Option<Lane>) {
    if let Some(Entry::Occupied(mut leases)) = lane.map(|lane| lanes.entry(lane)) {
        *leases.get_mut() -= 1;
        if *leases.get() == 0 {
            leases.remove();
        }
    }
}
