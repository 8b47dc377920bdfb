//! `add_tasks`: one chunk of a run's tasks, all or nothing. Idempotent by sequence number and body.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_proto::Message;
use muster_proto::limits::{
    QUARANTINE_TEXT_BYTES_MAX, RUN_TASKS_MAX, TASK_ITEM_BYTES_MAX, TASK_NAME_BYTES_MAX, TASK_SPEC_BYTES_MAX,
};
use muster_proto::v1::{AddTasks, RetryRules, TaskRef, TaskResult, TaskSpec};

use super::{Answer, Context};
use crate::effect::{Refusal, Reply};
use crate::fault::retry_policy;
use crate::history;
use crate::limits::{
    LOCK_NAME_BYTES_MAX, RETRY_RULES_MAX, TASK_AFTER_MAX, TASK_LOCKS_MAX, TASKS_LIVE_MAX, UNSEALED_SILENT_MS_MAX,
};
use crate::planted::{self, Bug};
use crate::state::index::name_digest;
use crate::state::{Run, State, Task};

impl State {
    pub(super) fn add_tasks(&mut self, context: &mut Context, command: AddTasks) -> Answer {
        let key = self.run_key(&command.run_id)?;
        let run = self.run(key).expect("has a key");
        if let Some(known) = run.chunk_digests.get(command.seq as usize) {
            let mut digest = Digest::new();
            for mut spec in command.tasks {
                let rules = spec.retry_rules.take();
                digest.take(&Task::new(spec, 0), rules.as_deref());
            }
            return repeated(run, command.seq, *known == digest.finish());
        }
        check_sequence(run, command.seq)?;
        let names = self.check_tasks(run, &command.tasks)?;
        self.index.names.entry(key).or_default().extend(&names);
        let mut digest = Digest::new();
        for spec in command.tasks {
            self.add_task(context, key, spec, &mut digest);
        }
        let run = self.run_mut(key).expect("has a key");
        Arc::make_mut(&mut run.chunk_digests).push(digest.finish());
        let tasks = run.task_count();
        self.heard_of_client(key);
        Ok(Reply::TasksAdded { tasks })
    }

    fn add_task(&mut self, context: &mut Context, key: u64, mut spec: TaskSpec, digest: &mut Digest) {
        // The run is looked up only once: with many runs a lookup costs more than the rest.
        let run = self.stored.runs.get_mut(&key).map(Arc::make_mut).expect("has a key");
        let rules = spec.retry_rules.take();
        let known = self.stored.history.get(history::key(&run.project, &spec.name));
        let mut task = Task::new(spec, known.map_or(0, |stat| stat.mean_us));
        digest.take(&task, rules.as_deref());
        if let Some(rules) = &rules {
            task.retry_rules = run.number_of(rules);
        }
        let at = TaskRef::at(key, run.task_count());
        let cancelled = run.cancel.is_some() && !planted::is(Bug::GrantAfterCancel);
        let grouped = task.group > 0;
        self.index.add(at, &task);
        let results = task.after.iter().filter_map(|before| run.task(*before).and_then(Task::result));
        let passed = results.clone().filter(|result| super::ending::lets_dependents_start(*result)).count();
        let never_starts = results.count() > passed;
        let open = task.after.len() - passed;
        if open == 0 {
            self.index.waiting.remove(&(at.run, at.index));
        } else {
            self.index.waiting.insert((at.run, at.index), u32::try_from(open).expect("bounded by TASK_AFTER_MAX"));
        }
        self.index.enqueue(at, &task, run.is_suite(), self.stored.log_time);
        run.ledger.selected += 1;
        run.ledger.pending += 1;
        if task.quarantined {
            run.ledger.quarantined.get_or_insert_default().selected += 1;
        }
        run.expect(task.expected_us);
        run.tasks.push(task);
        if grouped {
            self.group_grows(at);
        }
        if never_starts || cancelled {
            // The run was cancelled, or a task that must pass before this one has already ended without passing.
            self.record_result(context, at, TaskResult::Cancelled);
        }
    }

