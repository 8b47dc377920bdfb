//! One port for all connections. The first bytes of a new connection tell whether the caller is another coordinator.
//!
//! The first eight bytes decide. Both a peer coordinator and an HTTP client send that many at once; a connection that
//! does not is dropped. With TLS, the bytes are sent inside the encrypted stream. A peer must then hold a node's
//! certificate: without one, not a byte reaches the peer protocol. The handshake and the eight bytes share one time
//! limit.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use muster_identity::{CertificateRole, Tls, TlsStream};
use muster_raft::{Dialled, PEER_MAGIC, RaftHandle};
use rustix::net::sockopt;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Sleep;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::Connected;

use crate::auth::caller::Caller;
use crate::auth::local_user;
use crate::limits::{
    ACCEPTED_MAX, ANONYMOUS_MS_MAX, FIRST_BYTES_MS_MAX, KEEPALIVE_ANSWER_MS_MAX, KEEPALIVE_MS, SERVED_CONNECTIONS_MAX,
    TCP_CONNECTIONS_MAX,
};
use crate::net::places::{Place, Places};

type First = [u8; PEER_MAGIC.len()];

/// First bytes from every HTTP/2 client, and so from every gRPC client.
const HTTP2: First = *b"PRI * HT";

/// A connection, plain or encrypted.
#[derive(Debug)]
enum Wire {
    Plain(TcpStream),
    Tls(Box<TlsStream>),
}

impl Wire {
    /// Registers the connection with the runtime that calls this. An encrypted connection stays with its original
    /// runtime, because it already holds buffered data.
    fn moved_here(self) -> io::Result<Self> {
        match self {
            Self::Plain(stream) => Ok(Self::Plain(TcpStream::from_std(stream.into_std()?)?)),
            Self::Tls(stream) => Ok(Self::Tls(stream)),
        }
    }
}

/// A connection that is not from a peer coordinator, with its first bytes.
#[derive(Debug)]
pub struct Accepted {
    first: First,
    taken: usize,
    stream: Wire,
    caller: Caller,
    /// Held for the life of the connection.
    _served: Place,
    /// Closes the connection of an unknown caller unless one of its requests is admitted by then.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl Accepted {
    fn check_deadline(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        self.deadline.take_if(|_| self.caller.was_admitted());
        match self.deadline.as_mut().map(|deadline| deadline.as_mut().poll(context)) {
            Some(Poll::Ready(())) => Err(io::ErrorKind::TimedOut.into()),
            _ => Ok(()),
        }
    }

    /// Returns true if the caller is not a gRPC client. It then speaks HTTP/1.1 or an unknown protocol.
    pub(crate) fn speaks_http1(&self) -> bool {
        self.first != HTTP2
    }

    /// Registers the connection with the runtime that calls this; see [`Wire::moved_here`].
    pub(crate) fn moved_here(self) -> io::Result<Self> {
        Ok(Self { stream: self.stream.moved_here()?, ..self })
    }
}

/// Callers whose connections are served.
#[derive(Clone, Debug)]
pub enum Callers {
    /// Encrypted connections from any caller, which then identifies itself.
    Tls(Arc<Tls>),
    /// Connections of the user of this process. Only for a listener that no other machine can reach.
    Owner,
    /// All.
    Everybody,
}

