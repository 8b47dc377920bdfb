//! Runners that load the suite while their template still does. They wait outside of the slots until tests arrive.

use std::num::NonZeroUsize;

use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::v1::StopCause;

use super::super::attempt::Attempt;
use super::super::complain;
use super::super::state::{Keeper, Now};
use super::ends::discard_stdio;
use super::process::{Early, Stage, Template};
use super::templates::{Role, printed_to};
use crate::limits::RUNNER_STOP_MS_MAX;

impl Early {
    pub(super) fn is_usable(&self) -> bool {
        !self.is_ending && self.process.root_is_alive()
    }

    fn kill(&mut self, now: Now) {
        self.is_ending = true;
        self.process.kill(StopCause::Revoked, now.monotonic_ms);
    }

    fn has_ended_badly(&self) -> bool {
        let was_stopped = self.is_ending && self.process.cause() != StopCause::Revoked;
        let is_lost = self.spare.is_some() && !self.is_ending && !self.process.is_forsaken();
        is_lost || (self.has_loaded && was_stopped && self.process.root_status() != (0, 0))
    }
}

impl Template {
    /// Returns its own process, and those of its runners without a slot.
    pub(crate) fn processes(&self) -> impl Iterator<Item = &Attempt> + Clone {
        self.process.iter().chain(self.early.iter().map(|early| &early.process))
    }

    pub(crate) fn processes_mut(&mut self) -> impl Iterator<Item = &mut Attempt> {
        self.process.iter_mut().chain(self.early.iter_mut().map(|early| &mut early.process))
    }

    /// Call if the template runs the tests itself. The last hooks of another process could remove what it needs.
    pub(super) fn kill_early(&mut self, now: Now) {
        self.early.iter_mut().for_each(|early| early.kill(now));
    }

    /// Takes the runner with this number. It has not loaded the suite with a slot's GPUs, so such a slot gets none.
    pub(super) fn take_early(&mut self, number: usize, has_gpus: bool, now: Now) -> Option<Early> {
        let is_fit = |early: &Early| early.number == number && early.spare.is_none() && early.is_usable();
        let at = self.early.iter().position(is_fit)?;
        if has_gpus {
            self.early[at].kill(now);
            return None;
        }
        Some(self.early.remove(at))
    }
}

impl Keeper {
    /// Starts the runners of a template that is still loading. Missing ones are started when tests wait for them.
    pub(super) fn spawn_early(&mut self, run_id: &str, runners_max: Option<NonZeroUsize>, now: Now) {
        let is_due = |at: &&Template| at.stage == Stage::Loading && at.early.is_empty() && !at.ending;
        let Some(template) = self.runners.templates.get(run_id).filter(|at| is_due(at) && !self.abandoned) else {
            return;
        };
        let mut context = template.context.clone();
        let spec = context.told().runner.clone().unwrap_or_default();
        let runners_max = runners_max.map_or(usize::MAX, usize::from).min(self.slots.len());
        for number in 0..runners_max {
            let id = self.runners.new_id();
            let stdio_path = self.stdio_path_of(id);
            let role = Role::Runner { slot: None, number, runners_max, stdio: &stdio_path };
            let spawned = printed_to(&stdio_path)
                .and_then(|output| self.spawn_runner_process(&mut context, &spec, id, role, &output));
            let process = match spawned {
                Ok(pid) => self.process(id, pid, now),
                Err(error) => return complain(&format!("cannot start a runner while the suite is loaded: {error}")),
            };
            let early =
                Early { id, number, stdio_path, process, has_loaded: false, want: None, is_ending: false, spare: None };
            if let Some(template) = self.runners.templates.get_mut(run_id) {
                template.early.push(early);
            }
        }
    }

    /// Returns the runner without a slot that has this id.
    pub(super) fn early_of(&mut self, id: u64) -> Option<&mut Early> {
        self.runners.templates.values_mut().flat_map(|template| &mut template.early).find(|early| early.id == id)
    }

    /// Ends the runners that have got no slot. They end in order, because loading may have made something to clean up.
    pub(super) fn stop_early_runners(&mut self, run_id: &str, now: Now) {
        let (Some(template), Some(hub)) = (self.runners.templates.get_mut(run_id), &mut self.runners.hub) else {
            return;
        };
        for early in template.early.iter_mut().filter(|early| !early.is_ending) {
            early.is_ending = true;
            if hub.tell(early.id, &KeeperMessage::Stop {}) {
                early.process.limit(now.monotonic_ms, RUNNER_STOP_MS_MAX, 0);
            } else {
                early.kill(now);
            }
        }
    }

    /// Forgets those that have exited. If one could not load the suite, another process will try again and tell why.
    pub(super) fn collect_early(&mut self, now: Now) {
        let mut changed = Vec::new();
        for (run_id, template) in &mut self.runners.templates {
            let is_over = |early: &mut Early| !early.process.root_is_alive() && self.orphans.none_of(&early.process);
            for early in template.early.extract_if(.., is_over).collect::<Vec<_>>() {
                self.runners.hub.iter_mut().for_each(|hub| hub.forget(early.id));
                if early.has_ended_badly() {
                    template.note_bad_end(&early.process, &early.stdio_path);
                }
                discard_stdio(&early.stdio_path);
                changed.push(run_id.clone());
            }
        }
        changed.iter().for_each(|run_id| self.finish_template(now, run_id));
    }
}
