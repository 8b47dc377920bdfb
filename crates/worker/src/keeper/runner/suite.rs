//! Suites that a template has loaded: which runner gets their waiting tests.

use std::io;

use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::v1::{Start, keeper_event};

use super::super::attempt::not_started;
use super::super::needs::Needs;
use super::super::state::{Keeper, Now};
use super::pick::is_shared;
use super::process::{Current, Runner, Stage, Template, held_by};
use super::stretch;
use super::waiting::{Pace, Stand, Waiting, begin_at, index_of};
use crate::limits::{
    QUICK_RENEWALS_PER_SLOT, RECALL_MS, SESSION_OVER_MS, STRETCH_LONG_US, STRETCH_LOW, STRETCH_RENEWAL_US,
    SUITE_TURN_MS,
};

/// Needs of a test that any runner of its suite can execute.
pub(super) const ORDINARY: Needs = Needs { slots: 1, gpus: 0 };

impl Keeper {
    /// Adds a new or returned attempt to those that wait for a slot.
    pub(in super::super) fn wait_for_slot(&mut self, start: Start, in_front: bool) {
        if self.is_of_suite(&start) {
            self.wait_in_suite(start);
        } else if in_front {
            self.queue.push_front(start);
        } else {
            self.queue.push_back(start);
        }
    }

    pub(super) fn wait_in_suite(&mut self, start: Start) {
        let place = self.place_in_suite(&start);
        self.runners.suites.add(start, place);
    }

    /// If a single process runs the whole suite, the tests keep the listed order. If there are several, the tests of a
    /// group that stays whole follow each other.
    pub(super) fn place_in_suite(&mut self, start: &Start) -> u64 {
        let run = start.task.unwrap_or_default().run;
        let whole = !self.is_whole(run) && self.stays_whole(run, start.group);
        self.runners.suites.known.entry(run).or_default().place(start, whole)
    }

    /// Places the waiting tests again, now that the number of processes for the suite is known.
    pub(super) fn suite_is_loaded(&mut self, run_id: &str) {
        let contexts = self.contexts.iter().filter_map(|(run, context)| Some((*run, context.as_ref()?)));
        let runs: Vec<u64> = contexts.filter(|(_, at)| at.told().run_id == run_id).map(|(run, _)| run).collect();
        for start in runs.into_iter().flat_map(|run| self.runners.suites.take_run(run)).collect::<Vec<_>>() {
            self.wait_in_suite(start);
        }
        for start in std::mem::take(&mut self.queue) {
            self.wait_for_slot(start, false);
        }
    }

    /// Returns true if any runner of a suite that a template loads can execute the test.
    pub(super) fn is_of_suite(&self, start: &Start) -> bool {
        let run = start.task.unwrap_or_default().run;
        is_shared(start) && self.is_ordinary(run, Needs::of(start)) && self.is_suite(run)
    }

    /// Returns true if these needs ask for no special runner. A suite in one process has none.
    pub(super) fn is_ordinary(&self, run: u64, needs: Needs) -> bool {
        needs == ORDINARY || (self.is_whole(run) && needs.gpus <= self.options.gpus.count())
    }

    /// Returns true if a template loads the tests of this run.
    pub(super) fn is_suite(&self, run: u64) -> bool {
        let runner = self.contexts.get(&run).and_then(Option::as_ref).and_then(|at| at.told().runner.as_ref());
        runner.is_some_and(|runner| runner.programs.is_empty())
    }

    /// Returns the number of attempts that wait for a slot.
    pub(in super::super) fn waiting(&self) -> usize {
        self.queue.len() + self.runners.suites.waiting()
    }

    /// Takes out all waiting attempts.
    pub(in super::super) fn take_waiting(&mut self) -> Vec<Start> {
        let suites = self.runners.suites.take_all();
        self.queue.drain(..).chain(suites).collect()
    }

