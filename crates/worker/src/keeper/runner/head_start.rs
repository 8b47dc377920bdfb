//! A small suite begins in one runner, and the other slots join only if it turns out to be slow.
//!
//! Dividing a quick suite saves little time. It also hides failures that come from what earlier tests have left.

use muster_proto::v1::Start;

use super::super::state::{Keeper, Now};
use super::backlog::HeadStart;
use super::front;
use super::process::{Origin, Runner, Stage, Template, held_by};
use super::waiting::{end_of_group, index_of, place_of};
use crate::limits::HEAD_START_WARM_UP_PERCENT;

/// Returns the time by which the next test must end, after `ended` of all `tests`. The first tests are often the slowest.
fn allowed_ms(total_ms: u64, ended: u64, tests: u64) -> u64 {
    let share_ms = total_ms.saturating_mul(ended + 1) / tests.max(ended + 1);
    share_ms.max(total_ms.saturating_mul(HEAD_START_WARM_UP_PERCENT) / 100)
}

impl Keeper {
    fn head_start_of(&self, run: u64) -> Option<&HeadStart> {
        self.runners.suites.known.get(&run)?.head_start.as_ref()
    }

    /// Call with each new runner of a suite. A head start begins only with the first.
    pub(super) fn begin_head_start(&mut self, slot: usize) {
        let Some(runner) = &self.slots[slot].runner else { return };
        let total_ms = self.loaded_by(runner.run).map_or(0, |template| template.head_start_ms);
        let Some(suite) = self.runners.suites.known.get_mut(&runner.run) else { return };
        let known_ms = || suite.waiting.values().map(|start| start.expected_us).sum::<u64>() / 1_000;
        // It would begin all interleaved groups, and have to end them alone.
        if suite.runners == 1 && suite.interleaved.len() <= 1 && known_ms() < total_ms {
            suite.head_start = Some(HeadStart { runner: runner.id, total_ms, began_ms: None, is_over: false });
        }
    }

    /// Returns true if the runner keeps the listed order and its process.
    pub(super) fn has_head_start(&self, runner: &Runner) -> bool {
        self.head_start_of(runner.run).is_some_and(|head| head.runner == runner.id)
    }

    pub(super) fn waits_for_head_start(&self, runner: &Runner) -> bool {
        self.head_start_of(runner.run).is_some_and(|head| !head.is_over && head.runner != runner.id)
    }

    /// Returns true if the run gets no further runner yet. One that must load the suite itself does that meanwhile.
    pub(super) fn delays_runners(&self, run: u64) -> bool {
        let forks = |template: &Template| template.stage == Stage::Ready { runners: Origin::Forked };
        self.head_start_of(run).is_some_and(|head| !head.is_over) && self.loaded_by(run).is_some_and(forks)
    }

    /// Returns the time at which the other slots join, unless the runner ends its test before that.
    pub(super) fn head_start_due_ms(&self, runner: &Runner) -> Option<u64> {
        let head = self.head_start_of(runner.run).filter(|head| !head.is_over && head.runner == runner.id)?;
        // A runner without a test gets all the time.
        let ended = held_by(runner).next().map_or(u32::MAX, index_of).into();
        let open = (held_by(runner).count() + self.runners.suites.waiting_of(runner.run)) as u64;
        Some(head.began_ms?.saturating_add(allowed_ms(head.total_ms, ended, ended + open)))
    }

    /// Call before runners get tests.
    pub(super) fn review_head_starts(&mut self, now: Now) {
        let heads = self.runners.suites.known.iter().filter_map(|(run, suite)| Some((*run, suite.head_start?)));
        for (run, head) in heads.collect::<Vec<_>>() {
            let reviewed = self.reviewed(run, head, now);
            self.runners.suites.known.entry(run).and_modify(|suite| suite.head_start = reviewed);
        }
    }

    fn reviewed(&self, run: u64, mut head: HeadStart, now: Now) -> Option<HeadStart> {
        let mut runner = self.suite_runners(run, None).find(|runner| runner.id == head.runner)?;
        if runner.at.is_none() && !runner.wants {
            // Another runner may have loaded the suite sooner.
            runner = self.suite_runners(run, None).find(|other| other.wants).unwrap_or(runner);
            head.runner = runner.id;
        }
        head.is_over |= self.head_start_due_ms(runner).is_some_and(|due_ms| due_ms <= now.monotonic_ms);
        head.is_over |= self.runners.suites.known.get(&run)?.interleaved.len() > 1;
        head.began_ms = head.began_ms.or_else(|| runner.at.map(|_| now.monotonic_ms));
        (!head.is_over || self.has_open_group(runner)).then_some(head)
    }

    /// Returns the next waiting test of the suite's interleaved group, once that is begun.
    fn rest_of_interleaved(&self, run: u64) -> Option<(&u64, &Start)> {
        let suite = self.runners.suites.known.get(&run)?;
        let from = place_of(*suite.interleaved.first()?, 0);
        suite.waiting.range(from..end_of_group(from)).next().filter(|(place, _)| front::is_begun(**place))
    }

    /// Returns the position of that test if the runner's head start is over.
    pub(super) fn returns_to(&self, runner: &Runner) -> Option<u64> {
        self.head_start_of(runner.run).filter(|head| head.is_over && head.runner == runner.id)?;
        self.rest_of_interleaved(runner.run).map(|(place, _)| *place)
    }

    /// Returns true if the runner has left a whole group for tests that are listed within it. It must come back to it.
    fn has_open_group(&self, runner: &Runner) -> bool {
        let suites = &self.runners.suites;
        // A recall may still take these from it.
        let holds_one = |first: &Start| {
            held_by(runner).any(|start| start.group != first.group && suites.begin_of(start) < index_of(first))
        };
        self.rest_of_interleaved(runner.run)
            .is_some_and(|(place, start)| Some(*place) < runner.at || start.group != runner.group)
            || held_by(runner).next().is_some_and(holds_one)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allowed_time_grows_with_the_ended_tests() {
        assert_eq!([0, 39, 49, 99, 100].map(|ended| allowed_ms(500, ended, 100)), [200, 200, 250, 500, 500]);
    }
}
