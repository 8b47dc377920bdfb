//! Selects the session for a task. The session must fit and have room. Sessions with an idle slot come first, then
//! those with the most credits left.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Freed;
use super::demand::Demand;
use super::planned::Planned;
use super::turns::Turns;
use super::work::{Pick, QueueId, Work};
use crate::State;
use crate::limits::{GROUP_LEASES_LOW, SESSION_LEASES_MAX};
use crate::planted::{self, Bug};
use crate::state::fits::ANY;
use crate::state::groups::GroupKey;
use crate::state::queues::Queues;
use crate::state::{Fit, Session, Trust};

/// Order of sessions; the greatest is best: one with an idle slot, then with the most credits left, then the oldest.
type Place = (bool, u32, Reverse<usize>);

/// A session that wants leases.
pub(super) struct SessionCapacity<'a> {
    session: &'a Session,
    state: &'a State,
    trust: Trust,
    credits: u32,
    /// Credits at the beginning of the plan.
    asked: u32,
    /// Leases that the session may hold in addition to its present ones, requested or not.
    leases_left: u32,
    /// Slots for which the session holds no lease. Grants of this plan count as leases.
    idle: u32,
    /// True if this plan has granted the session a lease.
    granted: bool,
    /// Numbers of the labels by which fits are found: those of the session, and those that its amounts may satisfy.
    labels: Vec<u32>,
    /// Resources that the grants of this plan take.
    planned: Planned<'a>,
    /// Groups that the session has begun and that have more ready tasks it could execute.
    open: BTreeMap<GroupKey, Open<'a>>,
    /// The next task of one of the session's own groups, if it is known.
    next: Option<Option<Pick>>,
}

/// Leases of a group that a session holds, including those that this plan grants.
#[derive(Clone, Copy, Default)]
struct Open<'a> {
    leases: u32,
    /// Fits of the group's tasks.
    fits: Option<&'a BTreeSet<u32>>,
    /// First and last task that the session holds.
    span: Option<(u32, u32)>,
}

/// The sessions that want leases.
pub(super) struct Rooms<'a> {
    rooms: Vec<SessionCapacity<'a>>,
    state: &'a State,
    /// True if a session may take tasks of only some runs.
    pub(super) has_held_back: bool,
    /// Locks that this plan has granted or reserved.
    locked: BTreeSet<&'a str>,
    /// Number of sessions that have credits left.
    left: usize,
    /// Sessions with credits left, by the number of a label; with [`ANY`] all of them.
    by_label: BTreeMap<u32, BTreeSet<Place>>,
    /// Sessions to which each group is open.
    having: BTreeMap<GroupKey, BTreeSet<usize>>,
    /// The next tasks of the sessions' own groups: first for sessions that could begin another group, then for those
    /// that could not. Outdated entries are corrected when they are read.
    own: [Turns<(Pick, usize)>; 2],
}

impl<'a> Rooms<'a> {
    pub(super) fn of(state: &'a State, credits: &BTreeMap<u64, u32>, freed: &Freed) -> Self {
        let room = |(id, credits): (&u64, &u32)| {
            let session = state.session(*id).filter(|session| !session.draining())?;
            let trust = state.trust(session.name());
            let credits = (*credits).min(session.leases_max().saturating_sub(session.lease_count()));
            let credits = match trust {
                Trust::Full | Trust::HeldBack => credits,
                Trust::Probed(left) => credits.min(left),
                Trust::None => 0,
            };
            let idle = session.idle_slots(freed.get(id).copied().unwrap_or(0));
            (credits > 0 && !session.is_taken()).then(|| SessionCapacity::of(state, session, trust, credits, idle))
        };
        let rooms: Vec<_> = credits.iter().filter_map(room).collect();
        let mut by_label: BTreeMap<u32, BTreeSet<Place>> = BTreeMap::new();
        let mut having: BTreeMap<GroupKey, BTreeSet<usize>> = BTreeMap::new();
        for (at, room) in rooms.iter().enumerate() {
            for label in &room.labels {
                by_label.entry(*label).or_default().insert(room.place(at));
            }
            for group in room.open.keys() {
                having.entry(*group).or_default().insert(at);
            }
        }
        let (left, has_held_back) = (rooms.len(), rooms.iter().any(|room| room.trust == Trust::HeldBack));
        Self { state, has_held_back, locked: BTreeSet::new(), left, rooms, by_label, having, own: Default::default() }
    }

