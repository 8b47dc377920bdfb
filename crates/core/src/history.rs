//! History of past runs: the duration of each test, and how often it needed a retry. The key is a digest of (project,
//! task name). It uses integer arithmetic only. Its size is bounded: the least recently used tests are dropped first.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_proto::v1::{CircuitState, HistoryEntry, SnapshotHistory, TaskRef, TaskResult};
use smallvec::SmallVec;

use crate::fault::test_circuit::TestCircuit;
use crate::limits::{HISTORY_SHARD_ENTRIES_MAX, HISTORY_SHARDS};
use crate::time::LogTime;

/// Weight of the moving mean: a new duration counts for one part in this number.
const MEAN_WEIGHT: u64 = 4;

/// Statistics of one test.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stat {
    /// Moving mean of the durations of passing attempts, in microseconds.
    pub mean_us: u64,
    /// Number of recorded results.
    pub runs: u32,
    /// Number of results that passed only on a retry.
    pub flakes: u32,
    /// Log index at which it was last used.
    last_log_index: u64,
    /// Circuit of the test, if it has one.
    pub circuit: Option<Box<TestCircuit>>,
}

impl Stat {
    /// Returns the state of the test's circuit.
    fn circuit_state(&self, now: LogTime) -> CircuitState {
        self.circuit.as_ref().map_or(CircuitState::Closed, |circuit| circuit.state(now))
    }

    fn is_broken(&self) -> bool {
        self.circuit.as_ref().is_some_and(|circuit| circuit.until().is_some())
    }
}

/// A result of a test.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recorded {
    pub(crate) at: TaskRef,
    pub(crate) result: TaskResult,
    /// Duration of the passing attempt, in microseconds; 0 = none.
    pub(crate) duration_us: u64,
    pub(crate) now: LogTime,
    pub(crate) log_index: u64,
}

/// Statistics of all tests.
#[derive(Clone, Debug)]
pub struct History {
    shards: Vec<Arc<BTreeMap<u128, Stat>>>,
    /// Derived: number of tests whose circuits are not closed.
    broken: usize,
}

impl Default for History {
    fn default() -> Self {
        Self { shards: vec![Arc::default(); HISTORY_SHARDS], broken: 0 }
    }
}

/// Returns the key of a test.
pub fn key(project: &str, task: &str) -> u128 {
    // Most keys fit on the stack. This matters because every added task needs one.
    let mut bytes = SmallVec::<u8, 256>::new();
    bytes.extend(project.as_bytes());
    bytes.push(0);
    bytes.extend(task.as_bytes());
    xxhash_rust::xxh3::xxh3_128(&bytes)
}

fn shard_of(key: u128) -> usize {
    (key % HISTORY_SHARDS as u128) as usize
}

impl History {
    /// Returns the statistics of a test.
    pub fn get(&self, key: u128) -> Option<&Stat> {
        self.shards[shard_of(key)].get(&key)
    }

    /// Returns the number of tests whose circuits are open or half open.
    pub fn broken_count(&self) -> usize {
        self.broken
    }

    /// Returns the circuit of a test, if it has one.
    pub(crate) fn circuit_mut(&mut self, key: u128) -> Option<&mut TestCircuit> {
        let shard = &mut self.shards[shard_of(key)];
        shard.get(&key)?.circuit.as_ref()?;
        Arc::make_mut(shard).get_mut(&key)?.circuit.as_deref_mut()
    }