    /// Hands tests to the runner of a suite before it runs out of them. Returns `false` if the slot has no such runner.
    pub(super) fn feed_of_suite(&mut self, slot: usize, now: Now) -> bool {
        let held = self.slots[slot].held.needs();
        let Some(runner) = &self.slots[slot].runner else { return false };
        let run = runner.run;
        let is_one = !runner.isolated && runner.reserved.is_none() && self.is_ordinary(run, held);
        if !is_one || !self.runners.suites.known.contains_key(&run) {
            return false;
        }
        let over = runner.session_over_ms;
        if over.is_some_and(|since_ms| since_ms + SESSION_OVER_MS <= now.monotonic_ms)
            && self.runners.suites.waiting_of(run) > 0
        {
            // The run continues, for example because it retries the test that ended the session.
            self.stop_runner(slot, now);
            return true;
        }
        let low = runner.takes > 1 && !runner.current.is_empty() && runner.fed.len() <= STRETCH_LOW;
        if runner.recalled || !(runner.wants || (low && !self.would_hold_up(runner, now))) {
            return true;
        }
        let takes = runner.takes as usize;
        let must_wait = over.is_some() || self.runners.suites.is_paused(run) || self.waits_for_head_start(runner);
        self.end_ordered_part(slot);
        let yields = self.yields(slot, now);
        if !yields && !must_wait && self.catch_up(slot, now) {
            return true;
        }
        let may_wait = !(yields || must_wait);
        let yields = yields || self.makes_way_for_check(run);
        let mut next = if yields || must_wait { Vec::new() } else { self.next_of_suite(slot, now) };
        next.truncate(takes);
        self.keep_listed_order(slot, &mut next, now);
        if may_wait && self.keep_as_spare(slot, next.first().copied(), now) {
            return true;
        }
        if next.is_empty() || !self.provide_amounts(slot, run, &next, now) {
            self.nothing_of_suite(slot, now, yields);
            return true;
        }
        let Some(runner) = &self.slots[slot].runner else { return true };
        let goes_on = next.first().copied() == self.following(runner);
        if !goes_on && !runner.wants && (!self.runners.drained.contains(&run) || self.is_busy(runner, now)) {
            // A group of its own may arrive before the runner needs it, or another runner may reach these tests first.
            return true;
        }
        if goes_on && self.has_left_its_group(runner) {
            self.nothing_of_suite(slot, now, true);
            return true;
        }
        if self.goes_back(runner, next[0]) && self.can_be_replaced(runner, now) {
            // What later tests have left in this process must not reach earlier ones.
            if runner.wants {
                self.nothing_of_suite(slot, now, true);
            }
            return true;
        }
        let Some(suite) = self.runners.suites.known.get_mut(&run) else { return true };
        let batch: Vec<Start> = next.iter().filter_map(|place| suite.waiting.remove(place)).collect();
        for start in &batch {
            self.runners.suites.places.remove(&start.token);
        }
        self.feed(slot, batch, now);
        if let Some(runner) = &mut self.slots[slot].runner {
            runner.at = next.last().copied();
        }
        true
    }

    /// Returns true if so few tests wait that a slot may soon be without one.
    pub(super) fn is_near_the_end(&self, run: u64) -> bool {
        self.runners.suites.waiting_of(run) <= 2 * self.runners_max(run)
    }

    /// Returns true if more tests for this busy runner would wait while another slot could run them.
    fn would_hold_up(&self, runner: &Runner, now: Now) -> bool {
        // Later, tests come back only for an idle slot, and a long one would then begin too late.
        let is_long = || busy_us(runner, self.pace(runner.run), now) > STRETCH_LONG_US;
        (self.is_near_the_end(runner.run) || is_long()) && self.is_busy(runner, now)
    }

    /// Returns true if the runner is one of several, and will not need more tests soon.
    fn is_busy(&self, runner: &Runner, now: Now) -> bool {
        busy_us(runner, self.pace(runner.run), now) > RECALL_MS * 1_000 && !self.is_whole(runner.run)
    }

    fn goes_back(&self, runner: &Runner, next: u64) -> bool {
        let suite = self.runners.suites.known.get(&runner.run);
        suite.zip(runner.at).is_some_and(|(suite, at)| suite.goes_back(at, runner.group, next))
    }

