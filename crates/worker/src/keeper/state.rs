//! The keeper's state.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::os::fd::OwnedFd;

use bytes::Bytes;
use muster_proto::v1::{KeeperExited, Start};

use super::Options;
use super::attempt::Attempt;
use super::failure_causes::FailureCauses;
use super::launch::Launched;
use super::link::Link;
use super::needs::Held;
use super::orphans::Orphans;
use super::output::Scratch;
use super::runner::{Runner, Runners};
use super::spawn::Context;
use super::unanswered::Unanswered;
use crate::spool::SpoolWriter;
use crate::system::clock;

/// A slot, which holds one attempt at a time.
pub(super) struct Slot {
    pub(super) scratch: Scratch,
    pub(super) attempt: Option<Attempt>,
    /// The process of the attempt, if the keeper started it for this slot.
    pub(super) launched: Option<Launched>,
    /// Runner whose process the attempt is, or will be.
    pub(super) runner: Option<Runner>,
    pub(super) held: Held,
}

/// The current time during one turn of the loop.
#[derive(Clone, Copy)]
pub(super) struct Now {
    pub(super) monotonic_us: u64,
    pub(super) monotonic_ms: u64,
    pub(super) boottime_ms: u64,
}

impl Now {
    pub(super) fn read() -> Self {
        let monotonic_us = clock::monotonic_us();
        Self { monotonic_us, monotonic_ms: monotonic_us / 1_000, boottime_ms: clock::boottime_ms() }
    }
}

/// The complete state of the keeper.
pub(super) struct Keeper {
    pub(super) options: Options,
    pub(super) link: Link,
    pub(super) signals: OwnedFd,
    pub(super) null: File,
    pub(super) spool: SpoolWriter,
    /// Contexts by key of the run; `None` for one that cannot be used.
    pub(super) contexts: BTreeMap<u64, Option<Context>>,
    pub(super) queue: VecDeque<Start>,
    pub(super) slots: Vec<Slot>,
    pub(super) orphans: Orphans,
    /// End of the leases, on the clock that includes suspended time.
    pub(super) until_ms: u64,
    pub(super) next_order: u64,
    /// True if the keeper must exit when nothing is left to do.
    pub(super) finishing: bool,
    /// True if the worker is disconnected.
    pub(super) abandoned: bool,
    /// Attempts that have ended, and are neither in the spool nor sent.
    pub(super) ended: Vec<KeeperExited>,
    pub(super) watch_at_ms: u64,
    /// Attempts that have ended and that the worker knows, but that are missing from the spool after a write error.
    /// Until their results are durable elsewhere, nothing new is started. Otherwise, more attempts would have to run
    /// again if muster died now.
    pub(super) unspooled: BTreeSet<u64>,
    pub(super) unanswered: Unanswered,
    /// Latest time to report ended attempts to the worker, if there is no earlier reason.
    pub(super) deliver_at_ms: Option<u64>,
    pub(super) runners: Runners,
    /// Command line of the program that replaces the keeper at its end; empty = none.
    pub(super) messenger: Vec<Bytes>,
    pub(super) circumstances: FailureCauses,
}
