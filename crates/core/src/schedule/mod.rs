//! The scheduler: a pure plan over the state. It proposes grants; applying them checks everything again.
//!
//! Ready tasks are in queues for each (run, fit), sorted by priority. Tasks that were handed back come first, then the
//! longest. Each group has its own queue, and counts among the tasks as one that takes as long as the whole group. The
//! plan takes the most urgent work ([`work`]) and gives it to the session that suits best ([`place`]). A fit without
//! room anywhere is set aside as a whole. So tasks that no worker can run cost almost nothing and block no others.
//!
//! Tasks that want locks or a worker for themselves go before all others, once they have waited long ([`demand`]).
//!
//! A group shares something that takes time to set up, so it should have one process. Each grant to a session is the
//! first possible one of these:
//!
//! 1. to a session with fewer open groups than slots: the head of a group that nobody has begun, or a task without a
//!    group, whichever is more urgent. To one with as many open groups as slots: the next task of its own group of which
//!    it holds the fewest leases, or a task without a group, whichever is more urgent. (A group is open to a session that
//!    has begun it, while more tasks of it are ready that the session could execute. To that session it is as urgent as
//!    the whole group was, so that shorter work does not come between.)
//! 2. the next task of an own group.
//! 3. the last task of a group that others have begun, so that the end of a run keeps everybody busy; unless the
//!    run's groups are pinned.
//!
//! In a suite, each such grant brings a [`stretch`] of a group or file. Only a session with an idle slot joins a group that
//! others have begun. It then comes before them, and takes the next tests instead of the last.
//!
//! A suite's group that stays in one process comes whole, unless it is huge or still being added. Its further tests then go
//! before all other work, once the session holds few of them.
//!
//! A test program runs once with all its tests. So a session gets them in one plan, or else waits for room. A large one
//! arrives in several chunks, so it waits for the next program or the seal.
//!
//! [`grant_ahead`] grants tasks that are only being added, where nothing else waits.

pub(crate) mod demand;
mod grant_ahead;
mod place;
mod planned;
mod share;
mod stretch;
mod turns;
mod work;

use std::collections::BTreeMap;

use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::{Grant, Lease, TaskRef};

use crate::State;
use crate::limits::{BATCHED_SHARE_MIN, PLAN_GRANTS_MAX};
pub use grant_ahead::grant_ahead;
pub(crate) use grant_ahead::idle_slots;

use demand::Demand;
use place::{Rooms, SessionCapacity};
use stretch::Stretch;
pub(crate) use stretch::file_of;
pub(crate) use work::has_stretches;
use work::{Pick, Work};

/// Slots of each session whose leases wait for a check, so that other tasks can use them.
pub type Freed = BTreeMap<u64, u32>;

/// Plans leases for sessions that want some. `credits` is the number that each of them would take now. Returns at most
/// [`PLAN_GRANTS_MAX`] grants, and the rest of the last whole group.
pub fn plan(state: &State, credits: &BTreeMap<u64, u32>) -> Vec<Grant> {
    plan_with(state, credits, &Freed::new())
}

/// Does the same as [`plan`], and counts the `freed` slots as idle.
pub fn plan_with(state: &State, credits: &BTreeMap<u64, u32>, freed: &Freed) -> Vec<Grant> {
    let mut rooms = Rooms::of(state, credits, freed);
    if rooms.is_empty() {
        return Vec::new();
    }
    let labels = rooms.labels();
    let work = Work::of(state, &labels, |queues| rooms.could_take_of(queues));
    rooms.begin(&work);
    let mut plan = Plan { state, work, rooms, grants: Vec::new() };
    for demand in demand::due(state) {
        plan.meet(demand);
    }
    plan.refill_whole_groups();
    while plan.grants.len() < PLAN_GRANTS_MAX && !plan.rooms.is_empty() && plan.step() {}
    plan.grants
}

/// Returns true if the lease is of a test that runs together with all others of its program.
pub(crate) fn is_of_whole_program(lease: &Lease) -> bool {
    lease.batched && lease.group >= WHOLE_GROUP_MIN
}

struct Plan<'a> {
    state: &'a State,
    work: Work<'a>,
    rooms: Rooms<'a>,
    grants: Vec<Grant>,
}

impl<'a> Plan<'a> {
    /// Grants a task that goes first, or reserves what it needs.
    fn meet(&mut self, demand: Demand<'a>) {
        let Some(pick) = self.work.head_of(demand.run, demand.fit) else { return };
        let room = match demand.session {
            Some(session) => self.rooms.of_session(session, pick.queue, &self.work),
            None => self.rooms.best_for(pick.queue, &self.work, |_| true),
        };
        match room {
            Some(room) => self.grant(room, pick),
            None => self.rooms.keep(&demand),
        }
    }

    /// A process that runs out of its group's tests turns to others, and the rest of the group would get a new one.
    fn refill_whole_groups(&mut self) {
        for (room, group) in self.rooms.groups_running_low() {
            if self.grants.len() < PLAN_GRANTS_MAX
                && let Some(pick) = self.rooms.next_in_group(room, group, &self.work)
            {
                self.grant(room, pick);
            }
        }
    }