    /// Returns true if a new process may take the runner's slot. Leases may come one by one and in any order, so not
    /// each of them gets one.
    pub(super) fn can_be_replaced(&self, runner: &Runner, now: Now) -> bool {
        let Some(suite) = self.runners.suites.known.get(&runner.run) else { return false };
        let is_rare = suite.runners <= QUICK_RENEWALS_PER_SLOT * self.runners_max(runner.run)
            || runner.since_ms + SUITE_TURN_MS <= now.monotonic_ms;
        is_rare && !runner.keeps_process && !runner.has_database && !suite.one_runner && !self.has_head_start(runner)
    }

    /// Returns the position of the first waiting test after the runner's last one.
    pub(super) fn following(&self, runner: &Runner) -> Option<u64> {
        let waiting = &self.runners.suites.known.get(&runner.run)?.waiting;
        waiting.range(runner.at? + 1..).next().map(|(place, _)| *place)
    }

    fn next_of_suite(&self, slot: usize, now: Now) -> Vec<u64> {
        let Some(runner) = &self.slots[slot].runner else { return Vec::new() };
        let Some(suite) = self.runners.suites.known.get(&runner.run) else { return Vec::new() };
        let next = self.next_among(&suite.waiting, slot, runner, now);
        // A retry that waits for its group must not keep the slot idle.
        let rest = self.without_early_retries(slot, &suite.waiting, &next).filter(|_| !self.keeps_order(runner));
        rest.map_or(next, |rest| self.next_among(&rest, slot, runner, now))
    }

    fn next_among(&self, waiting: &Waiting, slot: usize, runner: &Runner, now: Now) -> Vec<u64> {
        let pace = self.pace(runner.run);
        let others = self.stands(runner.run, Some(slot), now);
        let own = self.stand(runner, now);
        let next = stretch::next(waiting, own, &others, pace);
        // Later tests are probably in vain, and the check that may end the run waits for the earlier ones.
        let end = self.place_of_last_failure(runner.run).filter(|end| next.first().is_some_and(|first| first >= end));
        let earlier = end.filter(|_| !self.must_go_on(runner));
        let earlier = earlier.map(|end| stretch::earlier(end, waiting, own, &others, pace));
        let next = earlier.filter(|earlier| !earlier.is_empty()).unwrap_or(next);
        let goes_back = |first: &u64| self.goes_back(runner, *first) && self.can_be_replaced(runner, now);
        let renews = next.first().is_some_and(|first| goes_back(first) || self.becomes_spare(runner, *first, now));
        if renews && stretch::is_nearly_done(waiting, &others, pace) { Vec::new() } else { next }
    }

    /// Returns the time at which the runner's test has taken so long that another slot's new process would help.
    pub(super) fn renewal_due_ms(&self, runner: &Runner, now: Now) -> Option<u64> {
        let due_ms = (runner.current.front()?.started_us + STRETCH_RENEWAL_US).div_ceil(1_000);
        let may_help =
            self.runners.suites.waiting_of(runner.run) > 0 && self.runners_of(runner.run).any(|other| other.wants);
        (may_help && now.monotonic_ms < due_ms).then_some(due_ms)
    }

    fn pace(&self, run: u64) -> Pace {
        let average_us = self.runners.suites.known.get(&run).map_or(0, |suite| suite.average_us);
        Pace { average_us, groups_pinned: self.is_pinned(run) }
    }

    /// Returns the positions of a suite's runners, except the runner in slot `but`.
    fn stands(&self, run: u64, but: Option<usize>, now: Now) -> Vec<Stand> {
        let asking = but.and_then(|slot| self.slots[slot].runner.as_ref());
        let from = asking.map_or(0, |runner| begin_at(runner.ordered_from));
        let stand = |runner| {
            let first_held = held_by(runner).map(index_of).filter(|index| *index >= from).min();
            Stand { first_held, ..self.stand(runner, now) }
        };
        self.suite_runners(run, but).map(stand).collect()
    }

