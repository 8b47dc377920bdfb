//! Blobs of this node. Each is one file, named after its digest, so that its content can always be checked.
//!
//! A file gets its name only when it is complete and durable. Incomplete files of an earlier process are removed when
//! the index is built.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_proto::blob::BlobDigest;
use muster_proto::layout::DataDir;
use muster_proto::limits::{BLOB_CHUNK_BYTES_MAX, WORKSPACE_ENCODED_BYTES_MAX};
use muster_proto::{Bytes, workspace};
use muster_raft::{Disk, write_atomically};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::shares::{Shares, Usage};
use crate::limits::{BLOB_WRITERS_MAX, BLOBS_MAX, BLOBS_OF_TENANT_PERCENT};

/// Why this node cannot provide a blob.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BlobError {
    #[error("blob {0} is not on this node")]
    Absent(BlobDigest),
    #[error("blob {digest} is damaged on this node: its bytes have digest {found}")]
    Damaged { digest: BlobDigest, found: BlobDigest },
    #[error(transparent)]
    Unreadable(#[from] io::Error),
}

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct BlobStore {
    disk: Arc<dyn Disk>,
    data: DataDir,
    bytes_max: u64,
    incoming: AtomicU64,
    /// `None` until it is first needed.
    index: Mutex<Option<Index>>,
}

#[derive(Debug, Default)]
struct Index {
    blobs: BTreeMap<BlobDigest, Inventory>,
    /// Total size of the blobs above.
    bytes: u64,
    /// Bytes reserved for incoming blobs.
    reserved: u64,
    shares: Shares,
}

#[derive(Clone, Copy, Debug)]
struct Inventory {
    bytes: u64,
    /// Time of the last upload or request. For blobs of an earlier process, it starts when the index was built.
    used: Instant,
}

/// Result of a removal: the removed and the remaining blobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Removed {
    pub(crate) blobs: u64,
    pub(crate) bytes: u64,
    /// Number of remaining blobs.
    pub(crate) kept: u64,
    pub(crate) kept_bytes: u64,
}

/// Space reserved for an incoming blob. Dropping it releases the space.
#[derive(Debug)]
pub(crate) struct Reservation {
    store: Arc<BlobStore>,
    bytes: u64,
    /// The uploading tenant, and its incoming blobs.
    upload: Option<(Arc<str>, Vec<BlobDigest>)>,
}

impl Reservation {
    /// Counts the space for a tenant. Those of the blobs that get stored count until they are removed. Blocks.
    ///
    /// # Errors
    /// `QuotaExceeded` if the rest of the store is kept for other tenants.
    pub(super) fn charge(&mut self, tenant: &Arc<str>, digests: Vec<BlobDigest>) -> io::Result<()> {
        let is_over = self.store.with_index(|index| {
            let blobs = digests.len() as u64;
            index.shares.add(tenant, Usage { blobs, bytes: self.bytes });
            self.upload = Some((Arc::clone(tenant), digests));
            let taken = Usage { blobs: index.blobs.len() as u64 + blobs, bytes: index.bytes + index.reserved };
            index.shares.is_over(tenant, taken, Usage { blobs: BLOBS_MAX as u64, bytes: self.store.bytes_max })
        })?;
        if is_over {
            let text = format!(
                "the room for blobs is nearly full, and tenant {tenant:?} would hold more than \
                 {BLOBS_OF_TENANT_PERCENT} % of it: delete unused files with `muster gc`"
            );
            return Err(io::Error::new(io::ErrorKind::QuotaExceeded, text));
        }
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(index) = self.store.index.lock().as_mut() {
            index.reserved = index.reserved.saturating_sub(self.bytes);
            let Some((tenant, digests)) = &self.upload else { return };
            index.shares.subtract(tenant, Usage { blobs: digests.len() as u64, bytes: self.bytes });
            for (digest, stored) in digests.iter().filter_map(|digest| index.blobs.get_key_value(digest)) {
                index.shares.assign(tenant, *digest, stored.bytes);
            }
        }
    }
}

impl BlobStore {
    pub(crate) fn new(disk: Arc<dyn Disk>, data: DataDir, bytes_max: u64) -> Arc<Self> {
        Arc::new(Self { disk, data, bytes_max, incoming: AtomicU64::new(0), index: Mutex::default() })
    }

