//! Checks that no table of the state only grows. For ten years, every run brings a new tenant, worker, label, lock and
//! token, and new test names, so that each table passes its limit.

use std::collections::BTreeMap;
use std::ops::Range;

use muster_proto::v1::command::Kind;
use muster_proto::v1::*;
use muster_proto::version::LOG_ENTRY_FORMAT;

use crate::limits::*;
use crate::state::forgotten::Forgotten;
use crate::state::index::Index;
use crate::state::{Session, Stored};
use crate::{LogPosition, State, invariants};

const RUNS_PER_WEEK: usize = 20;
const TASKS_PER_RUN: u32 = 27;
const LAST_TASK: u32 = TASKS_PER_RUN - 1;
const HISTORY_MAX: usize = HISTORY_SHARDS * HISTORY_SHARD_ENTRIES_MAX;

fn apply(state: &mut State, kinds: Vec<Kind>) {
    let at = LogPosition { term: 1, index: state.applied().index + 1 };
    let commands = kinds.into_iter().map(|kind| Command { kind: Some(kind) }).collect();
    let entry = LogEntry { format: LOG_ENTRY_FORMAT, elapsed_us: ENTRY_ELAPSED_US_MAX, wall_ms: at.index, commands };
    assert_eq!(state.apply(at, entry).replies.into_iter().find_map(Result::err), None);
}

/// Returns the commands for a token, a worker and a run, all with this name.
fn begin(name: &str) -> [Kind; 5] {
    let token = Token { name: name.into(), sha256: name.into(), ..Default::default() };
    let (slots, labels) = (TASKS_PER_RUN, vec![KeyValue { key: "image".into(), value: name.into() }]);
    let options = Some(RunOptions { tenant: name.into(), ..Default::default() });
    let command = Some(CommandSpec { argv: vec!["true".into()], ..Default::default() });
    let task = |index| TaskSpec { name: format!("{name}-{index}"), command: command.clone(), ..Default::default() };
    let mut tasks: Vec<_> = (0..TASKS_PER_RUN).map(task).collect();
    (tasks[0].needs, tasks[0].locks) = (labels.clone(), vec![name.into()]);
    tasks[1].group = 1;
    tasks[LAST_TASK as usize].after = vec![0];
    let worker =
        RegisterWorker { certified: true, name: name.into(), slots, leases_max: slots, labels, ..Default::default() };
    [
        Kind::SetToken(SetToken { name: name.into(), token: Some(token) }),
        Kind::RegisterWorker(Box::new(worker)),
        Kind::OpenRun(Box::new(OpenRun { run_id: name.into(), options, ..Default::default() })),
        Kind::AddTasks(AddTasks { run_id: name.into(), seq: 0, tasks }),
        Kind::SealRun(SealRun { run_id: name.into(), tasks: TASKS_PER_RUN, partial: false }),
    ]
}

/// Lets each worker execute these tasks of its run.
fn execute(state: &mut State, tasks: Range<u32>, outcome: Outcome) {
    let grant = |worker: &Session| {
        let run = state.run_by_id(worker.name()).expect("opened").key;
        let grants = tasks.clone().map(|index| Grant { task: Some(TaskRef::at(run, index)), session: worker.id() });
        Kind::GrantLeases(GrantLeases { grants: grants.collect() })
    };
    apply(state, state.sessions().map(grant).collect());
    let report = |(token, at)| AttemptReport { task: Some(at), token, outcome: outcome.into(), ..Default::default() };
    let finish =
        |worker: &Session| FinishAttempts { session: worker.id(), reports: worker.leases().map(report).collect() };
    apply(state, state.sessions().map(finish).map(Kind::FinishAttempts).collect());
}

fn end(worker: &Session) -> [Kind; 4] {
    let (session, name) = (worker.id(), worker.name());
    [
        Kind::ArchiveRun(ArchiveRun { run_id: name.into(), digest: vec![0; 32].into() }),
        Kind::DrainWorker(DrainWorker { session, draining: true, worker: name.into() }),
        Kind::WorkerLost(WorkerLost { session, left: true, ..Default::default() }),
        Kind::SetToken(SetToken { name: name.into(), token: None }),
    ]
}

