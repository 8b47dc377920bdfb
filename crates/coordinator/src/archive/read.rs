//! Reads archives: a block of tasks or a part of the finish order. Before any data is used, the whole file is checked
//! once against its checksum and the digest in the state.

use std::path::PathBuf;
use std::sync::Arc;

use muster_proto::blob::BlobDigest;
use muster_proto::layout::DataDir;
use muster_proto::v1::{RunSummary, TaskRow, TaskSpec};
use muster_proto::version::ARCHIVE_FORMAT;
use muster_proto::{Bytes, Message};
use muster_raft::Disk;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tonic::Status;

use super::format::{
    BlockRecord, HEADER_BYTES, IndexRecord, MAGIC, OrderRecord, TRAILER_BYTES, TaskRecord, block_with,
};
use super::records::{RecentRecords, Records};
use crate::limits::{ARCHIVE_BLOCK_DECODED_BYTES_MAX, ARCHIVE_BYTES_MAX};

/// A run whose tasks are in an archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchivedRun {
    /// Key of the run.
    pub key: u64,
    /// Digest of its archive, as the state names it.
    pub digest: Bytes,
}

/// One task from an archive.
#[derive(Clone, Debug, PartialEq)]
pub struct ArchivedTask {
    /// All data of the task.
    pub row: TaskRow,
    /// Specification of the task.
    pub spec: TaskSpec,
}

/// Why an archive could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The operating system could not read the file; the text names it.
    #[error("cannot read the archive of the run: {0}")]
    Unreadable(String),
    /// The file differs from what was written.
    #[error("archive {} is damaged: {what}; restore it from a copy, the run's summary is not affected", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Description of the damage.
        what: String,
    },
    /// No reachable node has the archive.
    #[error("the archive of the run is unavailable now: {0}")]
    Unreachable(String),
    /// The archive has only the summary.
    #[error("the tasks of this run were too large for an archive: only its summary is kept")]
    TasksDropped,
    /// A newer muster wrote the file.
    #[error("archive {} has format {found}, this muster reads up to {ARCHIVE_FORMAT}: use a newer one", path.display())]
    TooNew {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
}

/// Source of the tasks and environments of archived runs.
pub trait ArchiveReader: Send + Sync {
    /// Returns the summary of the run as it was when the run ended.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    fn summary(&self, run: &ArchivedRun) -> Result<RunSummary, ArchiveError>;

    /// Returns the tasks of the block that holds task `index`, in index order; empty after the last task.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    fn tasks_around(&self, run: &ArchivedRun, index: u32) -> Result<Vec<ArchivedTask>, ArchiveError>;

    /// Returns one task, or `None` if the run has no task `index`.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    fn task(&self, run: &ArchivedRun, index: u32) -> Result<Option<ArchivedTask>, ArchiveError>;

    /// Returns indices in the order in which results were recorded, from a cursor on. The list may be incomplete, but
    /// is empty only after the last result.
    ///
    /// # Errors
    /// See [`ArchiveError`].
    fn finished_from(&self, run: &ArchivedRun, cursor: u64) -> Result<Vec<u32>, ArchiveError>;
}

/// Reader for a state without archived runs, as in tests.
#[derive(Clone, Copy, Debug)]
pub struct NoArchive;

impl ArchiveReader for NoArchive {
    fn summary(&self, run: &ArchivedRun) -> Result<RunSummary, ArchiveError> {
        self.tasks_around(run, 0).map(|_| RunSummary::default())
    }

    fn tasks_around(&self, run: &ArchivedRun, _index: u32) -> Result<Vec<ArchivedTask>, ArchiveError> {
        Err(ArchiveError::Unreadable(format!("run {} is archived, but this node has no archives", run.key)))
    }

    fn task(&self, run: &ArchivedRun, index: u32) -> Result<Option<ArchivedTask>, ArchiveError> {
        self.tasks_around(run, index).map(|_| None)
    }

    fn finished_from(&self, run: &ArchivedRun, _cursor: u64) -> Result<Vec<u32>, ArchiveError> {
        self.tasks_around(run, 0).map(|_| Vec::new())
    }
}

/// Source of archives that are missing or damaged in the data directory.
pub(crate) trait ArchiveSource: Send + Sync {
    /// Makes sure that the data directory has the complete blob. Blocks, so it must not run on a thread of the async
    /// runtime.
    fn bring(self: Arc<Self>, digest: BlobDigest) -> Result<(), Status>;
}

