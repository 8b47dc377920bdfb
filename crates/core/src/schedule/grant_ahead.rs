//! Grants tasks that do not exist yet: the commands of an entry add them, and the same entry leases them. Where nothing
//! else waits and slots are idle, such a task starts a whole round of the log earlier.
//!
//! These grants are checked when they are applied, like all others: if the tasks were not added after all, nothing is
//! granted. All of these must hold, so that no other task is overtaken: nothing in the state is ready, the tasks match
//! any worker, and there is an idle slot for each of them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use muster_proto::v1::command::Kind;
use muster_proto::v1::{AddTasks, Command, Grant, TaskRef, TaskSpec};

use crate::State;
use crate::state::task::Fit;
use crate::state::{Session, Trust};

/// Plans leases for the tasks that `commands` add. The commands belong to an entry that is about to be proposed and
/// follows `state`. `credits` is the number of leases that each session would take now.
pub fn grant_ahead(state: &State, credits: &BTreeMap<u64, u32>, commands: &[Command]) -> Vec<Grant> {
    if !state.index.ready.is_empty() {
        return Vec::new();
    }
    let mut idle: Vec<_> = credits.iter().filter_map(|(id, credits)| idle_slots(state, *id, *credits, 0)).collect();
    let slots: usize = idle.iter().map(|(_, slots)| *slots as usize).sum();
    let tasks = if slots > 0 { added(state, commands, slots) } else { None };
    let Some(tasks) = tasks else { return Vec::new() };
    let mut grants = Vec::new();
    for task in tasks {
        let Some((session, slots)) = idle.iter_mut().max_by_key(|(session, slots)| (*slots, u64::MAX - session.id()))
        else {
            break;
        };
        *slots -= 1;
        grants.push(Grant { task: Some(task), session: session.id() });
    }
    grants
}

/// Returns the session and its number of slots without a lease, if it would take leases and is trusted. `credits` is
/// the number of leases that it would take. `freed` slots count as having no lease.
pub(crate) fn idle_slots(state: &State, session: u64, credits: u32, freed: u32) -> Option<(&Session, u32)> {
    let session = state.session(session).filter(|session| !session.draining() && !session.is_taken())?;
    let slots = session.idle_slots(freed).min(credits);
    (slots > 0 && state.trust(session.name()) == Trust::Full).then_some((session, slots))
}

/// Returns the future references of the tasks that the commands add. `None` if some task cannot go to any worker at
/// once, or if there are more than `tasks_max` tasks.
fn added(state: &State, commands: &[Command], tasks_max: usize) -> Option<Vec<TaskRef>> {
    let mut next: BTreeMap<&str, (TaskRef, u32)> = BTreeMap::new();
    let mut tasks = Vec::new();
    for command in commands {
        let Some(Kind::AddTasks(AddTasks { run_id, seq, tasks: specs })) = &command.kind else { continue };
        if tasks.len() + specs.len() > tasks_max || !specs.iter().all(goes_anywhere) {
            return None;
        }
        let (first, next_seq) = match next.entry(run_id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let run = state.run_by_id(run_id).filter(|run| run.cancel().is_none())?;
                unknown.insert((TaskRef::at(run.key(), run.task_count()), run.next_seq()))
            }
        };
        if *seq != *next_seq {
            return None;
        }
        tasks.extend((first.index..).zip(specs).map(|(index, _)| TaskRef::at(first.run, index)));
        first.index += u32::try_from(specs.len()).unwrap_or(u32::MAX);
        *next_seq += 1;
    }
    Some(tasks)
}

fn goes_anywhere(spec: &TaskSpec) -> bool {
    spec.after.is_empty() && spec.group == 0 && Fit::of(spec).is_none()
}
