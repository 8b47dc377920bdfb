//! Notices coordinators that start again and again. A service manager can hide that from every single check.

use std::collections::{BTreeMap, VecDeque};

use crate::limits::{RECOVER_FLAP_RESTARTS, RECOVER_FLAP_WINDOW};
use crate::monitor::finding::{Finding, Problem, Severity};
use crate::monitor::observation::Observation;
use crate::report::duration::millis;

/// For each coordinator: the start time that it reported last, and the times at which restarts were seen.
#[derive(Debug, Default)]
pub(crate) struct Restarts(BTreeMap<String, (u64, VecDeque<u64>)>);

impl Restarts {
    /// Takes note of an observation, and returns the coordinators that flap.
    pub(crate) fn flapping(&mut self, seen: &Observation) -> Vec<Finding> {
        self.0.retain(|address, _| seen.nodes.iter().any(|node| node.address == *address));
        let mut found = Vec::new();
        for (node, answer) in seen.fellows() {
            let started = answer.status.started_ms;
            let (last, restarts) = self.0.entry(node.address.clone()).or_insert_with(|| (started, VecDeque::new()));
            if std::mem::replace(last, started) != started {
                restarts.push_front(seen.at_ms);
                restarts.truncate(RECOVER_FLAP_RESTARTS);
            }
            restarts.retain(|at_ms| at_ms.abs_diff(seen.at_ms) < millis(RECOVER_FLAP_WINDOW));
            if restarts.len() == RECOVER_FLAP_RESTARTS {
                let (what, window) =
                    (format!("{} is flapping", node.name), humantime::format_duration(RECOVER_FLAP_WINDOW));
                let evidence = format!("it restarted {RECOVER_FLAP_RESTARTS} times within {window}; see its log");
                found.push(Finding::new(Severity::Warning, Problem::Flapping, &node.name, &what, &evidence));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{leader, seen};

    #[test]
    fn third_recent_restart_is_flapping() {
        let (mut restarts, mut found) = (Restarts::default(), seen([leader("a", 3)]));
        let counts = [(0, 1), (1, 2), (2, 2), (3, 3), (4, 4), (60, 4), (61, 5)].map(|(minute, started_ms)| {
            found.at_ms = minute * 60_000;
            found.nodes[0].answer.as_mut().unwrap().status.started_ms = started_ms;
            restarts.flapping(&found).len()
        });
        assert_eq!(counts, [0, 0, 0, 0, 1, 0, 0]);
    }
}
