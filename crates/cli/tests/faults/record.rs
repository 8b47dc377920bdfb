//! Checks how a run ended, from the client's output, the cluster's records and the effects of the tasks.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::lab::{Lab, RUN, text};
use crate::support::Running;

/// Attempts and starts of each task, by task name.
pub(crate) struct Record {
    /// Workers that had an attempt, in the order of the attempts.
    pub(crate) attempts: BTreeMap<String, Vec<String>>,
    /// Number of starts of each task, without the repetition of a class that has moved.
    pub(crate) starts: BTreeMap<String, usize>,
}

impl Lab {
    /// Checks that the run ends with `count` tasks, all of them passed.
    #[track_caller]
    pub(crate) fn ends_well(&self, run: Running, count: usize) -> Record {
        let record = self.ends_green(run);
        assert_eq!(record.attempts.len(), count);
        record
    }

    /// Checks that the run ends with every task passed. The client must have received one result for each task, and the
    /// cluster must have the same results. No task may start while an earlier start of it is still alive.
    #[track_caller]
    pub(crate) fn ends_green(&self, run: Running) -> Record {
        let done = run.wait();
        assert_eq!(done.code, Some(0), "stdout:\n{}\nstderr:\n{}\n{}", done.stdout, done.stderr, self.all_said());
        let lines: Vec<Value> =
            done.stdout.lines().map(|line| serde_json::from_str(line).expect("one object a line")).collect();
        let told: Vec<_> =
            lines.iter().filter(|line| line["type"] == "result").map(|line| text(&line["name"])).collect();
        assert_eq!(told.len(), told.iter().collect::<BTreeSet<_>>().len(), "a result was told twice: {told:?}");
        let ended = lines.iter().find(|line| line["type"] == "run_ended").expect("the end");
        let (ledger, all) = (&ended["ledger"], Value::from(told.len()));
        assert_eq!((&ledger["selected"], &ledger["passed"]), (&all, &all), "{ended}");
        self.recorded(told.len())
    }

    /// Returns the cluster's record of the run, which must have one passed result for each task.
    #[track_caller]
    pub(crate) fn recorded(&self, count: usize) -> Record {
        let rows = self.rows(&format!("tasks {RUN}"));
        let rows: Vec<_> = rows.iter().filter(|row| row["type"] == "task").collect();
        let of = |row: &&Value| {
            assert_eq!(row["result"], "passed", "{row}");
            let attempts = row["attempts"].as_array().expect("a list").iter();
            (text(&row["name"]), attempts.map(|attempt| text(&attempt["worker"])).collect())
        };
        let attempts: BTreeMap<String, Vec<String>> = rows.iter().map(of).collect();
        assert_eq!((rows.len(), attempts.len()), (count, count));
        assert_eq!(self.sandbox.lines("overlaps"), [] as [&str; 0], "an attempt outlived its lease");
        let mut starts = self.starts();
        for name in before_a_move(&attempts) {
            starts.entry(name.to_owned()).and_modify(|times| *times = (*times - 1).max(1));
        }
        for (name, attempts) in &attempts {
            let started = starts.get(name).copied().unwrap_or(0);
            assert!((1..=attempts.len()).contains(&started), "{name}: {started} starts, attempts on {attempts:?}");
        }
        Record { attempts, starts }
    }
}

/// Returns the tests that ended on a worker which then lost another test of their class. The next worker repeats them.
fn before_a_move(attempts: &BTreeMap<String, Vec<String>>) -> impl Iterator<Item = &str> {
    fn begun<'a>(name: &'a str, workers: &'a [String]) -> Option<(&'a str, &'a str)> {
        Some((name.rsplit_once("::")?.0, workers.first()?))
    }
    let moved = attempts.iter().filter(|(_, workers)| workers.len() > 1);
    let moved: BTreeSet<_> = moved.filter_map(|(name, workers)| begun(name, workers)).collect();
    attempts.iter().filter_map(move |(name, workers)| {
        (workers.len() == 1 && moved.contains(&begun(name, workers)?)).then_some(name.as_str())
    })
}

impl Record {
    /// Checks that every task was started once and has one attempt.
    #[track_caller]
    pub(crate) fn nothing_repeated(&self) {
        self.repeated_only(|_| false);
    }

    /// Checks that every task was started once and has one attempt. Tasks whose first attempt was lost by this worker
    /// are exempt.
    #[track_caller]
    pub(crate) fn repeated_only_of(&self, worker: &str) {
        self.repeated_only(|attempts| attempts.len() > 1 && attempts[0] == worker);
    }

    #[track_caller]
    fn repeated_only(&self, may: impl Fn(&[String]) -> bool) {
        let all = self.attempts.iter().filter(|(_, attempts)| !may(attempts));
        let again: Vec<_> = all.filter(|(name, attempts)| attempts.len() != 1 || self.starts[*name] != 1).collect();
        assert!(again.is_empty(), "run again, or started more than once: {again:?}");
    }

    /// Returns the tasks that were started more than once.
    pub(crate) fn started_again(&self) -> Vec<&str> {
        self.starts.iter().filter(|(_, times)| **times > 1).map(|(name, _)| name.as_str()).collect()
    }
}
