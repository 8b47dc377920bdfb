//! Handles messages from templates and runners.

use std::io;

use muster_frameworks::runner_protocol::{Hello, Ordered, Outcome, RunnerMessage, TestResult};
use muster_proto::v1::{KeeperStarted, Start, StopCause, keeper_event};

use super::super::attempt::{Attempt, not_started};
use super::super::complain;
use super::super::state::{Keeper, Now};
use super::interrupted::fails_otherwise;
use super::order::Check;
use super::pick::program_of;
use super::process::{CanWait, Current, Opening, Origin, Runner, Stage, held_by};
use crate::limits::{RUNNER_RECONNECT_MS_MAX, SESSION_OVER_MS};
use crate::system::clock;
use crate::system::procfs;

impl Keeper {
    /// Handles all messages from templates and runners.
    pub(in super::super) fn receive_from_runners(&mut self, now: Now) -> io::Result<()> {
        let Some(hub) = &mut self.runners.hub else { return Ok(()) };
        for (id, said) in hub.receive()? {
            match self.slot_of(id) {
                Some(slot) => self.runner_said(slot, now, said)?,
                None => self.template_said(id, now, said)?,
            }
        }
        Ok(())
    }

    fn slot_of(&self, id: u64) -> Option<usize> {
        self.slots.iter().position(|slot| slot.runner.as_ref().is_some_and(|runner| runner.id == id))
    }

    fn template_said(&mut self, id: u64, now: Now, said: Option<RunnerMessage>) -> io::Result<()> {
        if let Some(RunnerMessage::ForkFailed { id, why }) = &said {
            return self.slot_of(*id).map_or(Ok(()), |slot| self.runner_never_came(slot, now, why));
        }
        if let Some(RunnerMessage::Forked { id, pid }) = said {
            let runner = self.slot_of(id).and_then(|slot| self.slots[slot].runner.as_mut());
            runner.into_iter().for_each(|runner| runner.forked_pid = Some(pid));
            return Ok(());
        }
        if let Some(early) = self.early_of(id) {
            early.want = said.filter(|said| matches!(said, RunnerMessage::Want { .. }));
            early.has_loaded |= early.want.is_some();
            return Ok(());
        }
        let Some(template) = self.runners.templates.values_mut().find(|template| template.id == id) else {
            return Ok(());
        };
        match said {
            Some(RunnerMessage::Hello(_)) => {}
            Some(RunnerMessage::Spawn { runners_max }) => {
                let run_id = template.context.told().run_id.clone();
                self.spawn_early(&run_id, runners_max, now);
            }
            Some(RunnerMessage::Ready { fork, whole, why, runners_max, head_start_ms }) => {
                let runners = match (whole, fork) {
                    (true, _) => Origin::Template,
                    (false, true) => Origin::Forked,
                    (false, false) => Origin::Spawned,
                };
                template.stage = Stage::Ready { runners };
                (template.runners_max, template.head_start_ms) = (runners_max, head_start_ms);
                if runners != Origin::Spawned {
                    template.kill_early(now);
                }
                let run = template.context.told();
                // Before the run is open, the client that lists the suite reports this instead.
                if !why.is_empty() && run.run != 0 {
                    complain(&format!("each runner loads the suite by itself: {why}"));
                }
                if whole {
                    let run_id = run.run_id.clone();
                    self.suite_is_loaded(&run_id);
                }
            }
            None if template.ending => {}
            other => {
                if let Some(other) = other {
                    complain(&format!("a template sent {other:?}, which only runners may send"));
                }
                if let Some(process) = &mut template.process {
                    process.kill(StopCause::Unspecified, now.monotonic_ms);
                }
                let run_id = template.context.told().run_id.clone();
                return self.template_is_lost(&run_id);
            }
        }
        Ok(())
    }