    /// Finds the next tasks of the groups that sessions have begun.
    pub(super) fn begin(&mut self, work: &Work<'_>) {
        (0..self.rooms.len()).for_each(|at| self.find_next_own(at, work));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.left == 0
    }

    /// Returns the numbers of the labels that sessions have.
    pub(super) fn labels(&self) -> BTreeSet<u32> {
        self.by_label.keys().copied().collect()
    }

    /// Returns true if some session could execute a task of these queues if it had nothing else to do.
    pub(super) fn could_take_of(&self, queues: &Queues) -> bool {
        let heads = queues.heads().iter().filter_map(|(label, heads)| Some((self.by_label.get(label)?, heads)));
        let mut fits = heads.flat_map(|(places, heads)| heads.iter().map(move |(_, fit)| (places, *fit)));
        fits.any(|(places, fit)| {
            let fit = self.state.index.fits.get(fit).map(AsRef::as_ref);
            places.iter().any(|(_, _, Reverse(at))| self.rooms[*at].session.could_ever_fit(fit))
        })
    }

    /// Returns the session's number.
    pub(super) fn session(&self, room: usize) -> u64 {
        self.rooms[room].session.id()
    }

    /// Returns the session's slots, and its leases with those of this plan.
    pub(super) fn load(&self, room: usize) -> (u64, u64) {
        let SessionCapacity { session, leases_left, .. } = &self.rooms[room];
        (session.slots().into(), (session.leases_max() - leases_left).into())
    }

    pub(super) fn is_idle(&self, room: usize) -> bool {
        self.rooms[room].is_idle()
    }