    /// Checks all tasks of a chunk before any of them is added. Returns the digests of their names.
    fn check_tasks(&self, run: &Run, tasks: &[TaskSpec]) -> Result<Vec<u128>, Refusal> {
        let first = run.task_count();
        let room = u64::from(RUN_TASKS_MAX - first).min(TASKS_LIVE_MAX.saturating_sub(self.index.live_tasks));
        if tasks.len() as u64 > room {
            let asked = tasks.len();
            let id = run.id();
            return Err(Refusal::Exhausted(format!(
                "run {id:?} holds {first} tasks; {asked} more are above the limit, only {room} fit"
            )));
        }
        for (index, spec) in (first..).zip(tasks) {
            check_task(run, index, spec)?;
        }
        check_rules(run, tasks)?;
        let digests: Vec<u128> = tasks.iter().map(|spec| name_digest(&spec.name)).collect();
        let twice = twice_in(&digests);
        let known = self.index.names.get(&run.key);
        let known = known.and_then(|known| digests.iter().copied().find(|digest| known.contains(*digest)));
        if let Some(digest) = twice.or(known) {
            let named = digests.iter().position(|other| *other == digest).map(|at| &tasks[at].name);
            return Err(Refusal::Invalid(format!(
                "run {:?} has two tasks named {:?}",
                run.id(),
                named.expect("is among them")
            )));
        }
        Ok(digests)
    }
}

fn twice_in(digests: &[u128]) -> Option<u128> {
    if digests.len() < 2 {
        return None;
    }
    let mut sorted = digests.to_vec();
    sorted.sort_unstable();
    sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
}

/// Digest of the stored parts of a chunk's tasks. It shows whether a chunk was sent before.
struct Digest(xxhash_rust::xxh3::Xxh3);

impl Digest {
    fn new() -> Self {
        Self(xxhash_rust::xxh3::Xxh3::new())
    }

    fn take(&mut self, task: &Task, rules: Option<&RetryRules>) {
        let Task { name, spec, item_is_name, group, .. } = task;
        for bytes in [name.as_bytes(), spec] {
            self.0.update(&(bytes.len() as u64).to_le_bytes());
            self.0.update(bytes);
        }
        self.0.update(&group.to_le_bytes());
        self.0.update(&[u8::from(*item_is_name)]);
        rules.into_iter().for_each(|rules| self.0.update(&rules.encode_to_vec()));
    }

    fn finish(&self) -> u128 {
        self.0.digest128()
    }
}

fn repeated(run: &Run, seq: u32, same: bool) -> Answer {
    if !same {
        let id = run.id();
        return Err(Refusal::AlreadyExists(format!("chunk {seq} of run {id:?} was added with other tasks")));
    }
    Ok(Reply::TasksAdded { tasks: u32::try_from(run.ledger().selected).expect("bounded by RUN_TASKS_MAX") })
}

fn check_sequence(run: &Run, seq: u32) -> Result<(), Refusal> {
    let id = run.id();
    if run.abandoned {
        return Err(Refusal::Precondition(format!(
            "run {id:?} accepts no more tasks: its client was silent for {} minutes; use another run id",
            UNSEALED_SILENT_MS_MAX / 60_000
        )));
    }
    if run.sealed {
        return Err(Refusal::Precondition(format!("run {id:?} is sealed: no more tasks can be added")));
    }
    let next = run.next_seq();
    if seq != next {
        return Err(Refusal::Precondition(format!("chunk {seq} of run {id:?} is out of order: chunk {next} is next")));
    }
    Ok(())
}

