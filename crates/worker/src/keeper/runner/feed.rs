//! Hands waiting tests to runners that ask, and creates runners.

use std::collections::BTreeSet;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use bytes::Bytes;
use muster_frameworks::runner_protocol::{Batch, Item, KeeperMessage, Place, Program};
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::{Start, TestProgram};

use super::super::attempt::spawn_failed;
use super::super::needs::Needs;
use super::super::spawn::Failure;
use super::super::state::{Keeper, Now};
use super::doubt::company_of;
use super::interrupted::take_to_repeat;
use super::parts::in_parts;
use super::pick::{Asking, Division, pick, program_of, share, tests_per_process_max};
use super::process::{CanWait, Origin, Runner, Stage, Stay};
use super::process_cost::Ended;
use super::templates::{Role, printed_to, text_of};
use super::waiting::{index_of, run_of};
use crate::limits::{
    RUNNER_BATCH_ITEM_BYTES_MAX, RUNNER_CONNECT_MS_MAX, RUNNER_DEATHS_IDLE_MAX, RUNNER_HOLD_MS_MAX,
    RUNNER_TOGETHER_ITEM_BYTES_MAX,
};
use crate::system::clock;

impl Keeper {
    /// Hands waiting tests to the runners that ask for work.
    pub(in super::super) fn feed_runners(&mut self, now: Now) {
        for slot in 0..self.slots.len() {
            if self.slots[slot].runner.as_ref().is_some_and(|runner| self.must_leave(runner)) {
                self.nothing_of_suite(slot, now, true);
                continue;
            }
            if self.slots[slot].runner.as_ref().is_some_and(|runner| !runner.stopping) && self.feed_of_suite(slot, now)
            {
                continue;
            }
            let Some(runner) = self.slots[slot].runner.as_mut().filter(|runner| runner.wants && !runner.stopping)
            else {
                continue;
            };
            if let Some(start) = runner.reserved.take() {
                let batch = self.with_others_in_doubt(start);
                self.feed(slot, batch, now);
            } else if runner.isolated {
                self.answer_nothing(slot, now, true);
            } else if let Some(at) = self.next_of(slot, now).filter(|at| !self.is_behind_a_large_one(*at)) {
                let start = &self.queue[at];
                let shared = start.group != 0 && start.gpus == 0;
                let together = shared && self.program(start).is_some_and(|program| program.together);
                if !together || !self.gathers_more(slot, at, now) {
                    let batch = self.batch(slot, at, together);
                    self.feed(slot, batch, now);
                }
            } else {
                self.answer_nothing(slot, now, false);
            }
        }
    }

    /// Returns true if the runner's template was lost. What it had started for the tests is gone with it.
    fn must_leave(&self, runner: &Runner) -> bool {
        let template = self.runners.templates.get(&runner.run_id);
        !runner.stopping
            && !runner.recalled
            && runner.reserved.is_none()
            && template.is_some_and(|template| template.stage == Stage::Lost)
    }

    /// Returns the queue position of the runner's next test.
    fn next_of(&mut self, slot: usize, now: Now) -> Option<usize> {
        // In a suite, the group's next test may need the amounts of one that waits here.
        let stays = !self.is_suite(self.slots[slot].runner.as_ref()?.run) && self.stays_with_group(slot, now);
        let runner = self.slots[slot].runner.as_ref()?;
        let others = self.slots.iter().enumerate().filter(|(number, _)| *number != slot);
        let others = others.filter_map(|(_, slot)| slot.runner.as_ref()).filter(|other| other.run == runner.run);
        let pinned = self.is_pinned(runner.run);
        let others: Vec<&Runner> = others.collect();
        let claimed = others.iter().filter(|other| !other.stopping).flat_map(|other| other.claims.iter().copied());
        let begun_by_others = others.iter().map(|other| other.group).filter(|group| *group != 0 && !pinned);
        let taken: BTreeSet<u32> = claimed.chain(begun_by_others).collect();
        let Runner { run, group, claims: begun, .. } = runner;
        let needs = self.slots[slot].held.needs();
        pick(&self.queue, &Asking { run: *run, needs, group: *group, stays, begun, taken: &taken, pinned })
            .map(|at| self.first_of_group(at))
            .filter(|at| !self.waits_for_its_turn(&self.queue[*at], Some(slot)))
    }

