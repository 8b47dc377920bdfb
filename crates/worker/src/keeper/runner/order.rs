//! Follows the order in which a runner runs its tests, and says which failures it can check. Pure.

use std::collections::BTreeSet;

use muster_frameworks::runner_protocol::Ordered;
use muster_proto::v1::Start;

use super::waiting::{file_of, index_of};

/// How a test in doubt is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Check {
    /// True if the check shares its process with other files.
    pub(super) shared: bool,
    /// True if no runner of other tests may do it.
    pub(super) needs_process: bool,
    /// True for the second check of a test.
    pub(super) wide: bool,
    /// True if the check repeats later tests too. No other kind can share its process.
    pub(super) runs_later_tests: bool,
}

impl Check {
    /// Returns true if this check may follow that one. A test gets each kind only once.
    pub(super) fn is_wider_than(self, before: Self) -> bool {
        !before.runs_later_tests && (self.runs_later_tests || (self.wide && !before.wide))
    }
}

/// Tracks if a runner has run its tests in the listed order.
#[derive(Default)]
pub(super) struct CatchUp {
    /// Index and file of the last test that the runner has begun.
    last: Option<(u32, String)>,
    /// The order as far as the keeper has seen it.
    pub(super) seen: Ordered,
    /// The order from the runner's last `want`; `None` if it has got more tests since then.
    pub(super) said: Option<Ordered>,
    /// Index of the last test that it will probably check; 0 if there is none.
    pub(super) goal: u32,
    /// Tokens of the tests that it checks.
    pub(super) tokens: BTreeSet<u64>,
}

impl CatchUp {
    /// Returns the file of the runner's last test.
    pub(super) fn file(&self) -> &str {
        self.last.as_ref().map_or("", |(_, file)| file)
    }

    pub(super) fn note_start(&mut self, start: &Start) {
        let (index, file) = (index_of(start), file_of(start));
        let Some((last, last_file)) = &mut self.last else {
            self.seen = if index == 0 { Ordered::Suite } else { Ordered::No };
            self.last = Some((index, file.to_owned()));
            return;
        };
        // A test that was recalled begins twice.
        if !(*last..=*last + 1).contains(&index) && !self.tokens.contains(&start.token) {
            (self.seen, self.goal) = (Ordered::No, 0);
        } else if self.seen == Ordered::No && last_file != file {
            self.seen = Ordered::File;
        }
        *last = index;
        if last_file != file {
            file.clone_into(last_file);
        }
    }

    pub(super) fn note_doubt(&mut self, start: &Start, check: Check) {
        let Some((_, file)) = self.last.as_ref().filter(|(last, _)| *last < index_of(start)) else { return };
        if reachable(&[(start, check)], self.seen, file) > 0 {
            self.goal = if check.needs_process { 0 } else { self.goal.max(index_of(start)) };
        }
    }
}

/// Returns the number of these tests that a runner in `file` checks. Tests of later files are left to a new process,
/// unless their check is shared.
pub(super) fn reachable(ahead: &[(&Start, Check)], ordered: Ordered, file: &str) -> usize {
    let is_in_file = |(start, _): &(&Start, Check)| file_of(start) == file;
    match ordered {
        Ordered::No => 0,
        Ordered::File => ahead.iter().take_while(|doubt| is_in_file(doubt) && !doubt.1.shared).count(),
        Ordered::Suite => ahead.iter().rposition(|doubt| is_in_file(doubt) || doubt.1.shared).map_or(0, |at| at + 1),
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TaskRef;

    use super::*;

    fn reached(doubts: &[(&str, bool)], ordered: Ordered) -> usize {
        let starts: Vec<Start> =
            doubts.iter().map(|(item, _)| Start { item: (*item).into(), ..Start::default() }).collect();
        let checks = doubts.iter().map(|(_, shared)| Check { shared: *shared, ..Check::default() });
        reachable(&starts.iter().zip(checks).collect::<Vec<_>>(), ordered, "a.py")
    }

    #[test]
    fn only_a_runner_in_order_gets_a_goal() {
        let test =
            |index, file: &str| Start { task: Some(TaskRef::at(1, index)), item: file.into(), ..Start::default() };
        let goal = |begun: &[(u32, &str)], shared| {
            let mut catch_up = CatchUp::default();
            for (index, file) in begun {
                catch_up.note_start(&test(*index, file));
            }
            catch_up.note_doubt(&test(9, "b.py"), Check { shared, ..Check::default() });
            catch_up.goal
        };
        assert_eq!([true, false].map(|shared| goal(&[(0, "a.py"), (1, "a.py")], shared)), [9, 0]);
        assert_eq!([true, false].map(|shared| goal(&[(3, "a.py"), (4, "b.py")], shared)), [0, 9]);
        assert_eq!([true, false].map(|shared| goal(&[(0, "a.py"), (5, "b.py")], shared)), [0, 0]);
    }

    #[test]
    fn runner_checks_only_what_its_order_allows() {
        let doubts = [("a.py::t", false), ("b.py::t", false), ("c.py::t", true), ("d.py::t", false)];
        assert_eq!([Ordered::No, Ordered::File, Ordered::Suite].map(|ordered| reached(&doubts, ordered)), [0, 1, 3]);
        assert_eq!([Ordered::File, Ordered::Suite].map(|ordered| reached(&[("a.py::t", true)], ordered)), [0, 1]);
    }
}
