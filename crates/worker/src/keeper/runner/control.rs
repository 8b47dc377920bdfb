//! The keeper's entry points for runners: time limits, stops and the end of runs.

use std::io;

use muster_proto::v1::{Start, Stop, StopCause, keeper_event};

use super::super::attempt::not_started;
use super::super::state::{Keeper, Now};
use super::process::{Origin, Runner, Stage, Template};
use crate::limits::{RUNNER_HOLD_MS_MAX, SESSION_OVER_MS};
use crate::system::procfs;

impl Keeper {
    /// Returns the times at which runners need attention if nothing else happens, in milliseconds on the monotonic
    /// clock.
    pub(in crate::keeper) fn runners_due_ms(&self, now: Now) -> impl Iterator<Item = u64> {
        let runners = self.slots.iter().filter_map(|slot| slot.runner.as_ref());
        let answers = !self.is_paused(now);
        let of_runners = runners.flat_map(move |runner| {
            let stay = runner.stay.until_ms();
            // Only one of the two counts: a time in the past would keep the keeper awake.
            let holds = stay.is_none() && runner.fed.is_empty();
            let hold = runner.holds_since_ms.map(|since| since + RUNNER_HOLD_MS_MAX).filter(|_| holds);
            let left = !runner.stopping && self.runners.suites.waiting_of(runner.run) > 0;
            let over = runner.session_over_ms.filter(|_| left).map(|since_ms| since_ms + SESSION_OVER_MS);
            let answer = hold.into_iter().chain(stay).chain(runner.gathers.until_ms()).chain(over);
            let answer = answer.filter(move |_| answers);
            let help = [self.recall_due_ms(runner), self.renewal_due_ms(runner, now), self.head_start_due_ms(runner)];
            let help = help.into_iter().flatten();
            runner.expected_until_ms.into_iter().chain(runner.interrupt_ms).chain(help).chain(answer)
        });
        of_runners.chain(self.runners.suites.pauses_end_ms()).chain(self.runners.earlier.due_ms)
    }

    /// Handles runners that have not connected in time, or that hold up tests.
    pub(in crate::keeper) fn enforce_runners(&mut self, now: Now) -> io::Result<()> {
        self.runners.suites.end_pauses(now.monotonic_ms);
        for slot in 0..self.slots.len() {
            let Some(runner) = &self.slots[slot].runner else { continue };
            if runner.expected_until_ms.is_some_and(|until| until <= now.monotonic_ms) {
                self.runner_never_came(slot, now, "it did not connect in time")?;
            } else if runner.forked_pid.filter(|_| runner.expected_until_ms.is_some()).is_some_and(is_gone) {
                self.runner_never_came(slot, now, "it ended right after its start")?;
            }
            self.stop_revoked_batch(slot, now);
            self.recall(slot, now)?;
            self.ask_to_interrupt(slot, now);
            self.await_leftovers(slot, now);
        }
        // After the recalls, which may have freed a group for any runner.
        self.review_head_starts(now);
        self.ask_for_earlier_tests(now)
    }

    /// Stops a program if all its remaining tests are revoked, although none has begun. `TestMain` or the company of a
    /// check may take minutes.
    fn stop_revoked_batch(&mut self, slot: usize, now: Now) {
        let Some(runner) = self.slots[slot].runner.as_ref().filter(|runner| runner.current.is_empty()) else { return };
        let is_revoked = |start: &Start| self.runners.revoked.contains(&start.token);
        // Stops arrive in order, so one of the two ends usually decides without a walk through the batch.
        let Some(first) = runner.fed.front().filter(|first| is_revoked(first)) else { return };
        if !self.is_suite(runner.run) && runner.fed.iter().rev().all(is_revoked) {
            let grace_ms = first.grace_ms;
            if let Some(process) = &mut self.slots[slot].attempt {
                process.stop(StopCause::Revoked, now.monotonic_ms, grace_ms);
            }
        }
    }