/// Accepts connections. Those of peers go to `raft`, all others to the returned stream. Ends when `raft` or the stream
/// is dropped.
pub fn accept(listener: TcpListener, raft: RaftHandle, callers: Callers) -> ReceiverStream<io::Result<Accepted>> {
    let (sender, accepted) = mpsc::channel(ACCEPTED_MAX);
    tokio::spawn(async move {
        // A quarter of the descriptors is left for the log, the files and the other coordinators.
        let descriptors = raise_descriptor_limit();
        let open = Places::new(TCP_CONNECTIONS_MAX.min(descriptors / 4));
        let served = Places::new(SERVED_CONNECTIONS_MAX.min(descriptors / 2));
        while !sender.is_closed() {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    // Probably out of file descriptors. This passes when other connections close.
                    tracing::warn!(%error, "cannot accept a connection");
                    tokio::time::sleep(Duration::from_millis(FIRST_BYTES_MS_MAX / 100)).await;
                    continue;
                }
            };
            let Some(place) = open.take_from(from.ip()) else {
                tracing::warn!(%from, "too many connections are being opened: dropped one");
                continue;
            };
            let (raft, sender, callers, served) = (raft.clone(), sender.clone(), callers.clone(), served.clone());
            tokio::spawn(async move {
                let Some((first, stream, caller)) = begin(stream, from, &callers).await else { return };
                drop(place);
                if first == PEER_MAGIC {
                    if let Some(stranger) = caller.stranger {
                        tracing::warn!(%from, "dropped a coordinator's connection: {stranger}");
                        return;
                    }
                    let node = node_of(caller);
                    if !matches!(callers, Callers::Tls(_)) || node.is_some() {
                        // Peers are served on the runtime of consensus, so that its replies do not wait for client
                        // requests.
                        raft.runtime().clone().spawn(async move {
                            match stream.moved_here() {
                                Ok(stream) => raft.serve_peer(stream, node).await,
                                Err(error) => tracing::warn!(%from, %error, "dropped a coordinator's connection"),
                            }
                        });
                        return;
                    }
                    tracing::warn!(%from, "dropped a peer connection without a node certificate");
                    return;
                }
                let Some(served) = served.take_from(from.ip()) else {
                    tracing::warn!(%from, "too many connections are open: dropped one");
                    return;
                };
                let is_unknown =
                    matches!(callers, Callers::Tls(_)) && caller.certificate.is_none() || caller.stranger.is_some();
                let deadline =
                    is_unknown.then(|| Box::pin(tokio::time::sleep(Duration::from_millis(ANONYMOUS_MS_MAX))));
                // If the server has ended, the connection is closed too.
                let _ = sender.send(Ok(Accepted { first, taken: 0, stream, caller, _served: served, deadline })).await;
            });
        }
    });
    ReceiverStream::new(accepted)
}

/// Raises the limit of open files as far as allowed, and returns it. The usual 1,024 is less than the connections need.
fn raise_descriptor_limit() -> usize {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "cannot raise the limit of open files: fewer connections are served");
    }
    getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

/// Returns the name of the node to which the caller's certificate was issued.
fn node_of(caller: Caller) -> Option<String> {
    caller.certificate.filter(|holder| holder.role == CertificateRole::Node).map(|holder| holder.name)
}

/// Makes the kernel probe a silent connection, and close it if the other end does not answer. An idle connection stays
/// open, such as one between coordinators without writes. Without probes, a connection whose other end vanished would
/// stay open and occupy a place without limit.
fn end_when_the_other_vanishes(stream: &TcpStream) -> io::Result<()> {
    let silence = Duration::from_millis(KEEPALIVE_MS);
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, silence)?;
    sockopt::set_tcp_keepintvl(stream, silence)?;
    // The same limit applies to sent data that is not acknowledged.
    sockopt::set_tcp_user_timeout(stream, (KEEPALIVE_MS + KEEPALIVE_ANSWER_MS_MAX) as u32)?;
    Ok(())
}

/// Does everything that is needed to learn the purpose of a connection, within one time limit.
async fn begin(stream: TcpStream, from: SocketAddr, callers: &Callers) -> Option<(First, Wire, Caller)> {
    let begun = async {
        stream.set_nodelay(true)?;
        end_when_the_other_vanishes(&stream)?;
        let mut caller = Caller { address: Some(from), ..Caller::default() };
        let mut stream = match callers {
            Callers::Everybody if !from.ip().to_canonical().is_loopback() => Wire::Plain(stream),
            Callers::Everybody | Callers::Owner => {
                let at = stream.local_addr()?;
                let uid = tokio::task::spawn_blocking(move || local_user::find(from, at));
                caller.uid = uid.await.map_err(io::Error::other)?;
                caller.stranger = local_user::stranger(caller.uid).filter(|_| matches!(callers, Callers::Owner));
                Wire::Plain(stream)
            }
            Callers::Tls(tls) => {
                let (stream, certificate) = tls.accept(stream).await?;
                caller.certificate = certificate;
                Wire::Tls(Box::new(stream))
            }
        };
        let mut first = [0; PEER_MAGIC.len()];
        stream.read_exact(&mut first).await?;
        Ok::<_, io::Error>((first, stream, caller))
    };
    match tokio::time::timeout(Duration::from_millis(FIRST_BYTES_MS_MAX), begun).await {
        Ok(Ok(begun)) => Some(begun),
        Ok(Err(error)) if error.kind() == io::ErrorKind::PermissionDenied => {
            tracing::warn!(%from, %error, "dropped a connection");
            None
        }
        Ok(Err(error)) => {
            tracing::debug!(%from, %error, "a connection ended before its protocol was known");
            None
        }
        Err(_) => {
            tracing::debug!(%from, "a connection did not show its protocol in time");
            None
        }
    }
}

