//! Decompressed blocks of an archive, for reading single tasks. A client that reads the output of every task would
//! otherwise decode a whole block for each.

use std::collections::VecDeque;
use std::sync::Arc;

use muster_proto::Bytes;

use crate::limits::ARCHIVE_BLOCKS_KEPT_BYTES_MAX;

/// The tasks of one block, each still encoded.
pub(super) struct Records {
    /// Index of the first task.
    first: u64,
    bytes: usize,
    each: Vec<Bytes>,
}

impl Records {
    /// Splits a decompressed block. Returns `None` if it does not consist of whole records.
    pub(super) fn split(first: u64, mut block: Bytes) -> Option<Self> {
        let (bytes, mut each) = (block.len(), Vec::new());
        while !block.is_empty() {
            let length = prost::decode_length_delimiter(&mut block).ok().filter(|length| *length <= block.len())?;
            each.push(block.split_to(length));
        }
        Some(Self { first, bytes, each })
    }

    /// Returns the records in the order of their tasks.
    pub(super) fn all(&self) -> &[Bytes] {
        &self.each
    }

    /// Returns the record of this task, if the block has it.
    pub(super) fn get(&self, index: u32) -> Option<&Bytes> {
        self.each.get(usize::try_from(u64::from(index).checked_sub(self.first)?).ok()?)
    }
}

/// The blocks that were read last. Results of several slots alternate between blocks, so one is not enough.
#[derive(Default)]
pub(super) struct RecentRecords {
    oldest_first: VecDeque<Arc<Records>>,
}

impl RecentRecords {
    /// Returns the block that begins with this task. Calls `read` only if that block is not kept.
    pub(super) fn get_or_read<E>(
        &mut self,
        first: u64,
        read: impl FnOnce() -> Result<Records, E>,
    ) -> Result<Arc<Records>, E> {
        if let Some(kept) = self.oldest_first.iter().rfind(|kept| kept.first == first) {
            return Ok(Arc::clone(kept));
        }
        let records = Arc::new(read()?);
        let mut bytes = records.bytes + self.oldest_first.iter().map(|kept| kept.bytes).sum::<usize>();
        while bytes > ARCHIVE_BLOCKS_KEPT_BYTES_MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            bytes -= oldest.bytes;
        }
        self.oldest_first.push_back(Arc::clone(&records));
        Ok(records)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_records_are_a_block() {
        let records = Records::split(7, Bytes::from_static(b"\x01a\x00\x02bc")).expect("three records");
        let found = [6, 7, 8, 9, 10].map(|index| records.get(index).map(|record| &record[..]));
        assert_eq!(found, [None, Some(&b"a"[..]), Some(b""), Some(b"bc"), None]);
        assert!(Records::split(0, Bytes::from_static(b"\x01a\x03bc")).is_none());
        assert!(Records::split(0, Bytes::from_static(b"\xff")).is_none());
    }

    #[test]
    fn block_is_read_again_only_after_the_limit() {
        let (mut recent, mut reads) = (RecentRecords::default(), Vec::new());
        for first in [0, 1, 0, 1, 2, 1, 0] {
            let read = || {
                reads.push(first);
                Ok::<_, ()>(Records { first, bytes: ARCHIVE_BLOCKS_KEPT_BYTES_MAX / 2, each: Vec::new() })
            };
            assert_eq!(recent.get_or_read(first, read).expect("readable").first, first);
        }
        assert_eq!(reads, [0, 1, 2, 0]);
    }
}
