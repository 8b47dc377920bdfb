//! Makes single gRPC calls with little overhead: a load generator that writes HTTP/2 frames directly. The generator
//! shares the processors with the servers that it measures, so its own processor time slows them down.

use anyhow::{Context, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use h2::client::SendRequest;
use prost::Message;
use tokio::net::TcpStream;
use tonic::codegen::http::{Method, Request, Uri, Version, header};

/// HTTP/2 flow control window, in bytes: the data that a server may send before the client confirms reading it. Applies
/// to each answer and to the whole connection.
const WINDOW_BYTES: u32 = 1 << 20;
/// Size of the header in front of a message: compression flag and length.
const HEADER_BYTES: usize = 5;

/// A connection that its clones share.
#[derive(Clone)]
pub(crate) struct Wire {
    requests: SendRequest<Bytes>,
    authority: String,
}

impl Wire {
    /// Connects to the server at `host:port`.
    pub(crate) async fn connect(address: &str) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address).await.with_context(|| format!("nobody listens on {address}"))?;
        stream.set_nodelay(true)?;
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let (requests, connection) = builder.handshake(stream).await.context("no HTTP/2 is spoken there")?;
        // Callers get an error from their request when the connection ends.
        tokio::spawn(
            async move { connection.await.inspect_err(|error| tracing::debug!(%error, "a connection ended")) },
        );
        Ok(Self { requests, authority: address.to_owned() })
    }

    /// Returns the URI of a method, such as `/package.Service/Method`.
    pub(crate) fn method(&self, path: &str) -> anyhow::Result<Uri> {
        Ok(Uri::builder().scheme("http").authority(self.authority.as_str()).path_and_query(path).build()?)
    }

    /// Sends a request and reads the complete answer. The inner error is the one that the server reports.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        method: &Uri,
        message: &impl Message,
    ) -> anyhow::Result<Result<A, String>> {
        let mut request = Request::new(());
        (*request.method_mut(), *request.uri_mut(), *request.version_mut()) =
            (Method::POST, method.clone(), Version::HTTP_2);
        request.headers_mut().insert(header::CONTENT_TYPE, header::HeaderValue::from_static("application/grpc"));
        request.headers_mut().insert(header::TE, header::HeaderValue::from_static("trailers"));
        let mut requests = self.requests.clone().ready().await.context("the connection is gone")?;
        let (response, mut body) = requests.send_request(request, false)?;
        body.send_data(framed(message)?, true)?;
        let (head, mut body) = response.await?.into_parts();
        let mut answer = Vec::new();
        while let Some(part) = body.data().await {
            let part = part?;
            body.flow_control().release_capacity(part.len())?;
            answer.push(part);
        }
        let trailers = body.trailers().await?;
        let status = trailers.as_ref().and_then(|trailers| trailers.get("grpc-status"));
        let status = status.or_else(|| head.headers.get("grpc-status"));
        if status.is_none_or(|status| status != "0") {
            return Ok(Err(format!("{}, gRPC status {status:?}", head.status)));
        }
        // Usually the answer arrives in one piece, which needs no copy.
        let answer = if answer.len() == 1 { answer.remove(0) } else { answer.concat().into() };
        ensure!(answer.len() >= HEADER_BYTES && answer[0] == 0, "the answer is no message, or a compressed one");
        Ok(Ok(A::decode(answer.slice(HEADER_BYTES..))?))
    }
}

fn framed(message: &impl Message) -> anyhow::Result<Bytes> {
    let length = message.encoded_len();
    let mut framed = BytesMut::with_capacity(HEADER_BYTES + length);
    framed.put_u8(0);
    framed.put_u32(u32::try_from(length)?);
    message.encode(&mut framed)?;
    Ok(framed.freeze())
}
