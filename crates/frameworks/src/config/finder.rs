//! Finds the entries of a long list that match a test, without trying each pattern. Most lists contain whole names.

use std::collections::{BTreeMap, HashMap};

use aho_corasick::AhoCorasick;
use muster_input::names::folded;

use super::patterns::{Patterns, fits};

const WILDCARDS: [char; 2] = ['*', '?'];

/// A pattern and the entry that contains it.
type Pattern = (String, usize);

/// Patterns, each with the entries that contain it.
#[derive(Clone, Debug, Default)]
pub(super) struct Finder {
    /// Patterns without wildcards.
    whole: HashMap<String, Vec<usize>>,
    /// Patterns of only wildcards.
    bare: Vec<Pattern>,
    /// Searches a name for the rarest literal part of each other pattern.
    parts: Option<AhoCorasick>,
    /// The patterns of each of these parts.
    by_part: Vec<Vec<Pattern>>,
}

fn literal_parts(pattern: &str) -> impl Iterator<Item = &str> {
    pattern.split(WILDCARDS).filter(|part| !part.is_empty())
}

impl Finder {
    /// Creates a finder for these entries, in their order.
    pub(super) fn of<'a>(entries: impl Iterator<Item = &'a Patterns> + Clone) -> Self {
        let patterns = || (0..).zip(entries.clone()).flat_map(|(entry, all)| all.iter().map(move |one| (entry, one)));
        let mut uses: HashMap<&str, usize> = HashMap::new();
        patterns().flat_map(|(_, pattern)| literal_parts(pattern)).for_each(|part| *uses.entry(part).or_default() += 1);
        let (mut finder, mut by_part) = (Self::default(), BTreeMap::<&str, Vec<Pattern>>::new());
        for (entry, pattern) in patterns() {
            match literal_parts(pattern).min_by_key(|part| uses[part]) {
                _ if !pattern.contains(WILDCARDS) => finder.whole.entry(pattern.to_owned()).or_default().push(entry),
                Some(part) => by_part.entry(part).or_default().push((pattern.to_owned(), entry)),
                None => finder.bare.push((pattern.to_owned(), entry)),
            }
        }
        let search = || AhoCorasick::new(by_part.keys()).expect("muster.toml is far below the library's 2 GiB");
        Self { parts: (!by_part.is_empty()).then(search), by_part: by_part.into_values().collect(), ..finder }
    }

    /// Returns the entries that match this test, in their order.
    pub(super) fn find(&self, name: &str) -> Vec<usize> {
        let name = folded(name);
        let mut found = self.whole.get(name.as_ref()).cloned().unwrap_or_default();
        let parts = self.parts.iter().flat_map(|parts| parts.find_overlapping_iter(name.as_ref()));
        let candidates = parts.flat_map(|part| &self.by_part[part.pattern().as_usize()]).chain(&self.bare);
        found.extend(candidates.filter(|(pattern, _)| fits(pattern, &name)).map(|(_, entry)| *entry));
        found.sort_unstable();
        found.dedup();
        found
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn finder(entries: &[&[&str]]) -> Finder {
        let entries: Vec<_> =
            entries.iter().map(|texts| Patterns::of(texts.iter().map(|text| (*text).to_owned()).collect())).collect();
        Finder::of(entries.iter())
    }

    #[test]
    fn names_are_found_as_people_see_them() {
        let finder = finder(&[&["caf\u{e9}", "b*"], &["test one"], &["*"]]);
        assert_eq!(finder.find("cafe\u{301}"), [0, 2]);
        assert_eq!(finder.find("test\u{a0}one"), [1, 2]);
        assert_eq!(finder.find("bc"), [0, 2]);
    }

    proptest! {
        #[test]
        fn every_pattern_that_fits_is_found(patterns in prop::collection::vec("[ab*?é]{0,4}", 0..8), name in "[abé]{0,6}") {
            let entries: Vec<_> = patterns.iter().map(|pattern| Patterns::of(vec![pattern.clone()])).collect();
            let plain: Vec<_> = (0..patterns.len()).filter(|entry| fits(&patterns[*entry], &name)).collect();
            prop_assert_eq!(Finder::of(entries.iter()).find(&name), plain);
        }
    }
}
