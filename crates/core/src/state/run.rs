//! One run: its options, its tasks in order, the order of their results, its ledger.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_proto::Bytes;
use muster_proto::v1::{CancelMode, CancelReason, JoinedEnd, Ledger, RetryRules, RunOptions, TaskResult, Verdict};

use super::share::Share;
use super::task::Task;
use crate::chunked::Chunked;
use crate::fault::retry_policy::RetryPolicy;
use crate::limits::{
    CONFIRMATIONS_MIN, CONFIRMATIONS_PERCENT, RETRIED_PERCENT, RETRIED_TASKS_MIN, UNSEALED_SILENT_MS_MAX,
};
use crate::time::LogTime;

/// One request to execute a set of tasks.
#[derive(Clone, Debug)]
pub struct Run {
    pub(crate) key: u64,
    pub(crate) id: Arc<str>,
    pub(crate) client: Arc<str>,
    pub(crate) project: Arc<str>,
    pub(crate) options: Arc<RunOptions>,
    /// Digest of the `open_run` command.
    pub(crate) body_digest: u128,
    /// Digests of the chunks of tasks, by sequence number.
    pub(crate) chunk_digests: Arc<Vec<u128>>,
    pub(crate) tasks: Chunked<Task>,
    /// Indices of the tasks with a result, in the order in which the results were recorded.
    pub(crate) finished: Chunked<u32>,
    pub(crate) sealed: bool,
    /// Some of what the client asked for did not become tasks. Such a run is never green.
    pub(crate) partial: bool,
    /// Last time that the client opened the run or added tasks.
    pub(crate) heard_at: LogTime,
    /// The run was sealed because its client sent nothing more.
    pub(crate) abandoned: bool,
    pub(crate) ended: bool,
    pub(crate) cancel: Option<Cancel>,
    /// Time until which a cancelled run still accepts tasks, unless it is sealed earlier.
    pub(crate) closes_at: Option<LogTime>,
    /// Sessions to which the groups are pinned: those that got the last lease of each group.
    pub(crate) pins: Arc<BTreeMap<u32, u64>>,
    pub(crate) ledger: Ledger,
    pub(crate) verdict: Verdict,
    pub(crate) joined_end: Option<Box<JoinedEnd>>,
    pub(crate) opened_wall_ms: u64,
    pub(crate) ended_wall_ms: u64,
    pub(crate) opened_log_time: LogTime,
    pub(crate) attempts: u64,
    pub(crate) attempts_repeated: u64,
    pub(crate) task_time_us: u64,
    pub(crate) kept_output_bytes: u64,
    /// Digest of the archive that holds the tasks.
    pub(crate) archived: Option<Bytes>,
    /// Tasks that failed on one worker, until another worker has executed them.
    pub(crate) suspects: Arc<BTreeMap<u32, Suspicion>>,
    /// Number of times that another worker was asked.
    pub(crate) suspected: u64,
    /// Number of times that the test failed on the other worker too.
    pub(crate) confirmed: u64,
    /// Attempts whose failure was blamed on the worker.
    pub(crate) reclassed: u64,
    /// Tasks that were retried because they failed.
    pub(crate) retried: u64,
    /// Failures without a retry, because too many tasks had been retried already.
    pub(crate) retries_refused: u64,
    /// Distinct retry rules of the tasks.
    pub(crate) rules: Arc<Vec<RetryRules>>,
    /// Tasks that wait for a worker other than the one on which they ended badly.
    pub(crate) preferences: Arc<BTreeMap<u32, Preference>>,
    /// Use of the workers by this run.
    pub(crate) share: Share,
    /// Last time that the run got a lease of a task that needs a lock or a worker for itself.
    pub(crate) demanding_at: LogTime,
    /// Derived: expected time of the tasks without a result.
    pub(crate) expected_left_us: u64,
    /// Derived: tasks without a result and without an expected time.
    pub(crate) unknown_left: u64,
}

/// Reason and mode of a cancelled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cancel {
    /// The reason.
    pub reason: CancelReason,
    /// Treatment of the running attempts.
    pub mode: CancelMode,
}

/// Failure of a task that is not final until another worker has executed the task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// Worker on which the task failed.
    pub worker: Arc<str>,
    /// Result of the task if no other worker contradicts it.
    pub result: TaskResult,
}

