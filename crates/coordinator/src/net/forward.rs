//! Every node accepts every request. Requests that only the leader can answer are forwarded to it, and its reply is
//! returned unchanged. This covers single calls, streams to watchers and the streams of workers.
//!
//! A request is forwarded only once: the node that receives it answers or refuses. While there is no leader, a request
//! waits briefly for an election. So clients see no error when the leader changes. If the leader disappears during a
//! single call, the next leader gets the call again, because every such call can be repeated. A stream ends when a
//! different node becomes the leader: the old leader may be cut off and unable to end it.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use muster_proto::{Bytes, READ, READ_STALE, RETRY_ELSEWHERE};
use tokio::sync::watch;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::HeaderName;
use tonic::codegen::{Service, http};
use tonic::transport::Channel;

use crate::auth::tenant::Tenant;
use crate::consensus::Leadership;
use crate::limits::FORWARD_WAIT_MS_MAX;
use crate::net::retryable;
use crate::shared::Shared;

/// Header of a request that another node forwarded.
pub(crate) const FORWARDED: &str = "muster-forwarded";
/// Header names that are looked up in every request or reply, in the form that the library compares.
static FORWARDED_NAME: HeaderName = HeaderName::from_static(FORWARDED);
static RETRY_ELSEWHERE_NAME: HeaderName = HeaderName::from_static(RETRY_ELSEWHERE);

/// Node that answers a request.
pub(crate) enum Answerer {
    /// This node.
    Here,
    /// The leader.
    There(There),
}

/// Connection to the leader.
pub(crate) struct There {
    channel: Channel,
    address: String,
}

/// Returns the node that answers: the current leader, or the next one after a short wait.
pub(crate) async fn answerer(shared: &Shared, was_forwarded: bool) -> Result<Answerer, Status> {
    if shared.is_leading() {
        return Ok(Answerer::Here);
    }
    let mut leadership = shared.leadership();
    // After its election, this node waits until it can act as the leader.
    let other = |now: &Leadership| now.leader.as_ref().is_some_and(|leader| leader.name != shared.node);
    let known = leadership.wait_for(|now| now.is_leader || other(now));
    let known = tokio::time::timeout(Duration::from_millis(FORWARD_WAIT_MS_MAX), known);
    let leader = tokio::select! {
        biased;
        end = shared.ended() => return Err(end.status()),
        known = known => match known {
            Ok(Ok(now)) if now.is_leader => return Ok(Answerer::Here),
            Ok(Ok(now)) => now.leader.clone(),
            Ok(Err(_)) | Err(_) => None,
        },
    };
    let term = shared.leadership().borrow().term;
    let why = match leader {
        Some(leader) if !was_forwarded => {
            let channel = shared.pool.channel(shared.config.channels.as_ref(), &leader.address)?;
            return Ok(Answerer::There(There { channel, address: leader.address }));
        }
        // The forwarding node also knows the new leader, or will soon, and asks there.
        Some(leader) => format!("{} is", leader.name),
        None => "it does not know the leader".to_owned(),
    };
    let text = format!("this node is not the leader in term {term}, and {why}; retry, or ask another node");
    Err(retryable(Status::unavailable(text)))
}

/// Connects to the other nodes during an election, so that the first request to the winner need not wait for that.
pub(crate) fn connect_ahead(shared: &Shared) {
    for member in
        shared.consensus.members().into_iter().filter(|member| member.voter && member.node.name != shared.node)
    {
        // Any failure here is repeated and reported when a request is forwarded.
        let Ok(mut channel) = shared.pool.channel(shared.config.channels.as_ref(), &member.node.address) else {
            continue;
        };
        tokio::spawn(tokio::time::timeout(Duration::from_millis(FORWARD_WAIT_MS_MAX), async move {
            std::future::poll_fn(|context| channel.poll_ready(context)).await?;
            channel.call(http::Request::get("/livez").body(Body::empty()).expect("the path is valid")).await
        }));
    }
}

/// Forwards a request unchanged. The future is boxed, so that requests answered on this node need no memory for it.
pub(crate) fn pass_on(
    there: There,
    request: http::Request<Body>,
    shared: &Shared,
) -> BoxFuture<'_, http::Response<Body>> {
    pass(there, request, shared).boxed()
}

async fn pass(there: There, mut request: http::Request<Body>, shared: &Shared) -> http::Response<Body> {
    let There { mut channel, address } = there;
    let by = http::HeaderValue::from_str(&shared.node).unwrap_or_else(|_| http::HeaderValue::from_static("1"));
    request.headers_mut().insert(FORWARDED, by);
    let answering = async {
        std::future::poll_fn(|context| channel.poll_ready(context)).await?;
        channel.call(request).await
    };
    let mut deposed = deposed(shared.leadership(), address).boxed();
    let answered = tokio::select! {
        biased;
        answered = answering => answered,
        status = &mut deposed => return status.into_http(),
    };
    match answered {
        Ok(response) => response.map(|body| Body::new(StreamBody::new(until(body, deposed)))),
        Err(error) => {
            let text = format!("cannot reach the leader: {error}; retry");
            retryable(Status::unavailable(text)).into_http()
        }
    }
}