    /// Returns true if a runner should wait for the next expected test of its group, and keep shared fixtures. The wait
    /// is limited: the expectation may be out of date, and is dropped then.
    fn stays_with_group(&mut self, slot: usize, now: Now) -> bool {
        let Some(runner) = &mut self.slots[slot].runner else { return false };
        let group = (runner.run, runner.group);
        let stays = runner.stay.goes_on(self.runners.groups_that_go_on.contains(&group), now.monotonic_ms);
        if !stays {
            self.runners.groups_that_go_on.remove(&group);
        }
        stays
    }

    /// Returns true if this group of the run stays in one process.
    pub(super) fn stays_whole(&self, run: u64, group: u32) -> bool {
        group >= WHOLE_GROUP_MIN || (group > 0 && self.is_pinned(run))
    }

    /// Returns true if every group of this run stays in one process.
    pub(super) fn is_pinned(&self, run: u64) -> bool {
        self.contexts.get(&run).and_then(Option::as_ref).is_some_and(|at| at.told().groups_pinned)
    }

    /// Returns the program that contains a test. The nameless program stands for those added during the run.
    pub(super) fn program(&self, start: &Start) -> Option<&TestProgram> {
        let context = self.contexts.get(&start.task.unwrap_or_default().run)?.as_ref()?;
        let programs = &context.told().runner.as_ref()?.programs;
        let named = |name: &str| programs.iter().find(|program| program.name == name);
        named(program_of(start)).or_else(|| named(""))
    }

    /// Returns true if a runner should wait for the rest of a group that runs together. For the limit, see:
    /// [`Self::stays_with_group`].
    fn gathers_more(&mut self, slot: usize, at: usize, now: Now) -> bool {
        let group = (self.queue[at].task.unwrap_or_default().run, self.queue[at].group);
        let goes_on = self.runners.groups_that_go_on.contains(&group);
        let Some(runner) = &mut self.slots[slot].runner else { return false };
        let gathers = runner.gathers.goes_on(goes_on, now.monotonic_ms);
        if !gathers {
            self.runners.groups_that_go_on.remove(&group);
        }
        gathers
    }

    /// Takes the test at this position out of the queue, and more tests of the same program if the runner accepts them.
    fn batch(&mut self, slot: usize, at: usize, together: bool) -> Vec<Start> {
        // A batch may run in parallel and in any order, which suits neither a test with its own GPU nor a suite.
        let alone = self.queue[at].gpus > 0 || self.is_suite(run_of(&self.queue[at]));
        let takes = self.slots[slot].runner.as_ref().filter(|_| !alone).map_or(1, |runner| runner.takes as usize);
        let takes = self.program(&self.queue[at]).map_or(takes, |program| takes.min(tests_per_process_max(program)));
        let cost = self.runners.process_costs.of(run_of(&self.queue[at]));
        let (division, bytes_max) = match together {
            true => (Division::Whole, RUNNER_TOGETHER_ITEM_BYTES_MAX),
            false => (Division::Among { slots: self.slots.len().max(1) as u64, cost }, RUNNER_BATCH_ITEM_BYTES_MAX),
        };
        let chosen = if takes == 1 { vec![at] } else { share(&self.queue, at, takes, division, bytes_max) };
        let taken = chosen.iter().rev().filter_map(|at| self.queue.remove(*at));
        let mut batch: Vec<Start> = taken.collect();
        batch.reverse();
        batch
    }

