//! Ready tasks of one run and fit: those without a group in one queue, each group in a queue of its own, and the groups
//! ranked against one another.

use crate::state::ready_key::{Ranked, ReadyKey};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, btree_set};

use super::spans::{self, Spans};
use super::task::Task;
use crate::limits::{SHORT_TASK_US, SUITE_LONG_US};

/// Ready tasks of one run and fit.
#[derive(Debug, Default)]
pub(crate) struct Ready {
    is_of_suite: bool,
    single: Spans,
    groups: BTreeMap<u32, Group>,
    /// Groups of which no session holds a lease.
    ranked: BTreeSet<Ranked>,
    /// The others.
    begun: BTreeSet<Ranked>,
    /// First key of the queue. Every change reads it, so it is stored where a read touches little else.
    head: Option<ReadyKey>,
}

#[derive(Debug, Default)]
struct Group {
    tasks: BTreeSet<ReadyKey>,
    expected_us: u64,
    /// A session holds a lease of the group.
    is_begun: bool,
}

impl Group {
    fn rank(&self, group: u32, is_of_suite: bool) -> Option<Ranked> {
        let (priority, front, _, index) = *self.tasks.first()?;
        Some(((priority, front, Reverse(group_length_us(self.expected_us, is_of_suite)), index), group))
    }
}

fn key(task: &Task, index: u32, is_of_suite: bool) -> ReadyKey {
    let rounded = if is_of_suite { suite_length_us } else { length_us };
    let length_us = if task.group > 0 { 0 } else { rounded(task.expected_us) };
    (Reverse(task.priority), Reverse(task.front), Reverse(length_us), index)
}

/// Returns the length that counts for the order: rounded down to an eighth, and 0 if the task is short. Tasks of
/// similar length keep the order in which they were submitted, so that tests of one program stay together.
fn length_us(expected_us: u64) -> u64 {
    if expected_us < SHORT_TASK_US {
        return 0;
    }
    let shift = expected_us.ilog2() - 3;
    expected_us >> shift << shift
}

/// Same as [`length_us`] in a suite. A runner that goes back in the list needs a new process, so there are only a few
/// lengths, each four times the one before.
fn suite_length_us(expected_us: u64) -> u64 {
    (expected_us / SUITE_LONG_US).checked_ilog(4).map_or(0, |steps| SUITE_LONG_US << (2 * steps))
}

/// Returns the length of a group that counts for the order.
pub(crate) fn group_length_us(expected_us: u64, is_of_suite: bool) -> u64 {
    if is_of_suite { suite_length_us(expected_us) } else { expected_us }
}

/// Returns the part of a task in the length of its group. Among groups without history, the largest counts as the
/// longest.
pub(crate) fn share_us(task: &Task) -> u64 {
    task.expected_us.max(1)
}

impl Ready {
    pub(crate) fn new(is_of_suite: bool) -> Self {
        Self { is_of_suite, ..Self::default() }
    }

    /// Adds a task. Returns `false` if it was already queued. `is_begun`: a session holds a lease of its group.
    pub(crate) fn insert(&mut self, task: &Task, index: u32, is_begun: bool) -> bool {
        let key = key(task, index, self.is_of_suite);
        if task.group == 0 {
            let new = self.single.insert(key);
            self.comes(key);
            return new;
        }
        self.change(task.group, |group| {
            let new = group.tasks.insert(key);
            group.is_begun = is_begun;
            group.expected_us += if new { share_us(task) } else { 0 };
            new
        })
    }

    /// Removes a task. Returns `false` if it was not queued.
    pub(crate) fn remove(&mut self, task: &Task, index: u32) -> bool {
        let key = key(task, index, self.is_of_suite);
        if task.group == 0 {
            let old = self.single.remove(key);
            self.went(key);
            return old;
        }
        self.change(task.group, |group| {
            let old = group.tasks.remove(&key);
            group.expected_us -= if old { share_us(task) } else { 0 };
            old
        })
    }