    /// Stops the process of a check that is still repeating the tests before this one. That may take minutes.
    pub(in crate::keeper) fn stop_repeats(&mut self, now: Now, stop: &Stop) {
        let repeats_for_it = |runner: &Runner| {
            let is_next = runner.current.is_empty() && runner.fed.front().is_some_and(|next| next.token == stop.token);
            is_next && !stop.unstarted_only && runner.isolated && self.is_suite(runner.run)
        };
        let slot = self.slots.iter().position(|slot| slot.runner.as_ref().is_some_and(repeats_for_it));
        if let Some(process) = slot.and_then(|slot| self.slots[slot].attempt.as_mut()) {
            process.stop(StopCause::Revoked, now.monotonic_ms, stop.grace_ms);
        }
    }

    /// Stops the runners of a cancelled run that are still loading its suite. They would not answer before that ends.
    pub(in crate::keeper) fn stop_loading_runners(&mut self, now: Now, run_id: &str, stop: &Stop) {
        let is_spawning = |template: &&mut Template| template.stage == Stage::Ready { runners: Origin::Spawned };
        let template = self.runners.templates.get_mut(run_id).filter(is_spawning);
        let Some(template) = template.filter(|_| !stop.unstarted_only) else { return };
        for early in template.early.iter_mut().filter(|early| !early.has_loaded) {
            early.is_ending = true;
            early.process.stop(StopCause::Revoked, now.monotonic_ms, stop.grace_ms);
        }
        for slot in &mut self.slots {
            let is_loading = slot.runner.as_ref().is_some_and(|runner| runner.run_id == run_id && !runner.has_loaded);
            if let Some(process) = slot.attempt.as_mut().filter(|_| is_loading) {
                process.stop(StopCause::Revoked, now.monotonic_ms, stop.grace_ms);
            }
        }
    }

    /// Stops a test of a batch whose tokens are in order, without walking through it. Returns true if there was one.
    /// Otherwise cancelling a large program would take quadratic time.
    pub(in crate::keeper) fn stop_in_sorted_batch(&mut self, stop: &Stop) -> bool {
        let has_it = |runner: &&mut Runner| runner.fed.binary_search_by_key(&stop.token, |start| start.token).is_ok();
        let Some(runner) = self.slots.iter_mut().filter_map(|slot| slot.runner.as_mut()).find(has_it) else {
            return false;
        };
        let tokens = if stop.unstarted_only { &mut runner.wanted_back } else { &mut self.runners.revoked };
        tokens.insert(stop.token);
        true
    }

    /// Stops a test that was handed to a runner. Returns true if there was one.
    pub(in crate::keeper) fn stop_in_runner(&mut self, now: Now, stop: &Stop) -> io::Result<bool> {
        for slot in &mut self.slots {
            let Some(runner) = &mut slot.runner else { continue };
            if let Some(start) = runner.reserved.take_if(|start| start.token == stop.token) {
                self.stop_loading_runners(now, &start.run_id, stop);
                self.link.push(keeper_event::Kind::Exited(not_started(&start)))?;
                return Ok(true);
            }
            if runner.fed.iter().any(|start| start.token == stop.token) {
                let tokens = if stop.unstarted_only { &mut runner.wanted_back } else { &mut self.runners.revoked };
                tokens.insert(stop.token);
                return Ok(true);
            }
            if let Some(current) = runner.current.iter_mut().find(|current| current.start.token == stop.token) {
                current.revoked |= !stop.unstarted_only;
                if let Some(process) = slot.attempt.as_mut().filter(|_| !stop.unstarted_only) {
                    process.stop(StopCause::Revoked, now.monotonic_ms, stop.grace_ms);
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes runners and templates whose processes have all ended.
    pub(in crate::keeper) fn collect_runners(&mut self, now: Now) -> io::Result<()> {
        for slot in 0..self.slots.len() {
            let Some(process) = &self.slots[slot].attempt else { continue };
            let over = !process.root_is_alive() && self.orphans.none_of(process);
            if self.slots[slot].runner.is_none() || !over {
                continue;
            }
            let process = self.slots[slot].attempt.take().expect("looked at");
            self.runner_over(slot, &process, now)?;
        }
        self.collect_templates(now)
    }
}

/// Returns true if the process has ended and was reaped.
fn is_gone(pid: i32) -> bool {
    procfs::stat(pid).is_ok_and(|stat| stat.is_none())
}