    /// Returns the best willing session that has room for one task of this queue. One with an idle slot is best,
    /// because the task need not wait there, then one with the most credits left.
    pub(super) fn best_for(
        &self,
        queue: QueueId,
        work: &Work<'_>,
        willing: impl Fn(&SessionCapacity<'_>) -> bool,
    ) -> Option<usize> {
        let (fit, label) = (work.fit(queue), work.label(queue));
        if !self.locks_are_free(fit) {
            return None;
        }
        let places = self.by_label.get(&label)?.iter().rev().map(|(_, _, Reverse(at))| *at);
        places.into_iter().find(|at| willing(&self.rooms[*at]) && self.rooms[*at].fits(queue, 0, work))
    }

    /// Returns the other queues of the task's serial group or program, if some worker could run all its tests.
    pub(super) fn rest_of_group(&self, pick: Pick, work: &Work<'_>) -> Vec<QueueId> {
        if work.serial_group(pick.queue, pick.group).is_none() && work.program_size(pick) == 0 {
            return Vec::new();
        }
        let group = (work.run(pick.queue), pick.group);
        let rest: Vec<_> = work.queues_of(group).filter(|queue| *queue != pick.queue).collect();
        let takes_all = |session: &Session| {
            !session.draining()
                && self.state.trust(session.name()) == Trust::Full
                && work.queues_of(group).all(|queue| session.could_ever_fit(work.fit(queue)))
        };
        if rest.is_empty() || self.state.sessions().any(takes_all) { rest } else { Vec::new() }
    }

    /// Returns this session if it has room for one task of this queue.
    pub(super) fn of_session(&self, session: u64, queue: QueueId, work: &Work<'_>) -> Option<usize> {
        let at = self.rooms.binary_search_by_key(&session, |room| room.session.id()).ok()?;
        let (room, fit) = (&self.rooms[at], work.fit(queue));
        (room.credits > 0 && room.fits(queue, 0, work) && self.locks_are_free(fit)).then_some(at)
    }

    fn locks_are_free(&self, fit: Option<&Fit>) -> bool {
        let taken = |lock: &String| self.locked.contains(lock.as_str()) && !planted::is(Bug::IgnoreLocks);
        self.state.locks_are_free(fit) && !fit.is_some_and(|fit| fit.locks.iter().any(taken))
    }

    /// Reserves the locks and the worker that a task waits for.
    pub(super) fn keep(&mut self, demand: &Demand<'a>) {
        self.locked.extend(demand.locks.iter().map(String::as_str));
        let session = demand.session.into_iter();
        let kept = session.filter_map(|id| self.rooms.binary_search_by_key(&id, |room| room.session.id()).ok());
        for at in kept.collect::<Vec<_>>() {
            self.close(at);
        }
    }

    /// Returns true if the session has room for a program with so many tests. One that is too large for the session
    /// needs half of its leases, so that it has few parts and need not wait for an idle session.
    pub(super) fn holds_program(&self, at: usize, tests: usize) -> bool {
        let (most, left) = (self.rooms[at].session.leases_max() as usize, self.rooms[at].leases_left as usize);
        left >= if tests > most { most / 2 } else { tests }
    }

    /// Returns each session with a group of a suite that stays in one process, and that it may soon have no tests of.
    pub(super) fn groups_running_low(&self) -> Vec<(usize, GroupKey)> {
        let is_serial = |(run, group): GroupKey| self.state.run(run).and_then(|run| run.serial_group(group)).is_some();
        let rooms = self.rooms.iter().enumerate();
        let open = rooms.flat_map(|(at, room)| room.open.iter().map(move |(group, open)| (at, *group, open.leases)));
        let low = open.filter(|(_, group, leases)| (1..GROUP_LEASES_LOW).contains(leases) && is_serial(*group));
        low.map(|(at, group, _)| (at, group)).collect()
    }

    /// Returns the number of tests that the session may still get of a group that stays in one process.
    pub(super) fn group_left(&self, at: usize, group: GroupKey) -> usize {
        self.rooms[at].open.get(&group).map_or(0, |open| SESSION_LEASES_MAX.saturating_sub(open.leases) as usize)
    }

    /// Returns the number of tasks by which a stretch may grow. Only whole groups may fill the session beyond that.
    pub(super) fn queue_left(&self, at: usize) -> usize {
        let room = &self.rooms[at];
        SESSION_LEASES_MAX.saturating_sub(room.session.leases_max() - room.leases_left) as usize
    }

    /// Returns true if a program would wait behind another one in this session, while other sessions may become free.
    pub(super) fn would_hold_up(&self, at: usize, (run, group): GroupKey) -> bool {
        let room = &self.rooms[at];
        let runner = self.state.run(run).and_then(|run| run.options().runner.as_ref());
        runner.is_some_and(|runner| runner.one_at_a_time)
            && self.state.sessions().nth(1).is_some()
            && (room.granted || room.session.groups.keys().any(|held| held.0 == run && held.1 != group))
    }

    /// Stops this plan from granting the session anything more.
    pub(super) fn close(&mut self, at: usize) {
        let before = self.rooms[at].place(at);
        if std::mem::take(&mut self.rooms[at].credits) > 0 {
            self.move_place(at, before);
        }
    }

    /// Returns the most urgent next task of a session's own group. `only_full`: only sessions that cannot begin another
    /// group count.
    pub(super) fn most_due_own(&mut self, work: &Work<'_>, only_full: bool) -> Option<(usize, Pick)> {
        let of_full = self.first_own(work, true);
        if only_full {
            return of_full;
        }
        let of_others = self.first_own(work, false);
        of_full.into_iter().chain(of_others).min_by_key(|(at, pick)| (pick.due, *at))
    }

    fn first_own(&mut self, work: &Work<'_>, full: bool) -> Option<(usize, Pick)> {
        let own = usize::from(full);
        loop {
            let (run, (pick, at)) = self.own[own].first(work.shares())?;
            let room = &mut self.rooms[at];
            let counts = room.credits > 0 && room.is_full() == full;
            let now = if counts { room.next_own(work) } else { None };
            match now {
                Some(now) if now.is_at(&pick) => return Some((at, now)),
                Some(now) if now.queue.0 != run => {
                    self.own[own].replace_first(run, None);
                    self.own[own].push(now.queue.0, (now.of_run(), at), work.shares());
                }
                now => self.own[own].replace_first(run, now.map(|now| (now.of_run(), at))),
            }
        }
    }

    fn find_next_own(&mut self, at: usize, work: &Work<'_>) {
        let room = &mut self.rooms[at];
        if room.credits > 0 && !room.open.is_empty() {
            let (full, next) = (room.is_full(), room.next_own(work));
            if let Some(next) = next {
                self.own[usize::from(full)].push(next.queue.0, (next.of_run(), at), work.shares());
            }
        }
    }

    /// Takes room for a task that `work` has granted. Returns `true` if sessions can begin other groups because of
    /// this.
    pub(super) fn take(&mut self, at: usize, pick: Pick, work: &Work<'a>) -> bool {
        let room = &mut self.rooms[at];
        let before = room.place(at);
        let fit = work.fit(pick.queue);
        let group = (work.run(pick.queue), pick.group);
        room.planned.take(fit, work.serial_group(pick.queue, pick.group));
        self.locked.extend(fit.into_iter().flat_map(|fit| &fit.locks).map(String::as_str));
        let room = &mut self.rooms[at];
        let had_credits = room.credits > 0;
        room.credits = room.credits.saturating_sub(1);
        room.leases_left = room.leases_left.saturating_sub(1);
        room.granted = true;
        if room.session.is_taken_by(fit) && !planted::is(Bug::ShareExclusive) {
            room.credits = 0;
        }
        room.idle = room.idle.saturating_sub(room.session.slots_of(fit));
        room.next = None;
        if had_credits {
            self.move_place(at, before);
        }
        let mut opened = false;
        if group.1 > 0 {
            let room = &mut self.rooms[at];
            let fits = fits_of_group(self.state, group);
            room.open.entry(group).or_insert_with(|| Open { fits, ..Open::default() }).add(pick.index);
            self.having.entry(group).or_default().insert(at);
            opened = self.close_finished(group, work);
        }
        self.find_next_own(at, work);
        opened
    }

    /// Returns the task that continues the group or file of a granted one, even if the session has no credits left.
    pub(super) fn more_after(&self, at: usize, pick: Pick, work: &Work<'_>) -> Option<Pick> {
        match pick.group {
            0 => work.next_in_file(pick).filter(|next| self.takes_more(at, next.queue, 0, work)),
            group => self.next_in_group(at, (work.run(pick.queue), group), work),
        }
    }

    fn takes_more(&self, at: usize, queue: QueueId, group: u32, work: &Work<'_>) -> bool {
        let room = &self.rooms[at];
        room.leases_left > 0
            && room.trust_in(work.run(queue)) == Trust::Full
            && room.fits(queue, group, work)
            && self.locks_are_free(work.fit(queue))
    }

    /// Returns the next task of a group that the session has begun, even if it has no credits left.
    pub(super) fn next_in_group(&self, at: usize, group: GroupKey, work: &Work<'_>) -> Option<Pick> {
        let room = &self.rooms[at];
        let open = room.open.get(&group)?;
        let queues = work.queues_of(group).filter(|queue| self.takes_more(at, *queue, group.1, work));
        let next = queues.filter_map(|queue| work.next_of(queue, group.1, open.span, room.session.id())).min()?;
        // A longer stretch would reserve the amounts that other slots need for their groups.
        let is_fair =
            work.is_whole(next.queue, next.group) || room.has_for_each_slot(work.fit(next.queue), open.leases + 1);
        is_fair.then_some(next)
    }

    fn move_place(&mut self, at: usize, before: Place) {
        let room = &self.rooms[at];
        for label in &room.labels {
            let places = self.by_label.get_mut(label).expect("every room stands with its labels");
            places.remove(&before);
            if room.credits > 0 {
                places.insert(room.place(at));
            }
        }
        self.left -= usize::from(room.credits == 0);
    }

    /// Closes a group to the sessions that can execute nothing more of it. Returns `true` if one of them can begin
    /// another group now.
    fn close_finished(&mut self, group: GroupKey, work: &Work<'_>) -> bool {
        let having = self.having.get(&group).into_iter().flatten().copied();
        let finished: Vec<_> = having.filter(|at| !work.has_more_for(self.rooms[*at].session, group)).collect();
        let mut opened = false;
        for at in finished {
            let room = &mut self.rooms[at];
            let was_full = room.is_full();
            room.open.remove(&group);
            let opens = was_full && !room.is_full();
            opened |= opens && room.credits > 0;
            self.having.entry(group).or_default().remove(&at);
            if opens {
                self.find_next_own(at, work);
            }
        }
        opened
    }
}

impl<'a> SessionCapacity<'a> {
    fn of(state: &'a State, session: &'a Session, trust: Trust, credits: u32, idle: u32) -> Self {
        let fits = &state.index.fits;
        let mut open = BTreeMap::new();
        let groups = session.groups.iter().map(|(group, tasks)| (group, Some(tasks)));
        let pins = session.pins.iter().filter(|group| !session.groups.contains_key(*group));
        for (group, tasks) in groups.chain(pins.map(|group| (group, None))) {
            let Some(of_group) = fits_of_group(state, *group) else { continue };
            if of_group.iter().any(|number| session.could_ever_fit(fits.get(*number).map(AsRef::as_ref))) {
                open.insert(*group, Open::of(tasks, of_group));
            }
        }
        let labels = session.labels().iter().filter_map(|(key, value)| fits.label_number(key, value));
        let amounts = session.resources().keys().flat_map(|name| fits.amount_numbers(name));
        let labels = std::iter::once(ANY).chain(labels).chain(amounts).collect();
        let leases_left = session.leases_max().saturating_sub(session.lease_count());
        Self {
            session,
            state,
            trust,
            credits,
            asked: credits,
            leases_left,
            idle,
            granted: false,
            labels,
            planned: Planned::new(session),
            open,
            next: None,
        }
    }