    /// Returns the runners among which a suite is divided, except the runner in slot `but`.
    pub(super) fn suite_runners(&self, run: u64, but: Option<usize>) -> impl Iterator<Item = &Runner> {
        let others = self.slots.iter().enumerate().filter(move |(slot, _)| Some(*slot) != but);
        let ordinary = others.filter(move |(_, slot)| self.is_ordinary(run, slot.held.needs()));
        let runners = ordinary.filter_map(|(_, slot)| slot.runner.as_ref());
        runners.filter(move |runner| runner.run == run && !runner.isolated && !runner.stopping)
    }

    /// Returns the position of a runner, and the time until it is free.
    fn stand(&self, runner: &Runner, now: Now) -> Stand {
        let Runner { at, group, has_database, ordered_from, .. } = *runner;
        Stand {
            at,
            group,
            has_fixtures: !runner.told_drained,
            opening_us: if runner.opening.group == group { runner.opening.us } else { 0 },
            setup_us: runner.opening.setup_us.filter(|_| runner.opening.group == group),
            busy_us: busy_us(runner, self.pace(runner.run), now),
            goal: runner.catch_up.goal,
            first_held: None,
            keeps_order: self.keeps_order(runner),
            has_database,
            ordered_from,
            returns_to: self.returns_to(runner),
        }
    }

    /// Handles a runner for which there are no tests. It is told as soon as this is certain, so that it does the final
    /// teardown after its last test.
    pub(super) fn nothing_of_suite(&mut self, slot: usize, now: Now, yields: bool) {
        if yields {
            self.note_cut(slot);
        }
        let may_get_more = self.may_take_over(slot);
        let Some(runner) = &mut self.slots[slot].runner else { return };
        if runner.wants {
            let idle = runner.is_idle();
            if yields && idle {
                self.stop_runner(slot, now);
            } else {
                self.answer_nothing(slot, now, yields && !idle);
            }
            return;
        }
        if runner.takes == 1 {
            return;
        }
        let is_drained = self.runners.drained.contains(&runner.run) && !may_get_more;
        let last = yields || runner.session_over_ms.is_some() || is_drained;
        if last
            && !std::mem::replace(&mut runner.told_drained, last)
            && let Some(hub) = &mut self.runners.hub
        {
            hub.tell(runner.id, &KeeperMessage::Drained {});
        }
    }

    /// Returns true if the runner's slot must go to another run that has no slot. This requires that its run has other
    /// runners, or that the runner has had the slot for long enough.
    fn yields(&self, slot: usize, now: Now) -> bool {
        let Some(runner) = &self.slots[slot].runner else { return false };
        let of_run = |other: &Runner| other.run == runner.run && !other.stopping;
        let siblings = self.slots.iter().filter_map(|slot| slot.runner.as_ref()).filter(|other| of_run(other)).count();
        let is_due = siblings > 1 || runner.since_ms + SUITE_TURN_MS <= now.monotonic_ms;
        is_due
            && self.slots.iter().all(|slot| !slot.is_free())
            && self.someone_has_no_slot(runner.run)
            && !self.must_go_on(runner)
    }

    /// Returns true if tests wait that belong in this runner's process.
    pub(super) fn must_go_on(&self, runner: &Runner) -> bool {
        let Some(suite) = self.runners.suites.known.get(&runner.run) else { return false };
        if self.is_whole(runner.run) {
            return !suite.waiting.is_empty();
        }
        let next = self.following(runner).and_then(|place| suite.waiting.get(&place));
        next.is_some_and(|next| next.group == runner.group && self.stays_whole(runner.run, next.group))
    }

    /// Returns true if attempts of another run wait and that run has no slot.
    fn someone_has_no_slot(&self, but: u64) -> bool {
        let run_of = |start: &Start| start.task.unwrap_or_default().run;
        let has_slot = |run: u64| {
            self.slots.iter().any(|slot| match (&slot.runner, &slot.attempt) {
                (Some(runner), _) => runner.run == run,
                (None, Some(attempt)) => attempt.run() == run,
                (None, None) => false,
            })
        };
        let suites = self.runners.suites.known.iter().filter(|(_, suite)| !suite.waiting.is_empty());
        let waiting = suites.map(|(run, _)| *run).chain(self.queue.front().map(run_of));
        waiting.into_iter().any(|run| run != but && !has_slot(run))
    }

