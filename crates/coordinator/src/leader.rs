//! Connects [`muster_core::leader::Leader`], which makes the leader's decisions, with the log, the network and the
//! clocks. [`main_loop`] passes events to it, and [`actions`] carries out what it returns.

mod actions;
mod archiver;
pub(crate) mod event;
pub(crate) mod host_restart;
mod leader_change;
mod load;
mod main_loop;
mod notes;
mod outbox;
pub(crate) mod present;
mod unrunnable;
pub(crate) mod worker_service;
mod worker_streams;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_core::explain::Stranded;
use muster_core::leader::{Batching, Caller, Leader, Now};
use tokio::time::Instant;

use crate::clock::SteadyWall;
use crate::config::LocalRecovery;
use crate::consensus::Leadership;
use crate::shared::Shared;
use archiver::Archiver;
use event::ReplySender;
use leader_change::TakeOver;
use worker_streams::WorkerStream;

/// Sender of a command, which waits for the reply.
#[derive(Debug)]
enum Sender {
    Client(ReplySender),
    Archiver,
}

impl Caller for Sender {
    fn has_left(&self) -> bool {
        matches!(self, Self::Client(reply) if reply.is_closed())
    }
}

/// State of the main loop. It runs on every node, and has work while the node leads.
pub(crate) struct MainLoop {
    shared: Arc<Shared>,
    recovery: Arc<dyn LocalRecovery>,
    leader: Leader<Sender>,
    streams: BTreeMap<u64, WorkerStream>,
    archiver: Archiver,
    leadership: Leadership,
    /// Name of the last leader other than this node.
    last_leader: Option<String>,
    /// Change of leaders that made this node the leader, while its cost is not fully known.
    taking_over: Option<TakeOver>,
    /// Tasks that no worker can run. Clients that watch their runs have been told.
    stranded: BTreeSet<Stranded>,
    /// Time of the last attempt to hand over leadership.
    handed_over_at: Option<Instant>,
    /// True once the log says that this node lacks the secrets key.
    lacks_key: bool,
    /// Index of this node's last proposal that was applied.
    applied_index: u64,
    wall: SteadyWall,
    /// Deadline for unfinished archives after a request to stop.
    closing_until: Option<Instant>,
}

impl MainLoop {
    pub(crate) fn new(shared: Arc<Shared>, recovery: Arc<dyn LocalRecovery>) -> Self {
        Self {
            leader: Leader::new(shared.config.timing(), Batching::default()),
            archiver: Archiver::new(Arc::clone(&shared)),
            shared,
            recovery,
            streams: BTreeMap::new(),
            leadership: Leadership::default(),
            last_leader: None,
            taking_over: None,
            stranded: BTreeSet::new(),
            handed_over_at: None,
            lacks_key: false,
            applied_index: 0,
            wall: SteadyWall::default(),
            closing_until: None,
        }
    }

    /// Calls the leader with the current state and time. The state is locked meanwhile.
    fn with_leader<R>(&mut self, call: impl FnOnce(&mut Leader<Sender>, Now<'_>) -> R) -> R {
        let Self { shared, leader, .. } = self;
        shared.read(|state| call(leader, Now { state, time: shared.config.clock.monotonic() }))
    }
}