    pub(super) fn feed(&mut self, slot: usize, mut batch: Vec<Start>, now: Now) {
        let to_repeat = take_to_repeat(&mut batch);
        let Some(first) = batch.first() else { return };
        self.end_hold(slot, now);
        let (run, group) = (run_of(first), batch.last().map_or(0, |start| start.group));
        let (whole, others) = (self.stays_whole(run, group), self.can_go_elsewhere(first));
        let leads_until = self.first_open_elsewhere(run, slot);
        let whole_groups: Vec<u32> =
            batch.iter().map(|start| if self.stays_whole(run, start.group) { start.group } else { 0 }).collect();
        // One process repeats the earlier tests for the whole batch.
        let wide =
            batch.iter().any(|start| self.runners.doubtful.get(&(run, start.token)).is_some_and(|check| check.wide));
        let mut earlier = self.begin_check(&batch);
        let program = self.program(first).cloned();
        let gpus = self.gpus_of_whole_suite(run, slot);
        let (Some(runner), Some(hub)) = (&mut self.slots[slot].runner, &mut self.runners.hub) else { return };
        let paths: Vec<(String, String)> =
            batch.iter().map(|start| paths_of(start, &self.options.metrics_dir)).collect();
        make_output_directories(&paths);
        let mut last: Option<&Start> = None;
        let items: Vec<Item> = batch
            .iter()
            .zip(paths)
            .zip(whole_groups)
            .map(|((start, (output, metrics)), whole_group)| {
                let catches_up = runner.catch_up.tokens.contains(&start.token);
                let in_order = catches_up || self.runners.doubtful.contains_key(&(run, start.token));
                let previous = last.replace(start).filter(|previous| previous.group == start.group);
                Item {
                    token: start.token,
                    item: start.item.clone(),
                    index: index_of(start),
                    output,
                    metrics,
                    in_order,
                    catches_up,
                    earlier_files: if start.needs_more { start.earlier_files.clone() } else { Vec::new() },
                    earlier: earlier.take(),
                    group_before: if in_order { Vec::new() } else { self.runners.moved_groups.before(start, previous) },
                    group_was_cut: !in_order && previous.is_none() && self.runners.moved_groups.was_cut(start),
                    killed: if in_order { self.runners.killed.to_repeat(run) } else { Vec::new() },
                    wide,
                    whole_group,
                    settled: self.runners.checked.is_settled(start),
                    confirms: start.confirms,
                    others,
                    leads: index_of(start) < leads_until,
                    timeout_ms: start.timeout_ms,
                    traceparent: self.contexts.get(&run).and_then(|context| context.as_ref()?.traceparent(start)),
                    env: if start.gpus > 0 { gpus.clone() } else { Vec::new() },
                }
            })
            .collect();
        let alone = runner.isolated || program.as_ref().is_some_and(|program| program.alone);
        let company = if items[0].in_order { company_of(&batch) } else { to_repeat };
        let program = program.as_ref().map(|program| Program::of(program_of(first), program));
        let parts = in_parts(Batch { items, program, alone, company, more: false });
        let told = parts.into_iter().all(|part| hub.tell(runner.id, &KeeperMessage::Run(part)));
        (runner.wants, runner.group) = (false, group);
        runner.told_drained = false;
        (runner.stay, runner.ended) = (Stay::default(), Ended::default());
        if whole {
            runner.claims.insert(group);
        }
        (runner.catch_up.said, runner.can_wait) = (None, CanWait::No);
        runner.fed.extend(batch);
        if !told {
            self.runner_is_lost(slot, now);
        }
    }

    /// Returns the variables for the slot's GPUs, if its runner has been loaded without them.
    fn gpus_of_whole_suite(&self, run: u64, slot: usize) -> Vec<(String, Option<String>)> {
        let variables = if self.is_whole(run) { self.gpu_variables(slot) } else { Vec::new() };
        variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }

    /// Answers a runner that asks for tests while there are none for it.
    pub(super) fn answer_nothing(&mut self, slot: usize, now: Now, last: bool) {
        let at_once = self.slots[slot].runner.as_ref().and_then(|runner| self.answer_at_once(runner));
        let at_once = at_once.or_else(|| self.answer_after_hold(self.slots[slot].runner.as_ref()?, now));
        let expects_refusals = self.slots[slot].runner.as_ref().is_some_and(|runner| self.expects_refusals(runner));
        let may_get_more = expects_refusals || (at_once.is_none() && self.may_take_over(slot));
        let (Some(runner), Some(hub)) = (&mut self.slots[slot].runner, &mut self.runners.hub) else { return };
        let Some(since) = runner.holds_since_ms else {
            let ending = self.runners.templates.get(&runner.run_id).is_none_or(|template| template.ending);
            if (last || ending) && runner.current.is_empty() {
                self.stop_runner(slot, now);
            }
            return;
        };
        let until_ms = runner.stay.until_ms().unwrap_or(since + RUNNER_HOLD_MS_MAX);
        let long = until_ms <= now.monotonic_ms && !expects_refusals;
        let is_over = last || long || (self.runners.drained.contains(&runner.run) && !may_get_more) || self.finishing;
        let Some(answer) = is_over.then_some(KeeperMessage::Drained {}).or(at_once) else { return };
        if matches!(answer, KeeperMessage::Drained {}) {
            (runner.wants, runner.told_drained) = (false, true);
        }
        let told = hub.tell(runner.id, &answer);
        self.end_hold(slot, now);
        if !told {
            self.runner_is_lost(slot, now);
        }
    }