    fn place(&self, at: usize) -> Place {
        (self.idle > 0, self.credits, Reverse(at))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idle > 0
    }

    /// Returns true if the session has begun as many groups as it can work on at once.
    pub(super) fn is_full(&self) -> bool {
        self.open.len() >= self.session.slots() as usize
    }

    fn trust_in(&self, run: u64) -> Trust {
        if self.trust == Trust::HeldBack { self.state.trust_in(self.session.name(), run) } else { self.trust }
    }

    /// Returns true if the session's amounts are enough for so many tasks in each slot.
    fn has_for_each_slot(&self, fit: Option<&Fit>, tasks: u32) -> bool {
        let all = u64::from(tasks) * u64::from(self.session.slots());
        self.session.amounts(fit).into_iter().all(|(name, amount)| self.session.declared(name) / all >= amount)
    }

    /// `begun` is the task's group if the session has begun it, otherwise 0.
    pub(super) fn fits(&self, queue: QueueId, begun: u32, work: &Work<'_>) -> bool {
        let fit = work.fit(queue);
        self.trust_in(work.run(queue)).allows(fit)
            && self.session.could_ever_fit(fit)
            && self.session.has_company_for(fit)
            && !(self.granted && self.session.is_taken_by(fit))
            && self.planned.has_free(fit, work.serial_group(queue, begun))
    }

