//! Sends single requests to other coordinators, over connections of the pool.
//!
//! A vote or a heartbeat is given up if its answer takes too long. Dialling and waiting for the answer continue
//! nevertheless. If the connection ended with the question, a new one would take several times as long.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::{oneshot, watch};

use super::handshake;
use super::link::Link;
use super::local_node::LocalNode;
use super::messages::{Framed, Purpose};
use super::pool::Connections;
use crate::limits::{PEER_ANSWER_MS_MAX, PEER_CHECK_MS, PEER_IDLE_MAX, PEER_REDIAL_MS};
use crate::state_machine::Raft;

/// A question, with the node that should answer it and that node's address.
pub(crate) struct Call<Q> {
    pub(crate) to: u64,
    pub(crate) address: String,
    pub(crate) purpose: Purpose,
    pub(crate) question: Q,
    /// True if the answer time shows the distance to the peer.
    pub(crate) tells_distance: bool,
}

impl LocalNode {
    /// Returns an open connection: a kept one or a new one.
    pub(crate) async fn link(self: &Arc<Self>, to: u64, address: &str, purpose: Purpose) -> io::Result<Link> {
        loop {
            let mut told = match self.take_or_dial(to, address, purpose) {
                Ok(link) => return Ok(link),
                Err(told) => told,
            };
            told.changed().await.map_err(io::Error::other)?;
            let failed = told.borrow().clone();
            if let Some(error) = failed {
                return Err(io::Error::new(error.kind(), error));
            }
        }
    }

    /// Keeps connections between followers open. Dialling would add several round trips to an election.
    pub(crate) async fn keep_warm(self: Arc<Self>, raft: Raft) {
        loop {
            tokio::time::sleep(Duration::from_millis(PEER_CHECK_MS)).await;
            let now = raft.server_metrics().borrow_watched().clone();
            let Some(leader) = now.current_leader.filter(|leader| *leader != now.id) else { continue };
            for (id, node) in now.membership_config.nodes().filter(|(id, _)| ![now.id, leader].contains(id)) {
                self.warm(*id, &self.address_of(*id, &node.address));
            }
        }
    }

    /// Prepares connections for the next leader: one for entries, one for heartbeats, one for votes.
    pub(crate) fn warm(self: &Arc<Self>, to: u64, address: &str) {
        for (purpose, wanted) in [(Purpose::Append, 2), (Purpose::Control, 1)] {
            let mut ways = self.pool.0.lock();
            let way = ways.entry((to, purpose.into())).or_default();
            way.idle.retain_mut(Link::is_idle);
            if way.idle.len() < wanted {
                self.dial_beside(way, to, address, purpose);
            }
        }
    }

    pub(crate) fn keep(&self, to: u64, purpose: Purpose, link: Link) {
        let mut ways = self.pool.0.lock();
        let idle = &mut ways.entry((to, purpose.into())).or_default().idle;
        if idle.len() < PEER_IDLE_MAX {
            idle.push(link);
        }
    }

    fn take_or_dial(
        self: &Arc<Self>,
        to: u64,
        address: &str,
        purpose: Purpose,
    ) -> Result<Link, watch::Receiver<Option<Arc<io::Error>>>> {
        let mut ways = self.pool.0.lock();
        let way = ways.entry((to, purpose.into())).or_default();
        while let Some(mut link) = way.idle.pop() {
            if link.is_idle() {
                return Ok(link);
            }
        }
        let told = way.told.subscribe();
        self.dial_beside(way, to, address, purpose);
        Err(told)
    }

    fn dial_beside(self: &Arc<Self>, way: &mut Connections, to: u64, address: &str, purpose: Purpose) {
        // Do not wait for an attempt that hangs: the network may work again by now.
        if way.dialled.is_none_or(|at| at.elapsed() >= Duration::from_millis(PEER_REDIAL_MS)) {
            way.dialled = Some(Instant::now());
            tokio::spawn(self.clone().dial_for(to, address.to_owned(), purpose));
        }
    }

    async fn dial_for(self: Arc<Self>, to: u64, address: String, purpose: Purpose) {
        let dialled = handshake::connect(&self, &address, to, purpose).await;
        let failed = match dialled {
            Ok((link, _)) => {
                self.keep(to, purpose, link);
                None
            }
            Err(error) => Some(Arc::new(error)),
        };
        let mut ways = self.pool.0.lock();
        let way = ways.entry((to, purpose.into())).or_default();
        way.dialled = None;
        way.told.send_replace(failed);
    }

    /// Sends one question and returns its answer. `again`: whether the connection can be used after this answer.
    pub(crate) async fn ask<Q, A>(
        self: &Arc<Self>,
        asked: Call<Q>,
        again: fn(&A) -> bool,
    ) -> io::Result<Result<A, String>>
    where
        Q: Framed + 'static,
        A: Framed + 'static,
    {
        let (tell, told) = oneshot::channel();
        tokio::spawn(self.clone().exchange(asked, again, tell));
        told.await.map_err(io::Error::other)?
    }

    async fn exchange<Q, A>(
        self: Arc<Self>,
        asked: Call<Q>,
        again: fn(&A) -> bool,
        tell: oneshot::Sender<io::Result<Result<A, String>>>,
    ) where
        Q: Framed,
        A: Framed,
    {
        let Call { to, address, purpose, question, tells_distance } = asked;
        let exchanged = async {
            let mut link = self.link(to, &address, purpose).await?;
            if tell.is_closed() {
                // The caller no longer waits for the answer.
                self.keep(to, purpose, link);
                return Err(late());
            }
            let begun = Instant::now();
            let answer = link.ask(&question).await?;
            if tells_distance {
                self.waited(begun.elapsed());
            }
            if answer.as_ref().map_or(true, again) {
                self.keep(to, purpose, link);
            }
            Ok(answer)
        };
        let limit = Duration::from_millis(PEER_ANSWER_MS_MAX);
        let answer = tokio::time::timeout(limit, exchanged).await.map_err(|_| late()).flatten();
        // The caller may have given up.
        let _ = tell.send(answer);
    }
}

pub(super) fn late() -> io::Error {
    io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {PEER_ANSWER_MS_MAX} ms"))
}
