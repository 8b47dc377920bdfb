//! Properties of the state machine over random histories.

use std::collections::{BTreeMap, BTreeSet};

use crate::steps::{Machine, Step, history, results};
use muster_core::fault::backoff;
use muster_core::{LogPosition, Refusal, Reply, State, invariants};
use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::*;
use proptest::prelude::*;

fn restored(state: &State) -> State {
    let records: Vec<_> = state.snapshot_records().collect();
    State::from_snapshot_records(records).expect("what was written can be read")
}

/// Returns the unit that one credit pays for: a task, or a group that stays whole.
fn unit(state: &State, grant: &Grant) -> (u64, u32, u32) {
    let task = grant.task.expect("a task");
    let run = state.run(task.run).expect("of a run");
    let group = run.task(task.index).expect("that has it").group();
    let whole = group >= WHOLE_GROUP_MIN || (group > 0 && run.options().groups_pinned);
    if whole { (task.run, group, 0) } else { (task.run, 0, task.index) }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, ..ProptestConfig::default() })]

    #[test]
    fn any_history_keeps_invariants(batches in history()) {
        let mut machine = Machine::new();
        let mut known = BTreeMap::new();
        for batch in &batches {
            machine.apply(batch);
            prop_assert_eq!(invariants::check(&machine.state), Ok(()), "after {:?}", batch);
            let now = results(&machine.state);
            for (task, result) in &known {
                // Tasks of an archived run have left memory.
                prop_assert!(now.get(task).is_none_or(|held| held == result), "{:?} was {:?}", task, result);
            }
            known.extend(now);
        }
    }

    #[test]
    fn snapshot_equals_straight_replay(batches in history(), cut in any::<prop::sample::Index>()) {
        let mut machine = Machine::new();
        let cut = cut.index(batches.len());
        let mut other = None;
        for (done, batch) in batches.iter().enumerate() {
            if done == cut {
                other = Some(restored(&machine.state));
            }
            let applied = machine.apply(batch);
            if let Some(other) = &mut other {
                let (at, entry) = machine.log.last().expect("just applied");
                prop_assert_eq!(&other.apply(*at, entry.clone()), &applied, "entry {}", at.index);
            }
        }
        let other = other.expect("the cut is within the history");
        prop_assert_eq!(other.checksum(), machine.state.checksum());
        prop_assert_eq!(invariants::check(&other), Ok(()));
        let mut straight = State::new();
        machine.log.iter().for_each(|(at, entry)| drop(straight.apply(*at, entry.clone())));
        prop_assert_eq!(straight.checksum(), machine.state.checksum());
    }

    #[test]
    fn planned_grants_are_all_accepted(batches in history(), credits in 0..5u32) {
        let mut machine = Machine::new();
        for batch in &batches {
            machine.apply(batch);
            let grants = machine.plan(credits);
            let mut asked: BTreeMap<u64, BTreeSet<(u64, u32, u32)>> = BTreeMap::new();
            for grant in &grants {
                asked.entry(grant.session).or_default().insert(unit(&machine.state, grant));
            }
            let most = asked.values().map(BTreeSet::len).max().unwrap_or(0);
            prop_assert!(most <= credits as usize, "{:?} for {} credits", asked, credits);
            let all = u32::try_from(grants.len()).expect("bounded");
            let entry = LogEntry {
                commands: vec![Command { kind: Some(Kind::GrantLeases(GrantLeases { grants })) }],
                ..LogEntry::default()
            };
            let at = LogPosition { index: machine.at.index + 1, ..machine.at };
            let applied = restored(&machine.state).apply(at, entry.clone());
            prop_assert_eq!(&applied.replies[0], &Ok(Reply::LeasesGranted { granted: all, refused: 0 }));
        }
    }

    #[test]
    fn pinned_group_has_one_session(batches in history()) {
        let mut machine = Machine::new();
        let mut owners: BTreeMap<(u64, u32), u64> = BTreeMap::new();
        for batch in &batches {
            machine.apply(batch);
            let state = &machine.state;
            for run in state.live_runs().filter(|run| run.options().groups_pinned) {
                for task in run.tasks().filter(|task| task.group() > 0) {
                    let Some(lease) = task.lease() else { continue };
                    let before = owners.insert((run.key(), task.group()), lease.session);
                    let Some(before) = before.filter(|before| *before != lease.session) else { continue };
                    // A group moves as a whole: one task that only fits elsewhere moves the others too.
                    let moved = run.tasks().filter(|other| other.group() == task.group());
                    let mut moved = moved.filter(|other| other.lease().is_some_and(|held| held.session == lease.session));
                    let able = state.session(before).is_some_and(|old| {
                        !old.draining() && moved.all(|other| old.could_ever_fit(other.fit()))
                    });
                    // The session may have been drained and released again within the entry.
                    let touched = batch.steps.iter().any(|step| matches!(step, Step::Drain { .. } | Step::Lose { .. }));
                    prop_assert!(!able || touched, "group {} went from {} to {}", task.group(), before, lease.session);
                }
            }
        }
    }

    #[test]
    fn every_ready_task_is_granted(batches in history()) {
        let mut machine = Machine::new();
        batches.iter().for_each(|batch| drop(machine.apply(batch)));
        let hello = |name: &str| RegisterWorker {
            name: name.into(),
            slots: 2,
            leases_max: 3,
            resources: vec![Resource { name: "memory".into(), amount: 9 }],
            ..RegisterWorker::default()
        };
        machine.apply_kinds(vec![Kind::RegisterWorker(Box::new(hello("one"))), Kind::RegisterWorker(Box::new(hello("two")))]);
        let left = |state: &State| state.runs().map(|run| run.ledger().unaccounted()).sum::<u64>();
        for _ in 0..400 {
            if left(&machine.state) == 0 {
                break;
            }
            let grants = machine.plan(3);
            let leased: Vec<_> = machine.state.sessions().flat_map(|session| {
                let id = session.id();
                session.leases().map(move |(token, task)| (id, token, task)).collect::<Vec<_>>()
            }).collect();
            prop_assert!(machine.state.ready_count() == 0 || !grants.is_empty() || !leased.is_empty(), "nothing moves");
            let passed = leased.into_iter().map(|(session, token, task)| {
                let mut report = AttemptReport { task: Some(task), token, ..AttemptReport::default() };
                report.set_outcome(Outcome::Passed);
                Kind::FinishAttempts(FinishAttempts { session, reports: vec![report] })
            });
            let kinds = passed.chain([Kind::GrantLeases(GrantLeases { grants })]).collect();
            machine.apply_kinds(kinds);
            prop_assert_eq!(invariants::check(&machine.state), Ok(()));
        }
        prop_assert_eq!(left(&machine.state), 0, "400 rounds and more than a minute of log time are enough for all of it");
    }

    #[test]
    fn unordered_chunks_make_the_same_run(
        sizes in prop::collection::vec(0..5u32, 1..6),
        mess in prop::collection::vec(any::<prop::sample::Index>(), 0..20),
    ) {
        let chunks = chunks_of(&sizes);
        let clean = submitted(chunks.iter());
        let messy = submitted(mess.iter().map(|pick| pick.get(&chunks)).chain(&chunks));
        let summaries = |state: &State| state.runs().map(muster_core::view::run_summary).collect::<Vec<_>>();
        prop_assert_eq!(summaries(&clean), summaries(&messy));
        let names = |state: &State| {
            let run = state.run_by_id("r").expect("opened");
            run.tasks().map(|task| task.name().to_owned()).collect::<Vec<_>>()
        };
        prop_assert_eq!(names(&clean), names(&messy));
    }

    #[test]
    fn backoff_stays_in_doubling_span(
        least in 0..u64::MAX / 4, most in 0..u64::MAX / 4, retry in 1..200u32, chance in any::<u64>(),
    ) {
        let options = RunOptions { retry_backoff_ms: least, retry_backoff_ms_max: most, ..RunOptions::default() };
        let ends = |retry| (backoff::backoff_ms(retry, &options, 0), backoff::backoff_ms(retry, &options, u64::MAX));
        let ((from, to), (next_from, next_to)) = (ends(retry), ends(retry + 1));
        prop_assert_eq!((from, next_from), (least, least));
        prop_assert!(from <= to && to <= next_to && next_to <= most.max(least), "{} then {}", to, next_to);
        prop_assert_eq!(to, least.saturating_mul(1 << retry.min(20)).min(most.max(least)));
        let drawn = backoff::backoff_ms(retry, &options, chance);
        prop_assert!((from..=to).contains(&drawn), "{} is not within {}..={}", drawn, from, to);
    }

    #[test]
    fn simultaneous_backoffs_spread_out(run in 1..100u64, index in 1..1_000_000u64, retry in 1..6u32) {
        let options = RunOptions { retry_backoff_ms: 1_000, retry_backoff_ms_max: 60_000, ..RunOptions::default() };
        let entry = LogPosition { term: 1, index };
        let drawn = |task| backoff::backoff_ms(retry, &options, backoff::chance(TaskRef::at(run, task), retry, entry));
        let span = backoff::backoff_ms(retry, &options, u64::MAX) - 1_000;
        let mut quarters = [0; 4];
        (0..400).for_each(|task| quarters[((drawn(task) - 1_000) * 4 / (span + 1)) as usize] += 1);
        prop_assert!(quarters.iter().all(|count| (50..=150).contains(count)), "of 400 in each quarter: {:?}", quarters);
        prop_assert_eq!(drawn(7), drawn(7), "the same on every replica");
        let later = backoff::chance(TaskRef::at(run, 7), retry, LogPosition { term: 1, index: index + 1 });
        prop_assert_ne!(backoff::chance(TaskRef::at(run, 7), retry, entry), later);
    }
}

