//! Divides a large batch into messages that each fit into a frame. Pure.

use muster_frameworks::runner_protocol::Batch;

use crate::limits::{RUNNER_PART_ITEM_BYTES_MAX, RUNNER_PART_ITEMS_MAX};

pub(super) fn in_parts(mut batch: Batch) -> Vec<Batch> {
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for item in std::mem::take(&mut batch.items) {
        bytes += item.item.len();
        if batch.items.len() == RUNNER_PART_ITEMS_MAX || bytes > RUNNER_PART_ITEM_BYTES_MAX {
            parts.push(Batch { items: std::mem::take(&mut batch.items), more: true, ..Batch::default() });
            bytes = item.item.len();
        }
        batch.items.push(item);
    }
    parts.push(batch);
    parts
}

#[cfg(test)]
mod tests {
    use muster_frameworks::runner_protocol::Item;

    use super::*;

    fn parts(tests: usize, name_bytes: usize) -> Vec<(usize, bool, bool)> {
        let items = vec![Item { item: "x".repeat(name_bytes), ..Item::default() }; tests];
        let parts = in_parts(Batch { items, alone: true, ..Batch::default() });
        parts.iter().map(|part| (part.items.len(), part.more, part.alone)).collect()
    }

    #[test]
    fn only_a_large_batch_is_divided() {
        assert_eq!(parts(RUNNER_PART_ITEMS_MAX, 1), [(RUNNER_PART_ITEMS_MAX, false, true)]);
        assert_eq!(parts(RUNNER_PART_ITEMS_MAX + 1, 1), [(RUNNER_PART_ITEMS_MAX, true, false), (1, false, true)]);
        assert_eq!(parts(33, RUNNER_PART_ITEM_BYTES_MAX / 32), [(32, true, false), (1, false, true)]);
    }
}