    pub(super) fn runner_said(&mut self, slot: usize, now: Now, said: Option<RunnerMessage>) -> io::Result<()> {
        match said {
            Some(RunnerMessage::Hello(hello)) => return self.runner_came(slot, now, &hello),
            Some(RunnerMessage::Want { items, ordered, can_wait }) => {
                self.runner_wants(slot, now, items, ordered, can_wait)
            }
            Some(RunnerMessage::Start { token }) => return self.test_begins(slot, now, token),
            Some(RunnerMessage::SetUp {}) => return self.test_has_set_up(slot),
            Some(RunnerMessage::Repeat { item }) => {
                self.slots[slot].runner.iter_mut().for_each(|runner| runner.repeats = Some(item.clone()));
            }
            Some(RunnerMessage::Companion {}) => self.companion_moved(slot, now),
            Some(RunnerMessage::Died {}) => return self.program_died(slot, now),
            Some(RunnerMessage::Database { shared }) => self.note_database(slot, shared),
            Some(RunnerMessage::Recalled { token }) => return self.runner_gave_back(slot, token),
            Some(RunnerMessage::Result(result)) if result.outcome == Outcome::Elsewhere => {
                return self.belongs_elsewhere(slot, now, &result);
            }
            Some(RunnerMessage::Result(result)) => {
                self.note_last_failure(slot, &result);
                self.test_ended(slot, now, &result)?;
                if result.doubtful && self.slots[slot].runner.as_ref().is_some_and(|runner| self.is_whole(runner.run)) {
                    // The check needs a new process, and the suite can only have one.
                    self.session_ended(slot, now)?;
                    self.stop_runner(slot, now);
                    return Ok(());
                }
                if let Some(runner) = self.slots[slot].runner.as_ref().filter(|_| !result.stop.is_empty()) {
                    // Another slot could begin the next test before the coordinator has cancelled it.
                    self.runners.suites.pause(runner.run, now.monotonic_ms + SESSION_OVER_MS);
                    return self.session_ended(slot, now);
                }
            }
            Some(
                RunnerMessage::Spawn { .. }
                | RunnerMessage::Ready { .. }
                | RunnerMessage::Forked { .. }
                | RunnerMessage::ForkFailed { .. },
            ) => self.runner_is_confused(slot, now, "a template's words"),
            None => self.runner_is_silent(slot, now),
        }
        Ok(())
    }

    /// Handles a runner that has connected, possibly again.
    fn runner_came(&mut self, slot: usize, now: Now, hello: &Hello) -> io::Result<()> {
        let pid = hello.pid;
        let parent = procfs::stat(pid).ok().flatten().map(|stat| stat.parent);
        let process = match self.slots[slot].attempt {
            Some(_) => None,
            None if parent == Some(std::process::id().cast_signed()) => {
                let id = self.slots[slot].runner.as_ref().map_or(0, |runner| runner.id);
                let mut process = self.process(id, pid, now);
                if self.abandoned {
                    process.forsake(now.monotonic_ms);
                }
                Some(process)
            }
            // The keeper would never see its end, and in a sandbox the id even means another process.
            None if parent.is_some() => {
                return self.runner_never_came(slot, now, "another process has adopted it; use --no-fork");
            }
            None => return self.runner_never_came(slot, now, "it ended right after its start"),
        };
        let place = &mut self.slots[slot];
        match (process, &mut place.attempt) {
            (Some(process), _) => place.attempt = Some(process),
            (None, Some(process)) if place.runner.as_ref().is_some_and(|runner| runner.current.is_empty()) => {
                process.unlimit();
            }
            (None, _) => {}
        }
        let Some(runner) = &mut place.runner else { return Ok(()) };
        runner.expected_until_ms = None;
        (runner.wants, runner.recalled) = (false, false);
        // Tests that were sent on a closed connection may not have arrived. One of them stays reserved for this runner.
        if runner.reserved.is_none() {
            runner.reserved = runner.fed.pop_front();
        }
        let rest: Vec<Start> = runner.fed.drain(..).collect();
        runner.catch_up.tokens.retain(|token| rest.iter().all(|start| start.token != *token));
        self.wait_again(rest)
    }

    fn runner_wants(&mut self, slot: usize, now: Now, items: u32, ordered: Ordered, can_wait: bool) {
        self.note_loaded(slot);
        let slot = &mut self.slots[slot];
        let Some(runner) = &mut slot.runner else { return };
        if runner.stopping {
            return;
        }
        (runner.wants, runner.takes) = (true, items);
        if runner.companion_ms.take().is_some() {
            // Its batch is over, and the next one may be of another program.
            runner.companion_limit = None;
            slot.attempt.iter_mut().for_each(|process| process.unlimit());
        }
        // Otherwise more tests were on their way, and it asks again after them.
        runner.catch_up.said = runner.fed.is_empty().then_some(ordered);
        runner.can_wait = CanWait::of(runner, can_wait);
        if runner.is_idle() && runner.told_drained {
            // It has torn down what its group shares.
            runner.opening.group = 0;
        }
        if !runner.current.is_empty() {
            runner.holds_since_ms = Some(now.monotonic_ms);
            // A runner that has tests does not wait, and may get no answer.
            slot.attempt.iter_mut().filter(|_| runner.fed.is_empty()).for_each(|process| process.unlimit());
        }
    }

