//! The waiting tests between two runners of a suite, and the places where another runner could take them over. Pure.

use std::ops::Bound::{Excluded, Included, Unbounded};

use muster_proto::v1::Start;

use super::front;
use super::waiting::{Pace, Stand, Waiting, file_of, index_of};
use crate::limits::{CATCH_UP_US_MAX, STRETCH_CUT_US, STRETCH_LEAD_PARTS, STRETCH_LONG_PARTS, STRETCH_LONG_US};

/// Consecutive waiting tests.
pub(super) struct Gap {
    /// The runner that would reach them.
    pub(super) owner: Option<Stand>,
    /// Their expected time.
    pub(super) us: u64,
    blocks: Vec<Block>,
}

/// A test, or the tests of a group that is never divided.
struct Block {
    /// Position of its first test.
    from: u64,
    us: u64,
    /// True if an earlier run has measured its first test.
    is_known: bool,
    /// Time until the gap's owner reaches it.
    before_us: u64,
    /// Number of things that a cut before it divides, out of a group and a file.
    divides: u64,
    /// Time of the setup that another runner would repeat.
    setup_us: u64,
    /// True if another runner may begin here, and that saves time.
    is_free: bool,
}

impl Gap {
    /// Leaves out the rest of a group that stays with its runner. Idle slots ask after every test, so walking through it
    /// would take quadratic time.
    pub(super) fn all(waiting: &Waiting, others: &[Stand], pace: Pace) -> Vec<Self> {
        Self::before(u64::MAX, waiting, Stand::default(), others, pace)
    }

    /// The same for the tests before a position, as the runner `own` sees them. All `others` must stand before it.
    pub(super) fn before(end: u64, waiting: &Waiting, own: Stand, others: &[Stand], pace: Pace) -> Vec<Self> {
        let keeps_order = front::has_leader(waiting, others);
        let mut stands: Vec<Stand> = match keeps_order {
            true => front::stands(waiting, others),
            false => others.iter().filter(|other| other.at.is_some()).copied().collect(),
        };
        stands.sort_by_key(|stand| stand.at);
        let owners = std::iter::once(None).chain(stands.iter().copied().map(Some));
        let ends = stands.iter().filter_map(|stand| stand.at).map(Included).chain([Excluded(end)]);
        let gap = |(owner, end): (Option<Stand>, _)| {
            let tests = waiting.range((owner.and_then(|owner| owner.at).map_or(Unbounded, Excluded), end));
            let edges = [tests.clone().next()?.1, tests.clone().next_back()?.1];
            let stays = owner.is_some_and(|owner| edges.iter().all(|start| pace.together(owner.group, start.group)));
            (!stays).then(|| Self::of(owner, own, tests, pace))
        };
        owners.zip(ends).skip(usize::from(keeps_order)).filter_map(gap).collect()
    }

    fn of<'a>(
        owner: Option<Stand>,
        own: Stand,
        tests: impl Iterator<Item = (&'a u64, &'a Start)> + Clone,
        pace: Pace,
    ) -> Self {
        let all_us = tests.clone().map(|(_, start)| pace.of(start)).sum();
        let Stand { busy_us: mut before_us, mut group, mut opening_us, setup_us: mut measured_us, goal, .. } =
            owner.unwrap_or_default();
        let (mut blocks, mut file) = (Vec::<Block>::new(), None);
        for (from, start) in tests {
            let (us, is_bound) = (pace.of(start), pace.together(group, start.group));
            let divides_group = group > 0 && group == start.group;
            // The owner of the gap is usually in the file of the next test.
            let divides_file = file.replace(file_of(start)).is_none_or(|file| file == file_of(start));
            if group != start.group {
                (opening_us, measured_us) = (us, None);
            }
            // Another runner repeats the setup of the group. The owner may reach the test in about that time.
            let setup_us = opening_us.saturating_sub(us).min(measured_us.unwrap_or(u64::MAX));
            let setup_us = if divides_group && !own.is_set_up_for(*from, start) { setup_us } else { 0 };
            let is_repeated = index_of(start) < goal && all_us <= CATCH_UP_US_MAX;
            match blocks.last_mut().filter(|_| is_bound) {
                Some(block) => block.us += us,
                None => blocks.push(Block {
                    from: *from,
                    us,
                    is_known: start.expected_us > 0,
                    before_us,
                    divides: u64::from(divides_group) + u64::from(divides_file),
                    setup_us,
                    is_free: setup_us + setup_us / 2 <= before_us && !is_bound && !is_repeated,
                }),
            }
            (before_us, group) = (before_us + us, start.group);
        }
        Self { owner, us: all_us, blocks }
    }

    /// Returns the amount of work to take over, and the place to begin. It is all work if no other runner comes to it,
    /// otherwise all but one of `parts` equal parts. A cut between two files is better than one between two
    /// groups. A cut between two tests is the last choice.
    pub(super) fn part(&self, parts: u64, is_last: bool) -> Option<(u64, u64)> {
        let Some(owner) = self.owner else { return Some((self.us.max(1), self.blocks.first()?.from)) };
        let all_us = self.us + owner.busy_us;
        let lead_us = all_us / STRETCH_LEAD_PARTS;
        // The runner at the end of the list should finish last, because it can only go back.
        let can_balance_later = is_last && self.blocks.last()?.us <= lead_us;
        let keeps_us = all_us / parts - if can_balance_later { lead_us } else { 0 };
        let cut_us = self.us / 4 / parts + STRETCH_CUT_US;
        let off_us = |block: &&Block| block.before_us.abs_diff(keeps_us) + block.divides * cut_us + block.setup_us;
        let best = self.blocks.iter().filter(|block| block.is_free).min_by_key(off_us)?;
        Some((all_us - best.before_us, best.from))
    }

    /// Returns the time and the place of each long block that would end after a runner's share of the work, even if a
    /// runner began at `taken` now.
    pub(super) fn late_blocks(&self, share_us: u64, taken: u64) -> impl Iterator<Item = (u64, u64)> {
        let taken = self.blocks.iter().find(|block| block.from == taken);
        let begins_us = move |block: &Block| match taken.filter(|taken| taken.from <= block.from) {
            Some(taken) => block.before_us - taken.before_us,
            None if self.owner.is_some() => block.before_us,
            None => share_us + block.before_us,
        };
        let long_us = (share_us / STRETCH_LONG_PARTS).max(STRETCH_LONG_US);
        let long = self.blocks.iter().filter(move |block| block.is_free && block.is_known && block.us >= long_us);
        let is_late = move |block: &&Block| {
            // A new process must begin it sooner.
            begins_us(block) + block.us > share_us && begins_us(block) > STRETCH_LONG_US / 2 + block.setup_us
        };
        long.filter(is_late).map(|block| (block.us, block.from))
    }
}
