//! Groups tests that belong together. Tests that share fixtures are cheaper in one process, and sometimes only correct
//! there.

use std::collections::HashMap;

use muster_proto::limits::WHOLE_GROUP_MIN;

use super::listing::{Item, Scope};

/// Group of all tests with [`GroupBy::Suite`].
pub const SUITE_GROUP: u32 = WHOLE_GROUP_MIN + 1;

/// Value of `--group-by`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupBy {
    /// Groups by mark, or else by class, because such tests may build on each other. Other tests are grouped by the
    /// widest fixture that they share.
    #[default]
    Auto,
    /// Runs every test separately.
    None,
    /// Groups all tests of a file.
    File,
    /// Groups all tests of a class. Tests outside of classes are grouped by file.
    Class,
    /// Groups all tests that are marked with the same name. Other tests run separately.
    Mark,
    /// Groups all tests of the suite, which cannot be separated.
    Suite,
}

impl GroupBy {
    /// Returns true if a group stays in one process even if that costs time, because the user requested it.
    pub fn is_pinned(self) -> bool {
        matches!(self, Self::File | Self::Class | Self::Mark)
    }

    /// Returns the grouping that is closest to a `--dist` of pytest-xdist, if the user has set only that.
    #[must_use]
    pub fn or_as_distributed(self, dist: &str) -> Self {
        match (self, dist) {
            (Self::Auto, "loadfile") => Self::File,
            (Self::Auto, "loadscope") => Self::Class,
            (Self::Auto, "loadgroup") => Self::Mark,
            (said, _) => said,
        }
    }

    fn key<'a>(self, item: &'a Item) -> Option<Key<'a>> {
        let marked = (!item.mark.is_empty()).then_some(Key::Mark(&item.mark));
        let file = collected_in(item);
        let class = || (!item.class.is_empty()).then_some(Key::Class(file, &item.class));
        match self {
            Self::None => None,
            Self::File => Some(Key::File(file)),
            Self::Class => Some(class().unwrap_or(Key::File(file))),
            Self::Mark => marked,
            Self::Suite => Some(Key::Suite),
            Self::Auto => marked.or_else(class).or_else(|| match item.scope {
                Scope::Function | Scope::Class => None,
                Scope::Module => Some(Key::File(file)),
                Scope::Package => Some(Key::Package(file.rsplit_once('/').map_or("", |(dir, _)| dir))),
            }),
        }
    }
}

/// Returns the file in which pytest has found a test. An inherited or imported test is defined in another one.
fn collected_in(item: &Item) -> &str {
    item.item.split_once("::").map(|(file, _)| file).filter(|file| !file.is_empty()).unwrap_or(&item.file)
}

/// Property that the tests of a group have in common.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Key<'a> {
    Mark(&'a str),
    Class(&'a str, &'a str),
    File(&'a str),
    Package(&'a str),
    Suite,
}

impl Key<'_> {
    /// Returns true if the tests may build on each other. They then stay in one process, in their order.
    fn stays_whole(&self, item: &Item) -> bool {
        matches!(self, Self::Mark(_) | Self::Suite) || (matches!(self, Self::Class(..)) && !item.divisible)
    }
}

/// Returns the group of each item. Groups are numbered from 1 in the order of their first item. Numbers above
/// [`WHOLE_GROUP_MIN`] are for groups that are never divided; 0 is for a test without a group.
pub fn groups(items: &[Item], by: GroupBy) -> Vec<u32> {
    let mut numbers: HashMap<Key<'_>, u32> = HashMap::new();
    let mut groups = Vec::with_capacity(items.len());
    for item in items {
        let Some(key) = by.key(item) else {
            groups.push(0);
            continue;
        };
        let next = u32::try_from(numbers.len() + 1).unwrap_or(WHOLE_GROUP_MIN - 1);
        let above =
            if matches!(by, GroupBy::Auto | GroupBy::Suite) && key.stays_whole(item) { WHOLE_GROUP_MIN } else { 0 };
        groups.push(*numbers.entry(key).or_insert(above + next));
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item(file: &str, class: &str, scope: Scope, mark: &str) -> Item {
        Item { item: "x".into(), file: file.into(), class: class.into(), scope, mark: mark.into(), ..Item::default() }
    }

    fn items() -> Vec<Item> {
        vec![
            item("a/t1.py", "", Scope::Function, ""),
            item("a/t1.py", "C", Scope::Class, ""),
            item("a/t1.py", "C", Scope::Class, "db"),
            item("a/t2.py", "C", Scope::Class, ""),
            item("a/t2.py", "", Scope::Module, ""),
            item("a/t2.py", "D", Scope::Module, ""),
            item("a/t3.py", "", Scope::Package, ""),
            item("a/t4.py", "", Scope::Package, "db"),
            item("t5.py", "", Scope::Class, ""),
        ]
    }

    #[test]
    fn auto_uses_mark_class_or_fixture() {
        let whole = |number| WHOLE_GROUP_MIN + number;
        let expected = [0, whole(1), whole(2), whole(3), 4, whole(5), 6, whole(2), 0];
        assert_eq!(groups(&items(), GroupBy::Auto), expected);
    }

    #[test]
    fn inherited_tests_belong_to_their_heir() {
        let of = |name: &str, file| Item { item: name.into(), ..item(file, "C", Scope::Function, "") };
        let items = [of("a.py::C::base", "base.py"), of("a.py::C::own", "a.py"), of("b.py::C::base", "base.py")];
        assert_eq!(groups(&items, GroupBy::Auto), [1, 1, 2].map(|number| WHOLE_GROUP_MIN + number));
        assert_eq!([GroupBy::File, GroupBy::Class].map(|by| groups(&items, by)), [[1, 1, 2]; 2]);
    }

    #[test]
    fn requested_grouping_is_used() {
        assert_eq!(groups(&items(), GroupBy::None), [0; 9]);
        assert_eq!(groups(&items(), GroupBy::File), [1, 1, 1, 2, 2, 2, 3, 4, 5]);
        assert_eq!(groups(&items(), GroupBy::Class), [1, 2, 2, 3, 4, 5, 6, 7, 8]);
        assert_eq!(groups(&items(), GroupBy::Mark), [0, 0, 1, 0, 0, 0, 0, 1, 0]);
        assert_eq!(GroupBy::Auto.or_as_distributed("loadscope"), GroupBy::Class);
        assert_eq!(GroupBy::None.or_as_distributed("loadscope"), GroupBy::None);
        assert_eq!(GroupBy::Auto.or_as_distributed("worksteal"), GroupBy::Auto);
        assert_eq!(groups(&items(), GroupBy::Suite), [SUITE_GROUP; 9]);
        assert!(GroupBy::File.is_pinned() && !GroupBy::Auto.is_pinned() && !GroupBy::None.is_pinned());
    }
}