    /// Call when a runner gets the answer that its teardown waits for. The time limit of its test begins again.
    pub(super) fn end_hold(&mut self, slot: usize, now: Now) {
        let Slotted { runner: Some(runner), process: Some(process) } = Slotted::of(&mut self.slots[slot]) else {
            return;
        };
        if runner.holds_since_ms.take().is_some() {
            runner.hold_ended_ms = now.monotonic_ms;
            for current in &mut runner.current {
                current.until_ms = current.until_ms.map(|_| now.monotonic_ms.saturating_add(current.start.timeout_ms));
            }
            limit(runner, process, now);
        }
    }

    /// Gives the next companion the time limit of the tests that it accompanies.
    fn companion_moved(&mut self, slot: usize, now: Now) {
        let Slotted { runner: Some(runner), process: Some(process) } = Slotted::of(&mut self.slots[slot]) else {
            return;
        };
        if runner.companion_ms.replace(now.monotonic_ms).is_none() {
            let limited = held_by(runner).find(|start| start.timeout_ms > 0);
            runner.companion_limit = limited.map(|start| (start.timeout_ms, start.grace_ms));
        }
        limit(runner, process, now);
    }

    fn test_begins(&mut self, slot_number: usize, now: Now, token: u64) -> io::Result<()> {
        let slot = &mut self.slots[slot_number];
        let (Some(runner), Some(process)) = (&mut slot.runner, &mut slot.attempt) else { return Ok(()) };
        runner.repeats = None;
        let Some(start) = runner.take_fed(token) else {
            if runner.recalled {
                // The runner reads the recall next, and does not begin the test.
                return Ok(());
            }
            self.runner_is_confused(slot_number, now, &format!("the start of test {token}, which it was not given"));
            return Ok(());
        };
        if runner.stdio.is_none() {
            runner.stdio = std::fs::File::open(&runner.stdio_path).ok();
        }
        let revoked = self.runners.revoked.remove(&token);
        if revoked {
            process.stop(StopCause::Revoked, now.monotonic_ms, start.grace_ms);
        }
        let until_ms = (start.timeout_ms > 0).then(|| now.monotonic_ms.saturating_add(start.timeout_ms));
        let (started_us, started_wall_ms) = (clock::monotonic_us(), clock::wall_ms());
        if start.group != runner.opening.group {
            let us = self.runners.suites.opening_us(&start);
            runner.opening = Opening { group: start.group, token, us, setup_us: None };
        }
        runner.catch_up.note_start(&start);
        let started =
            KeeperStarted { token, pid: process.pid.unsigned_abs(), slot: slot_number as u32, ..Default::default() };
        runner.current.push_back(Current { start, started_us, started_wall_ms, until_ms, revoked, told: None });
        limit(runner, process, now);
        self.link.push(keeper_event::Kind::Started(started))
    }

    /// The coordinator must know the time too: it decides whether other workers repeat the setup.
    fn test_has_set_up(&mut self, slot: usize) -> io::Result<()> {
        let Some((token, setup_us)) = self.slots[slot].runner.as_mut().and_then(Runner::note_setup) else {
            return Ok(());
        };
        self.link.push(keeper_event::Kind::Started(KeeperStarted { token, setup_us, ..KeeperStarted::default() }))
    }

