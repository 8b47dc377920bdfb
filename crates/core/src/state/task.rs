//! One task: its specification, its phase and its ended attempts.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_proto::v1::{Attempt, Outcome, Resource, TaskResult, TaskSpec};
use muster_proto::{Message, SETUP_PHASE};

use crate::limits::TASK_ATTEMPTS_KEPT_MAX;
use crate::time::LogTime;

/// Unit of work that gets one result.
#[derive(Clone, Debug)]
pub struct Task {
    pub(crate) name: Box<str>,
    /// Encoded specification without the name, the group and the retry rules. The item is also left out if it equals
    /// the name.
    pub(crate) spec: Box<[u8]>,
    pub(crate) item_is_name: bool,
    pub(crate) group: u32,
    pub(crate) priority: i32,
    pub(crate) expected_us: u64,
    pub(crate) fit: Option<Arc<Fit>>,
    pub(crate) after: Box<[u32]>,
    pub(crate) phase: Phase,
    /// The task goes before all others of its priority, because its lease was taken back or handed back.
    pub(crate) front: bool,
    /// Failures of the task do not make the verdict failed, and do not count against a worker.
    pub(crate) quarantined: bool,
    /// Number of the task's own retry rules in the list of the run, from 1; 0 = none. A number saves memory in each
    /// task.
    pub(crate) retry_rules: u8,
    /// The task was retried because it failed.
    pub(crate) retried: bool,
    /// Leases granted so far.
    pub(crate) granted: u32,
    /// Leases that were handed back before the task started.
    pub(crate) returned: u32,
    pub(crate) attempts: Vec<Attempt>,
}

// A million tasks can be in memory. Data that most tasks lack is kept elsewhere.
const _: () = assert!(size_of::<Task>() <= 136);

/// Phase of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The task waits for its dependencies, its backoff and a worker.
    Pending {
        /// Earliest log time at which the task may be leased.
        not_before: LogTime,
    },
    /// The task is leased to a session.
    Leased(Lease),
    /// The task has its result.
    Ended(TaskResult),
}

/// Right of one session to execute one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Fencing token.
    pub token: u64,
    /// Session that holds the lease.
    pub session: u64,
}

/// Requirements of a task for its worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fit {
    /// Labels that the worker must have, or amounts if the worker declares a resource of that name; sorted by key.
    pub needs: Vec<(String, String)>,
    /// Resources that the task holds while it is leased, by name, each once.
    pub resources: Vec<(String, u64)>,
    /// Names of locks, sorted. Only one task in the whole cluster holds each lock at a time.
    pub locks: Vec<String>,
    /// The worker gets no other lease at the same time.
    pub exclusive: bool,
    /// Name of the worker that is excluded, because the task ended badly there.
    pub elsewhere: Option<Arc<str>>,
    /// True if another worker must confirm a failure. Otherwise another worker is only preferred.
    pub confirms: bool,
}

impl Fit {
    pub(crate) fn of(spec: &TaskSpec) -> Option<Arc<Self>> {
        let TaskSpec { needs, resources, locks, exclusive, .. } = spec;
        let mut fit = Self {
            needs: needs.iter().map(|need| (need.key.clone(), need.value.clone())).collect(),
            resources: summed(resources),
            locks: locks.clone(),
            exclusive: *exclusive,
            elsewhere: None,
            confirms: false,
        };
        fit.needs.sort();
        fit.locks.sort();
        fit.unless_any()
    }

    /// Returns `None` if any worker will do.
    fn unless_any(self) -> Option<Arc<Self>> {
        (self != Self::default()).then(|| Arc::new(self))
    }

    /// Returns true if free slots alone are not enough: the task needs a lock or a worker for itself.
    pub fn is_demanding(&self) -> bool {
        self.exclusive || !self.locks.is_empty()
    }

    /// Returns the same requirements for another worker, which must confirm the failure on this one.
    pub(crate) fn but_not_on(fit: Option<&Self>, worker: &Arc<str>) -> Self {
        Self { confirms: true, ..Self::rather_not_on(fit, worker) }
    }

    /// Returns the same requirements with a preference for any other worker, as long as there is one.
    pub(crate) fn rather_not_on(fit: Option<&Self>, worker: &Arc<str>) -> Self {
        Self { elsewhere: Some(Arc::clone(worker)), ..fit.cloned().unwrap_or_default() }
    }

    /// Returns true if another worker is only preferred, not required.
    pub(crate) fn is_preference(&self) -> bool {
        self.elsewhere.is_some() && !self.confirms
    }

    /// Returns the same requirements without an excluded worker.
    fn anywhere(&self) -> Option<Arc<Self>> {
        Self { elsewhere: None, confirms: false, ..self.clone() }.unless_any()
    }
}

/// Returns the amounts by resource name. If a resource is listed twice, its amounts are added.
fn summed(resources: &[Resource]) -> Vec<(String, u64)> {
    let mut amounts: BTreeMap<&str, u64> = BTreeMap::new();
    for Resource { name, amount } in resources {
        let sum = amounts.entry(name).or_default();
        *sum = sum.saturating_add(*amount);
    }
    amounts.into_iter().map(|(name, amount)| (name.to_owned(), amount)).collect()
}