    /// Handles a runner that cannot be reached. Either it connects again, or its process ends.
    pub(super) fn runner_is_lost(&mut self, slot: usize, now: Now) {
        let slot = &mut self.slots[slot];
        if let (Some(runner), Some(process)) = (&slot.runner, &mut slot.attempt)
            && runner.current.is_empty()
        {
            process.limit(now.monotonic_ms, crate::limits::RUNNER_RECONNECT_MS_MAX, 0);
        }
    }

    /// Reports that a test cannot be executed on this worker. The test is not at fault.
    pub(super) fn refuse(&mut self, at: usize, why: &str) {
        if let Some(start) = self.queue.remove(at) {
            self.refuse_start(&start, why);
        }
    }

    pub(super) fn refuse_start(&mut self, start: &Start, why: &str) {
        let error = io::Error::from_raw_os_error(libc::ENOEXEC);
        let failure = Failure { error, path: Bytes::from(why.to_owned()), environment: true };
        let mut exited = spawn_failed(start, clock::wall_ms(), failure);
        exited.message = why.to_owned();
        exited.set_reported(muster_proto::v1::Outcome::Env);
        self.ended.push(exited);
    }

    /// Makes a runner in a free slot. The test at `at` stays in the queue until the runner asks, unless it must run
    /// alone.
    pub(in super::super) fn make_runner(&mut self, slot: usize, at: usize, isolated: bool, now: Now) -> io::Result<()> {
        let (run, needs) = (self.queue[at].task.unwrap_or_default().run, Needs::of(&self.queue[at]));
        let group = Some(self.queue[at].group).filter(|group| !isolated && self.stays_whole(run, *group));
        let purpose = Purpose { run, needs, group, alone: isolated.then_some(at) };
        self.make_runner_for(slot, purpose, now)
    }

    /// Makes a runner for the suite of a run.
    pub(in super::super) fn make_suite_runner(&mut self, slot: usize, run: u64, now: Now) -> io::Result<()> {
        let needs = Needs { slots: 1, gpus: 0 };
        self.runners.suites.count_runner(run);
        self.make_runner_for(slot, Purpose { run, needs, group: None, alone: None }, now)?;
        self.begin_head_start(slot);
        Ok(())
    }

