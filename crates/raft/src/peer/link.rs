//! An open connection to a peer.

use std::{fmt, io};

use futures::FutureExt;
use tokio::io::{AsyncBufReadExt, BufReader, BufWriter, ReadHalf, WriteHalf};

use super::messages::Framed;
use super::{PeerStream, frames};
use crate::limits::{PEER_BUFFER_BYTES, PEER_FRAME_BYTES_MAX};

pub(crate) type Reader = BufReader<ReadHalf<Box<dyn PeerStream>>>;
pub(crate) type Writer = BufWriter<WriteHalf<Box<dyn PeerStream>>>;

/// An open connection after both greetings.
pub(crate) struct Link {
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Link")
    }
}

pub(crate) fn halves(stream: Box<dyn PeerStream>) -> (Reader, Writer) {
    let (read, write) = tokio::io::split(stream);
    (BufReader::with_capacity(PEER_BUFFER_BYTES, read), BufWriter::with_capacity(PEER_BUFFER_BYTES, write))
}

impl Link {
    /// Returns true if nothing has arrived since the last answer and the peer has not closed the connection.
    pub(crate) fn is_idle(&mut self) -> bool {
        self.reader.fill_buf().now_or_never().is_none()
    }

    /// Sends one question and returns its answer.
    pub(crate) async fn ask<Q: Framed, A: Framed>(&mut self, question: &Q) -> io::Result<Result<A, String>> {
        frames::send(&mut self.writer, question).await?;
        let frame = frames::expect(&mut self.reader, PEER_FRAME_BYTES_MAX).await?;
        if frame.kind == super::messages::Refused::KIND {
            return Ok(Err(frame.message::<super::messages::Refused>()?.why));
        }
        Ok(Ok(frame.message()?))
    }
}
