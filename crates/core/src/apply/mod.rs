//! Applies log entries: matches the commands and advances log time. Each command has its own file. Shared parts have
//! files too: [`ending`] ends attempts, tasks and runs, [`judging`] decides on retries, and [`preferences`] places them.
//! [`circuits`] counts faults of workers, and [`suspects`] handles failures that are not final yet.

mod abandoned;
mod add_tasks;
mod archive_run;
mod backups;
mod cancel_run;
mod circuits;
mod drain_worker;
mod ending;
mod expire_leases;
mod finish_attempts;
mod format;
mod format1_sentences;
mod grant_leases;
mod judging;
mod open_run;
mod preferences;
mod quarantine_worker;
mod register_worker;
mod reserved_names;
mod seal_run;
mod secrets_key;
mod set_joined_end;
mod set_tenant;
mod set_token;
mod suspects;
mod test_circuits;
mod worker_lost;

use muster_proto::v1::command::Kind;
use muster_proto::v1::{AttemptReport, CancelMode, CancelReason, Cause, Command, LogEntry, TaskRef};

use crate::effect::{Applied, Effect, Refusal, Reply};
use crate::limits::{PLAN_GRANTS_MAX, TASKS_BRIEF_MAX};
use crate::planted::{self, Bug};
use crate::{LogPosition, State};

/// Context that all commands of one entry share, besides the state.
pub(crate) struct Context {
    pub(crate) at: LogPosition,
    /// Wall-clock time, for display only.
    pub(crate) wall_ms: u64,
    /// Format in which the entry was written.
    pub(crate) format: u32,
    pub(crate) effects: Vec<Effect>,
}

impl Context {
    /// Adds muster's own cause to the report of an attempt.
    fn note(&self, report: &mut AttemptReport, mut why: Cause) {
        if self.format == 1 {
            report.message = format1_sentences::of(&why, &report.message);
        } else {
            why.before = report.cause.take();
            report.cause = Some(Box::new(why));
        }
    }
}

type Answer = Result<Reply, Refusal>;

impl State {
    /// Applies one entry. The same entries in the same order give the same state and the same replies on every node. A
    /// command that is refused changes nothing.
    pub fn apply(&mut self, at: LogPosition, entry: LogEntry) -> Applied {
        assert!(at.index > self.stored.applied.index, "entries are applied once and in order");
        self.stored.applied = at;
        let clock_us = if planted::is(Bug::ReadClock) { planted::difference() } else { 0 };
        self.stored.log_time = self.stored.log_time.advanced(entry.elapsed_us.saturating_add(clock_us));
        let mut context = Context { at, wall_ms: entry.wall_ms, format: entry.format, effects: Vec::new() };
        self.wake(&mut context);
        if self.migrates_archived(entry.format) {
            self.migrate_archived();
        }
        self.stored.format = self.stored.format.max(entry.format);
        let apply = |mut command| {
            format::as_written(entry.format, &mut command);
            self.apply_command(&mut context, command)
        };
        let replies = entry.commands.into_iter().map(apply).collect();
        self.settle(&mut context);
        Applied { replies, effects: context.effects }
    }

    /// Returns true if the time to apply the entry may depend on the number of tasks, not only on its commands. That is
    /// so with many tasks, if the entry can end runs, lose workers or grant a large program, or if a deadline has passed.
    /// It is also so for the entry that migrates all archived runs.
    pub fn may_take_long(&self, entry: &LogEntry) -> bool {
        let now = self.stored.log_time.advanced(entry.elapsed_us);
        let is_brief = |command: &Command| match &command.kind {
            Some(Kind::GrantLeases(plan)) => plan.grants.len() <= PLAN_GRANTS_MAX,
            kind => matches!(kind, Some(Kind::OpenRun(_) | Kind::AddTasks(_) | Kind::AdvanceTime(_))),
        };
        let is_late = self.index.deadlines.first().is_some_and(|(at, _)| *at <= now);
        self.migrates_archived(entry.format)
            || (self.index.live_tasks > TASKS_BRIEF_MAX && (is_late || !entry.commands.iter().all(is_brief)))
    }

