//! Communication between coordinators: framed messages over any stream that the host provides.
//!
//! | where | what |
//! |---|---|
//! | [`frames`] | one frame: length, kind, checksum, payload |
//! | [`messages`] | what is in the frames |
//! | [`link`], [`pool`] | open connections |
//! | [`calls`] | single requests |
//! | [`client`] | what the Raft library sends |
//! | [`server`] | what a connection that was accepted may ask |
//! | [`transfer`] | whole snapshots: resumable, checked before they are used |
//! | [`handshake`] | dialling, the greeting, and the check of callers |
//! | [`vote_guard`], [`catch_up`] | a node that cut something off its log does not vote before it has caught up |
//! | [`bootstrap`] | how a new cluster begins, and who waits to be added |
//!
//! Each purpose and peer has its own connection (appending, heartbeats, votes and questions, snapshots), so that a
//! large message never delays a small one. Every connection begins with a greeting: both sides say who they are and
//! whom they expect. A stream to the wrong node, the wrong cluster or an earlier incarnation carries nothing.

mod appends;
pub(crate) mod bootstrap;
mod calls;
pub(crate) mod catch_up;
pub(crate) mod client;
pub(crate) mod frames;
pub(crate) mod handshake;
pub(crate) mod link;
pub(crate) mod local_node;
pub(crate) mod messages;
mod moves;
mod pool;
mod refusals;
pub(crate) mod server;
pub(crate) mod transfer;
pub(crate) mod vote_guard;

use std::fmt::Debug;
use std::io;

use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

/// First bytes of a connection between coordinators. A shared port uses them to recognise such connections.
pub const PEER_MAGIC: [u8; 8] = *b"MUSTPEER";

/// A stream of bytes between two coordinators.
pub trait PeerStream: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static> PeerStream for T {}

/// A stream to another coordinator.
pub struct Dialled {
    /// To it.
    pub stream: Box<dyn PeerStream>,
    /// The node that the host has verified at the other end, if it can. A peer that claims to be another node is
    /// refused.
    pub known_as: Option<String>,
}

/// Opens streams to other coordinators. The host decides how: plain, encrypted, or through a simulation.
pub trait Dial: Debug + Send + Sync + 'static {
    /// Opens a stream to `address`, written as in `--peers` and in the membership. The host limits the time.
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Dialled>>;
}

/// For a node that has no peers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NoPeers;

impl Dial for NoPeers {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Dialled>> {
        let text = format!("this coordinator runs alone; it has no connection to {address}");
        Box::pin(async move { Err(io::Error::other(text)) })
    }
}
