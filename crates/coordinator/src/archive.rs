//! Archives of finished runs. Each is one immutable blob, so that the tasks can leave memory.
//!
//! [`format`] defines the file format, [`write`] creates an archive from the state, and [`read`] reads its blocks. The
//! [`crate::leader::archiver`] decides when to write one and proposes `archive_run` afterwards.

pub(crate) mod format;
pub mod read;
mod records;
pub(crate) mod write;

pub(crate) use read::ArchiveSource;
pub use read::{ArchiveError, ArchiveReader, ArchivedRun, ArchivedTask, DirArchive, NoArchive};
