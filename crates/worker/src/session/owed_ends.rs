//! Remembers for which runs the keeper owes the end of a framework. A new keeper knows nothing of its predecessor's
//! sessions, so without this their ends would never come, or would look whole.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::v1::RunnersEnded;

/// The sessions of one run's framework on this worker.
#[derive(Default)]
struct Sessions {
    run_id: String,
    /// True if a test has ended since the last end.
    is_open: bool,
    /// Signal that killed an earlier session, or 0.
    signal: u32,
}

#[derive(Default)]
pub(super) struct OwedEnds {
    /// Runs of which a test has ended here, by key.
    runs: BTreeMap<u64, Sessions>,
    /// Ids of finished runs whose runners the keeper was asked to end.
    ending: BTreeSet<String>,
}

impl OwedEnds {
    pub(super) fn note_test(&mut self, run: u64, run_id: &str) {
        self.runs.entry(run).or_insert_with(|| Sessions { run_id: run_id.to_owned(), ..Sessions::default() }).is_open =
            true;
    }

    /// Notes that a run has finished. Returns its id if the keeper must be asked to end its runners.
    /// `with_files` is its id if its files wait for that end.
    pub(super) fn finish(&mut self, run: u64, with_files: Option<String>) -> Option<String> {
        let run_id = with_files.or_else(|| self.runs.get(&run).map(|sessions| sessions.run_id.clone()))?;
        self.ending.insert(run_id.clone());
        Some(run_id)
    }

    /// Notes that all sessions were killed. Returns the ids of the runs to ask the next keeper about.
    pub(super) fn keeper_died(&mut self) -> Vec<String> {
        for sessions in self.runs.values_mut().filter(|sessions| sessions.is_open) {
            sessions.signal = libc::SIGKILL.unsigned_abs();
        }
        self.ending.iter().cloned().collect()
    }

    /// Adds the kill of an earlier session to an end. Returns true if a reader may wait for this end.
    pub(super) fn settle(&mut self, ended: &mut RunnersEnded) -> bool {
        let is_last = self.ending.remove(&ended.run_id);
        let Some((&run, sessions)) = self.runs.iter_mut().find(|(_, sessions)| sessions.run_id == ended.run_id) else {
            return false;
        };
        if sessions.signal != 0 {
            (ended.exit_code, ended.signal) = (-1, sessions.signal);
        }
        (ended.run, sessions.signal) = (run, ended.signal);
        let was_open = std::mem::take(&mut sessions.is_open);
        if is_last {
            self.runs.remove(&run);
        }
        was_open
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the end is owed, and its signal.
    fn settled(ends: &mut OwedEnds, signal: u32) -> (bool, u32) {
        let mut ended = RunnersEnded { run_id: "r".into(), signal, ..Default::default() };
        (ends.settle(&mut ended), ended.signal)
    }

    #[test]
    fn later_session_does_not_hide_a_killed_one() {
        let mut ends = OwedEnds::default();
        ends.note_test(7, "r");
        assert_eq!(settled(&mut ends, 15), (true, 15));
        ends.note_test(7, "r");
        assert_eq!(ends.finish(7, None).as_deref(), Some("r"));
        assert_eq!(settled(&mut ends, 0), (true, 15));
        assert!(ends.runs.is_empty() && ends.ending.is_empty());
    }

    #[test]
    fn keeper_without_open_sessions_loses_nothing() {
        let mut ends = OwedEnds::default();
        assert!(ends.keeper_died().is_empty());
        ends.note_test(7, "r");
        assert_eq!(settled(&mut ends, 0), (true, 0));
        ends.finish(7, None);
        assert_eq!(ends.keeper_died(), ["r"]);
        assert_eq!(settled(&mut ends, 0), (false, 0));
    }
}
