//! The ready tasks of one run: a queue for each fit, and the heads of the queues in order. So the scheduler need not
//! check all queues. Heads are grouped by one label that their tasks need, so tasks whose label no worker has cost
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::fits::Fits;
use super::ready::Ready;
use super::task::Task;
use crate::state::ready_key::ReadyKey;

/// Most urgent entry of a queue, and the number of the queue's fit.
pub(crate) type Head = (ReadyKey, u32);

/// Queues of one run, by the number of their fit.
#[derive(Debug, Default)]
pub(crate) struct Queues {
    is_of_suite: bool,
    queues: BTreeMap<u32, Ready>,
    /// Heads by the number of a label. A run has few labels, or as many as queues.
    heads: BTreeMap<u32, BTreeSet<Head>>,
    /// Heads of the queues whose tasks need more than room.
    demanding: BTreeSet<Head>,
    /// Fits of the tasks of each group.
    of_group: BTreeMap<u32, BTreeSet<u32>>,
}

impl Queues {
    pub(crate) fn new(is_of_suite: bool) -> Self {
        Self { is_of_suite, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Adds a task. Returns `false` if it was already queued. `is_begun`: a session holds a lease of its group.
    pub(crate) fn insert(&mut self, fits: &Fits, fit: u32, task: &Task, index: u32, is_begun: bool) -> bool {
        self.change(fits, fit, task.group, |queue| queue.insert(task, index, is_begun))
    }

    /// Records whether a session holds a lease of this group.
    pub(crate) fn set_begun(&mut self, group: u32, is_begun: bool) {
        for fit in self.of_group.get(&group).into_iter().flatten() {
            self.queues.get_mut(fit).into_iter().for_each(|queue| queue.set_begun(group, is_begun));
        }
    }

    /// Removes a task. Returns `false` if it was not queued.
    pub(crate) fn remove(&mut self, fits: &Fits, fit: u32, task: &Task, index: u32) -> bool {
        self.change(fits, fit, task.group, |queue| queue.remove(task, index))
    }

    fn change(&mut self, fits: &Fits, fit: u32, group: u32, change: impl FnOnce(&mut Ready) -> bool) -> bool {
        let queue = self.queues.entry(fit).or_insert_with(|| Ready::new(self.is_of_suite));
        let before = queue.head();
        let changed = change(queue);
        let after = queue.head();
        if group > 0 {
            let has_more = queue.of_group(group).is_some();
            self.note_group(group, fit, has_more);
        }
        if before != after {
            self.move_head(fits, fit, before, after);
        }
        if after.is_none() {
            self.queues.remove(&fit);
        }
        changed
    }

    fn note_group(&mut self, group: u32, fit: u32, has_more: bool) {
        let fits = self.of_group.entry(group).or_default();
        if has_more {
            fits.insert(fit);
        } else {
            fits.remove(&fit);
            if fits.is_empty() {
                self.of_group.remove(&group);
            }
        }
    }

    fn move_head(&mut self, fits: &Fits, fit: u32, before: Option<ReadyKey>, after: Option<ReadyKey>) {
        if fits.is_demanding(fit) {
            before.map(|before| self.demanding.remove(&(before, fit)));
            self.demanding.extend(after.map(|after| (after, fit)));
        }
        let label = fits.label(fit);
        let heads = self.heads.entry(label).or_default();
        if let Some(before) = before {
            heads.remove(&(before, fit));
        }
        if let Some(after) = after {
            heads.insert((after, fit));
        } else if heads.is_empty() {
            self.heads.remove(&label);
        }
    }

    /// Returns all queues, by the number of their fit.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u32, &Ready)> {
        self.queues.iter().map(|(fit, queue)| (*fit, queue))
    }

    pub(crate) fn get(&self, fit: u32) -> Option<&Ready> {
        self.queues.get(&fit)
    }

    /// Returns the heads by the number of a label that their tasks need.
    pub(crate) fn heads(&self) -> &BTreeMap<u32, BTreeSet<Head>> {
        &self.heads
    }

    /// Returns the heads of the queues whose tasks need more than room, most urgent first.
    pub(crate) fn demanding(&self) -> impl Iterator<Item = Head> + '_ {
        self.demanding.iter().copied()
    }

    /// Returns the numbers of the fits of a group's ready tasks.
    pub(crate) fn fits_of_group(&self, group: u32) -> Option<&BTreeSet<u32>> {
        self.of_group.get(&group)
    }

    /// Returns true if the heads and the fits of groups match a recount of the queues.
    pub(crate) fn is_right(&self, fits: &Fits) -> bool {
        let mut heads: BTreeMap<u32, BTreeSet<Head>> = BTreeMap::new();
        let mut of_group: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
        for (fit, queue) in &self.queues {
            let Some(head) = queue.head() else { return false };
            heads.entry(fits.label(*fit)).or_default().insert((head, *fit));
            for (_, group) in queue.ranked().chain(queue.begun()) {
                of_group.entry(*group).or_default().insert(*fit);
            }
        }
        let all = heads.values().flatten().copied();
        let demanding: BTreeSet<Head> = all.filter(|(_, fit)| fits.is_demanding(*fit)).collect();
        heads == self.heads && of_group == self.of_group && demanding == self.demanding
    }
}