/// Resolves when a node other than the one at this address becomes the leader.
async fn deposed(mut leadership: watch::Receiver<Leadership>, address: String) -> Status {
    let another =
        |now: &Leadership| now.is_leader || now.leader.as_ref().is_some_and(|leader| leader.address != address);
    if leadership.wait_for(another).await.is_err() {
        // This node is shutting down, which also closes its connections.
        std::future::pending::<()>().await;
    }
    retryable(Status::unavailable("another node is the leader now; retry"))
}

/// Streams `body` until `over` resolves, then ends the stream with the status from `over`.
fn until(body: Body, over: BoxFuture<'static, Status>) -> impl Stream<Item = Result<Frame<Bytes>, Status>> + Send {
    futures::stream::unfold(Some((BodyStream::new(body), over)), async |state| {
        let (mut body, mut over) = state?;
        tokio::select! {
            biased;
            frame = body.next() => frame.map(|frame| (frame, Some((body, over)))),
            status = &mut over => {
                let mut trailers = http::HeaderMap::new();
                Some((status.add_header(&mut trailers).map(|()| Frame::trailers(trailers)), None))
            }
        }
    })
}

/// Returns true if the response is a refusal that the next leader may not repeat.
pub(crate) fn is_retryable(response: &http::Response<Body>) -> bool {
    response.headers().contains_key(&RETRY_ELSEWHERE_NAME)
}

/// Size of the compression flag and the length before a message.
pub(crate) const FRAME_HEADER_BYTES: usize = 5;

/// A request that can be sent more than once: its head and its complete body.
#[derive(Clone)]
pub(crate) struct Repeatable {
    parts: http::request::Parts,
    body: Bytes,
}

impl Repeatable {
    /// Reads a complete request.
    pub(crate) async fn read(request: http::Request<Body>, bytes_max: usize) -> Result<Self, Status> {
        use http_body_util::{BodyExt, Limited};
        let (mut parts, body) = request.into_parts();
        // The library's data about the connection is no longer needed, and would be copied for each attempt.
        let mut noted = std::mem::take(&mut parts.extensions);
        if let Some(tenant) = noted.remove::<Tenant>() {
            parts.extensions.insert(tenant);
        }
        let read = Limited::new(body, bytes_max).collect().await;
        let read = read.map_err(|error| match error.downcast_ref::<Status>() {
            Some(full) if full.code() == tonic::Code::ResourceExhausted => full.clone(),
            _ => Status::invalid_argument(format!("cannot read the request: {error}")),
        })?;
        Ok(Self { parts, body: read.to_bytes() })
    }

    pub(crate) fn tenant(&self) -> Option<&Tenant> {
        self.parts.extensions.get()
    }

    /// Returns the size of the body.
    pub(crate) fn bytes(&self) -> usize {
        self.body.len()
    }

    /// Returns true if the caller accepts an answer that the leader has not confirmed.
    pub(crate) fn reads_stale(&self) -> bool {
        self.parts.headers.get(READ).is_some_and(|how| how == READ_STALE)
    }

    /// Returns the message in the body, as received.
    pub(crate) fn message(&self) -> &[u8] {
        self.body.get(FRAME_HEADER_BYTES..).unwrap_or_default()
    }

    pub(crate) fn request(&self) -> http::Request<Body> {
        let body = Body::new(http_body_util::Full::new(self.body.clone()));
        http::Request::from_parts(self.parts.clone(), body)
    }
}

/// Returns true if another node forwarded the request.
pub(crate) fn was_forwarded(request: &http::Request<Body>) -> bool {
    request.headers().contains_key(&FORWARDED_NAME)
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use muster_raft::NodeAddress;

    use super::*;

    fn led_by(address: &str) -> Leadership {
        let leader = NodeAddress { name: address.into(), address: address.into() };
        Leadership { leader: Some(leader), ..Leadership::default() }
    }

    /// The old leader may be cut off. Without this, the client would notice only when the connection times out.
    #[tokio::test]
    async fn forwarded_stream_ends_with_leader() {
        let (told, leadership) = watch::channel(led_by("a"));
        let said = futures::stream::iter([Ok::<_, Status>(Frame::data(Bytes::from_static(b"x")))]);
        let endless = Body::new(StreamBody::new(said.chain(futures::stream::pending())));
        let passed = StreamBody::new(until(endless, deposed(leadership, "a".into()).boxed()));
        let passed = tokio::spawn(BodyExt::collect(passed));
        told.send_replace(Leadership::default());
        assert!(!passed.is_finished(), "nobody else leads yet");
        told.send_replace(led_by("b"));
        let passed = passed.await.expect("no panic").expect("it ends in order");
        let trailers = passed.trailers().cloned().expect("it says why");
        assert_eq!(trailers["grpc-status"], "14");
        assert!(trailers.contains_key(RETRY_ELSEWHERE));
        assert_eq!(passed.to_bytes(), "x");
    }
}