/// Archives of a data directory. The most recently read one stays in memory.
pub struct DirArchive {
    disk: Arc<dyn Disk>,
    data: DataDir,
    source: Option<Arc<dyn ArchiveSource>>,
    last: Mutex<Option<(ArchivedRun, Arc<Archive>)>>,
}

impl DirArchive {
    /// Creates a reader for a data directory.
    pub fn new(disk: Arc<dyn Disk>, data: DataDir) -> Self {
        Self { disk, data, source: None, last: Mutex::new(None) }
    }

    /// Sets the source of archives that are missing or damaged in the directory.
    pub(crate) fn with_source(self, source: Arc<dyn ArchiveSource>) -> Self {
        Self { source: Some(source), ..self }
    }

    fn with_tasks(&self, run: &ArchivedRun) -> Result<Arc<Archive>, ArchiveError> {
        let archive = self.archive(run)?;
        if archive.index.tasks_dropped { Err(ArchiveError::TasksDropped) } else { Ok(archive) }
    }

    fn archive(&self, run: &ArchivedRun) -> Result<Arc<Archive>, ArchiveError> {
        if let Some((_, archive)) = self.last.lock().as_ref().filter(|(last, _)| last == run) {
            return Ok(Arc::clone(archive));
        }
        let blob = BlobDigest::from_field(&run.digest);
        let read = match (self.load(run, blob), &self.source, blob) {
            (Err(ArchiveError::Damaged { .. } | ArchiveError::Unreadable(_)), Some(source), Some(blob)) => {
                let brought = Arc::clone(source).bring(blob);
                match brought {
                    Err(status) if status.code() == tonic::Code::Unavailable => {
                        return Err(ArchiveError::Unreachable(status.message().to_owned()));
                    }
                    // Reading again below reports the local problem with the name of the file.
                    Err(status) => {
                        tracing::error!(run = run.key, why = status.message(), "cannot get an archive from any node")
                    }
                    Ok(()) => {}
                }
                self.load(run, Some(blob))
            }
            (read, _, _) => read,
        };
        let archive = Arc::new(read?);
        *self.last.lock() = Some((run.clone(), Arc::clone(&archive)));
        Ok(archive)
    }

    fn load(&self, run: &ArchivedRun, blob: Option<BlobDigest>) -> Result<Archive, ArchiveError> {
        // An older muster stored archives in a different place, under a shorter digest.
        let path = blob.map_or_else(|| self.data.archive(run.key, &run.digest), |blob| self.data.blob(&blob));
        let bytes = self.disk.read(&path).map_err(|error| ArchiveError::Unreadable(error.to_string()))?;
        Archive::checked(path, bytes.into(), run)
    }
}

impl ArchiveReader for DirArchive {
    fn summary(&self, run: &ArchivedRun) -> Result<RunSummary, ArchiveError> {
        let archive = self.archive(run)?;
        archive.index.summary.clone().ok_or_else(|| archive.damaged("its index has no summary"))
    }

    fn tasks_around(&self, run: &ArchivedRun, index: u32) -> Result<Vec<ArchivedTask>, ArchiveError> {
        let archive = self.with_tasks(run)?;
        match block_with(&archive.index.tasks, u64::from(index)) {
            Some(block) => archive.records(block)?.all().iter().map(|record| archive.task(record)).collect(),
            None => Ok(Vec::new()),
        }
    }

    fn task(&self, run: &ArchivedRun, index: u32) -> Result<Option<ArchivedTask>, ArchiveError> {
        let archive = self.with_tasks(run)?;
        let Some(block) = block_with(&archive.index.tasks, u64::from(index)) else { return Ok(None) };
        let records = archive.recent.lock().get_or_read(block.first, || archive.records(block))?;
        records.get(index).map(|record| archive.task(record)).transpose()
    }

    fn finished_from(&self, run: &ArchivedRun, cursor: u64) -> Result<Vec<u32>, ArchiveError> {
        let archive = self.with_tasks(run)?;
        let Some(block) = block_with(&archive.index.order, cursor) else { return Ok(Vec::new()) };
        let record = OrderRecord::decode(archive.decoded(block)?);
        let mut indices = record.map_err(|error| archive.damaged(error.to_string()))?.indices;
        let passed = usize::try_from(cursor - block.first).unwrap_or(usize::MAX).min(indices.len());
        Ok(indices.split_off(passed))
    }
}