    fn make_runner_for(&mut self, slot: usize, purpose: Purpose, now: Now) -> io::Result<()> {
        let Purpose { run, needs, group, alone } = purpose;
        self.hold(slot, needs);
        let env = self.gpu_variables(slot);
        let id = self.runners.new_id();
        let stdio_path = self.stdio_path_of(id);
        let (cookie, number, slots) = (self.cookie_of(id), self.runner_number(run, slot), self.runners_max(run));
        let may_be_spare = env.is_empty() && alone.is_some_and(|at| self.shares_check(&self.queue[at]) == Some(true));
        let Some(template) = self.template_of(now, run)? else { return Ok(()) };
        let Stage::Ready { runners: origin } = template.stage else { return Ok(()) };
        let (template_id, run_id) = (template.id, template.context.told().run_id.clone());
        let loaded = if origin == Origin::Template { template.process.take() } else { None };
        let id = if origin == Origin::Template { template_id } else { id };
        let early = template.take_spare(may_be_spare).or_else(|| template.take_early(number, !env.is_empty(), now));
        let stdio_told_bytes = early.as_ref().and_then(|early| early.spare).map_or(0, |spare| spare.stdio_told_bytes);
        let (id, stdio_path) = early.as_ref().map_or((id, stdio_path), |early| (early.id, early.stdio_path.clone()));
        let (early, want) = early.map_or((None, None), |early| (Some(early.process), early.want));
        let mut runner = Runner {
            expected_until_ms: (origin == Origin::Forked && early.is_none())
                .then_some(now.monotonic_ms + RUNNER_CONNECT_MS_MAX),
            isolated: alone.is_some(),
            takes: 1,
            group: group.unwrap_or(0),
            since_ms: now.monotonic_ms,
            keeps_process: origin != Origin::Forked,
            claims: group.into_iter().collect(),
            id,
            run,
            run_id: run_id.clone(),
            number,
            stdio_path,
            stdio_told_bytes,
            ..Runner::default()
        };
        let made = if early.is_some() {
            Ok(early)
        } else if origin == Origin::Spawned {
            self.spawn_runner(slot, &runner, &run_id).map(|pid| Some(self.process(id, pid, now)))
        } else {
            let stdio = text_of(runner.stdio_path.as_os_str().as_bytes());
            let env = env.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
            let place = Place { id, slot: number as u64, slots: slots as u64, stdio, cookie, env };
            let tell =
                if origin == Origin::Template { KeeperMessage::Serve(place) } else { KeeperMessage::Fork(place) };
            let told = self.runners.hub.as_mut().is_some_and(|hub| hub.tell(template_id, &tell));
            // A template that was to serve ends in the slot, which notices that.
            if !told && loaded.is_none() {
                return self.template_is_lost(&run_id);
            }
            Ok(loaded)
        };
        match made {
            Ok(process) => {
                runner.reserved = alone.and_then(|at| self.queue.remove(at));
                for other in
                    self.slots.iter_mut().filter_map(|slot| slot.runner.as_mut()).filter(|other| other.run == run)
                {
                    (runner.had_company, other.had_company) = (true, true);
                }
                self.slots[slot].attempt = process;
                self.slots[slot].runner = Some(runner);
            }
            Err(error) => self.runner_died_idle(&run_id, &format!("it could not be started: {error}")),
        }
        if want.is_some() {
            self.runner_said(slot, now, want)?;
            self.feed_runners(now);
        }
        Ok(())
    }

    /// Starts a runner process that loads the suite itself.
    fn spawn_runner(&mut self, slot: usize, runner: &Runner, run_id: &str) -> io::Result<i32> {
        let gone = || io::Error::other("its template has exited");
        let mut context = self.runners.templates.get(run_id).ok_or_else(gone)?.context.clone();
        let spec = context.told().runner.clone().unwrap_or_default();
        let output = printed_to(&runner.stdio_path)?;
        let (number, runners_max) = (runner.number, self.runners_max(runner.run));
        let role = Role::Runner { slot: Some(slot), number, runners_max, stdio: &runner.stdio_path };
        self.spawn_runner_process(&mut context, &spec, runner.id, role, &output)
    }

    /// Handles a runner that ended without a test in flight. After a few of these, no test of the run can be executed
    /// here.
    pub(super) fn runner_died_idle(&mut self, run_id: &str, why: &str) {
        if let Some(template) = self.runners.templates.get_mut(run_id) {
            template.deaths += 1;
            // One cause may end the runners of all slots at once.
            if template.deaths > RUNNER_DEATHS_IDLE_MAX.max(self.options.slots + 1) {
                template.stage = Stage::Failed { why: format!("its runners end before they run a test: {why}") };
            }
        }
    }
}

/// Purpose of a new runner.
struct Purpose {
    run: u64,
    needs: Needs,
    /// Group that the runner is pinned to.
    group: Option<u32>,
    /// Queue position of the only test that the runner executes.
    alone: Option<usize>,
}

/// Returns the paths of a test's output and of its metrics.
fn paths_of(start: &Start, metrics_dir: &Path) -> (String, String) {
    let output = text_of(&start.output_path);
    let metrics = metrics_dir.join(start.token.to_string());
    (output, text_of(metrics.as_os_str().as_bytes()))
}

fn make_output_directories(paths: &[(String, String)]) {
    let directories: BTreeSet<&Path> = paths.iter().filter_map(|(output, _)| Path::new(output).parent()).collect();
    for directory in directories {
        // If this fails, the runner cannot write either, and reports that with the result.
        let _ = std::fs::create_dir_all(directory);
    }
}
