//! Suites that cannot be loaded a second time while their template lives, because loading creates a table or a directory.
//! Their tests run in a process that has loaded them.

use muster_frameworks::pytest;

use super::super::state::{Keeper, Now};
use super::process::{Origin, Runner, SecondLoad, Stage, Template};

impl Template {
    /// Returns true if a runner could not load the suite, and the others are still trying.
    fn waits_for_loads(&self) -> bool {
        let SecondLoad { has_worked, error } = &self.second_load;
        error.is_some() && !has_worked && self.stage == Stage::Ready { runners: Origin::Spawned }
    }

    /// Returns true if a ready template may get another runner.
    pub(super) fn takes_runners(&self) -> bool {
        !self.ending && !self.waits_for_loads()
    }
}

impl Keeper {
    /// Notes that the runner of this slot has loaded the suite.
    pub(super) fn note_loaded(&mut self, slot: usize) {
        let Some(runner) = self.slots[slot].runner.as_mut().filter(|runner| !runner.has_loaded) else { return };
        runner.has_loaded = true;
        if let Some(template) = self.runners.templates.get_mut(&runner.run_id) {
            template.second_load.has_worked = true;
        }
    }

    /// Handles a runner that has exited by itself. Returns true if it could not load a suite that its template has loaded.
    pub(super) fn note_failed_load(&mut self, runner: &Runner, how: &str) -> bool {
        let is_spawning = |template: &&mut Template| {
            template.stage == Stage::Ready { runners: Origin::Spawned } && template.process.is_some()
        };
        let template = self.runners.templates.get_mut(&runner.run_id).filter(is_spawning);
        let Some(template) = template.filter(|_| !runner.has_loaded) else { return false };
        // If the output cannot be read, the message only lacks this detail.
        let error = pytest::load_error(&runner.stdio_path).ok().flatten().unwrap_or_else(|| how.to_owned());
        template.second_load.error.get_or_insert_with(|| error.clone());
        if template.second_load.has_worked {
            // The template cannot take over any more: it would lose the reports of the other runners.
            self.runner_died_idle(&runner.run_id, &error);
        }
        self.runners.suites.limit_to_one_runner(runner.run);
        true
    }

    /// Lets the template run the tests itself if none of its runners could load the suite.
    pub(super) fn fall_back_to_template(&mut self, run_id: &str, now: Now) {
        let is_alone = !self.has_runners(run_id);
        if let Some(template) = self.runners.templates.get_mut(run_id).filter(|at| is_alone && at.waits_for_loads()) {
            template.stage = Stage::Ready { runners: Origin::Template };
            template.kill_early(now);
            self.suite_is_loaded(run_id);
        }
    }
}
