//! Circuit breaker of a test. A test that fails repeatedly gets no retries for a while, since they would fail as well.
//! A first attempt is always granted. The circuit is kept with the history of the test. Results and log time change its
//! state.

use muster_proto::v1::{CircuitState, SnapshotTestCircuit, TaskRef, TaskResult};

use crate::limits::{FAILURE_THRESHOLD, HALF_OPEN_PROBES, OPEN_FOR_MS, OPEN_FOR_MS_MAX, SUCCESSES_TO_CLOSE};
use crate::time::LogTime;

const _: () = assert!(HALF_OPEN_PROBES == 1, "a test's circuit has room for one probe");

/// Failures that are held against one test, and the state of its circuit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestCircuit {
    /// Failed results in a row.
    failures: u32,
    /// Length of the last open period; 0 = the circuit is closed.
    open_for_ms: u64,
    /// Time from which the circuit is half open.
    until: LogTime,
    /// Task whose retry shows whether the test works again.
    probe: Option<TaskRef>,
    successes: u32,
}

impl TestCircuit {
    /// Returns the state of the circuit.
    pub fn state(&self, now: LogTime) -> CircuitState {
        match self.open_for_ms {
            0 => CircuitState::Closed,
            _ if now < self.until => CircuitState::Open,
            _ => CircuitState::HalfOpen,
        }
    }

    /// Returns the number of failed results in a row.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Returns the end of the open period, if the circuit is not closed.
    pub fn until(&self) -> Option<LogTime> {
        (self.open_for_ms > 0).then_some(self.until)
    }

    pub(crate) fn refuses_retry(&self, now: LogTime) -> bool {
        match self.state(now) {
            CircuitState::Open => true,
            CircuitState::HalfOpen => self.probe.is_some(),
            CircuitState::Closed | CircuitState::Unspecified => false,
        }
    }

    /// Records an allowed retry. Returns `true` if the circuit is half open, which makes the retry a probe.
    pub(crate) fn retries(&mut self, at: TaskRef, now: LogTime) -> bool {
        let is_probe = self.state(now) == CircuitState::HalfOpen;
        if is_probe {
            self.probe = Some(at);
        }
        is_probe
    }

    /// Records a failed attempt. If it was the probe, the circuit opens again and the function returns `true`.
    pub(crate) fn attempt_failed(&mut self, at: TaskRef, now: LogTime) -> bool {
        let was_probe = self.probe == Some(at);
        if was_probe {
            self.open(now);
        }
        was_probe
    }

    /// Records the result of a task. Returns `false` if the circuit is no longer needed.
    pub(crate) fn recorded(&mut self, at: TaskRef, result: TaskResult, now: LogTime) -> bool {
        if self.probe == Some(at) {
            self.probe = None;
        }
        if result.is_failure() {
            self.failures = self.failures.saturating_add(1);
        }
        match (self.state(now), result) {
            (CircuitState::Closed, TaskResult::Passed | TaskResult::Flaky) => return false,
            (CircuitState::Closed, _) if self.failures as usize >= FAILURE_THRESHOLD => self.open(now),
            (CircuitState::HalfOpen, TaskResult::Passed | TaskResult::Flaky) => {
                self.successes += 1;
                return self.successes < SUCCESSES_TO_CLOSE;
            }
            (CircuitState::HalfOpen, result) if result.is_failure() => self.open(now),
            _ => {}
        }
        true
    }

    fn open(&mut self, now: LogTime) {
        self.open_for_ms =
            if self.open_for_ms == 0 { OPEN_FOR_MS } else { (2 * self.open_for_ms).min(OPEN_FOR_MS_MAX) };
        self.until = now.after_ms(self.open_for_ms);
        self.probe = None;
        self.successes = 0;
    }

    pub(crate) fn to_record(&self) -> SnapshotTestCircuit {
        SnapshotTestCircuit {
            failures: self.failures,
            open_for_ms: self.open_for_ms,
            until_us: self.until.us(),
            probe: self.probe,
            successes: self.successes,
        }
    }

    pub(crate) fn of_record(record: SnapshotTestCircuit) -> Self {
        Self {
            failures: record.failures,
            open_for_ms: record.open_for_ms,
            until: LogTime::from_us(record.until_us),
            probe: record.probe,
            successes: record.successes,
        }
    }
}
