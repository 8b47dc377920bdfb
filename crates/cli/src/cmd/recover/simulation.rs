//! Runs the daemon's decisions against seeded schedules of faults. If all faults end by themselves, any repair is wrong.

mod world;

use std::collections::BTreeSet;
use std::ops::Range;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;

use super::Diagnosis;
use crate::args::identity::AccessArgs;
use crate::monitor::finding::Problem;
use crate::monitor::health::{Verdict, health};
use crate::recover::config::Config;
use crate::recover::decider::{Decider, Policy};
use crate::recover::record::Record;
use crate::report::duration::millis;
use world::{Fault, Kind, NAMES, World};

const SCHEDULES: u64 = 1_000;
const CONTROL_SCHEDULES: u64 = 100;
/// Time in which faults begin.
const BEGIN_MS: Range<u64> = 0..60_000;
/// Length of a fault that has a repair. One that outlasts the default interval is meant to be repaired.
const SHORT_MS: Range<u64> = 500..9_000;
/// Length of other faults.
const LONG_MS: Range<u64> = 500..90_000;
/// Time between two short faults of a series.
const GAP_MS: Range<u64> = 2_000..12_000;
/// Time by which all passing faults have ended.
const HEALED_MS: u64 = 160_000;

/// Returns a cluster of three to five nodes with overlapping faults that all end by themselves.
fn schedule(seed: u64) -> World {
    let mut random = StdRng::seed_from_u64(seed);
    let (size, mut faults) = (random.random_range(3..=NAMES.len()), Vec::new());
    // No check can tell a node from a dead one if it refuses the daemon and has also lost its leader.
    let has_firewall = random.random_bool(0.25);
    let long: &[Kind] = match has_firewall {
        true => &[Kind::Firewalled, Kind::Hidden, Kind::Slow],
        false => &[Kind::Beyond, Kind::Paused, Kind::Isolated, Kind::Hidden, Kind::Slow],
    };
    for &kind in long {
        let (from, first) = (random.random_range(BEGIN_MS), random.random_range(0..size));
        let ms = from..from + random.random_range(LONG_MS);
        let count = if kind == Kind::Beyond { random.random_range(0..=size) } else { random.random_bool(0.6).into() };
        faults.extend((first..first + count).map(|node| Fault { kind, node: node % size, ms: ms.clone() }));
    }
    for kind in [Kind::Down, Kind::ShortOfMemory, Kind::Deposed] {
        let first = random.random_range(0..size);
        for node in first..first + random.random_range(1..=if has_firewall { 1 } else { size }) {
            let mut from = random.random_range(BEGIN_MS);
            for _ in 0..random.random_range(1..=4) {
                let to = from + random.random_range(SHORT_MS);
                faults.push(Fault { kind, node: node % size, ms: from..to });
                from = to + random.random_range(GAP_MS);
            }
        }
    }
    if size > 3 && random.random_bool(0.3) {
        // A person adds a node: it catches up, and votes soon after.
        let (node, caught_up) = (size - 1, random.random_range(LONG_MS));
        faults.push(Fault { kind: Kind::Slow, node, ms: 0..caught_up });
        faults.push(Fault { kind: Kind::Learner, node, ms: 0..caught_up + random.random_range(SHORT_MS) });
    }
    World::new(size, faults)
}

#[derive(Default)]
struct Outcome {
    repairs: Vec<String>,
    problems: BTreeSet<Problem>,
    planned: BTreeSet<String>,
}

/// Runs a daemon with default settings.
fn run(world: &mut World, policy: Policy, until_ms: u64) -> Outcome {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let nodes = NAMES.map(|name| json!({ "name": name, "address": format!("{name}:1"), "start": ["start"] }));
    let file = dir.path().join("recover.json");
    std::fs::write(&file, json!({ "nodes": nodes[..world.size] }).to_string()).expect("writable");
    let config = Config::read(&file, &AccessArgs::default()).expect("valid");
    let mut record = Record::read(dir.path()).expect("nothing is there");
    let (mut decider, mut outcome) = (Decider::new(policy), Outcome::default());
    while world.now_ms < until_ms {
        let found = Diagnosis::new(world.observe(), &config);
        assert_eq!(found.seen.two_leaders(), None, "the daemon would halt the cluster");
        outcome.problems.extend(found.health.findings.iter().map(|finding| finding.problem));
        outcome.planned.extend(found.repairs.iter().map(|repair| repair.title()));
        let decision = decider.decide(&found.seen, &found.repairs, &config, &record, |_| Ok(()));
        if let Some(repair) = decision.due {
            record.begin(dir.path(), repair.title(), world.now_ms).expect("writable");
            world.repair(&repair);
            outcome.repairs.push(repair.title());
        }
        world.pass(millis(decision.pause));
    }
    outcome
}

#[test]
fn passing_faults_cause_no_repair() {
    use Problem::{Behind, CutOff, Down, Learning, NoQuorum, Strained, Unreachable, WorkUnknown};
    let (mut problems, mut tempted, mut wrong) = (BTreeSet::new(), 0, Vec::new());
    for seed in 0..SCHEDULES {
        let mut world = schedule(seed);
        let outcome = run(&mut world, Policy::default(), HEALED_MS);
        assert_eq!(health(&world.observe()).verdict, Verdict::Healthy, "seed {seed} does not heal");
        tempted += u64::from(!outcome.planned.is_empty());
        problems.extend(outcome.problems);
        wrong.extend(outcome.repairs.into_iter().map(|repair| (seed, repair)));
    }
    assert_eq!(wrong, [], "seeds with wrong repairs");
    assert!(tempted > SCHEDULES / 2, "only {tempted} schedules had a plan to hold back");
    assert_eq!(problems, [NoQuorum, Down, Unreachable, Learning, Behind, Strained, CutOff, WorkUnknown].into());
}

#[test]
fn weaker_policies_make_wrong_repairs() {
    let two_checks = Policy { confirmations: 1, ..Policy::default() };
    let no_caution = Policy { caution: |_, _, _| Ok(()), ..Policy::default() };
    for policy in [two_checks, no_caution] {
        assert!((0..CONTROL_SCHEDULES).any(|seed| !run(&mut schedule(seed), policy, HEALED_MS).repairs.is_empty()));
    }
}

#[test]
fn lasting_crashes_are_repaired_among_others() {
    for seed in 0..CONTROL_SCHEDULES {
        let mut world = schedule(seed);
        // From one node up to all of them.
        let dead = 0..=seed as usize % world.size;
        world.faults.retain(|fault| fault.kind != Kind::Firewalled);
        world.faults.extend(dead.clone().map(|node| Fault { kind: Kind::Down, node, ms: 20_000..u64::MAX }));
        let mut repairs = run(&mut world, Policy::default(), 2 * HEALED_MS).repairs;
        repairs.sort();
        assert_eq!(repairs, dead.map(|node| format!("start {}", NAMES[node])).collect::<Vec<_>>(), "seed {seed}");
        assert_eq!(health(&world.observe()).verdict, Verdict::Healthy, "seed {seed}");
    }
}

#[test]
fn lasting_fault_is_repaired_in_two_intervals() {
    for (kind, node, repair) in [
        (Kind::Down, 0, "start a"),
        (Kind::Learner, 2, "add c"),
        (Kind::ShortOfMemory, 0, "hand leadership over from a to b"),
    ] {
        let mut world = World::new(3, vec![Fault { kind, node, ms: 1..u64::MAX }]);
        assert_eq!(run(&mut world, Policy::default(), 20_001).repairs, [repair]);
    }
}
