//! Limits the unfinished calls of each caller, and the memory of requests and replies that are on their way.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use http_body::{Frame, SizeHint};
use muster_proto::Bytes;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http;

use super::admission::with_pushback;
use super::forward::FRAME_HEADER_BYTES;
use super::places::{Place, Places, name_of};
use crate::auth::caller::Caller;
use crate::auth::tenant::Tenant;
use crate::limits::{CALL_BYTES_MAX, CALL_UNCOUNTED_BYTES, CALLS_MAX, PUSHBACK_MS_OVERLOADED};

/// Room for the calls of all callers.
pub(crate) struct Budget {
    calls: Arc<Places>,
    bytes: Arc<Places>,
}

/// An unfinished call. It ends when the last byte of its reply has left.
pub(crate) struct Call {
    place: Place,
    bytes: Arc<Places>,
}

impl Budget {
    pub(crate) fn new() -> Self {
        Self { calls: Places::new(CALLS_MAX), bytes: Places::new(CALL_BYTES_MAX) }
    }

    /// Counts a call for its tenant, or else for its address. Returns `None` if there is no room.
    pub(crate) fn begin<B>(&self, request: &http::Request<B>) -> Option<Arc<Call>> {
        let address = || request.extensions().get::<Caller>()?.address.and_then(|address| name_of(address.ip()));
        let place = match request.extensions().get::<Tenant>() {
            Some(tenant) => self.calls.take(Some(&tenant.name)),
            None => self.calls.take(address().as_deref()),
        };
        Some(Arc::new(Call { place: place?, bytes: Arc::clone(&self.bytes) }))
    }
}

impl Call {
    /// Counts a request while it arrives. Of a stream, only the incomplete message counts.
    pub(crate) fn count_request(self: &Arc<Self>, body: Body, is_stream: bool) -> Body {
        let framing = is_stream.then(Framing::default);
        Body::new(RequestBody { body, call: Arc::clone(self), framing, received: 0, held: None })
    }

    /// Counts each part of a reply until the connection has sent it.
    pub(crate) fn count_reply(self: Arc<Self>, body: Body) -> Body {
        Body::new(ReplyBody { body, call: self })
    }

    /// Small messages always have room, so heartbeats and cancels get through.
    fn hold(&self, bytes: usize) -> Result<Option<Place>, Status> {
        if bytes <= CALL_UNCOUNTED_BYTES {
            return Ok(None);
        }
        let full = || {
            let text = "too many large requests and replies are on their way: try again later";
            with_pushback(Status::resource_exhausted(text), PUSHBACK_MS_OVERLOADED)
        };
        self.bytes.take_many(self.place.holder(), bytes).map(Some).ok_or_else(full)
    }
}

/// Position in a stream of gRPC messages.
#[derive(Default)]
struct Framing {
    header: [u8; FRAME_HEADER_BYTES],
    /// Bytes of the incomplete message, with its header.
    received: usize,
}

impl Framing {
    /// Returns the bytes of the incomplete message after `data`.
    fn advance(&mut self, mut data: &[u8]) -> usize {
        while !data.is_empty() {
            let step = self.missing().min(data.len());
            if self.received < FRAME_HEADER_BYTES {
                self.header[self.received..][..step].copy_from_slice(&data[..step]);
            }
            (self.received, data) = (self.received + step, &data[step..]);
            if self.missing() == 0 {
                self.received = 0;
            }
        }
        self.received
    }

    /// Returns the bytes up to the end of the header, and after that up to the end of the message.
    fn missing(&self) -> usize {
        let [_, length @ ..] = self.header;
        let length = if self.received < FRAME_HEADER_BYTES { 0 } else { u32::from_be_bytes(length) as usize };
        FRAME_HEADER_BYTES.saturating_add(length) - self.received
    }
}

struct RequestBody {
    body: Body,
    call: Arc<Call>,
    framing: Option<Framing>,
    received: usize,
    held: Option<Place>,
}