/// Preference or requirement of a waiting task for a worker other than this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preference {
    /// Worker on which the task ended badly.
    pub worker: Arc<str>,
    /// Time from which any worker will do. If another worker is required, the task ends then. `None`: another worker is
    /// required and exists.
    pub until: Option<LogTime>,
    /// Only another worker may execute the task.
    pub required: bool,
}

impl Run {
    /// Returns the Unix time at which the run was opened, in milliseconds.
    pub fn opened_wall_ms(&self) -> u64 {
        self.opened_wall_ms
    }

    /// Returns the preference of a task for another worker, if it has one.
    pub fn preference(&self, index: u32) -> Option<&Preference> {
        self.preferences.get(&index)
    }

    pub(crate) fn prefer(&mut self, index: u32, preference: Preference) {
        Arc::make_mut(&mut self.preferences).insert(index, preference);
    }

    pub(crate) fn prefer_no_more(&mut self, index: u32) -> Option<Preference> {
        Arc::make_mut(&mut self.preferences).remove(&index)
    }

    /// Returns the suspicion about a task, if there is one.
    pub fn suspicion(&self, index: u32) -> Option<&Suspicion> {
        self.suspects.get(&index)
    }

    /// Returns the tasks that wait for another worker to confirm their failure, or are executed for that.
    pub fn suspects(&self) -> impl Iterator<Item = (u32, &Suspicion)> {
        self.suspects.iter().map(|(index, suspicion)| (*index, suspicion))
    }

    /// Returns how many more failures other workers may be asked to confirm.
    pub fn confirmations_left(&self) -> u64 {
        let share = self.ledger.selected * CONFIRMATIONS_PERCENT / 100;
        share.max(CONFIRMATIONS_MIN).saturating_sub(self.suspected)
    }

    /// Returns how many more tasks may be retried after a failure.
    pub fn retries_left(&self) -> u64 {
        let percent = match self.options.retry_percent_max {
            0 => RETRIED_PERCENT,
            percent => percent,
        };
        let share = self.ledger.selected * u64::from(percent) / 100;
        share.max(RETRIED_TASKS_MIN).saturating_sub(self.retried)
    }

    /// Returns the number of tasks that were retried because they failed.
    pub fn retried(&self) -> u64 {
        self.retried
    }

    /// Returns the task's own retry rules, if it has any.
    pub fn retry_rules(&self, index: u32) -> Option<&RetryRules> {
        let number = usize::from(self.task(index)?.retry_rules);
        number.checked_sub(1).and_then(|at| self.rules.get(at))
    }

