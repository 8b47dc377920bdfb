//! Bytes of an attempt's output as they arrive, in order and without gaps.

use muster_proto::Bytes;
use muster_proto::v1::{OutputChunk, OutputRequest};
use tonic::Streaming;

use crate::client::Client;
use crate::error::ClientError;

/// Reads one attempt's output.
#[derive(Debug)]
pub struct OutputReader {
    stream: Streaming<OutputChunk>,
    client: Client,
    asked: String,
    offset: u64,
    ended: bool,
}

impl Client {
    /// Returns a reader for the output of an attempt.
    ///
    /// # Errors
    /// `NotFound` if there is no such attempt, `DataLoss` if its output is lost.
    pub async fn output(&self, request: OutputRequest) -> Result<OutputReader, ClientError> {
        let asked = match request.end_on.as_str() {
            "" => format!("read the output of task {} of run {}", request.index, request.run_id),
            _ => format!("read the end of run {}", request.run_id),
        };
        let offset = request.offset;
        let stream = self.done(self.stub.clone().output(request).await, &asked)?;
        Ok(OutputReader { stream, client: self.clone(), asked, offset, ended: false })
    }
}

impl OutputReader {
    /// Returns the offset of the next byte: where to continue after an error.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the next bytes, never empty, or `None` after the last ones.
    ///
    /// # Errors
    /// `DataLoss` if a part of the output is lost. [`ClientError::EndedEarly`] if the stream stops before it announced
    /// the end of the output, so that a cut-off output never looks complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ClientError> {
        while !self.ended {
            let message = self.stream.message().await.map_err(|status| self.client.call_error(&self.asked, status))?;
            let Some(chunk) = message else { return Err(self.client.ended_early(&self.asked)) };
            self.ended = chunk.end;
            if chunk.data.is_empty() {
                continue;
            }
            if chunk.offset != self.offset {
                let what = format!("got bytes from offset {}, expected offset {}", chunk.offset, self.offset);
                return Err(self.client.protocol_error(&self.asked, what));
            }
            self.offset += chunk.data.len() as u64;
            return Ok(Some(chunk.data));
        }
        Ok(None)
    }

    /// Appends all remaining bytes to `to`.
    ///
    /// # Errors
    /// Fails in the same cases as [`OutputReader::next`]. Bytes that arrived before the error are in `to`.
    pub async fn read_to_end(&mut self, to: &mut Vec<u8>) -> Result<(), ClientError> {
        while let Some(bytes) = self.next().await? {
            to.extend_from_slice(&bytes);
        }
        Ok(())
    }
}