fn check_task(run: &Run, index: u32, spec: &TaskSpec) -> Result<(), Refusal> {
    let refuse =
        |what: String| Err(Refusal::Invalid(format!("task {index} ({:?}) of run {:?} {what}", spec.name, run.id())));
    if spec.name.is_empty() {
        return refuse("has no name".into());
    }
    if spec.name.len() > TASK_NAME_BYTES_MAX {
        let (len, id) = (spec.name.len(), run.id());
        return Err(Refusal::Invalid(format!(
            "task {index} of run {id:?} has a name of {len} bytes, {TASK_NAME_BYTES_MAX} at most"
        )));
    }
    let size = spec.encoded_len();
    if size > TASK_SPEC_BYTES_MAX {
        return refuse(format!("has {size} bytes, {TASK_SPEC_BYTES_MAX} at most"));
    }
    check_item(run, spec).or_else(refuse)?;
    check_quarantine(spec).or_else(refuse)?;
    spec.retry_rules.as_deref().map_or(Ok(()), retry_policy::check).or_else(refuse)?;
    check_demands(spec).or_else(refuse)?;
    if spec.after.len() > TASK_AFTER_MAX {
        return refuse(format!("depends on {} tasks, {TASK_AFTER_MAX} at most", spec.after.len()));
    }
    if let Some(later) = spec.after.iter().find(|before| **before >= index) {
        return refuse(format!("depends on task {later}, which does not come before it"));
    }
    let distinct: BTreeSet<_> = spec.after.iter().collect();
    if distinct.len() != spec.after.len() {
        return refuse("names a dependency twice".into());
    }
    if let Some(resource) = spec.resources.iter().find(|resource| resource.amount == 0 || resource.name.is_empty()) {
        return refuse(format!("asks for {} of resource {:?}", resource.amount, resource.name));
    }
    Ok(())
}

/// Checks that the run has room for retry rules that none of its tasks has had so far.
fn check_rules(run: &Run, tasks: &[TaskSpec]) -> Result<(), Refusal> {
    let mut new: Vec<&RetryRules> = Vec::new();
    for rules in tasks.iter().filter_map(|spec| spec.retry_rules.as_deref()) {
        if new.contains(&rules) || run.rules.contains(rules) {
            continue;
        }
        new.push(rules);
        if run.rules.len() + new.len() > RETRY_RULES_MAX {
            let id = run.id();
            return Err(Refusal::Invalid(format!(
                "the tasks of run {id:?} have more than {RETRY_RULES_MAX} different retry rules"
            )));
        }
    }
    Ok(())
}

/// Checks the locks of a task: valid names, each only once. A task of a group shares a process, so it cannot ask for
/// locks or a worker for itself.
fn check_demands(spec: &TaskSpec) -> Result<(), String> {
    if spec.locks.len() > TASK_LOCKS_MAX {
        return Err(format!("needs {} locks, {TASK_LOCKS_MAX} at most", spec.locks.len()));
    }
    if spec.locks.iter().any(|lock| lock.is_empty() || lock.len() > LOCK_NAME_BYTES_MAX) {
        return Err(format!("needs a lock whose name does not have 1 to {LOCK_NAME_BYTES_MAX} bytes"));
    }
    let distinct: BTreeSet<_> = spec.locks.iter().collect();
    if distinct.len() != spec.locks.len() {
        return Err("names a lock twice".into());
    }
    if spec.group > 0 && (spec.exclusive || !spec.locks.is_empty()) {
        return Err("belongs to a group, and cannot also need locks or a worker for itself".into());
    }
    Ok(())
}

/// Checks that a quarantined test has an owner and a last day, and that these texts are not too long.
fn check_quarantine(spec: &TaskSpec) -> Result<(), String> {
    let Some(quarantine) = &spec.quarantine else { return Ok(()) };
    if quarantine.owner.is_empty() || quarantine.until.is_empty() {
        return Err("is quarantined without an owner or a last day".into());
    }
    let longest = [&quarantine.owner, &quarantine.until, &quarantine.reason].map(String::len).into_iter().max();
    match longest {
        Some(bytes) if bytes > QUARANTINE_TEXT_BYTES_MAX => {
            Err(format!("has {bytes} bytes of text in its quarantine, {QUARANTINE_TEXT_BYTES_MAX} at most"))
        }
        _ => Ok(()),
    }
}

/// Checks that a task with an item has a runner to execute it. A task without an item is a command.
fn check_item(run: &Run, spec: &TaskSpec) -> Result<(), String> {
    if spec.item.is_empty() {
        return Ok(());
    }
    if run.options().runner.is_none() {
        return Err("has an item, and the run has no runner to execute it".into());
    }
    if spec.item.len() > TASK_ITEM_BYTES_MAX {
        let len = spec.item.len();
        return Err(format!("has an item of {len} bytes, {TASK_ITEM_BYTES_MAX} at most"));
    }
    if spec.command.is_some() {
        return Err("has an item and a command".into());
    }
    Ok(())
}