    /// Updates circuits and waiting tasks after the set of usable workers may have changed. No label set may depend
    /// only on circuits that are not closed. No task may wait for workers that are not connected.
    fn settle(&mut self, context: &mut Context) {
        while std::mem::take(&mut self.index.settle_due) {
            self.close_above_share(context);
            self.settle_suspects(context);
            self.settle_preferences();
            self.settle_required();
        }
    }

    fn apply_command(&mut self, context: &mut Context, command: Command) -> Answer {
        let Some(kind) = command.kind else {
            return Err(Refusal::too_new());
        };
        match kind {
            Kind::OpenRun(command) => self.open_run(context, &command),
            Kind::AddTasks(command) => self.add_tasks(context, command),
            Kind::SealRun(command) => self.seal_run(context, &command),
            Kind::CancelRun(command) => self.cancel_run(context, &command),
            Kind::SetJoinedEnd(command) => self.set_joined_end(command),
            Kind::ArchiveRun(command) => self.archive_run(&command),
            Kind::RegisterWorker(command) => self.register_worker(context, &command),
            Kind::WorkerLost(command) => self.worker_lost(context, &command),
            Kind::DrainWorker(command) => self.drain_worker(context, &command),
            Kind::GrantLeases(command) => self.grant_leases(context, &command),
            Kind::FinishAttempts(command) => self.finish_attempts(context, &command),
            Kind::ExpireLeases(command) => self.expire_leases(context, &command),
            Kind::QuarantineWorker(command) => self.quarantine_worker(context, &command),
            Kind::SetTenant(command) => self.set_tenant(&command),
            Kind::SetToken(command) => self.set_token(command),
            Kind::ForgetRuns(command) => Ok(self.forget_runs(context, command.runs)),
            Kind::SetBackupSchedule(command) => self.set_backup_schedule(command),
            Kind::RecordBackup(command) => self.record_backup(*command),
            Kind::FreeWorkerName(command) => self.free_worker_name(&command.worker),
            Kind::ForgetSecretsKey(_) => self.forget_secrets_key(),
            Kind::AdvanceTime(_) => Ok(Reply::Done),
        }
    }

    /// Does everything that is due in log time. Backoffs and preferences end, deadlines pass, and circuits become half
    /// open. Runs that are not sealed stop waiting for missing tasks.
    fn wake(&mut self, context: &mut Context) {
        let now = self.stored.log_time;
        self.wake_circuits(context);
        self.wake_preferences(context);
        while let Some((at, (run, index))) = self.index.delayed.first().copied() {
            if at > now {
                break;
            }
            self.index.delayed.pop_first();
            let found = self.stored.runs.get(&run).and_then(|run| Some((run.task(index)?, run.is_suite())));
            let (task, is_of_suite) = found.expect("delayed tasks are those of live runs");
            self.index.enqueue(TaskRef::at(run, index), task, is_of_suite, now);
        }
        while let Some((at, run)) = self.index.deadlines.first().copied() {
            if at > now {
                break;
            }
            self.index.deadlines.pop_first();
            let due = self.run(run).expect("deadlines are those of live runs");
            let is_late = due.deadline().is_some_and(|at| at <= now);
            match due.cancel {
                None if is_late => self.cancel(context, run, CancelReason::Deadline, CancelMode::Kill),
                None => self.abandon(context, run),
                Some(_) => self.seal(context, run),
            }
        }
    }

    /// Returns the key of a run, if the state has it.
    fn run_key(&self, id: &str) -> Result<u64, Refusal> {
        let known = self.index.run_keys.get(id);
        known.ok_or_else(|| Refusal::NotFound(format!("there is no run {id:?}")))
    }
}