type Polled = Poll<Option<Result<Frame<Bytes>, Status>>>;

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let polled = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(data) = polled.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()) {
            let all = self.received + data.len();
            self.received = self.framing.as_mut().map_or(all, |framing| framing.advance(data));
            // Given back first, so that the same bytes do not count twice.
            self.held = None;
            self.held = self.call.hold(self.received)?;
        }
        Poll::Ready(polled)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct ReplyBody {
    body: Body,
    call: Arc<Call>,
}

/// A part of a reply. The HTTP/2 library keeps it, also after the body has ended, until the client accepts it.
struct Unsent {
    data: Bytes,
    _call: Arc<Call>,
    _held: Option<Place>,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl http_body::Body for ReplyBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let data = match ready!(Pin::new(&mut self.body).poll_frame(context)?).map(Frame::into_data) {
            Some(Ok(data)) => data,
            Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
            None => return Poll::Ready(None),
        };
        Poll::Ready(Some(match self.call.hold(data.len()) {
            Ok(held) => Ok(Frame::data(Bytes::from_owner(Unsent { data, _call: Arc::clone(&self.call), _held: held }))),
            Err(full) => {
                self.body = Body::empty();
                let mut trailers = http::HeaderMap::new();
                full.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
            }
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use http_body_util::{BodyExt, Full, StreamBody};
    use muster_identity::{CertificateRole, Holder, Role};

    use super::*;

    const LARGE: usize = 2 * CALL_UNCOUNTED_BYTES;

    fn budget() -> Budget {
        Budget { calls: Places::new(8), bytes: Places::new(4 * LARGE) }
    }

    fn begin(budget: &Budget, tenant: &str) -> Option<Arc<Call>> {
        let mut request = http::Request::new(());
        let holder = Holder { role: CertificateRole::Client, name: tenant.into() };
        request.extensions_mut().insert(Tenant::certified(holder, Role::Submit));
        budget.begin(&request)
    }

    /// Returns the first frame of a reply, as the connection would keep it.
    async fn unsent(budget: &Budget, tenant: &str, bytes: usize) -> Frame<Bytes> {
        let reply = Body::new(Full::new(Bytes::from(vec![0; bytes])));
        begin(budget, tenant).unwrap().count_reply(reply).frame().await.unwrap().unwrap()
    }

    fn message(bytes: usize) -> Vec<u8> {
        [&[0][..], &(bytes as u32).to_be_bytes(), &vec![7; bytes]].concat()
    }

    #[tokio::test]
    async fn unread_replies_stop_only_their_tenant() {
        let (budget, mut unread) = (budget(), Vec::new());
        for _ in 0..3 {
            unread.push(unsent(&budget, "greedy", LARGE).await.into_data().unwrap());
        }
        assert_eq!(unsent(&budget, "greedy", LARGE).await.into_trailers().unwrap()["grpc-status"], "8");
        assert!(unsent(&budget, "other", LARGE).await.is_data());
        for _ in 0..3 {
            unread.push(unsent(&budget, "greedy", 1).await.into_data().unwrap());
        }
        assert!(begin(&budget, "greedy").is_none() && begin(&budget, "other").is_some());
        drop(unread);
        assert!(unsent(&budget, "greedy", LARGE).await.is_data());
    }

    #[tokio::test]
    async fn long_stream_counts_only_one_message() {
        let bytes = message(LARGE).repeat(20);
        for is_stream in [true, false] {
            let parts = futures::stream::iter(Vec::from_iter(bytes.chunks(1_000).map(Bytes::copy_from_slice)));
            let body = Body::new(StreamBody::new(parts.map(|part| Ok::<_, Status>(Frame::data(part)))));
            let budget = budget();
            let _beside = unsent(&budget, "other", LARGE).await;
            let read = begin(&budget, "a").unwrap().count_request(body, is_stream).collect().await;
            assert_eq!(read.is_ok(), is_stream);
        }
    }

    #[test]
    fn framing_follows_any_cuts() {
        let bytes = [message(0), message(3), message(300), message(9)[..7].to_vec()].concat();
        for size in 1..=bytes.len() {
            let mut framing = Framing::default();
            assert_eq!(bytes.chunks(size).map(|part| framing.advance(part)).fold(0, |_, left| left), 7, "{size}");
        }
    }
}
