//! The replicated state of muster and its scheduler. Pure: no async, clock, randomness, files or sockets.
//!
//! The contract: [`State::apply`] takes one log entry and returns an [`Applied`]: a reply for each command and the
//! [`Effect`]s that the leader must carry out. Every replica that applies the same entries has the same state. Time
//! comes with the entry ([`time::LogTime`]). The [`schedule`] only *plans*, on the leader. Its plan is checked again
//! when the resulting `grant_leases` command is applied.
//!
//! [`agent`] is the worker's half of the lease protocol in the same style: inputs in, actions out. [`leader`] is the
//! leader's half.

pub mod agent;
mod apply;
pub mod cause;
pub mod chunked;
mod company;
pub mod earlier;
pub mod effect;
pub mod explain;
pub mod fault;
pub mod history;
pub mod invariants;
pub mod leader;
pub mod limits;
mod moved_groups;
pub mod planted;
pub mod schedule;
pub mod snapshot;
pub mod state;
#[cfg(test)]
mod ten_years;
pub mod time;
pub mod trace;
pub mod view;

pub use effect::{Applied, Effect, Refusal, Reply};
pub use state::State;

/// Position of an entry in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// Term of the leader that proposed the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
}