    fn test_ended(&mut self, slot_number: usize, now: Now, result: &TestResult) -> io::Result<()> {
        let slot = &mut self.slots[slot_number];
        let current = slot.runner.as_mut().and_then(|runner| {
            runner.holds_since_ms = None;
            // The next companion begins no earlier than now.
            runner.companion_ms = runner.companion_ms.and(Some(now.monotonic_ms));
            runner.keeps_process |= result.keep_process;
            runner.take_current(result.token)
        });
        let untold = current.iter().filter(|current| current.told.is_none());
        untold.for_each(|current| self.note_first_round(&current.start, result));
        let slot = &mut self.slots[slot_number];
        let current = match (current, &mut slot.runner) {
            (Some(mut current), Some(runner)) if result.more => {
                (current.until_ms, current.told) = (None, Some(Box::new(result.clone())));
                runner.wait_for_output(current);
                slot.attempt.iter_mut().for_each(|process| limit(runner, process, now));
                return Ok(());
            }
            (current, _) => current,
        };
        let Some(current) = current else {
            let what = format!("the result of test {}, which is not in flight", result.token);
            self.runner_is_confused(slot_number, now, &what);
            return Ok(());
        };
        self.renew_time_limits(slot_number, &current.start, now);
        let slot = &mut self.slots[slot_number];
        if let (Some(runner), Some(process)) = (&slot.runner, &mut slot.attempt) {
            limit(runner, process, now);
        }
        if let Some(runner) = &slot.runner
            && let Some(template) = self.runners.templates.get_mut(&runner.run_id)
        {
            template.deaths = 0;
        }
        let test = (current.start.task.unwrap_or_default().run, result.token);
        let has_caught_up = slot.runner.as_mut().is_some_and(|runner| runner.catch_up.tokens.remove(&result.token));
        let needs_process =
            result.collided || has_caught_up || current.start.confirms || !self.is_of_suite(&current.start);
        let check = Check {
            shared: result.shares_check,
            // A runner that catches up would leave out the tests of other workers.
            needs_process: needs_process || result.widens || (result.shares_check && self.has_other_workers(test.0)),
            wide: result.widens,
            runs_later_tests: result.early_teardown,
        };
        let is_wider = |before| check.is_wider_than(before);
        if result.doubtful && !current.revoked && self.runners.doubtful.insert(test, check).is_none_or(is_wider) {
            self.runners.stop_early.extend(result.may_stop.then_some(test.0));
            if check.shared && self.repeats_other_workers(test.0) {
                self.runners.earlier.note_doubt(test.0, now.monotonic_ms);
            }
            self.drop_printed(slot_number, result);
            let doubtful_us = current.elapsed_us().max(1);
            self.wait_for_check(current.start, check);
            let doubtful =
                KeeperStarted { token: result.token, doubtful: true, doubtful_us, ..KeeperStarted::default() };
            return self.link.push(keeper_event::Kind::Started(doubtful));
        }
        let was_checked = self.runners.doubtful.remove(&test).is_some() || has_caught_up;
        if was_checked && !current.start.confirms && result.outcome != Outcome::Skipped {
            self.runners.checked.note(&current.start, result.outcome != Outcome::Passed);
        }
        if result.outcome == Outcome::Passed {
            self.runners.earlier.note_pass(test.0);
        }
        self.settle(slot_number, current, result, was_checked);
        Ok(())
    }

    /// Records the result of a test, unless it must run again among other tests or alone.
    fn settle(&mut self, slot_number: usize, mut current: Current, result: &TestResult, was_checked: bool) {
        let passed = self.pass_despite_check(&current.start, result);
        let result = passed.as_ref().unwrap_or(result);
        let company = self.lacking_company(&current.start, result, was_checked);
        if let Some(company) = company.filter(|_| !current.revoked) {
            let mut start = Start { company, ..current.start };
            self.check_in_order(&mut start);
            return self.queue.push_back(start);
        }
        let task = current.start.task.unwrap_or_default();
        let blamed = self.runners.suspects.judge(task, program_of(&current.start), result);
        let blamed = self.runners.batch_hangs.judge(task, result, current.elapsed_us()).or(blamed);
        let result = blamed.as_ref().unwrap_or(result);
        let is_green = matches!(result.outcome, Outcome::Passed | Outcome::Skipped);
        let is_other_failure = fails_otherwise(&current.start, result);
        if is_other_failure {
            current.start.earlier_files.append(&mut current.start.files_elsewhere);
        }
        let may_widen =
            !current.start.needs_more && !current.start.earlier_files.is_empty() && !self.is_whole(task.run);
        let needs_check = current.start.confirms && (is_green || is_other_failure) && (!was_checked || may_widen);
        // A suspect stays on this worker, because only this keeper knows the other suspects.
        if !current.revoked && (needs_check || !result.crash.is_empty()) {
            self.drop_printed(slot_number, result);
            let mut start = Start { isolate: true, ..current.start };
            if needs_check {
                start.needs_more = true;
                self.check_in_order(&mut start);
            }
            return self.queue.push_back(start);
        }
        let exited = self.ended_with(slot_number, current, result);
        self.ended.push(exited);
    }