    /// Returns true if another run has work for one more runner.
    pub(super) fn another_suite_waits(&self, but: u64, now: Now) -> bool {
        let suites = self.runners.suites.known.iter().filter(|(run, suite)| **run != but && !suite.waiting.is_empty());
        suites.into_iter().any(|(run, _)| self.takes_runner(*run, now, false))
    }

    /// Returns the run whose suite has work for a new runner in a free slot. `without_runner` selects only runs that
    /// have no runner.
    pub(super) fn suite_for_free_slot(&mut self, now: Now, without_runner: bool) -> Option<u64> {
        let runs: Vec<u64> = self.runners.suites.known.keys().copied().collect();
        runs.into_iter().find(|run| {
            self.runners.suites.waiting_of(*run) > 0
                && self.can_be_run(*run, now)
                && self.takes_runner(*run, now, without_runner)
        })
    }

    /// Returns true if the run's template is ready. If it can never be ready, its tests are refused.
    fn can_be_run(&mut self, run: u64, now: Now) -> bool {
        let why = match self.template_of(now, run) {
            Ok(Some(template)) => match &template.stage {
                // A template that runs the tests itself may still exist after it was told to end.
                Stage::Ready { .. } => {
                    return template.takes_runners() && (!template.is_whole() || template.process.is_some());
                }
                Stage::Loading | Stage::Lost | Stage::Over { .. } => return false,
                Stage::Failed { why } => why.clone(),
            },
            Ok(None) => "its run has no runner".to_owned(),
            Err(error) => error.to_string(),
        };
        for start in self.runners.suites.take_run(run) {
            self.refuse_start(&start, &why);
        }
        false
    }

    fn takes_runner(&self, run: u64, now: Now, without_runner: bool) -> bool {
        if self.makes_way_for_check(run) || self.runners.suites.is_paused(run) || self.is_at_limit(run) {
            return false;
        }
        if self.needs_one_runner(run) {
            return self.rivals(run) == 0;
        }
        let stands = self.stands(run, None, now);
        if stands.is_empty() || without_runner {
            return stands.is_empty();
        }
        let Some(suite) = self.runners.suites.known.get(&run).filter(|_| !self.is_whole(run)) else { return false };
        if self.delays_runners(run) {
            return false;
        }
        let coming = stands.iter().filter(|stand| stand.at.is_none()).count();
        if coming > 0 {
            return stretch::has_parts(&suite.waiting, self.pace(run), coming + 1);
        }
        !stretch::next(&suite.waiting, Stand::default(), &stands, self.pace(run)).is_empty()
    }

    /// Returns true if the process that loaded the suite runs all of it.
    pub(super) fn is_whole(&self, run: u64) -> bool {
        self.loaded_by(run).is_some_and(Template::is_whole)
    }

    /// Returns the run's template, without starting one.
    pub(super) fn loaded_by(&self, run: u64) -> Option<&Template> {
        self.runners.templates.get(&self.contexts.get(&run)?.as_ref()?.told().run_id)
    }

    /// Returns all waiting attempts to the coordinator, because this worker no longer holds their leases.
    pub(in super::super) fn hand_back_waiting(&mut self) -> io::Result<()> {
        for start in self.take_waiting() {
            self.link.push(keeper_event::Kind::Exited(not_started(&start)))?;
        }
        Ok(())
    }
}

fn busy_us(runner: &Runner, pace: Pace, now: Now) -> u64 {
    let fed_us: u64 = runner.fed.iter().map(|start| pace.of(start)).sum();
    let left_us = |current: &Current| {
        let ran_us = now.monotonic_us.saturating_sub(current.started_us);
        if current.start.token == runner.opening.token && runner.opening.group > 0 {
            return runner.opening.us.abs_diff(ran_us);
        }
        // A test that takes longer than expected is assumed to be half done.
        pace.of(&current.start).checked_sub(ran_us).unwrap_or(ran_us)
    };
    fed_us + runner.current.iter().map(left_us).sum::<u64>()
}
