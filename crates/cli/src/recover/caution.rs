//! Further conditions for repairs that no person has confirmed. Pure.

use super::plan::Action;
use crate::monitor::observation::{Observation, is_heard};

/// Returns the reason if the daemon's view is too uncertain for an action on a node.
pub(crate) fn allows(seen: &Observation, action: &Action, node: &str) -> Result<(), String> {
    let voters = seen.voters();
    match action {
        Action::Start if seen.member(node).is_some_and(is_heard) => {
            Err("the leader heard from it within the last second; a firewall may refuse only this machine".into())
        }
        // A follower still names a dead leader, but only a living one lists the workers.
        Action::Start if seen.leader().is_none() && seen.workers.is_ok() => {
            Err("the cluster has a leader that does not answer here; only it knows who is missing".into())
        }
        // Only starts can bring a majority back.
        Action::Start => Ok(()),
        _ if voters.work < voters.majority() => {
            Err(format!("only {} of {} voters answer here", voters.work, voters.all))
        }
        Action::Add | Action::Replace | Action::HandOver { .. } => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{down, follower, heard, leader, seen, silent};

    #[test]
    fn node_that_the_leader_hears_is_not_started() {
        let found = seen([leader("a", 3), follower("b", 3), down("c")]);
        assert!(allows(&found, &Action::Start, "c").is_ok());
        assert!(allows(&heard(found, 20), &Action::Start, "c").is_err());
    }

    #[test]
    fn view_of_a_minority_allows_only_starts() {
        let minority = seen([leader("a", 3), silent("b"), down("c")]);
        assert!(allows(&minority, &Action::Add, "d").is_err());
        assert!(allows(&minority, &Action::Start, "c").is_ok());
        assert!(allows(&seen([leader("a", 3), follower("b", 3), silent("c")]), &Action::Add, "d").is_ok());
    }
}
