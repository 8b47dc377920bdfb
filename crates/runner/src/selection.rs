//! Selects the tests of a batch that share the next process.

use std::collections::BTreeMap;

use muster_frameworks::runner_protocol::Program;

/// Returns true if so many tests are all that the plain tool would run. Then the program gets the user's own selection,
/// which its tests may look at, and no names.
pub(crate) fn is_all(program: &Program, tests: usize) -> bool {
    tests as u64 == u64::from(program.tests)
}

/// Removes and returns the tests that need a later process. A test that runs `alone` shares its process with no other.
/// Otherwise the names must fit into `bytes_max` of arguments.
pub(crate) fn split_off_later<T>(
    tests: &mut BTreeMap<String, T>,
    program: &Program,
    alone: bool,
    bytes_max: usize,
) -> BTreeMap<String, T> {
    if !alone && is_all(program, tests.len()) {
        return BTreeMap::new();
    }
    let mut bytes = 0;
    let mut is_later = |at: usize, name: &String| {
        bytes += name.len() + 1;
        at > 0 && (alone || bytes > bytes_max)
    };
    let first = tests.keys().enumerate().find(|(at, name)| is_later(*at, name)).map(|(_, name)| name.clone());
    first.map(|name| tests.split_off(&name)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_limited_unless_all_tests_run() {
        let later = |all: u32, alone: bool| {
            let mut tests = BTreeMap::from(["a", "b", "c"].map(|name| (name.to_owned(), ())));
            split_off_later(&mut tests, &Program { tests: all, ..Program::default() }, alone, 4).len()
        };
        assert_eq!([later(3, false), later(4, false), later(3, true)], [0, 1, 2]);
    }

    #[test]
    fn first_test_always_gets_a_process() {
        for alone in [false, true] {
            let mut tests = BTreeMap::from([("longer than the limit".to_owned(), ())]);
            assert!(split_off_later(&mut tests, &Program::default(), alone, 4).is_empty());
        }
    }
}
