//! Makes log entries from the pending commands and the scheduler's plans.
//!
//! No timer delays an entry: commands gather while earlier entries are in flight. Grants are planned from the applied
//! state, so none are planned while others are in flight. All commands are checked again when they are applied.

use std::collections::BTreeMap;
use std::time::Duration;

use muster_proto::limits::WHOLE_GROUP_MIN;
use muster_proto::v1::command::Kind;
use muster_proto::v1::coordinator_message::Kind as Message;
use muster_proto::v1::{AdvanceTime, Command, Grant, GrantLeases, LogEntry, Revoke};
use muster_proto::version::LOG_ENTRY_FORMAT;

use super::limits::{ENTRIES_IN_FLIGHT_MAX, ENTRY_BYTES_MAX, ENTRY_CALLERS_BYTES_BUSY_MAX, ENTRY_COMMANDS_MAX};
use super::pending::{Origin, Taken};
use super::{Caller, Leader, Level, Notice, Now, Recall, deadlines};
use crate::planted::{self, Bug};
use crate::state::{Run, Session};
use crate::{State, schedule};

/// Limits of entries. The simulator varies them, so that small runs reach them.
#[derive(Clone, Copy, Debug)]
pub struct Batching {
    /// Maximum number of entries that are proposed and not yet applied.
    pub in_flight_max: usize,
    /// Maximum number of pending commands that one entry takes.
    pub commands_max: usize,
}

impl Default for Batching {
    fn default() -> Self {
        Self { in_flight_max: ENTRIES_IN_FLIGHT_MAX, commands_max: ENTRY_COMMANDS_MAX }
    }
}

/// An entry for the log.
#[derive(Debug)]
pub struct Proposal {
    /// The entry. The host adds the wall-clock time.
    pub entry: LogEntry,
    /// Encoded size of its commands.
    pub bytes: usize,
}

/// An entry that is proposed and not yet applied.
#[derive(Debug)]
pub(super) struct InFlight<C> {
    /// One origin for each command.
    pub(super) origins: Vec<Origin<C>>,
    pub(super) since: Duration,
}

impl<C: Caller> Leader<C> {
    /// Returns the next entry to propose, if any. The host reports the outcomes in the same order, with
    /// [`Leader::entry_applied`] or [`Leader::entry_failed`].
    pub fn next_entry(&mut self, now: Now<'_>) -> Option<Proposal> {
        if self.term.is_none() || self.in_flight.len() >= self.batching.in_flight_max {
            return None;
        }
        self.plan(now.state);
        if self.pending.is_empty() && std::mem::take(&mut self.time_is_due) {
            self.pending.push(Kind::AdvanceTime(AdvanceTime {}), Origin::Time);
        }
        if !self.in_flight.is_empty() && !self.pending.is_worth_an_entry() {
            return None;
        }
        let busy = self.load.level() >= Level::Busy;
        let callers_bytes_max = if busy { ENTRY_CALLERS_BYTES_BUSY_MAX } else { ENTRY_BYTES_MAX };
        let Taken { mut commands, mut origins, bytes, .. } = self.pending.take_entry(callers_bytes_max);
        if commands.is_empty() {
            return None;
        }
        if let Some(grants) = self.grant_ahead(now.state, &commands) {
            commands.push(Command { kind: Some(grants) });
            origins.push(Origin::Grants);
        }
        self.time_is_due = false;
        self.in_flight.push_back(InFlight { origins, since: now.time });
        let elapsed = now.time.saturating_sub(std::mem::replace(&mut self.last_entry_at, now.time));
        let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        Some(Proposal { entry: LogEntry { format: LOG_ENTRY_FORMAT, elapsed_us, wall_ms: 0, commands }, bytes })
    }

    /// Returns the time until the host must call [`Leader::advance_time`], because a backoff or deadline ends.
    pub fn time_due_in(&self, now: Now<'_>) -> Option<Duration> {
        if self.term.is_none() || !self.in_flight.is_empty() {
            return None;
        }
        let since_entry = now.time.saturating_sub(self.last_entry_at);
        deadlines::due_in(now.state.next_wakeup_ms(), now.state.log_time().us(), since_entry)
    }

    /// Asks for an entry even if no command is pending.
    pub fn advance_time(&mut self) {
        self.time_is_due = true;
    }

    /// Returns the number of leases that each session may get now. Without disk space that is none: the rest of the
    /// space is needed for the results of running attempts.
    pub fn credits(&self) -> BTreeMap<u64, u32> {
        if self.load.level() == Level::ReadOnly && !planted::is(Bug::LeaseWithoutSpace) {
            return BTreeMap::new();
        }
        let willing = self.sessions.iter().filter(|(id, info)| info.credits > 0 && self.liveness.is_working(**id));
        willing.map(|(id, info)| (*id, info.credits)).collect()
    }

    /// Plans grants if something changed. Grants join an entry that is proposed anyway. They get their own entry only
    /// when a worker's queue is empty, because each entry costs a write.
    fn plan(&mut self, state: &State) {
        let mut in_flight = self.in_flight.iter().flat_map(|entry| &entry.origins);
        if !self.plan_due || in_flight.any(|origin| matches!(origin, Origin::Grants)) {
            return;
        }
        let credits = self.credits();
        let rides_along = !self.pending.is_empty() || self.time_is_due;
        let starves = |id: &u64| state.session(*id).is_some_and(|session| may_starve(state, session));
        if !credits.keys().any(|id| rides_along || starves(id)) {
            return;
        }
        self.plan_due = false;
        let freed = self.recalls.freed(state, &credits);
        match self.spend_credits(schedule::plan_with(state, &credits, &freed)) {
            Some(grants) => self.pending.push(grants, Origin::Grants),
            None => self.recall(state, &credits),
        }
    }

    /// Plans leases of tasks that this entry adds. This requires idle slots, no other waiting tasks, and no entry in
    /// flight that could change either.
    fn grant_ahead(&mut self, state: &State, commands: &[Command]) -> Option<Kind> {
        let credits = self.in_flight.is_empty().then(|| self.credits()).filter(|credits| !credits.is_empty())?;
        self.spend_credits(schedule::grant_ahead(state, &credits, commands))
    }

    /// Returns the command for planned grants, if there are any.
    fn spend_credits(&mut self, grants: Vec<Grant>) -> Option<Kind> {
        if grants.is_empty() {
            return None;
        }
        for grant in &grants {
            if let Some(info) = self.sessions.get_mut(&grant.session) {
                info.credits = info.credits.saturating_sub(1);
            }
        }
        self.notify(Notice::Planned { leases: grants.len() });
        Some(Kind::GrantLeases(GrantLeases { grants }))
    }

    /// Asks a worker to return leases that wait behind other tasks, for idle slots. This request is not in the log: the
    /// worker reports the leases that it returns.
    fn recall(&mut self, state: &State, credits: &BTreeMap<u64, u32>) {
        if let Some(Recall { session, tokens }) = self.recalls.next(state, credits) {
            self.notify(Notice::Recalled { session, leases: tokens.len() });
            self.send(session, Message::Revoke(Revoke { tokens, kill_running: false }));
        }
    }
}

/// Returns true if a slot may have no next task. In a suite or a test program, all leases may wait behind one test.
fn may_starve(state: &State, session: &Session) -> bool {
    let run = || state.run(session.leases().next()?.1.run);
    session.taken_slots() <= session.slots()
        || session.groups.keys().any(|(_, group)| *group >= WHOLE_GROUP_MIN)
        || run().is_some_and(Run::is_suite)
}
