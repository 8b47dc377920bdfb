//! Writes a state and its files as a backup.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use muster_core::state::Stored;
use muster_proto::Message;
use muster_proto::blob::BlobDigest;
use muster_proto::layout::DataDir;
use muster_proto::v1::BackupHeader;
use ring::digest::{Context, SHA256};

use crate::error::cannot;
use crate::files::Files;
use crate::frames::{Frame, FrameWriter};
use crate::limits::CHUNK_BYTES_MAX;

/// Writes a backup. `obtain` makes sure that an intact copy of a blob is in `data`, and returns false if the blob is
/// lost. The backup then records the loss: one lost archive must not prevent all later backups.
///
/// # Errors
/// Errors of `out`, of `obtain` and of the disk.
pub fn write(
    out: &mut dyn Write,
    header: &BackupHeader,
    stored: Stored,
    data: &DataDir,
    obtain: impl Fn(BlobDigest) -> io::Result<bool>,
) -> io::Result<()> {
    let mut frames = FrameWriter::new(out)?;
    frames.put(Frame::Header, &header.encode_to_vec())?;
    stored.records().try_for_each(|record| frames.put(Frame::Record, &record))?;
    let mut files = Files::of(&stored);
    // The files can take long, and this copy keeps tasks in memory that the state has dropped.
    drop(stored);
    while let Some(mut file) = files.pop() {
        let path = file.path(data);
        file.head.missing = !file.blob().map_or_else(|| exists(&path), &obtain)?;
        frames.put(Frame::File, &file.head.encode_to_vec())?;
        if file.head.missing {
            continue;
        }
        for_each_chunk(&path, |chunk| {
            file.update(chunk);
            frames.put(Frame::Data, chunk)
        })?;
        files.complete(file).map_err(io::Error::other).map_err(cannot("copy", path.display()))?;
    }
    frames.finish()
}

/// Returns true if the directory has the blob, and its content matches its name.
///
/// # Errors
/// Errors of the disk.
pub fn is_intact(data: &DataDir, blob: BlobDigest) -> io::Result<bool> {
    let (path, mut sum) = (data.blob(&blob), Context::new(&SHA256));
    if !exists(&path)? {
        return Ok(false);
    }
    for_each_chunk(&path, |chunk| {
        sum.update(chunk);
        Ok(())
    })?;
    Ok(sum.finish().as_ref() == blob.bytes())
}

fn exists(path: &Path) -> io::Result<bool> {
    path.try_exists().map_err(cannot("read", path.display()))
}

fn for_each_chunk(path: &Path, mut each: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let unreadable = cannot("read", path.display());
    let (file, mut chunk) = (File::open(path).map_err(&unreadable)?, Vec::new());
    while (&file).take(CHUNK_BYTES_MAX).read_to_end(&mut chunk).map_err(&unreadable)? > 0 {
        each(&chunk)?;
        chunk.clear();
    }
    Ok(())
}
