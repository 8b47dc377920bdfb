//! Selects the work to grant, most urgent first. The next run is decided by [`share`](super::share). Within the run,
//! tasks of higher priority come first, then returned tasks, then the longest.
//!
//! A plan does not change the state: its own grants are remembered here. Queues are read only when it is their turn. So
//! the cost of a plan depends on its grants, not on the waiting tasks.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque, btree_set};

use muster_proto::limits::WHOLE_GROUP_MIN;

use super::share::{RunDue, Shares};
use super::stretch::{Stretch, file_of};
use super::turns::{Order, Turns};
use crate::State;
use crate::limits::PROGRAM_UNCUT_TESTS_MAX;
use crate::state::groups::GroupKey;
use crate::state::queues::{Head, Queues};
use crate::state::ready::{Ready, group_length_us};
use crate::state::ready_key::{Ranked, ReadyKey};
use crate::state::spans;
use crate::state::{Fit, Run, Session};

/// Order of work; the least is next.
pub(super) type Due = (RunDue, ReadyKey);

/// A queue: the number of its run in this plan, and the number of its fit.
pub(super) type QueueId = (usize, u32);

/// A task that may be granted next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pick {
    pub(super) due: Due,
    pub(super) queue: QueueId,
    /// 0 = none.
    pub(super) group: u32,
    pub(super) index: u32,
    /// True if the task is taken from the end of the group.
    pub(super) last: bool,
}

impl Pick {
    /// Returns the same task for comparison with others of its run.
    pub(super) fn of_run(self) -> Self {
        Self { due: (RunDue::default(), self.due.1), ..self }
    }

    /// Returns true if both are the same task of the same queue.
    pub(super) fn is_at(&self, other: &Self) -> bool {
        self.of_run() == other.of_run()
    }
}

/// Ready tasks of one run.
struct Line<'a> {
    run: &'a Run,
    queues: &'a Queues,
    /// Heads of queues that were not read yet, by label.
    heads: Vec<btree_set::Iter<'a, Head>>,
    /// Candidates for the most urgent task, as far as they were checked. They only become less urgent.
    next: BinaryHeap<Reverse<(ReadyKey, Source)>>,
    /// True if the run is in the order of runs.
    is_due: bool,
    /// True if it was the run's turn before.
    is_open: bool,
}

/// Location of a task that may be the most urgent of its run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// At the head of a queue with this label that was not read yet.
    Heads(usize),
    /// The most urgent task without a group, in the queue with this fit.
    Single(u32),
    /// The most urgent free group in the queue with this fit.
    Group(u32),
}

/// Part of a queue that was read and that this plan has not granted.
struct Queue<'a> {
    single: spans::Iter<'a>,
    /// Groups that may be free.
    ranked: btree_set::Iter<'a, Ranked>,
    /// Groups that other sessions may take from: those begun before, and those that this plan has begun.
    begun: btree_set::Iter<'a, Ranked>,
    begun_now: VecDeque<Ranked>,
}

/// All ready tasks.
pub(super) struct Work<'a> {
    state: &'a State,
    /// Labels of the sessions that want leases.
    labels: &'a BTreeSet<u32>,
    lines: Vec<Line<'a>>,
    of_run: BTreeMap<u64, usize>,
    shares: Shares,
    runs: Order,
    queues: BTreeMap<QueueId, Queue<'a>>,
    /// Fits for which no session has room: in one line, or in any.
    refused: BTreeSet<(Option<usize>, u32)>,
    /// Free groups that only sessions with enough open groups could take.
    parked: Vec<(usize, ReadyKey, Source)>,
    /// Queues with groups that other sessions may take from.
    begun: Turns<(ReadyKey, QueueId)>,
    /// Remaining tasks of the groups from which this plan has granted tasks.
    cursors: BTreeMap<(QueueId, u32), btree_set::Iter<'a, ReadyKey>>,
    /// Sessions that got leases of these groups.
    holders: BTreeMap<GroupKey, BTreeSet<u64>>,
    /// Slots of all sessions, counted when they are first needed.
    all_slots: OnceCell<u64>,
}

