//! Groups and programs that go on in a new process, as when their worker was lost or drained. Without the
//! earlier tests of its group, a test may pass that always fails. So its lease names them, and they run again.

use muster_proto::limits::COMPANY_BYTES_MAX;
use muster_proto::v1::workspace_spec::Source;
use muster_proto::v1::{Attempt, EarlierTest, Outcome};

use crate::company::{has_ended_process, others_of_program, was_lost};
use crate::earlier::{ending, may_repeat};
use crate::limits::{MOVED_GROUP_GAP_MAX, MOVED_GROUP_US};
use crate::state::task::outcome_of;
use crate::state::{Run, Task};

/// Returns the tests to repeat before a leased task, nearest first. An earlier lease may have named the rest.
pub(crate) fn to_repeat(run: &Run, index: u32, task: &Task, worker: &str) -> Vec<EarlierTest> {
    let group = task.group();
    let has_moved = || was_taken_back(task) || follows_other_worker(run, index, task, worker);
    if run.serial_group(group).is_none() || !has_moved() || shares_files(run) {
        return Vec::new();
    }
    let session = |task: &Task| task.lease().map(|lease| lease.session);
    let has_named_the_rest =
        |other: &Task| other.group() == group && was_taken_back(other) && session(other) == session(task);
    let (mut tests, mut bytes, mut took_us) = (Vec::new(), 0, 0u64);
    let mut later_has_ended = false;
    for (index, other) in members_before(run, index, task) {
        // A lost test may run as a check, or get its result from its worker. A failure that waits for its check has no
        // report either. A runner that has run such a test leaves it out.
        let is_unreported = was_taken_back(other) || (later_has_ended && other.result().is_none());
        let ended = other.attempts().iter().rev().find_map(ending);
        let Some((wall_us, false)) = ended.or_else(|| is_unreported.then_some((0, false))) else { continue };
        later_has_ended = true;
        let item = other.spec().item;
        bytes += item.len();
        if bytes > COMPANY_BYTES_MAX {
            break;
        }
        if may_repeat(other, task) && took_us.saturating_add(wall_us) <= MOVED_GROUP_US {
            took_us += wall_us;
            tests.push(EarlierTest { item, index, group, wall_us, ended_process: false });
        }
        if has_named_the_rest(other) {
            break;
        }
    }
    tests
}

/// Returns the tests to repeat with the rest of a lost program, nearest first. Later ones count too: they may have run
/// beside the lost ones. Without a copy of the project, a second run might add to their files.
pub(crate) fn of_lost_program(run: &Run, index: u32, task: &Task, item: &str) -> Vec<EarlierTest> {
    let source = run.options().workspace.as_ref().and_then(|workspace| workspace.source.as_ref());
    let others = || others_of_program(run, index, item);
    // The plain tool would not have got past such a test, and each further timeout would repeat the program.
    let has_died = || others().any(|(_, other)| other.attempts().iter().any(has_ended_process));
    if !was_lost(task) || !matches!(source, Some(Source::Snapshot(_) | Source::Git(_))) || has_died() {
        return Vec::new();
    }
    let (mut tests, mut bytes, mut took_us) = (Vec::new(), 0, 0u64);
    for (index, other) in others().filter(|(_, other)| may_repeat(other, task)) {
        let passed = other.attempts().last().filter(|last| outcome_of(last) == Outcome::Passed).and_then(ending);
        let Some((wall_us, _)) = passed.filter(|(us, _)| took_us.saturating_add(*us) <= MOVED_GROUP_US) else {
            continue;
        };
        let item = other.spec().item;
        bytes += item.split_once(' ').map_or(0, |(_, name)| name.len());
        if bytes > COMPANY_BYTES_MAX {
            break;
        }
        took_us += wall_us;
        tests.push(EarlierTest { item, index, group: task.group(), wall_us, ended_process: false });
    }
    tests
}

fn was_taken_back(task: &Task) -> bool {
    was_lost(task) || (task.returned() > 0 && task.attempts().is_empty())
}

/// A drained or lost worker may have had no lease for the rest of its group.
fn follows_other_worker(run: &Run, index: u32, task: &Task, worker: &str) -> bool {
    let Some(before) = index.checked_sub(1).and_then(|index| run.task(index)) else { return false };
    if before.group() != task.group() {
        return has_left_group_of(before, task) && first_failure(before).is_some_and(|first| first.worker != worker);
    }
    let attempts = before.attempts();
    let has_run_elsewhere = !attempts.is_empty() && attempts.iter().all(|attempt| attempt.worker != worker);
    was_lost(before) || (before.result().is_some() && has_run_elsewhere)
}

fn first_failure(task: &Task) -> Option<&Attempt> {
    task.attempts().iter().find(|attempt| outcome_of(attempt) == Outcome::Failed)
}

/// A failure loses its group when it goes to a second worker. Only its name still shows its class or file.
fn has_left_group_of(task: &Task, member: &Task) -> bool {
    task.group() == 0 && first_failure(task).is_some() && parent(task.name()) == parent(member.name())
}

fn parent(name: &str) -> Option<&str> {
    let (file, rest) = name.split_once("::")?;
    let test = rest.split('[').next()?;
    Some(test.rfind("::").map_or(file, |end| &name[..file.len() + 2 + end]))
}

/// The files of the earlier tests are still there then, and a second run would add to them.
fn shares_files(run: &Run) -> bool {
    run.options().workspace.as_ref().is_some_and(|workspace| matches!(workspace.source, Some(Source::Shared(_))))
}

/// Returns the earlier tests of a group, nearest first.
fn members_before<'r>(run: &'r Run, mut index: u32, task: &'r Task) -> impl Iterator<Item = (u32, &'r Task)> {
    let (group, mut next) = (task.group(), task);
    std::iter::from_fn(move || {
        let mut earlier = (0..index).rev().take(MOVED_GROUP_GAP_MAX).filter_map(|at| Some((at, run.task(at)?)));
        (index, next) = earlier.find(|(_, task)| task.group() == group || has_left_group_of(task, next))?;
        Some((index, next))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn parent_ignores_parameters() {
        assert_eq!(super::parent("a.py::Cart::test_x[::1]"), Some("a.py::Cart"));
        assert_eq!(super::parent("[id]/a.py::test_x[::1]"), Some("[id]/a.py"));
        assert_eq!(super::parent("a.py"), None);
    }
}