    /// Skips what an attempt has printed that does not count. The runner's next test would get it.
    fn drop_printed(&mut self, slot: usize, result: &TestResult) {
        if let Some(runner) = &mut self.slots[slot].runner {
            runner.printed(result.stdio_bytes);
        }
    }

    /// Takes back the tests that the runner got but has not started.
    pub(super) fn session_ended(&mut self, slot: usize, now: Now) -> io::Result<()> {
        let Some(runner) = &mut self.slots[slot].runner else { return Ok(()) };
        runner.session_over_ms = Some(now.monotonic_ms);
        let unstarted = runner.fed.drain(..).collect();
        self.wait_again(unstarted)
    }

    /// Kills a runner that violates the protocol. Its tests in flight count as crashed.
    pub(super) fn runner_is_confused(&mut self, slot: usize, now: Now, what: &str) {
        complain(&format!("killed the runner of slot {slot}: it sent {what}"));
        self.slots[slot].attempt.iter_mut().for_each(|process| process.kill(StopCause::Unspecified, now.monotonic_ms));
    }

    /// Handles a runner whose connection has closed. If a test closed it, the runner connects again after that test.
    fn runner_is_silent(&mut self, slot: usize, now: Now) {
        let Slotted { runner: Some(runner), process: Some(process) } = Slotted::of(&mut self.slots[slot]) else {
            return;
        };
        if runner.current.is_empty() {
            process.limit(now.monotonic_ms, RUNNER_RECONNECT_MS_MAX, 0);
        }
    }

    /// Handles a runner without a process: it could not be made, or it exited before it connected.
    pub(super) fn runner_never_came(&mut self, slot: usize, now: Now, why: &str) -> io::Result<()> {
        let Some(runner) = self.slots[slot].runner.take() else { return Ok(()) };
        complain(&format!("the runner of slot {slot} did not start: {why}"));
        self.runner_died_idle(&runner.run_id, why);
        self.finish_template(now, &runner.run_id);
        self.hand_back(runner)
    }

    /// Returns tests that the runner has not begun to the front of the queue. Cancelled tests are reported as not
    /// started.
    pub(super) fn hand_back(&mut self, mut runner: Runner) -> io::Result<()> {
        self.wait_again(runner.fed.drain(..).chain(runner.reserved.take()).collect())
    }

    pub(super) fn wait_again(&mut self, unstarted: Vec<Start>) -> io::Result<()> {
        for start in unstarted.into_iter().rev() {
            if self.runners.revoked.remove(&start.token) {
                self.link.push(keeper_event::Kind::Exited(not_started(&start)))?;
            } else {
                self.wait_for_slot(start, true);
            }
        }
        Ok(())
    }
}

/// Sets the time limit of a runner's process to the earliest limit of its tests in flight.
fn limit(runner: &Runner, process: &mut Attempt, now: Now) {
    let first = runner.running().filter_map(|current| Some((current.until_ms?, current.start.grace_ms))).min();
    let of_companion = || {
        let (timeout_ms, grace_ms) = runner.companion_limit?;
        Some((runner.companion_ms?.saturating_add(timeout_ms), grace_ms))
    };
    match first.or_else(of_companion) {
        // An expired limit is due at once. Zero would mean no limit.
        Some((until_ms, grace_ms)) => {
            process.limit(now.monotonic_ms, until_ms.saturating_sub(now.monotonic_ms).max(1), grace_ms);
        }
        None => process.unlimit(),
    }
}

/// The runner and the process of a slot.
struct Slotted<'a> {
    runner: Option<&'a mut Runner>,
    process: Option<&'a mut Attempt>,
}

impl<'a> Slotted<'a> {
    fn of(slot: &'a mut super::super::state::Slot) -> Self {
        Self { runner: slot.runner.as_mut(), process: slot.attempt.as_mut() }
    }
}