/// Dials other coordinators over plain TCP.
#[derive(Clone, Copy, Debug, Default)]
pub struct DialTcp;

impl muster_raft::Dial for DialTcp {
    fn dial<'a>(&'a self, address: &'a str) -> futures::future::BoxFuture<'a, io::Result<Dialled>> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            end_when_the_other_vanishes(&stream)?;
            Ok(Dialled { stream: Box::new(stream), known_as: None })
        })
    }
}

/// Dials other coordinators over TLS. The other end must have a node's certificate for its address.
#[derive(Clone, Debug)]
pub struct DialTls(pub Arc<Tls>);

impl muster_raft::Dial for DialTls {
    fn dial<'a>(&'a self, address: &'a str) -> futures::future::BoxFuture<'a, io::Result<Dialled>> {
        Box::pin(async move {
            let (stream, name) = self.0.connect_node(address).await?;
            end_when_the_other_vanishes(stream.get_ref().0)?;
            Ok(Dialled { stream: Box::new(stream), known_as: Some(name) })
        })
    }
}

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Self::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(context),
            Self::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

impl AsyncRead for Accepted {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check_deadline(context)?;
        let left = &this.first[this.taken..];
        if left.is_empty() {
            return Pin::new(&mut this.stream).poll_read(context, buffer);
        }
        let count = left.len().min(buffer.remaining());
        buffer.put_slice(&left[..count]);
        this.taken += count;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check_deadline(context)?;
        Pin::new(&mut this.stream).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}

impl Connected for Accepted {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

#[cfg(test)]
mod tests {
    use muster_raft::Dial;
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Returns the purpose of the kernel's timer for each open connection with this port at one end.
    fn timers(port: u16) -> Vec<String> {
        const ESTABLISHED: &str = "01";
        let table = std::fs::read_to_string("/proc/self/net/tcp").expect("the kernel's connections");
        let port = format!(":{port:04X}");
        let fields = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let ours = fields.filter(|fields| {
            fields.len() > 5 && fields[1..3].iter().any(|end| end.ends_with(&port)) && fields[3] == ESTABLISHED
        });
        ours.map(|fields| fields[5].split(':').next().unwrap_or_default().to_owned()).collect()
    }

    /// The kernel's connection table shows it: timer 2 is the keepalive timer.
    #[tokio::test]
    async fn both_peer_ends_have_keepalive() {
        const SIGNS_OF_LIFE: &str = "02";
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let at = listener.local_addr().expect("is bound");
        let mut dialled = DialTcp.dial(&at.to_string()).await.expect("it listens");
        dialled.stream.write_all(&PEER_MAGIC).await.expect("it is open");
        let (stream, from) = listener.accept().await.expect("it was dialled");
        let accepted = begin(stream, from, &Callers::Everybody).await.expect("it said what it is for");
        assert_eq!(accepted.0, PEER_MAGIC);
        let both_ask = async {
            // The end that wrote last first waits for an acknowledgement.
            while timers(at.port()) != [SIGNS_OF_LIFE; 2] {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let asked = tokio::time::timeout(Duration::from_secs(10), both_ask).await;
        asked.unwrap_or_else(|_| panic!("nobody asks: {:?}", timers(at.port())));
    }
}