    /// Records one result. Returns the new state of the test's circuit, if it changed.
    pub(crate) fn record(&mut self, key: u128, recorded: &Recorded) -> Option<CircuitState> {
        let Recorded { at, result, duration_us, now, log_index } = *recorded;
        let shard = Arc::make_mut(&mut self.shards[shard_of(key)]);
        if shard.len() >= HISTORY_SHARD_ENTRIES_MAX && !shard.contains_key(&key) {
            let oldest = shard.iter().min_by_key(|(key, stat)| (stat.last_log_index, **key)).map(|(key, _)| *key);
            let forgotten = oldest.and_then(|key| shard.remove(&key));
            self.broken -= usize::from(forgotten.is_some_and(|stat| stat.is_broken()));
        }
        let stat = shard.entry(key).or_default();
        let before = (stat.circuit_state(now), stat.is_broken());
        stat.mean_us = match (stat.mean_us, duration_us) {
            (known, 0) => known,
            (0, first) => first,
            (known, new) => (known * (MEAN_WEIGHT - 1) + new) / MEAN_WEIGHT,
        };
        stat.runs = stat.runs.saturating_add(1);
        stat.flakes = stat.flakes.saturating_add(u32::from(result == TaskResult::Flaky));
        stat.last_log_index = log_index;
        if result.is_failure() {
            stat.circuit.get_or_insert_default();
        }
        stat.circuit.take_if(|circuit| !circuit.recorded(at, result, now));
        let after = (stat.circuit_state(now), stat.is_broken());
        self.broken = self.broken + usize::from(after.1) - usize::from(before.1);
        (after.0 != before.0).then_some(after.0)
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = SnapshotHistory> + '_ {
        self.shards.iter().filter(|shard| !shard.is_empty()).map(|shard| SnapshotHistory {
            entries: shard
                .iter()
                .map(|(key, stat)| HistoryEntry {
                    key: key.to_be_bytes().to_vec().into(),
                    mean_us: stat.mean_us,
                    runs: stat.runs,
                    flakes: stat.flakes,
                    last_log_index: stat.last_log_index,
                    circuit: stat.circuit.as_ref().map(|circuit| circuit.to_record()),
                })
                .collect(),
        })
    }

    /// Restores a record. Returns `false` if the record is malformed.
    pub(crate) fn restore(&mut self, record: SnapshotHistory) -> bool {
        record.entries.into_iter().all(|entry| {
            let Ok(key) = <[u8; 16]>::try_from(entry.key.as_ref()) else { return false };
            let key = u128::from_be_bytes(key);
            let stat = Stat {
                mean_us: entry.mean_us,
                runs: entry.runs,
                flakes: entry.flakes,
                last_log_index: entry.last_log_index,
                circuit: entry.circuit.map(|circuit| Box::new(TestCircuit::of_record(circuit))),
            };
            self.broken += usize::from(stat.is_broken());
            Arc::make_mut(&mut self.shards[shard_of(key)]).insert(key, stat);
            true
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed(duration_us: u64, log_index: u64) -> Recorded {
        let (at, now) = (TaskRef::at(1, 0), LogTime::default());
        Recorded { at, result: TaskResult::Passed, duration_us, now, log_index }
    }

    #[test]
    fn mean_ignores_missing_durations() {
        let mut history = History::default();
        let key = key("p", "t");
        for (duration, expected) in [(1000, 1000), (2000, 1250), (0, 1250)] {
            history.record(key, &passed(duration, 1));
            assert_eq!(history.get(key).expect("recorded").mean_us, expected);
        }
        assert_eq!(history.get(key).expect("recorded").runs, 3);
    }

    #[test]
    fn least_recent_test_is_forgotten() {
        let mut history = History::default();
        let same_shard = |n: u128| n * HISTORY_SHARDS as u128;
        for n in 0..HISTORY_SHARD_ENTRIES_MAX as u128 {
            history.record(same_shard(n), &passed(1, 10 + n as u64));
        }
        history.record(same_shard(0), &passed(1, 100_000));
        history.record(same_shard(1_000_000), &passed(1, 100_001));
        assert!(history.get(same_shard(0)).is_some(), "just used");
        assert!(history.get(same_shard(1)).is_none(), "the oldest");
        assert!(history.get(same_shard(2)).is_some());
    }

    #[test]
    fn projects_do_not_share_their_tests() {
        assert_ne!(key("a", "bc"), key("ab", "c"));
    }
}
