//! The files that a state needs: archives of finished runs, and project files of the other runs. The writer and the
//! reader walk the same list, so a backup cannot leave one out.

use std::collections::{BTreeSet, VecDeque};
use std::path::PathBuf;

use muster_core::state::Stored;
use muster_proto::blob::BlobDigest;
use muster_proto::layout::DataDir;
use muster_proto::limits::WORKSPACE_ENCODED_BYTES_MAX;
use muster_proto::v1::BackupFile;
use muster_proto::v1::workspace_spec::Source;
use muster_proto::{Bytes, workspace};
use ring::digest::{Context, SHA256};

/// One file on its way into or out of a backup.
pub(crate) struct Needed {
    pub(crate) head: BackupFile,
    sum: Context,
    /// Content so far, if this is a workspace, which names more files.
    listing: Option<Vec<u8>>,
}

impl Needed {
    /// Returns `None` for an archive from the time before blobs.
    pub(crate) fn blob(&self) -> Option<BlobDigest> {
        BlobDigest::from_field(&self.head.digest)
    }

    pub(crate) fn path(&self, data: &DataDir) -> PathBuf {
        self.blob().map_or_else(|| data.archive(self.head.run, &self.head.digest), |blob| data.blob(&blob))
    }

    /// Takes note of the next part of the content.
    pub(crate) fn update(&mut self, chunk: &[u8]) {
        self.sum.update(chunk);
        self.listing.take_if(|listing| (listing.len() + chunk.len()) as u64 > WORKSPACE_ENCODED_BYTES_MAX);
        if let Some(listing) = &mut self.listing {
            listing.extend_from_slice(chunk);
        }
    }
}

/// Files that are still to come, each once. Their order is a part of the format.
#[derive(Default)]
pub(crate) struct Files {
    queue: VecDeque<BackupFile>,
    seen: BTreeSet<BlobDigest>,
    workspaces: BTreeSet<Bytes>,
}

impl Files {
    pub(crate) fn of(stored: &Stored) -> Self {
        let mut files = Self::default();
        for run in stored.runs() {
            let source = run.options().workspace.as_ref().and_then(|workspace| workspace.source.as_ref());
            match (run.archived(), source) {
                (Some(digest), _) => match BlobDigest::from_field(digest) {
                    Some(blob) => files.add([blob]),
                    None => {
                        let digest = Bytes::copy_from_slice(digest);
                        files.queue.push_back(BackupFile { digest, run: run.key(), missing: false });
                    }
                },
                (None, Some(Source::Snapshot(digest))) => {
                    files.workspaces.insert(digest.clone());
                    files.add(BlobDigest::from_field(digest));
                }
                (None, Some(Source::Shared(_) | Source::Git(_)) | None) => {}
            }
        }
        files
    }

    fn add(&mut self, blobs: impl IntoIterator<Item = BlobDigest>) {
        let new = blobs.into_iter().filter(|blob| self.seen.insert(*blob));
        self.queue.extend(new.map(|blob| BackupFile { digest: blob.to_field(), ..BackupFile::default() }));
    }

    pub(crate) fn pop(&mut self) -> Option<Needed> {
        let head = self.queue.pop_front()?;
        let listing = self.workspaces.contains(&head.digest).then(Vec::new);
        Some(Needed { head, sum: Context::new(&SHA256), listing })
    }

    /// Checks a complete file against its name, and adds the files that it names.
    pub(crate) fn complete(&mut self, file: Needed) -> Result<(), String> {
        if let Some(blob) = file.blob().filter(|blob| file.sum.finish().as_ref() != blob.bytes()) {
            return Err(format!("the content of blob {blob} does not match its name"));
        }
        // A client can name any blob as its workspace. That fails its run, and must not fail every backup.
        if let Some(Ok(listed)) = file.listing.map(|listing| workspace::decode(&listing)) {
            self.add(workspace::blobs(&listed));
        }
        Ok(())
    }
}