    /// Builds the index before its first use. Blocks.
    pub(crate) fn build_index(&self) {
        if let Err(error) = self.with_index(|_| ()) {
            tracing::debug!(%error, "cannot list the blobs; their first use tries again, and reports it");
        }
    }

    /// Returns how many of these archives, oldest first, must be removed. The remaining archives then leave half of the
    /// space to other blobs. Blocks.
    pub(crate) fn too_many(&self, archives: &[BlobDigest]) -> io::Result<usize> {
        self.with_index(|index| {
            let mut bytes = 0_u64;
            let fits = |digest: &&BlobDigest| {
                bytes = bytes.saturating_add(index.blobs.get(digest).map_or(0, |kept| kept.bytes));
                bytes <= self.bytes_max / 2
            };
            archives.len() - archives.iter().rev().take_while(fits).count()
        })
    }

    /// Reserves space. Blocks.
    ///
    /// # Errors
    /// `StorageFull` if there is no space, with the limit that was reached, or disk errors.
    pub(crate) fn reserve(self: &Arc<Self>, bytes: u64) -> io::Result<Reservation> {
        self.with_index(|index| {
            let taken = index.bytes.saturating_add(index.reserved);
            if taken.saturating_add(bytes) > self.bytes_max {
                let text = format!(
                    "{} holds {taken} bytes of blobs, the limit is {}: no room for {bytes} more",
                    self.data.blobs().display(),
                    self.bytes_max
                );
                return Err(io::Error::new(io::ErrorKind::StorageFull, text));
            }
            if index.blobs.len() >= BLOBS_MAX {
                let text = format!("{} holds {BLOBS_MAX} blobs, which is the limit", self.data.blobs().display());
                return Err(io::Error::new(io::ErrorKind::StorageFull, text));
            }
            index.reserved += bytes;
            Ok(())
        })??;
        Ok(Reservation { store: Arc::clone(self), bytes, upload: None })
    }

