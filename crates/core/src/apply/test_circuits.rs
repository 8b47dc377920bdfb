//! Applies the limits of test circuits: refused retries and refused confirmations by another worker. For the state
//! changes, see:
//! [`crate::fault::test_circuit`].

use muster_proto::v1::{CircuitState, Outcome, TaskRef, TaskResult};

use super::Context;
use crate::State;
use crate::effect::Effect;
use crate::fault::judge::Next;
use crate::history;
use crate::planted::{self, Bug};

impl State {
    /// Returns the key of the test, which is the same in every run of its project.
    pub(super) fn test_key(&self, at: TaskRef) -> u128 {
        let run = self.run(at.run).expect("the caller found it");
        history::key(run.project(), run.task(at.index).map_or("", |task| task.name()))
    }

    /// Returns true if the test fails so often that another attempt would show nothing.
    pub(super) fn refuses_retry(&self, at: TaskRef, outcome: Outcome) -> bool {
        if !outcome.is_failure() {
            return false;
        }
        let stat = self.stored.history.get(self.test_key(at));
        let circuit = stat.and_then(|stat| stat.circuit.as_ref());
        circuit.is_some_and(|circuit| circuit.refuses_retry(self.stored.log_time)) && !planted::is(Bug::RetryOpenTest)
    }

    /// Counts a failed attempt in the test's circuit.
    pub(super) fn test_failed(&mut self, context: &mut Context, at: TaskRef, outcome: Outcome) {
        if !outcome.is_failure() {
            return;
        }
        let (key, now) = (self.test_key(at), self.stored.log_time);
        if self.stored.history.circuit_mut(key).is_some_and(|circuit| circuit.attempt_failed(at, now)) {
            self.test_circuit_moved(context, at, CircuitState::Open);
        }
    }

    /// Counts the retry that was decided after an attempt, in the totals and in the test's circuit.
    pub(super) fn test_retries(&mut self, context: &mut Context, at: TaskRef, outcome: Outcome, next: &Next) {
        if !outcome.is_failure() || matches!(next, Next::End(_)) {
            return;
        }
        self.stored.totals.retries += u64::from(matches!(next, Next::Retry { .. }));
        let (key, now) = (self.test_key(at), self.stored.log_time);
        if self.stored.history.circuit_mut(key).is_some_and(|circuit| circuit.retries(at, now)) {
            self.test_circuit_moved(context, at, CircuitState::HalfOpen);
        }
    }

    /// Reports that the circuit of a task's test is in a new state.
    pub(super) fn test_circuit_moved(&mut self, context: &mut Context, task: TaskRef, state: CircuitState) {
        self.stored.totals.test_circuits_opened += u64::from(state == CircuitState::Open);
        context.effects.push(Effect::TestCircuitMoved { task, state });
    }

    /// Handles the end of a task that says nothing about its test. If the task was a probe, another probe may follow.
    pub(super) fn probe_of_test_ended(&mut self, at: TaskRef, result: TaskResult) {
        if !matches!(result, TaskResult::Cancelled | TaskResult::Infra) {
            return;
        }
        if self.task(at).is_none_or(|task| task.granted() == 0) {
            return;
        }
        let (key, now) = (self.test_key(at), self.stored.log_time);
        if let Some(circuit) = self.stored.history.circuit_mut(key) {
            circuit.recorded(at, result, now);
        }
    }
}
