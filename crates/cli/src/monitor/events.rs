//! Derives events by comparing two observations, because no coordinator reports these events. Pure.

use std::collections::BTreeMap;

use muster_proto::v1::{CircuitState, LoadLevel, WorkerRow};
use serde::Serialize;

use super::observation::{Node, Observation};
use crate::report::sanitise;

/// An event, with the time when it was first observed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    pub(crate) at_ms: u64,
    pub(crate) text: String,
}

/// Response of a coordinator to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Response {
    Answer,
    Nothing,
    /// No process listens at the address.
    Refusal,
}

/// Last known state of each part of the cluster, for comparison with the next observation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Known {
    leader: Option<(String, u64)>,
    /// True if a leader answered in the last observation.
    led: bool,
    /// By address.
    nodes: BTreeMap<String, Response>,
    levels: BTreeMap<String, LoadLevel>,
    workers: Option<BTreeMap<String, WorkerRow>>,
}

impl Known {
    /// Stores the state from an observation and returns the events since the previous one. Returns none the first time.
    pub(crate) fn compare(&mut self, seen: &Observation) -> Vec<Event> {
        let first = self.nodes.is_empty();
        let mut texts: Vec<String> = self.leader(seen).into_iter().collect();
        texts.extend(seen.nodes.iter().filter_map(|node| self.node(node)));
        texts.extend(self.workers(seen));
        if first {
            texts.clear();
        }
        let event = |text: String| Event { at_ms: seen.at_ms, text: sanitise::line(&text).into_owned() };
        texts.into_iter().map(event).collect()
    }

    fn leader(&mut self, seen: &Observation) -> Option<String> {
        let led = std::mem::replace(&mut self.led, seen.leader().is_some());
        let Some(leader) = seen.leader() else { return led.then(|| "no leader answers".to_owned()) };
        let now = (leader.nodes.node.clone(), leader.nodes.term);
        let before = self.leader.replace(now.clone());
        let (name, term) = &now;
        match before {
            Some(before) if before == now => (!led).then(|| format!("{name} still leads, in term {term}")),
            Some((before, _)) if before == *name => Some(format!("{name} leads again, in term {term}")),
            Some((before, _)) => Some(format!("{name} leads in term {term}, after {before}")),
            None => Some(format!("{name} leads in term {term}")),
        }
    }

    fn node(&mut self, node: &Node) -> Option<String> {
        let name = if node.name.is_empty() { &node.address } else { &node.name };
        let now = match &node.answer {
            Ok(_) => Response::Answer,
            Err(silence) if silence.refused => Response::Refusal,
            Err(_) => Response::Nothing,
        };
        let before = self.nodes.insert(node.address.clone(), now);
        let level = node.answer.as_ref().ok().map(|answer| answer.status.level());
        let level_before = level.and_then(|level| self.levels.insert(node.address.clone(), level));
        match (&node.answer, before) {
            (Ok(_), Some(Response::Nothing | Response::Refusal)) => Some(format!("{name} answers again")),
            (Ok(_), None) => Some(format!("{name} is there")),
            (Err(_), before) if before.is_none_or(|before| before == now) => None,
            (Err(silence), _) if silence.refused => Some(format!("{name} is down")),
            (Err(silence), _) => Some(format!("{name} does not answer: {}", silence.why)),
            (Ok(answer), _) if level != level_before => {
                let reason = &answer.status.level_reason;
                match answer.status.level() {
                    LoadLevel::Overloaded => Some(format!("{name} is overloaded: {reason}")),
                    LoadLevel::ReadOnly => Some(format!("{name} is read-only: {reason}")),
                    _ if level_before > Some(LoadLevel::Busy) => Some(format!("{name} has capacity again")),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    fn workers(&mut self, seen: &Observation) -> Vec<String> {
        let Ok(workers) = &seen.workers else { return Vec::new() };
        let now: BTreeMap<String, WorkerRow> = workers.iter().map(|row| (row.name.clone(), row.clone())).collect();
        let Some(before) = self.workers.replace(now.clone()) else { return Vec::new() };
        let gone = before.keys().filter(|name| !now.contains_key(*name)).map(|name| format!("worker {name} has left"));
        let news = now.values().filter_map(|row| worker(before.get(&row.name), row));
        gone.chain(news).collect()
    }
}

fn worker(before: Option<&WorkerRow>, now: &WorkerRow) -> Option<String> {
    let name = &now.name;
    let Some(before) = before else { return Some(format!("worker {name} has joined")) };
    match now.circuit() {
        circuit if circuit == before.circuit() => {
            (now.session != before.session).then(|| format!("worker {name} has started a new session"))
        }
        CircuitState::Open => Some(format!("the circuit of {name} is open: {}", now.circuit_reason)),
        CircuitState::HalfOpen => Some(format!("the circuit of {name} is half open")),
        CircuitState::Closed | CircuitState::Unspecified => Some(format!("the circuit of {name} is closed again")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::samples::{down, follower, leader, seen, silent, worker as row};

    fn texts(events: Vec<Event>) -> Vec<String> {
        events.into_iter().map(|event| event.text).collect()
    }

    #[test]
    fn failover_is_reported_once() {
        let mut known = Known::default();
        assert_eq!(known.compare(&seen([leader("a", 3), follower("b", 3), follower("c", 3)])), []);
        assert_eq!(
            texts(known.compare(&seen([down("a"), follower("b", 3), follower("c", 3)]))),
            ["no leader answers", "a is down"]
        );
        let mut next = leader("b", 5);
        next.answer.as_mut().expect("it answers").nodes.term = 9;
        let after = seen([down("a"), next.clone(), follower("c", 5)]);
        assert_eq!(texts(known.compare(&after)), ["b leads in term 9, after a"]);
        assert_eq!(known.compare(&after), []);
        assert_eq!(texts(known.compare(&seen([follower("a", 5), next, follower("c", 5)]))), ["a answers again"]);
    }

    #[test]
    fn silent_node_exit_is_reported_too() {
        let mut known = Known::default();
        let mut after = |last: Node| texts(known.compare(&seen([leader("a", 3), follower("b", 3), last])));
        assert_eq!(after(follower("c", 3)), [""; 0]);
        assert_eq!(after(silent("c")), ["c does not answer: c:1 does not answer within 2 s"]);
        assert_eq!((after(down("c")), after(down("c"))), (vec!["c is down".to_owned()], Vec::new()));
        assert_eq!(after(follower("c", 3)), ["c answers again"]);
    }

    #[test]
    fn worker_changes_reported_after_gap() {
        let mut known = Known::default();
        let mut of = |workers: Result<Vec<WorkerRow>, String>| {
            let mut seen = seen([leader("a", 3)]);
            seen.workers = workers;
            texts(known.compare(&seen))
        };
        let mut sick = row("w1");
        sick.set_circuit(CircuitState::Open);
        sick.circuit_reason = "5 failures".into();
        assert_eq!(of(Ok(vec![row("w1"), row("w2")])), [""; 0]);
        assert_eq!(of(Err("nobody leads".into())), [""; 0]);
        let told = ["worker w2 has left", "the circuit of w1 is open: 5 failures", "worker w3 has joined"];
        assert_eq!(of(Ok(vec![sick, row("w3")])), told);
    }
}
