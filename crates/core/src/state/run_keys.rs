//! Index of runs by the id that their client made. Every command of a client needs it first. It is a hash table, like
//! [`super::names`]: a tree of texts would touch the text of a run for each of its levels.

use std::sync::Arc;

use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64;

/// Keys of runs by id.
#[derive(Debug, Default)]
pub(crate) struct RunKeys(HashTable<(Arc<str>, u64)>);

fn hash(id: &str) -> u64 {
    xxh3_64(id.as_bytes())
}

impl RunKeys {
    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, id: &str) -> Option<u64> {
        self.0.find(hash(id), |(known, _)| known.as_ref() == id).map(|(_, key)| *key)
    }

    /// Adds a run whose id is not in the table.
    pub(crate) fn insert(&mut self, id: Arc<str>, key: u64) {
        self.0.insert_unique(hash(&id), (id, key), |(known, _)| hash(known));
    }

    pub(crate) fn remove(&mut self, id: &str) {
        if let Ok(found) = self.0.find_entry(hash(id), |(known, _)| known.as_ref() == id) {
            found.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_is_found_by_id_until_removed() {
        let mut keys = RunKeys::default();
        (0..1_000).for_each(|key| keys.insert(format!("run-{key}").into(), key));
        (0..1_000).step_by(2).for_each(|key| keys.remove(&format!("run-{key}")));
        keys.remove("run-none");
        for key in 0..1_000 {
            assert_eq!(keys.get(&format!("run-{key}")), (key % 2 == 1).then_some(key));
        }
    }
}