    /// Returns the next task of the session's own group with the fewest leases. It searches again only after that task
    /// has been taken.
    fn next_own(&mut self, work: &Work<'_>) -> Option<Pick> {
        let session = self.session.id();
        let known = self.next.filter(|next| next.is_none_or(|pick| work.is_ready(pick, session)));
        let next = known.unwrap_or_else(|| self.find_own(work));
        *self.next.insert(next.map(|pick| work.as_due(pick)))
    }

    fn find_own(&self, work: &Work<'_>) -> Option<Pick> {
        let mut open: Vec<_> = self.open.iter().collect();
        open.sort_by_key(|(_, open)| open.leases);
        let of_group = |(group, open): &(&GroupKey, &Open<'_>)| {
            let (run, group) = **group;
            let line = work.line(run)?;
            // A session asks while a slot lacks a group. If there is no other, its slots share this one.
            let sharing = self.session.slots().saturating_sub(self.session.groups.len() as u32) + 1;
            let most =
                work.stretch(line, group).map(|most| most.tasks_max.saturating_mul(sharing).saturating_add(self.asked));
            if most.is_some_and(|most| open.leases >= most) {
                return None;
            }
            let queues = open.fits.into_iter().flatten().map(|fit| (line, *fit));
            let next = |queue| work.next_of(queue, group, open.span, self.session.id());
            let next = queues.filter(|queue| self.fits(*queue, group, work)).filter_map(next).min();
            next.filter(|next| !(open.has_enough_before(next.index) && work.serial_group(next.queue, group).is_some()))
        };
        let mut equal = open.chunk_by(|(_, one), (_, other)| one.leases == other.leases);
        equal.find_map(|groups| groups.iter().filter_map(of_group).min())
    }
}

/// Returns the fits of a group's ready tasks, as they were before the plan.
fn fits_of_group(state: &State, (run, group): GroupKey) -> Option<&BTreeSet<u32>> {
    state.index.ready.get(&run)?.fits_of_group(group)
}

impl<'a> Open<'a> {
    fn of(tasks: Option<&BTreeSet<u32>>, fits: &'a BTreeSet<u32>) -> Self {
        let span = tasks.and_then(|tasks| tasks.first().copied().zip(tasks.last().copied()));
        let leases = tasks.map_or(0, |tasks| u32::try_from(tasks.len()).unwrap_or(u32::MAX));
        Self { leases, fits: Some(fits), span }
    }

    /// Returns true if one process has many tests to run before it needs this one. A returned test does not wait.
    fn has_enough_before(&self, index: u32) -> bool {
        self.leases >= GROUP_LEASES_LOW && self.span.is_some_and(|(_, last)| last < index)
    }

    fn add(&mut self, index: u32) {
        self.leases += 1;
        let (from, to) = self.span.unwrap_or((index, index));
        self.span = Some((from.min(index), to.max(index)));
    }
}
