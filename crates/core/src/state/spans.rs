//! Ready tasks without a group, in their order. Tasks with the same urgency and length are stored as spans of indices
//! instead of one entry each. Tasks are added and granted in index order, so most runs are one span.

use std::collections::{BTreeMap, btree_map};
use std::ops::RangeInclusive;

use crate::state::ready_key::ReadyKey;

/// All parts of a key except the index.
type Class = (std::cmp::Reverse<i32>, std::cmp::Reverse<bool>, std::cmp::Reverse<u64>);

fn split((priority, front, length, index): ReadyKey) -> (Class, u32) {
    ((priority, front, length), index)
}

fn join((priority, front, length): Class, index: u32) -> ReadyKey {
    (priority, front, length, index)
}

/// Keys of ready tasks.
#[derive(Debug, Default)]
pub(crate) struct Spans {
    classes: BTreeMap<Class, Indices>,
}

/// Spans of indices, as a map from the first index to the last one. No two spans touch.
#[derive(Debug, Default)]
struct Indices(BTreeMap<u32, u32>);

impl Indices {
    /// Returns the last span that begins at or before `index`.
    fn before(&self, index: u32) -> Option<(u32, u32)> {
        self.0.range(..=index).next_back().map(|(first, last)| (*first, *last))
    }

    /// Adds an index. Returns `false` if it was already present.
    fn insert(&mut self, index: u32) -> bool {
        // Most new indices follow all others and extend only the last span.
        if let Some(mut newest) = self.0.last_entry()
            && newest.get().checked_add(1) == Some(index)
        {
            *newest.get_mut() = index;
            return true;
        }
        let before = self.before(index);
        if before.is_some_and(|(_, last)| last >= index) {
            return false;
        }
        let first = before.filter(|(_, last)| last + 1 == index).map_or(index, |(first, _)| first);
        let behind = index.checked_add(1).and_then(|next| self.0.remove(&next));
        self.0.insert(first, behind.unwrap_or(index));
        true
    }

    /// Removes an index. Returns `false` if it was not present.
    fn remove(&mut self, index: u32) -> bool {
        let Some((first, last)) = self.before(index).filter(|(_, last)| *last >= index) else { return false };
        if first == index {
            self.0.remove(&first);
        } else {
            self.0.insert(first, index - 1);
        }
        if last > index {
            self.0.insert(index + 1, last);
        }
        true
    }
}

impl Spans {
    /// Returns the number of tasks.
    pub(crate) fn count(&self) -> u64 {
        self.classes.values().flat_map(|spans| &spans.0).map(|(first, last)| u64::from(last - first) + 1).sum()
    }

    /// Adds a key. Returns `false` if it was already present.
    pub(crate) fn insert(&mut self, key: ReadyKey) -> bool {
        let (class, index) = split(key);
        self.classes.entry(class).or_default().insert(index)
    }

    /// Removes a key. Returns `false` if it was not present.
    pub(crate) fn remove(&mut self, key: ReadyKey) -> bool {
        let (class, index) = split(key);
        let Some(indices) = self.classes.get_mut(&class) else { return false };
        let was_there = indices.remove(index);
        if indices.0.is_empty() {
            self.classes.remove(&class);
        }
        was_there
    }

    pub(crate) fn contains(&self, key: ReadyKey) -> bool {
        let (class, index) = split(key);
        let before = self.classes.get(&class).and_then(|indices| indices.before(index));
        before.is_some_and(|(_, last)| last >= index)
    }

    /// Returns the most urgent key.
    pub(crate) fn first(&self) -> Option<ReadyKey> {
        let (class, indices) = self.classes.first_key_value()?;
        indices.0.first_key_value().map(|(first, _)| join(*class, *first))
    }

    /// Returns all keys, the most urgent first.
    pub(crate) fn iter(&self) -> Iter<'_> {
        Iter { classes: self.classes.iter(), now: None }
    }
}

/// See [`Spans::iter`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Iter<'a> {
    classes: btree_map::Iter<'a, Class, Indices>,
    now: Option<(Class, btree_map::Iter<'a, u32, u32>, RangeInclusive<u32>)>,
}

impl Iterator for Iter<'_> {
    type Item = ReadyKey;

    fn next(&mut self) -> Option<ReadyKey> {
        loop {
            if let Some((class, spans, span)) = &mut self.now {
                if let Some(index) = span.next() {
                    return Some(join(*class, index));
                }
                if let Some((first, last)) = spans.next() {
                    *span = *first..=*last;
                    continue;
                }
            }
            let (class, Indices(spans)) = self.classes.next()?;
            // The empty span makes the loop continue with the first real span.
            self.now = Some((*class, spans.iter(), RangeInclusive::new(1, 0)));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn index() -> impl Strategy<Value = u32> {
        prop_oneof![0u32..12, Just(u32::MAX), Just(u32::MAX - 1)]
    }

    proptest! {
        #[test]
        fn spans_are_what_a_set_of_keys_is(
            steps in prop::collection::vec((any::<bool>(), 0i32..2, 0u64..2, index()), 0..200)
        ) {
            let (mut spans, mut set) = (Spans::default(), BTreeSet::new());
            for (adds, priority, length, index) in steps {
                let key = (Reverse(priority), Reverse(false), Reverse(length), index);
                if adds {
                    prop_assert_eq!(spans.insert(key), set.insert(key));
                } else {
                    prop_assert_eq!(spans.remove(key), set.remove(&key));
                }
                prop_assert_eq!(spans.contains(key), adds);
                prop_assert_eq!(spans.first(), set.first().copied());
                prop_assert_eq!(spans.iter().collect::<Vec<_>>(), set.iter().copied().collect::<Vec<_>>());
                for indices in spans.classes.values() {
                    let pairs = indices.0.iter().zip(indices.0.iter().skip(1));
                    let apart = pairs.into_iter().all(|((_, last), (next, _))| last + 1 < *next);
                    prop_assert!(apart && !indices.0.is_empty(), "{:?}", indices);
                }
            }
        }
    }
}