fn one_week(state: &mut State, week: &str) {
    apply(state, (0..RUNS_PER_WEEK).flat_map(|run| begin(&format!("{week}-{run}"))).collect());
    execute(state, 0..LAST_TASK, Outcome::Passed);
    // This failure leaves a circuit behind.
    execute(state, LAST_TASK..TASKS_PER_RUN, Outcome::Env);
    apply(state, state.sessions().flat_map(end).collect());
}

/// Returns the name, size and limit of each table between two runs. A new field does not compile until it is listed.
#[rustfmt::skip]
fn tables(state: &State) -> Vec<(&'static str, usize, usize)> {
    let Stored {
        runs, sessions, forgotten, drained, circuits, tenants, tokens, history, reserved_names, secrets_key_id: _,
        format: _, log_time: _, applied: _, next_run: _, next_session: _, next_token: _, totals: _, backups: _,
    } = &state.stored;
    let Index {
        run_keys, live, ready, groups, delayed, preferences, required, deadlines, waiting, dependents, names, fits,
        locks, circuits_open, suspects, archived, ready_count: _, settle_due: _, live_tasks: _,
    } = &state.index;
    vec![
        ("runs", runs.len(), RUN_SUMMARIES_MAX),
        ("run_keys", run_keys.len(), RUN_SUMMARIES_MAX),
        ("archived", archived.len(), RUN_SUMMARIES_MAX),
        ("forgotten", forgotten.before().len() + forgotten.lately().len(), RUNS_FORGOTTEN_MAX),
        ("drained", drained.len(), WORKERS_DRAINED_MAX),
        ("reserved_names", reserved_names.len(), RESERVED_NAMES_MAX),
        ("circuits", circuits.len(), CIRCUITS_MAX),
        ("tenants", tenants.len(), TENANTS_KEPT_MAX),
        ("history", history.to_records().map(|shard| shard.entries.len()).sum(), HISTORY_MAX),
        ("fits", fits.largest_table(), FITS_KEPT),
        ("sessions", sessions.len(), 0),
        ("tokens", tokens.len(), 0),
        ("live", live.len(), 0),
        ("ready", ready.len(), 0),
        ("groups", groups.len(), 0),
        ("delayed", delayed.len(), 0),
        ("preferences", preferences.len(), 0),
        ("required", required.len(), 0),
        ("deadlines", deadlines.len(), 0),
        ("waiting", waiting.len(), 0),
        ("dependents", dependents.len(), 0),
        ("names", names.len(), 0),
        ("locks", locks.len(), 0),
        ("circuits_open", circuits_open.len(), 0),
        ("suspects", suspects.len(), 0),
    ]
}

#[test]
fn no_table_only_grows() {
    let mut state = State::new();
    // A million runs would take minutes, so this table begins almost full.
    let half = RUNS_FORGOTTEN_MAX as u128 / 2;
    state.stored.forgotten = Forgotten::new((0..half).collect(), (half..2 * half - 100).collect());
    let mut peaks = BTreeMap::new();
    for year in 1..=10 {
        (0..52).for_each(|week| one_week(&mut state, &format!("y{year}-w{week}")));
        for (table, size, limit) in tables(&state) {
            assert!(size <= limit, "{table} has {size} entries after {year} years; its limit is {limit}");
            let peak = peaks.entry(table).or_insert(0);
            *peak = size.max(*peak);
        }
    }
    // Some tables shrink in steps, so yearly samples miss their peaks.
    for (table, _, limit) in tables(&state) {
        assert!(peaks[table] >= limit * 3 / 4, "the runs do not fill {table}: {} of {limit}", peaks[table]);
    }
    invariants::check(&state).expect("every rule holds");
}