    /// Returns the number of reserved bytes. Some of them may be on the disk already. Blocks.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub(crate) fn promised(&self) -> io::Result<u64> {
        self.with_index(|index| index.reserved)
    }

    /// Stores what `fill` writes as a durable blob under its name, and replaces an existing file. Blocks.
    ///
    /// # Errors
    /// `InvalidData` if it is not the expected blob, or errors of the disk or of `fill`.
    pub(crate) fn write(
        &self,
        expected: Option<BlobDigest>,
        fill: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<BlobDigest> {
        // Building the index first removes leftovers of an earlier process.
        self.with_index(|_| ())?;
        let dir = self.data.blobs_incoming();
        self.disk.create_dir_all(&dir)?;
        let unnamed = self.unnamed();
        let mut digest = None;
        let bytes = write_atomically(self.disk.as_ref(), &unnamed, |file| {
            let mut hashing = Hashing { inner: file, sum: Sha256::new() };
            fill(&mut hashing)?;
            let found = BlobDigest::from(<[u8; 32]>::from(hashing.sum.finalize()));
            if let Some(expected) = expected.filter(|expected| *expected != found) {
                let text = format!("the data received for blob {expected} has digest {found}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
            digest = Some(found);
            Ok(())
        })?;
        let digest = digest.expect("was filled");
        let (dir, path) = (self.data.blobs_of(digest.bytes()[0]), self.data.blob(&digest));
        self.disk.create_dir_all(&dir)?;
        self.disk.fsync_dir(&self.data.blobs())?;
        fail::fail_point!("coordinator-blob-before-rename");
        self.disk.rename(&unnamed, &path)?;
        self.disk.fsync_dir(&dir)?;
        fail::fail_point!("coordinator-blob-after-rename");
        self.with_index(|index| index.put(digest, bytes))?;
        Ok(digest)
    }

    /// Stores data from memory as blobs: all of them become durable, or an error is returned. Many small files together
    /// cost a fraction of the time of separate writes. The reason is that many threads wait for the disk at the same
    /// time. Blocks.
    ///
    /// # Errors
    /// `InvalidData` if one is not the expected blob, or disk errors.
    pub(crate) fn write_batch(&self, batch: &[(BlobDigest, Bytes)]) -> io::Result<()> {
        self.with_index(|_| ())?;
        for (expected, bytes) in batch {
            let found = BlobDigest::from(<[u8; 32]>::from(Sha256::digest(bytes)));
            if found != *expected {
                let text = format!("the data received for blob {expected} has digest {found}");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text));
            }
        }
        self.disk.create_dir_all(&self.data.blobs_incoming())?;
        let firsts: BTreeSet<u8> = batch.iter().map(|(digest, _)| digest.bytes()[0]).collect();
        for first in &firsts {
            self.disk.create_dir_all(&self.data.blobs_of(*first))?;
        }
        self.disk.fsync_dir(&self.data.blobs())?;
        let named: Vec<_> = batch.iter().map(|blob| (self.unnamed(), blob)).collect();
        let written = side_by_side(&named, |(path, (_, bytes))| {
            let mut file = self.disk.create(path)?;
            file.write_all(bytes)?;
            file.fsync()
        });
        if let Err(error) = written {
            // The error above is the one to report. Leftovers are removed at the next start.
            named.iter().for_each(|(path, _)| drop(self.disk.remove(path)));
            return Err(error);
        }
        fail::fail_point!("coordinator-blob-before-rename");
        for (path, (digest, _)) in &named {
            self.disk.rename(path, &self.data.blob(digest))?;
        }
        let firsts: Vec<u8> = firsts.into_iter().collect();
        side_by_side(&firsts, |first| self.disk.fsync_dir(&self.data.blobs_of(*first)))?;
        fail::fail_point!("coordinator-blob-after-rename");
        self.with_index(|index| batch.iter().for_each(|(digest, bytes)| index.put(*digest, bytes.len() as u64)))
    }

    fn unnamed(&self) -> PathBuf {
        self.data.blobs_incoming().join(self.incoming.fetch_add(1, Ordering::Relaxed).to_string())
    }

    /// Returns the files of a workspace on this node; none if the blob is something else. A worker that needs it then
    /// gets an error. Blocks.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub(crate) fn workspace(&self, digest: &BlobDigest) -> Result<BTreeSet<BlobDigest>, BlobError> {
        let mut bytes = Vec::new();
        let mut fits = true;
        self.read(digest, |all, chunk| {
            fits = all <= WORKSPACE_ENCODED_BYTES_MAX;
            if fits {
                bytes.extend_from_slice(chunk);
            }
            Ok(())
        })?;
        let read = if fits {
            workspace::decode(&bytes).map_err(|error| error.to_string())
        } else {
            Err("it is too large".into())
        };
        Ok(read.map_or_else(
            |why| {
                tracing::warn!(%digest, why, "a run refers to an invalid workspace");
                BTreeSet::new()
            },
            |read| workspace::blobs(&read),
        ))
    }

    /// Returns true if the blob is on this node, as far as a check without a complete read can tell. Blocks.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub(crate) fn holds(&self, digest: &BlobDigest) -> io::Result<bool> {
        let used = |index: &mut Index| index.blobs.get_mut(digest).map(|kept| kept.used = Instant::now());
        if self.with_index(used)?.is_none() {
            return Ok(false);
        }
        match self.disk.open(&self.data.blob(digest)) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                self.with_index(|index| index.forget(digest))?;
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Passes all bytes of a blob to `each`, after the whole blob was checked. Blocks.
    ///
    /// # Errors
    /// See [`BlobError`]; also errors of `each`.
    pub(crate) fn read(
        &self,
        digest: &BlobDigest,
        mut each: impl FnMut(u64, &[u8]) -> io::Result<()>,
    ) -> Result<(), BlobError> {
        let bytes = self.check(digest)?;
        self.pass(digest, |chunk| each(bytes, chunk)).map(drop)
    }

    /// Reads a whole blob and compares it with its name. Returns its size. A damaged blob counts as missing from then
    /// on. Blocks.
    ///
    /// # Errors
    /// See [`BlobError`].
    pub(crate) fn check(&self, digest: &BlobDigest) -> Result<u64, BlobError> {
        let checked = self.pass(digest, |_| Ok(()));
        match &checked {
            Ok(_) => {}
            Err(BlobError::Absent(_)) => self.with_index(|index| index.forget(digest))?,
            Err(error) => {
                tracing::error!(%error, path = %self.data.blob(digest).display(), "cannot use a blob");
                self.with_index(|index| index.forget(digest))?;
            }
        }
        checked
    }

    /// Removes blobs that are not in `keep` and were not used for `age`. Blocks.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub(crate) fn remove_unused(&self, keep: &BTreeSet<BlobDigest>, age: Duration) -> io::Result<Removed> {
        self.with_index(|index| {
            let unused = |(digest, kept): (&BlobDigest, &Inventory)| {
                (!keep.contains(digest) && kept.used.elapsed() >= age).then_some((*digest, kept.bytes))
            };
            let unused: Vec<_> = index.blobs.iter().filter_map(unused).collect();
            let mut removed = Removed::default();
            for (digest, bytes) in unused {
                match self.disk.remove(&self.data.blob(&digest)) {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                    Ok(()) | Err(_) => index.forget(&digest),
                }
                removed = Removed { blobs: removed.blobs + 1, bytes: removed.bytes + bytes, ..removed };
            }
            Ok(Removed { kept: index.blobs.len() as u64, kept_bytes: index.bytes, ..removed })
        })?
    }

    fn pass(&self, digest: &BlobDigest, mut each: impl FnMut(&[u8]) -> io::Result<()>) -> Result<u64, BlobError> {
        let mut file = match self.disk.open(&self.data.blob(digest)) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(BlobError::Absent(*digest)),
            Err(error) => return Err(error.into()),
        };
        let (mut sum, mut bytes, mut buffer) = (Sha256::new(), 0, vec![0; BLOB_CHUNK_BYTES_MAX]);
        loop {
            let read = match file.read(&mut buffer) {
                Ok(0) => break,
                Ok(read) => read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error.into()),
            };
            sum.update(&buffer[..read]);
            bytes += read as u64;
            each(&buffer[..read])?;
        }
        let found = BlobDigest::from(<[u8; 32]>::from(sum.finalize()));
        if found == *digest { Ok(bytes) } else { Err(BlobError::Damaged { digest: *digest, found }) }
    }

    fn with_index<R>(&self, with: impl FnOnce(&mut Index) -> R) -> io::Result<R> {
        let mut index = self.index.lock();
        if index.is_none() {
            *index = Some(self.look()?);
        }
        Ok(with(index.as_mut().expect("was looked for")))
    }

    /// Builds the index of the blobs on disk. Removes incomplete blobs of an earlier process.
    fn look(&self) -> io::Result<Index> {
        let mut index = Index::default();
        let list = |dir: &Path| match self.disk.list(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            listed => listed,
        };
        for leftover in list(&self.data.blobs_incoming())? {
            self.disk.remove(&self.data.blobs_incoming().join(leftover.name))?;
        }
        for first in 0..=u8::MAX {
            for entry in list(&self.data.blobs_of(first))? {
                if let Some(digest) = entry.name.to_str().and_then(BlobDigest::from_hex) {
                    index.put(digest, entry.bytes);
                }
            }
        }
        Ok(index)
    }
}

/// Calls `each` for all items, several at a time. Returns the first error after all threads have ended.
fn side_by_side<T: Sync>(all: &[T], each: impl Fn(&T) -> io::Result<()> + Sync) -> io::Result<()> {
    let share = all.len().div_ceil(BLOB_WRITERS_MAX).max(1);
    std::thread::scope(|scope| {
        let each = &each;
        let parts: Vec<_> = all.chunks(share).map(|part| scope.spawn(move || part.iter().try_for_each(each))).collect();
        let ended: Vec<io::Result<()>> = parts
            .into_iter()
            .map(|part| part.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect();
        ended.into_iter().collect()
    })
}

impl Index {
    fn put(&mut self, digest: BlobDigest, bytes: u64) {
        let before = self.blobs.insert(digest, Inventory { bytes, used: Instant::now() });
        self.bytes = self.bytes + bytes - before.map_or(0, |before| before.bytes);
    }

    fn forget(&mut self, digest: &BlobDigest) {
        self.shares.forget(digest);
        self.bytes -= self.blobs.remove(digest).map_or(0, |kept| kept.bytes);
    }
}

struct Hashing<'a> {
    inner: &'a mut dyn Write,
    sum: Sha256,
}

impl Write for Hashing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.sum.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