fn chunks_of(sizes: &[u32]) -> Vec<AddTasks> {
    let mut first = 0;
    let chunk = |(seq, size): (u32, &u32)| {
        let names = first..first + size;
        first += size;
        let tasks = names.map(|index| TaskSpec { name: format!("t{index}"), ..TaskSpec::default() }).collect();
        AddTasks { run_id: "r".into(), seq, tasks }
    };
    (0..).zip(sizes).map(chunk).collect()
}

/// Creates a run and adds the chunks in this order. A chunk is accepted, or refused because an earlier one is missing.
fn submitted<'a>(chunks: impl Iterator<Item = &'a AddTasks>) -> State {
    let mut state = State::new();
    let mut apply = |kind: Kind| {
        let at = LogPosition { term: 1, index: state.applied().index + 1 };
        let entry = LogEntry { commands: vec![Command { kind: Some(kind) }], ..LogEntry::default() };
        state.apply(at, entry.clone()).replies.remove(0)
    };
    let options = Some(RunOptions::default());
    apply(Kind::OpenRun(Box::new(OpenRun { run_id: "r".into(), options, ..OpenRun::default() }))).expect("opened");
    for chunk in chunks {
        let answer = apply(Kind::AddTasks(chunk.clone()));
        let fine = matches!(answer, Ok(Reply::TasksAdded { .. }) | Err(Refusal::Precondition(_)));
        assert!(fine, "chunk {}: {answer:?}", chunk.seq);
    }
    state
}