impl Task {
    /// Creates a task. The caller has removed the retry rules, because the run stores them.
    pub(crate) fn new(mut spec: TaskSpec, expected_us: u64) -> Self {
        debug_assert!(spec.retry_rules.is_none());
        let name = std::mem::take(&mut spec.name).into_boxed_str();
        let group = std::mem::take(&mut spec.group);
        let item_is_name = spec.item == *name;
        if item_is_name {
            spec.item.clear();
        }
        let mut task = Self {
            name,
            spec: spec.encode_to_vec().into_boxed_slice(),
            item_is_name,
            group,
            priority: 0,
            expected_us,
            fit: None,
            after: Box::default(),
            phase: Phase::Pending { not_before: LogTime::default() },
            front: false,
            quarantined: false,
            retry_rules: 0,
            retried: false,
            granted: 0,
            returned: 0,
            attempts: Vec::new(),
        };
        task.derive(&spec);
        task
    }

    /// Sets the fields that are derived from the specification.
    pub(crate) fn derive(&mut self, spec: &TaskSpec) {
        self.priority = spec.priority;
        self.after = spec.after.clone().into_boxed_slice();
        self.fit = Fit::of(spec);
        self.quarantined = spec.quarantine.is_some();
    }

    /// Requires a worker other than this one.
    pub(crate) fn goes_elsewhere(&mut self, worker: &Arc<str>) {
        self.fit = Some(Arc::new(Fit::but_not_on(self.fit(), worker)));
    }

    /// Prefers a worker other than this one.
    pub(crate) fn goes_rather_elsewhere(&mut self, worker: &Arc<str>) {
        self.fit = Some(Arc::new(Fit::rather_not_on(self.fit(), worker)));
    }

    /// Allows every worker that meets the requirements again.
    pub(crate) fn goes_anywhere(&mut self) {
        self.fit = self.fit.as_deref().and_then(Fit::anywhere);
    }

    /// Returns the name, which is unique in the run.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the phase of the task.
    pub fn phase(&self) -> &Phase {
        &self.phase
    }

    /// Returns the lease, while the task has one.
    pub fn lease(&self) -> Option<Lease> {
        match self.phase {
            Phase::Leased(lease) => Some(lease),
            Phase::Pending { .. } | Phase::Ended(_) => None,
        }
    }

    /// Returns the result, once the task has one.
    pub fn result(&self) -> Option<TaskResult> {
        match self.phase {
            Phase::Ended(result) => Some(result),
            Phase::Pending { .. } | Phase::Leased(_) => None,
        }
    }

    /// Returns the ended attempts, oldest first.
    pub fn attempts(&self) -> &[Attempt] {
        &self.attempts
    }

    /// Returns the number of leases granted so far.
    pub fn granted(&self) -> u32 {
        self.granted
    }

    /// Returns the number of leases that were handed back before the task started.
    pub fn returned(&self) -> u32 {
        self.returned
    }

    /// Returns true if the task is executed and counted, but cannot make the verdict failed.
    pub fn quarantined(&self) -> bool {
        self.quarantined
    }

    /// Returns the indices of the tasks that must pass before this one.
    pub fn after(&self) -> &[u32] {
        &self.after
    }

    /// Returns the requirements for a worker; `None` = any worker fits.
    pub fn fit(&self) -> Option<&Fit> {
        self.fit.as_deref()
    }

    /// Returns the specification as it was added, without the retry rules ([`super::Run::retry_rules`]).
    pub fn spec(&self) -> TaskSpec {
        let mut spec = TaskSpec::decode(self.spec.as_ref()).expect("was encoded by Task::new or checked on restore");
        spec.name = self.name.to_string();
        spec.group = self.group;
        if self.item_is_name {
            spec.item.clone_from(&spec.name);
        }
        spec
    }

    /// Returns true if the task must be alone in its next process. Its process died when it was last executed to its
    /// end, or the task may have killed a process. (A failure that another worker must confirm is separate: see
    /// [`super::Suspicion`].)
    pub fn goes_alone(&self) -> bool {
        let suspect = |attempt: &Attempt| attempt.report.as_ref().is_some_and(|report| report.suspect);
        let unfinished = |outcome: Outcome| matches!(outcome, Outcome::Lost | Outcome::Preempted | Outcome::Env);
        let has_run = |attempt: &Attempt| !unfinished(outcome_of(attempt)) && !died_before_tests(attempt);
        let last = self.attempts.iter().rev().find(|attempt| suspect(attempt) || has_run(attempt));
        last.is_some_and(|attempt| suspect(attempt) || outcome_of(attempt) == Outcome::Crashed)
    }

    /// Returns the number of the task's group in the run; 0 = none.
    pub fn group(&self) -> u32 {
        self.group
    }

    /// Adds an ended attempt. If there are too many, the oldest one that used no budget is removed.
    pub(crate) fn keep_attempt(&mut self, attempt: Attempt) {
        if self.attempts.len() >= TASK_ATTEMPTS_KEPT_MAX {
            let preempted = self.attempts.iter().position(|old| outcome_of(old) == Outcome::Preempted);
            if let Some(position) = preempted {
                self.attempts.remove(position);
            }
        }
        // Most tasks have one attempt. Room for four would take most of an ended task's memory.
        self.attempts.reserve_exact(1);
        self.attempts.push(attempt);
    }
}

/// No test is to blame for such a crash, and a process for each one would repeat a setup that may take minutes.
fn died_before_tests(attempt: &Attempt) -> bool {
    let detail = attempt.report.as_ref().and_then(|report| report.detail.as_ref());
    outcome_of(attempt) == Outcome::Crashed && detail.is_some_and(|detail| detail.phase == SETUP_PHASE)
}

/// Returns the outcome of an ended attempt.
pub fn outcome_of(attempt: &Attempt) -> Outcome {
    attempt.report.as_ref().map_or(Outcome::Unspecified, muster_proto::v1::AttemptReport::outcome)
}
