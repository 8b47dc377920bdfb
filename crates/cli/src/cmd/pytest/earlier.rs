//! Matches a new listing with the tasks of an earlier run. Their groups may differ, because those depend on the slots,
//! on pytest's cache and on the version of muster.

use std::collections::BTreeMap;

use muster_frameworks::pytest::SUITE_GROUP;
use muster_proto::v1::TaskSpec;

use crate::report::sanitise;

fn groups_by_item(tasks: &[TaskSpec]) -> BTreeMap<&str, u32> {
    tasks.iter().map(|task| (task.item.as_str(), task.group)).collect()
}

fn can_have_group(task: &TaskSpec) -> bool {
    task.locks.is_empty() && !task.exclusive
}

fn is_one_group(tasks: &[TaskSpec]) -> bool {
    tasks.iter().filter(|task| can_have_group(task)).all(|task| task.group == SUITE_GROUP)
}

/// Returns the tasks of an earlier run whose tests are listed, and the names of the missing ones. They get new groups
/// if either run has only one process. If groups were `pinned`, one group is kept: the run does not say what they were.
pub(crate) fn still_there(tasks: Vec<TaskSpec>, listed: &[TaskSpec], pinned: bool) -> (Vec<TaskSpec>, Vec<String>) {
    let groups = groups_by_item(listed);
    let (mut there, gone): (Vec<_>, Vec<_>) =
        tasks.into_iter().partition(|task| groups.contains_key(task.item.as_str()));
    if is_one_group(listed) || (is_one_group(&there) && !pinned) {
        for task in there.iter_mut().filter(|task| can_have_group(task)) {
            task.group = groups[task.item.as_str()];
        }
    }
    (there, gone.iter().map(|task| sanitise::line(&task.name).into_owned()).collect())
}

/// Gives the tasks the groups that they have in a resumed run. If that changes any, tasks that were not yet submitted
/// share one group, because their numbers would not fit the others.
pub(crate) fn keep_groups(tasks: &mut [TaskSpec], held: &[TaskSpec]) {
    let groups = groups_by_item(held);
    let held_group = |task: &TaskSpec| groups.get(task.item.as_str()).copied();
    if tasks.iter().any(|task| held_group(task).is_some_and(|group| group != task.group)) {
        for task in tasks.iter_mut().filter(|task| can_have_group(task)) {
            task.group = held_group(task).unwrap_or(SUITE_GROUP);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: [u32; 2] = [SUITE_GROUP; 2];

    fn task(name: &str, group: u32) -> TaskSpec {
        TaskSpec { name: name.into(), item: name.into(), group, ..Default::default() }
    }

    fn tasks(groups: &[u32]) -> Vec<TaskSpec> {
        groups.iter().enumerate().map(|(at, group)| task(&at.to_string(), *group)).collect()
    }

    #[test]
    fn rerun_names_missing_tests() {
        let listed = [task("a", 1), task("new", 1)];
        let (there, gone) = still_there(vec![task("a", 7), task("gone\u{1b}", 7)], &listed, false);
        assert_eq!((there, gone), (vec![task("a", 7)], vec!["gone\\x1b".to_owned()]));
    }

    #[test]
    fn rerun_follows_its_own_slots() {
        assert_eq!(still_there(tasks(&ONE), &tasks(&[0, 1]), false).0, tasks(&[0, 1]));
        assert_eq!(still_there(tasks(&ONE), &tasks(&[0, 1]), true).0, tasks(&ONE));
        assert_eq!(still_there(tasks(&[1, 2]), &tasks(&ONE), true).0, tasks(&ONE));
    }

    #[test]
    fn test_with_a_lock_gets_no_group() {
        let locked = vec![TaskSpec { locks: vec!["db".into()], ..task("0", 0) }];
        assert_eq!(still_there(locked.clone(), &tasks(&ONE), false).0, locked);
    }

    #[test]
    fn resumed_run_keeps_its_groups() {
        for (held, expected) in [(&[3, 0][..], [3, 0]), (&[1], [1, 2]), (&[SUITE_GROUP], ONE)] {
            let mut asked = tasks(&[1, 2]);
            keep_groups(&mut asked, &tasks(held));
            assert_eq!(asked, tasks(&expected));
        }
    }
}
