//! The format of a backup file: `MUSTBACK`, the format as u32, then one zstd stream of frames.
//!
//! A frame is its kind as u8, its length as u32, and the payload. Integers are little endian. The last frame holds the
//! SHA-256 of all frames before it.

use std::io::{self, BufReader, Read, Write};

use muster_proto::Bytes;
use muster_proto::version::BACKUP_FORMAT;
use ring::digest::{Context, SHA256};

use crate::error::damaged;
use crate::limits::{BACKUP_BYTES_MAX, FRAME_BYTES_MAX};

const MAGIC: [u8; 8] = *b"MUSTBACK";
/// The fastest level, because a working coordinator compresses.
const ZSTD_LEVEL: i32 = 1;

/// Kinds of frames, in their order in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame {
    Header = 1,
    /// A record of the state.
    Record = 2,
    File = 3,
    /// A part of the file before it.
    Data = 4,
    End = 5,
}

pub(crate) struct FrameWriter<'a> {
    out: zstd::Encoder<'static, &'a mut dyn Write>,
    sum: Context,
    bytes: u64,
}

impl<'a> FrameWriter<'a> {
    pub(crate) fn new(out: &'a mut dyn Write) -> io::Result<Self> {
        out.write_all(&MAGIC)?;
        out.write_all(&BACKUP_FORMAT.to_le_bytes())?;
        Ok(Self { out: zstd::Encoder::new(out, ZSTD_LEVEL)?, sum: Context::new(&SHA256), bytes: 0 })
    }

    pub(crate) fn put(&mut self, kind: Frame, payload: &[u8]) -> io::Result<()> {
        count(&mut self.bytes, payload.len()).map_err(io::Error::other)?;
        let length = u32::try_from(payload.len()).expect("bounded by FRAME_BYTES_MAX");
        for part in [&[kind as u8][..], &length.to_le_bytes(), payload] {
            self.sum.update(part);
            self.out.write_all(part)?;
        }
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.put(Frame::End, self.sum.clone().finish().as_ref())?;
        self.out.finish()?.flush()
    }
}

/// Adds a frame to the size of its backup, and checks the limits of both.
fn count(total: &mut u64, length: usize) -> Result<(), String> {
    *total += length as u64 + 5;
    if length > FRAME_BYTES_MAX {
        return Err(format!("a frame has {length} bytes, {FRAME_BYTES_MAX} at most"));
    }
    if *total > BACKUP_BYTES_MAX {
        return Err(format!("the backup has more than {BACKUP_BYTES_MAX} bytes"));
    }
    Ok(())
}

/// Remembers a failure of the store, which says nothing about the backup itself.
struct Source<'a> {
    input: &'a mut dyn Read,
    failed: bool,
}

impl Read for Source<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(buffer);
        self.failed = read.is_err();
        read
    }
}

impl Source<'_> {
    fn explain(&self, error: io::Error) -> io::Error {
        match error.kind() {
            _ if self.failed => io::Error::other(format!("cannot read the backup: {error}")),
            io::ErrorKind::UnexpectedEof => damaged("it ends too early"),
            _ => damaged(error),
        }
    }
}

pub(crate) struct FrameReader<'a> {
    input: zstd::Decoder<'static, BufReader<Source<'a>>>,
    sum: Context,
    bytes: u64,
    /// Kind and length of the frame whose payload comes next.
    next: Option<[u8; 5]>,
}

impl<'a> FrameReader<'a> {
    pub(crate) fn new(input: &'a mut dyn Read) -> io::Result<Self> {
        let (mut source, mut preamble) = (Source { input, failed: false }, [0; 12]);
        source.read_exact(&mut preamble).map_err(|error| source.explain(error))?;
        let [magic @ .., f0, f1, f2, f3] = preamble;
        let format = u32::from_le_bytes([f0, f1, f2, f3]);
        if magic != MAGIC || format == 0 {
            return Err(damaged("it does not begin like a backup of muster"));
        }
        if format > BACKUP_FORMAT {
            return Err(io::Error::other(format!(
                "the backup has format {format}, this muster reads up to {BACKUP_FORMAT}: use a newer one"
            )));
        }
        Ok(Self { input: zstd::Decoder::new(source)?, sum: Context::new(&SHA256), bytes: 0, next: None })
    }

    /// Returns the number of bytes so far, after decompression.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the payload of the next frame, if it is of this kind.
    pub(crate) fn take(&mut self, wanted: Frame) -> io::Result<Option<Bytes>> {
        let mut head = [0; 5];
        match self.next.take() {
            Some(next) => head = next,
            None => self.fill(&mut head)?,
        }
        let [kind, length @ ..] = head;
        if kind != wanted as u8 {
            self.next = Some(head);
            return Ok(None);
        }
        let length = u32::from_le_bytes(length) as usize;
        count(&mut self.bytes, length).map_err(damaged)?;
        let mut payload = vec![0; length];
        self.fill(&mut payload)?;
        self.sum.update(&head);
        self.sum.update(&payload);
        Ok(Some(payload.into()))
    }

    /// Checks the checksum, and that nothing follows it.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        let sum = self.sum.clone().finish();
        if self.take(Frame::End)?.as_deref() != Some(sum.as_ref()) {
            return Err(damaged("its checksum does not match"));
        }
        match self.input.read(&mut [0]).map_err(|error| self.input.get_ref().get_ref().explain(error))? {
            0 => Ok(()),
            _ => Err(damaged("there is data after its end")),
        }
    }

    fn fill(&mut self, buffer: &mut [u8]) -> io::Result<()> {
        self.input.read_exact(buffer).map_err(|error| self.input.get_ref().get_ref().explain(error))
    }
}
