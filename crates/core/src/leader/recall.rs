//! Asks workers to return waiting leases while slots elsewhere are idle.
//!
//! Leases are granted ahead, based on the task lengths that a worker has seen. So one long task can hold up the leases
//! behind it. When the idle slots can be given nothing else, the session with the longest queue is asked for a share of
//! it. The request itself changes nothing. The worker hands back what it has not started, by a normal report
//! (`returned`, which uses no budget). It does not answer for leases that have started in the meantime.
//!
//! Tasks of a group share something that was set up on that worker. They are asked back only if they belong to a suite,
//! their group may be divided, and [`moving`] expects a gain.
//!
//! A failure that waits for its check leaves its slot free, but the check may begin at any time. So such slots count as
//! idle only if no others are.
//!
//! Soft state: a new leader asks again.

use std::collections::{BTreeMap, BTreeSet};

use muster_proto::v1::{Setup, TaskRef};

use super::limits::RECALL_ANSWER_TICKS_MAX;
use super::moving::{self, Measured, Move};
use crate::State;
use crate::schedule::demand::kept_sessions;
use crate::schedule::{Freed, has_stretches, idle_slots};
use crate::state::Session;
use crate::state::groups::GroupKey;

/// Request to a session to return leases. It has the tokens of leases that the session has not started, as far as the
/// leader knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recall {
    /// Session that holds the leases.
    pub session: u64,
    /// Tokens of the leases, last granted first.
    pub tokens: Vec<u64>,
}

/// Progress of a lease that the leader knows and the state does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Known {
    /// The worker executes it.
    Started,
    /// It was asked back this number of ticks ago.
    Asked(u32),
}

/// Reported progress of leases, and the leases that were asked back.
#[derive(Debug, Default)]
pub struct Recalls {
    /// Progress by session and token.
    known: BTreeMap<(u64, u64), Known>,
    /// Sessions and tokens of the started leases that wait for a check.
    doubtful: BTreeSet<(u64, u64)>,
    /// The last setup of each leased group, in each session.
    setups: BTreeMap<(GroupKey, u64), Measured>,
    /// Leases with tokens below these were granted before the last tick, and before the tick before it.
    granted_before: [u64; 2],
}

impl Recalls {
    /// Forgets everything, because this node has just become the leader.
    pub fn begin_term(&mut self) {
        *self = Self::default();
    }

    /// Notes that a worker executes this lease.
    pub fn started(&mut self, session: u64, token: u64) {
        self.known.insert((session, token), Known::Started);
    }

    /// Notes that the test of a started lease has set up what its group shares.
    pub fn set_up(&mut self, state: &State, session: u64, setup: Setup, now_ms: u64) {
        let at = state.session(session).and_then(|session| session.leased(setup.token));
        if let Some((TaskRef { run, index }, task)) = at.and_then(|at| Some((at, state.task(at)?))) {
            let Setup { token, wall_us: setup_us } = setup;
            let measured = Measured { token, index, setup_us, heard_ms: now_ms, running_us: 0 };
            self.setups.insert(((run, task.group()), session), measured);
        }
    }

    /// Notes that a started lease has failed, and waits for its check.
    pub fn doubted(&mut self, session: u64, token: u64) {
        self.doubtful.insert((session, token));
    }

    /// Returns the slots that count as free although they have a lease.
    pub fn freed(&self, state: &State, credits: &BTreeMap<u64, u32>) -> Freed {
        let mut freed = Freed::new();
        if self.doubtful.is_empty() || credits.iter().any(|(id, credits)| idle_slots(state, *id, *credits, 0).is_some())
        {
            return freed;
        }
        for (id, token) in &self.doubtful {
            if let Some((session, at)) = state.session(*id).and_then(|session| Some((session, session.leased(*token)?)))
            {
                *freed.entry(*id).or_default() += slots_of(state, session, at);
            }
        }
        freed
    }

    /// Forgets what was asked back from a session with a new stream. The request on the old stream may not have
    /// arrived.
    pub fn stream_opened(&mut self, session: u64) {
        self.known.retain(|(of, _), known| *of != session || *known == Known::Started);
    }

    /// Counts a tick and forgets leases that have ended.
    pub fn tick(&mut self, state: &State, now_ms: u64) {
        self.granted_before = [state.next_token(), self.granted_before[0]];
        for measured in self.setups.values_mut() {
            measured.running_us = now_ms.saturating_sub(measured.heard_ms).saturating_mul(1_000);
        }
        self.forget_ended(state);
        for known in self.known.values_mut() {
            if let Known::Asked(ticks) = known {
                *ticks = ticks.saturating_add(1);
            }
        }
    }

    fn forget_ended(&mut self, state: &State) {
        let is_held =
            |(session, token): &(u64, u64)| state.session(*session).is_some_and(|session| session.holds(*token));
        self.known.retain(|lease, _| is_held(lease));
        self.doubtful.retain(is_held);
        self.setups.retain(|(group, session), measured| {
            if !is_held(&(*session, measured.token)) {
                measured.running_us = 0;
            }
            state.index.groups.holders(*group).next().is_some()
        });
    }

