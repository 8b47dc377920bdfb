//! Streams the output of an attempt from a byte offset, and follows it while the attempt runs. Missing output is
//! reported as an error, never as an empty success. Output on other machines is read through [`remote`].

pub(crate) mod reads;
pub(crate) mod relay;
mod remote;
pub(crate) mod request;

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Duration;

use muster_proto::Bytes;
use muster_proto::limits::OUTPUT_CHUNK_BYTES_MAX;
use muster_proto::v1::{OutputChunk, OutputRequest};
use tonic::Status;

use crate::auth::tenant::Sight;
use crate::limits::{OUTPUT_CHUNKS_MAX, OUTPUT_POLL_MS, OUTPUT_STREAMS_MAX};
use crate::query::{self, OutputFile};
use crate::shared::Shared;
use crate::watch::feed::{Feed, FeedStream, NotTaken, feed};

/// Stream of output chunks that a client receives.
pub(crate) type OutputStream = FeedStream<OutputChunk>;

/// Starts to stream the output of an attempt.
pub(crate) fn begin(
    shared: &Arc<Shared>,
    request: OutputRequest,
    file: OutputFile,
    sight: Sight<'_>,
) -> Result<OutputStream, Status> {
    let full = || shared.admission.full(format_args!("{OUTPUT_STREAMS_MAX} outputs are being read"));
    let place = shared.output_streams.take(sight.name()).ok_or_else(full)?;
    let (feed, stream) = feed(OUTPUT_CHUNKS_MAX, place);
    let reader = Reader { shared: Arc::clone(shared), offset: request.offset, request, file, feed };
    tokio::spawn(reader.run());
    Ok(stream)
}

/// Reason why a stream ends before the output does.
enum Cut {
    Gone,
    Failed(Status),
    /// No output exists, and none is missing.
    Complete,
}

impl From<Status> for Cut {
    fn from(status: Status) -> Self {
        Self::Failed(status)
    }
}

impl From<NotTaken> for Cut {
    fn from(_: NotTaken) -> Self {
        Self::Gone
    }
}

impl From<query::QueryError> for Cut {
    fn from(error: query::QueryError) -> Self {
        Self::Failed(error.into())
    }
}

struct Reader {
    shared: Arc<Shared>,
    request: OutputRequest,
    file: OutputFile,
    offset: u64,
    feed: Feed<OutputChunk>,
}

impl Reader {
    async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let read = tokio::select! {
            biased;
            read = self.read_all() => read,
            status = shared.stopped_serving() => Err(Cut::Failed(status)),
        };
        match read {
            Err(Cut::Failed(status)) => self.feed.fail(status),
            // A client that has disconnected does not need the end marker.
            Err(Cut::Complete) => drop(self.send(Vec::new(), true).await),
            Err(Cut::Gone) | Ok(()) => {}
        }
    }

    async fn read_all(&mut self) -> Result<(), Cut> {
        if self.shared.config.remote_outputs { self.read_remote().await } else { self.read().await }
    }

    async fn read(&mut self) -> Result<(), Cut> {
        let mut file = None;
        loop {
            let Some(part) = self.local_part(file.take()).await? else {
                if self.waits_for_file()? {
                    self.pause().await?;
                    self.look_again().await?;
                    continue;
                }
                return Ok(self.send(Vec::new(), true).await?);
            };
            let LocalPart { file: open, data, file_bytes } = part;
            let is_last = data.is_empty() || self.offset + data.len() as u64 >= file_bytes;
            file = Some(open);
            if !data.is_empty() {
                self.send(data, false).await?;
            }
            if is_last && self.file.live && self.request.follow {
                self.pause().await?;
                self.look_again().await?;
            } else if is_last {
                return self.complete(file_bytes).await;
            }
        }
    }

    /// Returns the next part of the file, or `None` if it does not exist.
    async fn local_part(&self, file: Option<File>) -> Result<Option<LocalPart>, Status> {
        let (path, offset) = (self.file.path.clone(), self.offset);
        // One call does everything, because handing work to another thread costs more than reading a short output.
        let read = move || LocalPart::read(file.map_or_else(|| File::open(path), Ok)?, offset);
        match tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into())) {
            Ok(part) => Ok(Some(part)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Status::data_loss(format!("cannot read {}: {error}", self.file.path.display()))),
        }
    }

    /// Returns true if the missing file may still come, and false if the attempt has no output.
    fn waits_for_file(&self) -> Result<bool, Cut> {
        let file = &self.file;
        if file.never_started || file.is_empty() {
            Ok(false)
        } else if file.live && self.request.follow {
            Ok(true)
        } else if file.live {
            Err(Status::not_found(format!("{} has not started yet: there is no output", file.what)).into())
        } else {
            Err(file.lost().into())
        }
    }

    /// Completes the stream after the file was read to its end. Returns an error if output is missing.
    async fn complete(&mut self, found: u64) -> Result<(), Cut> {
        if self.file.incomplete || self.file.bytes.is_some_and(|bytes| bytes > found) {
            return Err(self.file.cut(found).into());
        }
        Ok(self.send(Vec::new(), true).await?)
    }

    async fn send(&mut self, bytes: Vec<u8>, end: bool) -> Result<(), NotTaken> {
        self.send_bytes(bytes.into(), end).await
    }

    async fn send_bytes(&mut self, data: Bytes, end: bool) -> Result<(), NotTaken> {
        let (offset, count) = (self.offset, data.len() as u64);
        self.feed.send(OutputChunk { data, offset, end }).await?;
        self.offset += count;
        Ok(())
    }

    async fn pause(&self) -> Result<(), Cut> {
        let pause = Duration::from_millis(OUTPUT_POLL_MS) * self.shared.admission.pace();
        match tokio::time::timeout(pause, self.feed.gone()).await {
            Ok(()) => Err(Cut::Gone),
            Err(_) => Ok(()),
        }
    }

    /// Checks in the state whether the attempt continues. This is always the attempt that was found first.
    async fn look_again(&mut self) -> Result<(), Cut> {
        self.request.attempt = self.file.attempt;
        let answer = self.shared.read(|state| query::output_file(state, &self.shared.config.data, &self.request));
        self.file = self.shared.resolve(answer?).await?;
        Ok(())
    }
}

/// A part of an output on this machine.
struct LocalPart {
    file: File,
    data: Vec<u8>,
    /// Size of the file before the part was read.
    file_bytes: u64,
}

impl LocalPart {
    fn read(file: File, offset: u64) -> io::Result<Self> {
        let file_bytes = file.metadata()?.len();
        let left = usize::try_from(file_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut data = vec![0; left.min(OUTPUT_CHUNK_BYTES_MAX)];
        let count = if data.is_empty() { 0 } else { file.read_at(&mut data, offset)? };
        data.truncate(count);
        Ok(Self { file, data, file_bytes })
    }
}