/// A checked archive in memory.
struct Archive {
    path: PathBuf,
    bytes: Bytes,
    index: IndexRecord,
    recent: Mutex<RecentRecords>,
}

impl Archive {
    fn checked(path: PathBuf, bytes: Bytes, run: &ArchivedRun) -> Result<Self, ArchiveError> {
        let damaged = |what: &str| ArchiveError::Damaged { path: path.clone(), what: what.to_owned() };
        if bytes.len() > ARCHIVE_BYTES_MAX {
            return Err(damaged(&format!("it has {} bytes, {ARCHIVE_BYTES_MAX} at most", bytes.len())));
        }
        if bytes.len() < HEADER_BYTES + TRAILER_BYTES || !bytes.starts_with(MAGIC) {
            return Err(damaged("it has no archive header"));
        }
        let found = number(&bytes[MAGIC.len()..]);
        if found > ARCHIVE_FORMAT {
            return Err(ArchiveError::TooNew { path, found });
        }
        let trailer = bytes.len() - TRAILER_BYTES;
        if number(&bytes[trailer + 4..]) != crc32fast::hash(&bytes[..trailer + 4]) {
            return Err(damaged("its checksum does not match its bytes"));
        }
        if !has_digest(&bytes, &run.digest) {
            return Err(damaged("its digest is not the one in its name"));
        }
        let index_bytes = number(&bytes[trailer..]) as usize;
        let start = trailer.checked_sub(index_bytes).filter(|start| *start >= HEADER_BYTES);
        let index = start.and_then(|start| IndexRecord::decode(&bytes[start..trailer]).ok());
        let index = index.ok_or_else(|| damaged("cannot decode its index"))?;
        if index.run != run.key {
            return Err(damaged(&format!("it holds run {}, not run {}", index.run, run.key)));
        }
        Ok(Self { path, bytes, index, recent: Mutex::default() })
    }

    fn damaged(&self, what: impl Into<String>) -> ArchiveError {
        ArchiveError::Damaged { path: self.path.clone(), what: what.into() }
    }

    fn decoded(&self, block: &BlockRecord) -> Result<Bytes, ArchiveError> {
        let end = block.offset.saturating_add(u64::from(block.bytes));
        let range = usize::try_from(block.offset).ok().zip(usize::try_from(end).ok());
        let frame = range.and_then(|(start, end)| self.bytes.get(start..end));
        let frame = frame.ok_or_else(|| self.damaged("a block lies outside the file"))?;
        let decoded_bytes = block.decoded_bytes as usize;
        if decoded_bytes > ARCHIVE_BLOCK_DECODED_BYTES_MAX {
            return Err(self.damaged(format!("a block claims to hold {decoded_bytes} bytes")));
        }
        let decoded = zstd::bulk::decompress(frame, decoded_bytes).map_err(|error| self.damaged(error.to_string()))?;
        Ok(decoded.into())
    }

    fn records(&self, block: &BlockRecord) -> Result<Records, ArchiveError> {
        let records = Records::split(block.first, self.decoded(block)?);
        let records = records.ok_or_else(|| self.damaged("a task is cut off"))?;
        let count = records.all().len();
        if count != block.count as usize {
            return Err(self.damaged(format!("a block holds {count} tasks, not {}", block.count)));
        }
        Ok(records)
    }

    fn task(&self, record: &Bytes) -> Result<ArchivedTask, ArchiveError> {
        match TaskRecord::decode(record.clone()).map_err(|error| self.damaged(error.to_string()))? {
            TaskRecord { row: Some(row), spec: Some(spec) } => Ok(ArchivedTask { row, spec }),
            _ => Err(self.damaged("a task is incomplete")),
        }
    }
}

/// Returns true if the digest matches. It is a blob's digest, or that of an archive by an older muster.
fn has_digest(bytes: &[u8], digest: &[u8]) -> bool {
    match BlobDigest::from_field(digest) {
        Some(digest) => Sha256::digest(bytes).as_slice() == digest.bytes(),
        None => xxhash_rust::xxh3::xxh3_128(bytes).to_be_bytes() == digest,
    }
}

/// Returns the number in the first four bytes. The caller makes sure that they exist.
fn number(bytes: &[u8]) -> u32 {
    u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])
}