    /// Returns the next leases to ask back, if slots are idle. `credits` is the number of leases that each session
    /// would take beyond those it holds. It is counted after all possible grants.
    pub fn next(&mut self, state: &State, credits: &BTreeMap<u64, u32>) -> Option<Recall> {
        let freed = self.freed(state, credits);
        let freed = |id: u64| freed.get(&id).copied().unwrap_or(0);
        let mut idle: Vec<_> =
            credits.iter().filter_map(|(id, credits)| idle_slots(state, *id, *credits, freed(*id))).collect();
        if idle.is_empty() {
            return None;
        }
        // A worker that is reserved for one task is not idle.
        let kept = kept_sessions(state);
        idle.retain(|(session, _)| !kept.contains(&session.id()));
        self.forget_ended(state);
        let coming =
            self.known.values().filter(|known| matches!(known, Known::Asked(..RECALL_ANSWER_TICKS_MAX))).count();
        let free =
            idle.iter().map(|(_, slots)| *slots as usize).sum::<usize>().checked_sub(coming).filter(|n| *n > 0)?;
        let waiting = state.sessions().filter(|session| session.taken_slots() > session.slots()).map(|session| {
            let movable = self.movable_groups(state, session);
            let is_wanted = |at: TaskRef| idle.iter().any(|(idle, _)| takes(state, idle, at, &movable));
            let wanted: Vec<_> =
                self.waiting(state, session, freed(session.id())).filter(|(_, task)| is_wanted(*task)).collect();
            (session, wanted, movable)
        });
        let (session, wanted, movable) =
            waiting.max_by_key(|(session, wanted, _)| (wanted.len(), u64::MAX - session.id()))?;
        // The waiting tasks are shared between the slots of both sides.
        let share = (wanted.len() * free).div_ceil(session.slots() as usize + free);
        let (kept, given) = wanted.split_at(wanted.len() - share);
        let group_of = |(_, at): &(u64, TaskRef)| state.task(*at).map(|task| (at.run, task.group()));
        let whole = given.first().and_then(group_of).filter(|group| movable.get(group) == Some(&Move::Whole));
        let with_it = kept.iter().rev().take_while(|lease| whole.is_some() && group_of(lease) == whole);
        let tokens: Vec<u64> = given.iter().rev().chain(with_it).map(|(token, _)| *token).collect();
        if tokens.is_empty() {
            return None;
        }
        let asked = tokens.iter().map(|token| ((session.id(), *token), Known::Asked(0)));
        self.known.extend(asked);
        Some(Recall { session: session.id(), tokens })
    }

    /// Returns the groups whose waiting tasks another worker should take from this session.
    fn movable_groups(&self, state: &State, session: &Session) -> BTreeMap<GroupKey, Move> {
        let started =
            session.leases().filter(|(token, _)| self.known.get(&(session.id(), *token)) == Some(&Known::Started));
        let started: BTreeSet<GroupKey> =
            started.filter_map(|(_, at)| Some((at.run, state.task(at)?.group()))).collect();
        // Otherwise a slot of the session is about to begin the group.
        let has_spare = !session.has_no_spare_work();
        let slots = session.slots().saturating_sub(session.groups.len() as u32) + 1;
        let movable = |(key, held): (&GroupKey, &BTreeSet<u32>)| {
            let run = state.run(key.0).filter(|run| has_stretches(run, key.1))?;
            let how = moving::of(run, key.1, held, slots, started.contains(key), self.setup_of(*key, session.id()))?;
            (how == Move::Part || has_spare).then_some((*key, how))
        };
        session.groups.iter().filter_map(movable).collect()
    }

    /// Returns the session's setup of a group. While it has none, that of another session tells what it will take.
    fn setup_of(&self, group: GroupKey, session: u64) -> Option<Measured> {
        let other = || self.setups.range((group, 0)..=(group, u64::MAX)).next();
        let other = || other().map(|(_, measured)| Measured { running_us: 0, ..*measured });
        self.setups.get(&(group, session)).copied().or_else(other)
    }

    /// Returns the leases that wait in a session, first granted first. They wait behind as many leases as the session's
    /// slots are known to execute, or the worker has not reported them for a long time.
    fn waiting<'a>(
        &'a self,
        state: &'a State,
        session: &'a Session,
        freed: u32,
    ) -> impl Iterator<Item = (u64, TaskRef)> + 'a {
        let known = |token: u64| self.known.get(&(session.id(), token)).copied();
        let slots_of = |task: TaskRef| slots_of(state, session, task);
        let started = session.leases().filter(|(token, _)| known(*token) == Some(Known::Started));
        let started = started.fold(0u32, |sum, (_, task)| sum.saturating_add(slots_of(task)));
        let mut not_heard_of = session.slots().saturating_sub(started.saturating_sub(freed));
        let held_up = not_heard_of == 0;
        let waiting = session.leases().filter(move |(token, _)| known(*token) != Some(Known::Started));
        // The first of the other leases may already be running.
        let waiting = waiting.skip_while(move |(_, task)| {
            let may_run = not_heard_of > 0;
            not_heard_of = not_heard_of.saturating_sub(slots_of(*task));
            may_run
        });
        let waiting = waiting.filter(move |(token, _)| known(*token).is_none());
        waiting.filter(move |(token, _)| held_up || *token < self.granted_before[1])
    }
}

fn slots_of(state: &State, session: &Session, at: TaskRef) -> u32 {
    session.slots_of(state.task(at).and_then(|task| task.fit()))
}

/// Returns true if the session could execute the task now, and would get it.
fn takes(state: &State, session: &Session, at: TaskRef, movable: &BTreeMap<GroupKey, Move>) -> bool {
    let can_move = |group: u32| group == 0 || movable.contains_key(&(at.run, group));
    let Some(task) = state.task(at).filter(|task| can_move(task.group())) else { return false };
    let fits = session.could_ever_fit(task.fit()) && session.has_company_for(task.fit());
    fits && session.has_free(task.fit(), None)
}