    /// Returns the retry policy of a task.
    pub fn retry_policy(&self, index: u32) -> RetryPolicy<'_> {
        RetryPolicy::of(&self.options, self.retry_rules(index))
    }

    /// Returns the number of these rules, and adds them if they are new. There must be room for them.
    pub(crate) fn number_of(&mut self, rules: &RetryRules) -> u8 {
        let known = self.rules.iter().position(|known| known == rules);
        let at = known.unwrap_or_else(|| {
            Arc::make_mut(&mut self.rules).push(rules.clone());
            self.rules.len() - 1
        });
        u8::try_from(at + 1).expect("bounded by RETRY_RULES_MAX")
    }

    /// Returns the counter for a task that is not leased and has no result.
    pub(crate) fn waiting_mut(&mut self, index: u32) -> &mut u64 {
        if self.suspects.contains_key(&index) { &mut self.ledger.suspect } else { &mut self.ledger.pending }
    }

    /// Returns the replicated number of the run.
    pub fn key(&self) -> u64 {
        self.key
    }

    /// Returns the id that the client made.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the project to which the history belongs.
    pub fn project(&self) -> &str {
        &self.project
    }

    /// Returns the options with which the run was opened.
    pub fn options(&self) -> &RunOptions {
        &self.options
    }

    /// Returns the number of tasks; 0 once the run is archived (see the ledger).
    pub fn task_count(&self) -> u32 {
        u32::try_from(self.tasks.len()).expect("bounded by RUN_TASKS_MAX")
    }

    /// Returns the task with this index; `None` once the run is archived.
    pub fn task(&self, index: u32) -> Option<&Task> {
        self.tasks.get(index as usize)
    }

    /// Returns all tasks in order.
    pub fn tasks(&self) -> impl Iterator<Item = &Task> {
        self.tasks.iter()
    }

    /// Returns true if no more tasks can be added.
    pub fn sealed(&self) -> bool {
        self.sealed
    }

    /// Returns true if every task has its result.
    pub fn ended(&self) -> bool {
        self.ended
    }

    /// Returns the digest of the archive, once the tasks have left memory.
    pub fn archived(&self) -> Option<&[u8]> {
        self.archived.as_deref()
    }

    /// Returns true if runners load all tests and run them in the listed order, as with pytest.
    pub(crate) fn is_suite(&self) -> bool {
        self.options.runner.as_ref().is_some_and(|runner| runner.programs.is_empty())
    }

    /// Returns true if runners start test programs, as with cargo and Go.
    pub(crate) fn has_programs(&self) -> bool {
        self.options.runner.as_ref().is_some_and(|runner| !runner.programs.is_empty())
    }

    /// Returns true if two tasks of a pinned group belong to different programs. These are leased one after another, so
    /// that the limit on leases does not divide a program.
    pub(crate) fn take_turns(&self, one: u32, other: u32) -> bool {
        let program = |index| self.task(index).map(|task| task.name().split(' ').next());
        self.options.groups_pinned && self.has_programs() && program(one) != program(other)
    }

    /// Returns true if the next chunk could continue the program of this task.
    pub(crate) fn may_continue(&self, index: u32) -> bool {
        let (last, group) = (self.task_count().saturating_sub(1), |index| self.task(index).map(Task::group));
        !self.sealed && group(index) == group(last) && !self.take_turns(index, last)
    }

    /// Returns true if all tasks without a result are leased and no more tasks can come.
    pub fn is_drained(&self) -> bool {
        self.sealed && self.ledger.pending + self.ledger.suspect == 0 && self.ledger.leased > 0
    }

    /// Returns the reason and the mode of the cancellation, if the run was cancelled.
    pub fn cancel(&self) -> Option<Cancel> {
        self.cancel
    }

    /// Returns the ledger, whose counts add up to the selected tasks.
    pub fn ledger(&self) -> Ledger {
        self.ledger
    }

    /// Returns the number of results in the order of [`Run::finished_from`].
    pub fn finished_count(&self) -> u64 {
        self.finished.len() as u64
    }

    /// Returns the indices of tasks with a result, in the order of recording, from a cursor on.
    pub fn finished_from(&self, cursor: u64) -> impl Iterator<Item = u32> + '_ {
        self.finished.iter_from(usize::try_from(cursor).unwrap_or(usize::MAX)).copied()
    }

    /// Returns when the run changes without a request: at its deadline, or when the wait for its client ends.
    pub(crate) fn next_deadline(&self) -> Option<LogTime> {
        if self.cancel.is_some() {
            return self.closes_at.filter(|_| !self.sealed);
        }
        // Rounded up to a second, so that not every message of the client changes the deadline.
        let silent = (!self.sealed).then(|| self.heard_at.after_ms(UNSEALED_SILENT_MS_MAX).next_second());
        [self.deadline(), silent].into_iter().flatten().min()
    }

    /// Returns true if the client opened the run or added tasks within the last `ms` milliseconds of log time.
    pub fn heard_within(&self, ms: u64, now: LogTime) -> bool {
        self.heard_at.after_ms(ms) > now
    }

    /// Returns when the run is cancelled if it has not ended.
    pub(crate) fn deadline(&self) -> Option<LogTime> {
        (self.options.deadline_ms > 0).then(|| self.opened_log_time.after_ms(self.options.deadline_ms))
    }

    pub(crate) fn next_seq(&self) -> u32 {
        u32::try_from(self.chunk_digests.len()).expect("bounded by RUN_TASKS_MAX")
    }

    pub(crate) fn expect(&mut self, expected_us: u64) {
        self.expected_left_us += expected_us;
        self.unknown_left += u64::from(expected_us == 0);
    }

    pub(crate) fn expect_no_more(&mut self, expected_us: u64) {
        self.expected_left_us -= expected_us;
        self.unknown_left -= u64::from(expected_us == 0);
    }
}