    /// Records whether a session holds a lease of this group.
    pub(crate) fn set_begun(&mut self, group: u32, is_begun: bool) {
        self.change(group, |group| {
            group.is_begun = is_begun;
            true
        });
    }

    /// Changes a group's queue and updates the rank of the group.
    fn change(&mut self, number: u32, change: impl FnOnce(&mut Group) -> bool) -> bool {
        let group = self.groups.entry(number).or_default();
        let before = group.rank(number, self.is_of_suite);
        if let Some(rank) = &before {
            let ranked = if group.is_begun { &mut self.begun } else { &mut self.ranked };
            ranked.remove(rank);
        }
        let changed = change(group);
        let after = group.rank(number, self.is_of_suite);
        if let Some(rank) = after {
            let ranked = if group.is_begun { &mut self.begun } else { &mut self.ranked };
            ranked.insert(rank);
        } else {
            self.groups.remove(&number);
        }
        after.into_iter().for_each(|(key, _)| self.comes(key));
        before.into_iter().for_each(|(key, _)| self.went(key));
        changed
    }

    fn comes(&mut self, key: ReadyKey) {
        self.head = Some(self.head.map_or(key, |head| head.min(key)));
    }

    fn went(&mut self, key: ReadyKey) {
        if self.head == Some(key) {
            self.head = self.first();
        }
    }

    pub(crate) fn contains(&self, task: &Task, index: u32) -> bool {
        let key = key(task, index, self.is_of_suite);
        match task.group {
            0 => self.single.contains(key),
            group => self.groups.get(&group).is_some_and(|group| group.tasks.contains(&key)),
        }
    }

    /// Returns the most urgent key of the queue; `None` if the queue is empty.
    pub(crate) fn head(&self) -> Option<ReadyKey> {
        self.head
    }

    fn first(&self) -> Option<ReadyKey> {
        let groups = self.ranked.first().into_iter().chain(self.begun.first()).map(|(key, _)| *key);
        self.single.first().into_iter().chain(groups).min()
    }

    /// Returns the tasks without a group, most urgent first.
    pub(crate) fn single(&self) -> spans::Iter<'_> {
        self.single.iter()
    }

    /// Returns the groups of which no session holds a lease, most urgent first.
    pub(crate) fn ranked(&self) -> btree_set::Iter<'_, Ranked> {
        self.ranked.iter()
    }

    /// Returns the groups of which a session holds a lease, most urgent first.
    pub(crate) fn begun(&self) -> btree_set::Iter<'_, Ranked> {
        self.begun.iter()
    }

    /// Returns the tasks of a group, most urgent first.
    pub(crate) fn of_group(&self, group: u32) -> Option<btree_set::Iter<'_, ReadyKey>> {
        self.groups.get(&group).map(|group| group.tasks.iter())
    }

    /// Returns the number of tasks.
    pub(crate) fn count(&self) -> u64 {
        self.single.count() + self.groups.values().map(|group| group.tasks.len() as u64).sum::<u64>()
    }

    /// Returns the indices of all tasks.
    pub(crate) fn indices(&self) -> impl Iterator<Item = u32> + '_ {
        let grouped = self.groups.values().flat_map(|group| &group.tasks);
        self.single.iter().chain(grouped.copied()).map(|key| key.3)
    }

    /// Returns true if a recount of the tasks confirms the position of every group.
    pub(crate) fn is_ranked(&self, expected_us: impl Fn(u32) -> u64, is_begun: impl Fn(u32) -> bool) -> bool {
        let recounted = self.groups.iter().filter_map(|(number, group)| {
            let expected_us = group.tasks.iter().map(|key| expected_us(key.3).max(1)).sum();
            Group { tasks: group.tasks.clone(), expected_us, is_begun: false }.rank(*number, self.is_of_suite)
        });
        let (begun, ranked) = recounted.partition::<BTreeSet<_>, _>(|(_, group)| is_begun(*group));
        (begun, ranked) == (self.begun.clone(), self.ranked.clone()) && self.head == self.first()
    }
}