impl<'a> Work<'a> {
    /// Creates the work for a plan. `labels`: labels of the sessions that want leases. `is_wanted`: returns true if one
    /// of these sessions could execute a task of a run.
    pub(super) fn of(state: &'a State, labels: &'a BTreeSet<u32>, is_wanted: impl Fn(&Queues) -> bool) -> Self {
        let runs = state.index.ready.keys().map(|key| state.run(*key).expect("queues belong to runs"));
        let mut work = Self {
            state,
            labels,
            lines: Vec::new(),
            of_run: BTreeMap::new(),
            shares: Shares::of(state, runs.clone().zip(state.index.ready.values()), is_wanted),
            runs: Order::default(),
            queues: BTreeMap::new(),
            refused: BTreeSet::new(),
            parked: Vec::new(),
            begun: Turns::default(),
            cursors: BTreeMap::new(),
            holders: BTreeMap::new(),
            all_slots: OnceCell::new(),
        };
        for (number, (run, queues)) in runs.zip(state.index.ready.values()).enumerate() {
            work.of_run.insert(run.key(), number);
            work.lines.push(Line::of(run, queues));
        }
        (0..work.lines.len()).for_each(|line| work.runs.push(line, &work.shares));
        work
    }

    pub(super) fn fit(&self, (_, fit): QueueId) -> Option<&'a Fit> {
        self.state.index.fits.get(fit).map(AsRef::as_ref)
    }

    /// Returns the number of a label without which no session can have room.
    pub(super) fn label(&self, (_, fit): QueueId) -> u32 {
        self.state.index.fits.label(fit)
    }

    pub(super) fn run(&self, (line, _): QueueId) -> u64 {
        self.lines[line].run.key()
    }

    pub(super) fn shares(&self) -> &Shares {
        &self.shares
    }

    /// Returns the same task with its present urgency.
    pub(super) fn as_due(&self, mut pick: Pick) -> Pick {
        pick.due.0 = self.shares.due(pick.queue.0);
        pick
    }

    /// Returns the most urgent work that no session has begun. Entries only become less urgent, so their order is
    /// corrected when they are read.
    pub(super) fn most_due(&mut self) -> Option<Pick> {
        loop {
            let line = self.runs.first(&self.shares)?;
            if let Some((key, fit, group)) = self.next_in(line) {
                let due = (self.shares.due(line), key);
                return Some(Pick { due, queue: (line, fit), group, index: key.3, last: false });
            }
            self.runs.remove_first();
            self.lines[line].is_due = false;
        }
    }

    /// Returns the most urgent task of a run: its place, its fit and its group.
    fn next_in(&mut self, line: usize) -> Option<(ReadyKey, u32, u32)> {
        self.lines[line].open(self.labels);
        loop {
            let Reverse((key, source)) = *self.lines[line].next.peek()?;
            let now = match source {
                Source::Heads(heads) => {
                    self.open_next(line, heads);
                    continue;
                }
                Source::Single(fit) if !self.is_refused((line, fit)) => {
                    self.single((line, fit)).map(|key| (key, fit, 0))
                }
                Source::Group(fit) if !self.is_refused((line, fit)) => {
                    self.free_group((line, fit)).map(|(key, group)| (key, fit, group))
                }
                Source::Single(_) | Source::Group(_) => None,
            };
            if now.is_some_and(|(now, ..)| now == key) {
                return now;
            }
            self.lines[line].next.pop();
            self.lines[line].next.extend(now.map(|(now, ..)| Reverse((now, source))));
        }
    }

    /// Reads the first queue with this label that was not read yet.
    fn open_next(&mut self, line: usize, heads: usize) {
        let Line { next, heads: all, .. } = &mut self.lines[line];
        next.pop();
        let Some((_, fit)) = all[heads].next().copied() else { return };
        next.extend(all[heads].clone().next().map(|(key, _)| Reverse((*key, Source::Heads(heads)))));
        if self.is_refused((line, fit)) {
            return;
        }
        self.look_at((line, fit));
        let single = self.single((line, fit)).map(|key| (key, Source::Single(fit)));
        let group = self.free_group((line, fit)).map(|(key, _)| (key, Source::Group(fit)));
        self.lines[line].next.extend(single.into_iter().chain(group).map(Reverse));
    }

    fn look_at(&mut self, queue: QueueId) {
        let Some(ready) = self.lines[queue.0].queues.get(queue.1) else { return };
        let (begun, begun_now) = (ready.begun(), VecDeque::new());
        let first = begun.clone().next().copied();
        let new = Queue { single: ready.single(), ranked: ready.ranked(), begun, begun_now };
        if let Entry::Vacant(vacant) = self.queues.entry(queue) {
            vacant.insert(new);
            first.into_iter().for_each(|(key, _)| self.begun.push(queue.0, (key, queue), &self.shares));
        }
    }

    /// Returns the most urgent task without a group in a queue, even if it is not the run's turn.
    pub(super) fn head_of(&mut self, run: u64, fit: u32) -> Option<Pick> {
        let queue = (*self.of_run.get(&run)?, fit);
        self.look_at(queue);
        let key = self.single(queue)?;
        Some(Pick { due: (self.shares.due(queue.0), key), queue, group: 0, index: key.3, last: false })
    }

    fn single(&self, queue: QueueId) -> Option<ReadyKey> {
        self.queues.get(&queue)?.single.clone().next()
    }

    /// Returns the most urgent group that no session has begun. Groups before it are begun, and are remembered as such.
    fn free_group(&mut self, queue: QueueId) -> Option<Ranked> {
        loop {
            let (key, group) = *self.queues.get(&queue)?.ranked.clone().next()?;
            if self.is_free(queue, group) {
                return Some((key, group));
            }
            let known = self.queues.get_mut(&queue)?;
            known.ranked.next();
            known.begun_now.push_back((key, group));
            self.begun.push(queue.0, (key, queue), &self.shares);
        }
    }

    fn is_free(&self, queue: QueueId, group: u32) -> bool {
        let run = self.lines[queue.0].run;
        let key = (run.key(), group);
        !self.holders.contains_key(&key)
            && self.state.index.groups.holders(key).next().is_none()
            && self.state.pinned_to(run, group, self.fit(queue)).is_none()
    }

    /// Sets a fit aside, because no session has room for its tasks. `only_of_run`: other runs may find room.
    pub(super) fn set_aside(&mut self, (line, fit): QueueId, only_of_run: bool) {
        self.refused.insert((only_of_run.then_some(line), fit));
    }

    fn is_refused(&self, (line, fit): QueueId) -> bool {
        self.refused.contains(&(None, fit)) || self.refused.contains(&(Some(line), fit))
    }

    /// Sets the most urgent group aside, because only sessions with enough open groups have room for it.
    pub(super) fn park(&mut self, pick: Pick) {
        if let Some(Reverse((key, source))) = self.lines[pick.queue.0].next.pop() {
            self.parked.push((pick.queue.0, key, source));
        }
    }

    /// Leaves out the most urgent group, because it must wait. Later groups may go.
    pub(super) fn skip(&mut self, pick: Pick) {
        self.queues.get_mut(&pick.queue).expect("it was looked at").ranked.next();
    }

    /// Brings back the groups that were set aside, because a session has room for another group again.
    pub(super) fn unpark(&mut self) {
        for (line, key, source) in std::mem::take(&mut self.parked) {
            self.lines[line].next.push(Reverse((key, source)));
            if !std::mem::replace(&mut self.lines[line].is_due, true) {
                self.runs.push(line, &self.shares);
            }
        }
    }

    fn cursor(&self, queue: QueueId, group: u32) -> btree_set::Iter<'a, ReadyKey> {
        let of_group = || self.lines[queue.0].queues.get(queue.1).and_then(|ready: &'a Ready| ready.of_group(group));
        let begun = if self.cursors.is_empty() { None } else { self.cursors.get(&(queue, group)).cloned() };
        begun.or_else(of_group).unwrap_or_default()
    }

    /// Returns true if more tasks of the group are ready that the session could execute.
    pub(super) fn has_more_for(&self, session: &Session, (run, group): GroupKey) -> bool {
        let mut queues = self.queues_of((run, group));
        queues.any(|queue| session.could_ever_fit(self.fit(queue)) && self.cursor(queue, group).len() > 0)
    }

    /// Returns the queues that contain tasks of a group.
    pub(super) fn queues_of(&self, (run, group): GroupKey) -> impl Iterator<Item = QueueId> + '_ {
        let line = self.of_run.get(&run).copied();
        let fits = line.map(|line| {
            self.lines[line].queues.fits_of_group(group).into_iter().flatten().map(move |fit| (line, *fit))
        });
        fits.into_iter().flatten()
    }

    /// Returns true if the group must stay in one process.
    pub(super) fn is_whole(&self, (line, _): QueueId, group: u32) -> bool {
        self.lines[line].run.stays_whole(group)
    }

    pub(super) fn serial_group(&self, (line, _): QueueId, group: u32) -> Option<GroupKey> {
        self.lines[line].run.serial_group(group)
    }

    /// Returns the number of ready tests in the task's program; 0 if it has no program that runs whole.
    pub(super) fn program_size(&self, pick: Pick) -> usize {
        let run = self.lines[pick.queue.0].run;
        if pick.group < WHOLE_GROUP_MIN || !run.has_programs() {
            return 0;
        }
        let ready = self.queues_of((run.key(), pick.group)).map(|queue| self.cursor(queue, pick.group));
        let own = |tests: btree_set::Iter<'_, ReadyKey>| match run.options().groups_pinned {
            true => tests.take_while(|key| !run.take_turns(pick.index, key.3)).count(),
            false => tests.len(),
        };
        ready.map(own).sum()
    }

    /// Returns true if more tests of the task's program may be on their way.
    pub(super) fn program_may_grow(&self, pick: Pick) -> bool {
        self.lines[pick.queue.0].run.may_continue(pick.index) && self.program_size(pick) > PROGRAM_UNCUT_TESTS_MAX
    }

    /// Returns the limits of a stretch of this group, or of a file if the group is 0; `None` if there are no stretches.
    pub(super) fn stretch(&self, line: usize, group: u32) -> Option<Stretch> {
        let run = self.lines[line].run;
        has_stretches(run, group).then(|| Stretch::of(run, self.all_slots()))
    }

    pub(super) fn all_slots(&self) -> u64 {
        *self.all_slots.get_or_init(|| self.state.sessions().map(|session| u64::from(session.slots())).sum())
    }

    /// Returns the next task without a group, if it follows this one in its file.
    pub(super) fn next_in_file(&self, pick: Pick) -> Option<Pick> {
        let key = self.single(pick.queue).filter(|key| key.3 == pick.index + 1)?;
        let file = |index| self.lines[pick.queue.0].run.task(index).map(|task| file_of(task.name()));
        (file(pick.index) == file(key.3)).then_some(Pick { due: (pick.due.0, key), index: key.3, ..pick })
    }

    pub(super) fn expected_us(&self, pick: Pick) -> u64 {
        self.state.expected_us(self.lines[pick.queue.0].run, pick.index)
    }

    /// Returns the number of the run in this plan.
    pub(super) fn line(&self, run: u64) -> Option<usize> {
        self.of_run.get(&run).copied()
    }

    /// Returns the next task of a group for a session that has begun it and holds leases of its tasks `from..=to`
    /// (`held`). If several sessions work on a group, each continues at the end that is nearer to its own tasks.
    /// In a suite they all go forward.
    pub(super) fn next_of(&self, queue: QueueId, group: u32, held: Option<(u32, u32)>, session: u64) -> Option<Pick> {
        let run = self.lines[queue.0].run;
        let key = (run.key(), group);
        let (holders, total_us) = self.state.index.groups.of(key);
        let planned = self.holders.get(&key);
        let shared = [holders, planned].into_iter().flatten().flatten().any(|other| *other != session);
        if shared && run.stays_whole(group) {
            return None;
        }
        let cursor = self.cursor(queue, group);
        let (first, last) = (*cursor.clone().next()?, *cursor.clone().next_back()?);
        if held.is_some_and(|(from, _)| run.take_turns(from, first.3)) {
            return None;
        }
        let nearer_to_last = held.is_some_and(|(from, to)| last.3.abs_diff(from) < first.3.abs_diff(to));
        let last_is_next = shared && nearer_to_last && !run.is_suite();
        let (priority, front, _, index) = if last_is_next { last } else { first };
        let due =
            (self.shares.due(queue.0), (priority, front, Reverse(group_length_us(total_us, run.is_suite())), index));
        Some(Pick { due, queue, group, index, last: last_is_next })
    }

    fn holders_of(&self, group: GroupKey) -> impl Iterator<Item = u64> + '_ {
        let planned = self.holders.get(&group).into_iter().flatten().copied();
        self.state.index.groups.holders(group).chain(planned)
    }

    /// Returns the last task of the most urgent group that a session has begun; in a suite, the next one. Groups that
    /// must stay whole are left out.
    pub(super) fn most_due_stolen(&mut self) -> Option<Pick> {
        loop {
            let (run, (key, queue)) = self.begun.first(&self.shares)?;
            let now = self.stolen(queue);
            if now.is_some_and(|now| now.due.1 == key) {
                return now;
            }
            self.begun.replace_first(run, now.map(|now| (now.due.1, queue)));
        }
    }

    fn stolen(&mut self, queue: QueueId) -> Option<Pick> {
        if self.is_refused(queue) {
            return None;
        }
        let run = self.lines[queue.0].run;
        loop {
            let known = self.queues.get(&queue)?;
            let (before, now) = (known.begun.clone().next(), known.begun_now.front());
            let (key, group) = *before.into_iter().chain(now).min()?;
            let (mut cursor, last) = (self.cursor(queue, group), !run.is_suite());
            let next = if last { cursor.next_back() } else { cursor.next() };
            if let Some((.., index)) = next.filter(|_| !run.stays_whole(group)) {
                let due = (self.shares.due(queue.0), key);
                return Some(Pick { due, queue, group, index: *index, last });
            }
            let is_of_now = now == Some(&(key, group));
            let known = self.queues.get_mut(&queue)?;
            if is_of_now {
                known.begun_now.pop_front();
            } else {
                known.begun.next();
            }
        }
    }

    /// Returns true if the task was not taken since it was picked for this session, and neither was its group.
    pub(super) fn is_ready(&self, pick: Pick, session: u64) -> bool {
        let run = self.lines[pick.queue.0].run;
        if run.stays_whole(pick.group) && self.holders_of((run.key(), pick.group)).any(|other| other != session) {
            return false;
        }
        let mut cursor = self.cursor(pick.queue, pick.group);
        let next = if pick.last { cursor.next_back() } else { cursor.next() };
        next.is_some_and(|key| key.3 == pick.index)
    }

    /// Notes that the task is granted to this session.
    pub(super) fn take(&mut self, pick: Pick, session: u64) {
        self.shares.granted(pick.queue.0);
        if pick.group == 0 {
            self.queues.get_mut(&pick.queue).expect("it was looked at").single.next();
            return;
        }
        let mut cursor = self.cursor(pick.queue, pick.group);
        if pick.last {
            cursor.next_back()
        } else {
            cursor.next()
        };
        let run = self.run(pick.queue);
        self.cursors.insert((pick.queue, pick.group), cursor);
        self.holders.entry((run, pick.group)).or_default().insert(session);
    }
}

/// Returns true if the tests of a group, or those without one, are leased in [stretches](super::stretch).
pub(crate) fn has_stretches(run: &Run, group: u32) -> bool {
    run.is_suite() && !run.stays_whole(group)
}

impl<'a> Line<'a> {
    fn of(run: &'a Run, queues: &'a Queues) -> Self {
        Self { run, queues, heads: Vec::new(), next: BinaryHeap::new(), is_due: true, is_open: false }
    }

    /// Prepares the queues of the run. Only tasks that need one of these labels, or none, can have room.
    fn open(&mut self, labels: &BTreeSet<u32>) {
        if std::mem::replace(&mut self.is_open, true) {
            return;
        }
        let all = self.queues.heads();
        self.heads = if all.len() < labels.len() {
            all.iter().filter(|(label, _)| labels.contains(label)).map(|(_, heads)| heads.iter()).collect()
        } else {
            labels.iter().filter_map(|label| all.get(label)).map(BTreeSet::iter).collect()
        };
        let first = |(number, heads): (usize, &btree_set::Iter<'a, Head>)| {
            let (key, _) = heads.clone().next()?;
            Some(Reverse((*key, Source::Heads(number))))
        };
        self.next = self.heads.iter().enumerate().filter_map(first).collect();
    }
}
