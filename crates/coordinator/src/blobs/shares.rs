//! Counts the blobs that each tenant has uploaded since this node started, so that one tenant cannot fill the store.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_proto::blob::BlobDigest;

use crate::limits::{BLOBS_OF_TENANT_PERCENT, BLOBS_OPEN_PERCENT};

/// An amount of room in the store.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Usage {
    pub(super) blobs: u64,
    pub(super) bytes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Shares {
    /// Stored and incoming blobs of each tenant that has any.
    held: BTreeMap<Arc<str>, Usage>,
    /// The first uploader of each blob, and its size.
    owners: BTreeMap<BlobDigest, (Arc<str>, u64)>,
}

impl Shares {
    /// Returns true if the tenant holds too much of a store that is nearly full.
    pub(super) fn is_over(&self, tenant: &str, taken: Usage, limit: Usage) -> bool {
        let own = self.held.get(tenant).copied().unwrap_or_default();
        let above = |part: u64, max: u64, percent| part.saturating_mul(100) > max.saturating_mul(percent);
        let over = |own, taken, max| above(taken, max, BLOBS_OPEN_PERCENT) && above(own, max, BLOBS_OF_TENANT_PERCENT);
        over(own.bytes, taken.bytes, limit.bytes) || over(own.blobs, taken.blobs, limit.blobs)
    }

    pub(super) fn add(&mut self, tenant: &Arc<str>, more: Usage) {
        let own = self.held.entry(Arc::clone(tenant)).or_default();
        own.blobs += more.blobs;
        own.bytes += more.bytes;
    }

    pub(super) fn subtract(&mut self, tenant: &str, less: Usage) {
        let Some(own) = self.held.get_mut(tenant) else { return };
        own.blobs -= less.blobs;
        own.bytes -= less.bytes;
        if own.blobs == 0 {
            self.held.remove(tenant);
        }
    }

    /// Counts a stored blob for the tenant, unless it is counted already.
    pub(super) fn assign(&mut self, tenant: &Arc<str>, digest: BlobDigest, bytes: u64) {
        if !self.owners.contains_key(&digest) {
            self.add(tenant, Usage { blobs: 1, bytes });
            self.owners.insert(digest, (Arc::clone(tenant), bytes));
        }
    }

    pub(super) fn forget(&mut self, digest: &BlobDigest) {
        if let Some((tenant, bytes)) = self.owners.remove(digest) {
            self.subtract(&tenant, Usage { blobs: 1, bytes });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_blobs_count_until_removed() {
        let (mut shares, tenant) = (Shares::default(), Arc::from("a"));
        let digests = [1, 2, 2].map(|byte| BlobDigest::from([byte; 32]));
        digests.iter().for_each(|digest| shares.assign(&tenant, *digest, 0));
        let is_over = |blobs| shares.is_over("a", Usage { blobs, bytes: 0 }, Usage { blobs: 10, bytes: 10 });
        assert_eq!([7, 8].map(is_over), [false, true]);
        digests.iter().for_each(|digest| shares.forget(digest));
        assert!(shares.held.is_empty() && shares.owners.is_empty());
    }
}