    /// Grants something, or finds work that no session has room for. Returns `false` if nothing more can be granted.
    fn step(&mut self) -> bool {
        let offer = self.work.most_due();
        let own = self.rooms.most_due_own(&self.work, offer.is_some());
        match (offer, own) {
            (Some(offer), own) if own.is_none_or(|(_, own)| offer.due <= own.due) => self.offer(offer),
            (Some(_), Some((room, own))) => self.grant(room, own),
            (None, Some((room, own))) => self.grant(self.idler_than(room, own).unwrap_or(room), own),
            (_, None) => return self.steal(),
        }
        true
    }

    /// Returns an idle session for a stretch that would wait in its own session.
    fn idler_than(&self, room: usize, own: Pick) -> Option<usize> {
        self.work.stretch(own.queue.0, own.group).filter(|_| !self.rooms.is_idle(room))?;
        self.rooms.best_for(own.queue, &self.work, |other| other.is_idle())
    }

    /// Offers work that no session has begun to the session that fits best.
    fn offer(&mut self, pick: Pick) {
        if pick.group >= WHOLE_GROUP_MIN && self.work.program_may_grow(pick) {
            return self.work.skip(pick);
        }
        let rest = self.rooms.rest_of_group(pick, &self.work);
        let fits_rest = |room: &SessionCapacity<'_>| rest.iter().all(|queue| room.fits(*queue, 0, &self.work));
        let room =
            self.rooms.best_for(pick.queue, &self.work, |room| pick.group == 0 || (!room.is_full() && fits_rest(room)));
        match room {
            Some(room) => self.grant(room, pick),
            None if self.rooms.best_for(pick.queue, &self.work, |_| true).is_none() => {
                self.work.set_aside(pick.queue, self.rooms.has_held_back);
            }
            None if rest.is_empty() => self.work.park(pick),
            None => self.work.skip(pick),
        }
    }

    /// Takes the last task of a group that another session has begun. Returns `false` if there is none to take.
    fn steal(&mut self) -> bool {
        while let Some(pick) = self.work.most_due_stolen() {
            let is_stretch = self.work.stretch(pick.queue.0, pick.group).is_some();
            if let Some(room) = self.rooms.best_for(pick.queue, &self.work, |room| room.is_idle() || !is_stretch) {
                self.grant(room, pick);
                return true;
            }
            self.work.set_aside(pick.queue, self.rooms.has_held_back);
        }
        false
    }

    /// Grants a task. The session also gets the rest of its whole group or its stretch, however many leases it asked for.
    fn grant(&mut self, room: usize, pick: Pick) {
        let program_size = self.work.program_size(pick);
        if program_size > 0 && self.program_must_wait(room, pick, program_size) {
            // Otherwise smaller work would keep taking the room.
            return self.rooms.close(room);
        }
        if self.has_its_share(room, pick) {
            return self.rooms.close(room);
        }
        self.grant_one(room, pick);
        let Stretch { tasks_max, us_max } = match self.work.stretch(pick.queue.0, pick.group) {
            Some(stretch) => stretch,
            None if self.work.is_whole(pick.queue, pick.group) => Stretch { tasks_max: u32::MAX, us_max: u64::MAX },
            None => return,
        };
        let more = (tasks_max as usize - 1).min(self.rooms.queue_left(room));
        let end = match self.work.serial_group(pick.queue, pick.group) {
            Some(group) => self.grants.len() + self.rooms.group_left(room, group),
            None if program_size > 0 => usize::MAX,
            None => PLAN_GRANTS_MAX.min(self.grants.len() + more),
        };
        // The time of a group's first test includes the setup, which a shorter stretch would not save.
        let (mut last, mut us) = (pick, if pick.group == 0 { self.work.expected_us(pick) } else { 0 });
        while self.grants.len() < end
            && let Some(next) = self.rooms.more_after(room, last, &self.work)
        {
            (last, us) = (next, us.saturating_add(self.work.expected_us(next)));
            if us > us_max {
                return;
            }
            self.grant_one(room, next);
        }
    }

    /// Returns true if the task is a test for a batch, and the session holds its share of the run. It could not give
    /// back a batch that has begun.
    fn has_its_share(&self, room: usize, pick: Pick) -> bool {
        let Some(run) = self.state.run(self.work.run(pick.queue)).filter(|run| pick.group == 0 && run.has_programs())
        else {
            return false;
        };
        let ((slots, leases), all_slots) = (self.rooms.load(room), self.work.all_slots());
        let for_each_slot = (run.ledger.pending + run.ledger.leased).div_ceil(all_slots.max(1));
        slots < all_slots && !self.rooms.is_idle(room) && leases >= slots * for_each_slot.max(BATCHED_SHARE_MIN)
    }

    fn program_must_wait(&self, room: usize, pick: Pick, tests: usize) -> bool {
        self.work.program_may_grow(pick)
            || !self.rooms.holds_program(room, tests)
            || self.rooms.would_hold_up(room, (self.work.run(pick.queue), pick.group))
    }

    fn grant_one(&mut self, room: usize, pick: Pick) {
        let run = self.work.run(pick.queue);
        let session = self.rooms.session(room);
        self.grants.push(Grant { task: Some(TaskRef::at(run, pick.index)), session });
        self.work.take(pick, session);
        if self.rooms.take(room, pick, &self.work) {
            self.work.unpark();
        }
    }
}
