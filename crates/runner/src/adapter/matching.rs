//! Matches a reported case to one of the requested tests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_frameworks::adapter::Parse;
use muster_frameworks::parse::{CaseEnd, Format};

/// Rules for comparing names.
#[derive(Clone, Copy)]
pub(super) struct Matching<'a> {
    parse: Parse,
    /// Directory in which the command runs.
    cwd: &'a str,
}

impl<'a> Matching<'a> {
    pub(super) fn new(parse: Parse, cwd: &'a str) -> Self {
        Self { parse, cwd }
    }

    /// Returns the first name of a case that was requested. Names are the format's own id; for `a::b::c` also `b::c`
    /// and `c`, if the first parts are a class or a package; and for a JUnit file the case's file.
    pub(super) fn find<'c>(&self, case: &'c CaseEnd, is_asked: impl Fn(&str) -> bool) -> Option<&'c str> {
        let file = (self.parse == Parse::Junit && !case.file.is_empty()).then_some(case.file.as_str());
        let below = file.and_then(|file| file.strip_prefix(self.cwd)?.strip_prefix('/'));
        let by_id = self.find_id(&case.id, &is_asked);
        by_id.or_else(|| file.into_iter().chain(below).find(|name| is_asked(name)))
    }

    /// Does the same for a case of which only the format's own id is known.
    pub(super) fn find_id<'c>(&self, id: &'c str, is_asked: impl Fn(&str) -> bool) -> Option<&'c str> {
        let qualified = matches!(self.parse, Parse::Junit | Parse::Printed(Format::Test2json));
        let suffixes = id.match_indices("::").map(|(at, mark)| &id[at + mark.len()..]).filter(|_| qualified);
        std::iter::once(id).chain(suffixes).find(|name| is_asked(name))
    }
}

/// Requested tests that may be files or classes of a JUnit file, and so contain its cases.
pub(super) struct Containers<'a> {
    cwd: &'a Path,
    /// Ids by their absolute paths. Paths compare equal with and without `./`.
    ids: BTreeMap<PathBuf, String>,
}

impl<'a> Containers<'a> {
    pub(super) fn new<'i>(matching: Matching<'a>, ids: impl Iterator<Item = &'i String>) -> Self {
        let cwd = Path::new(matching.cwd);
        Self { cwd, ids: ids.map(|id| (cwd.join(id), id.clone())).collect() }
    }

    /// Returns the id that names the file or the class of a case.
    pub(super) fn find(&self, case: &CaseEnd) -> Option<&str> {
        // The class or the name may contain `::`, too.
        let classes =
            [case.id.rsplit_once("::"), case.id.split_once("::")].into_iter().flatten().map(|(class, _)| class);
        let mut names = std::iter::once(case.file.as_str()).chain(classes).filter(|name| !name.is_empty());
        names.find_map(|name| self.ids.get(&self.cwd.join(name))).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use muster_frameworks::parse::CaseOutcome;

    use super::*;

    fn found(parse: &str, asked: &[&str], id: &str, file: &str) -> Option<String> {
        let parse = Parse::named(parse).expect("known");
        let case = super::super::tests::case(id, CaseOutcome::Passed, file);
        Matching::new(parse, "/w").find(&case, |name| asked.contains(&name)).map(str::to_owned)
    }

    #[test]
    fn case_matches_by_full_name_or_file() {
        assert_eq!(found("junit", &["c", "b::c"], "a::b::c", ""), Some("b::c".into()), "the longest");
        assert_eq!(found("junit", &["c"], "a::b::c", ""), Some("c".into()));
        assert_eq!(found("junit", &["t.js"], "test::x", "t.js"), Some("t.js".into()));
        assert_eq!(found("junit", &["d/t.js"], "test::x", "/w/d/t.js"), Some("d/t.js".into()));
        assert_eq!(found("junit", &["js"], "test::x", "/w/d/t.js"), None);
        assert_eq!(found("test2json", &["TestA/b"], "example.com/m::TestA/b", ""), Some("TestA/b".into()));
    }

    #[test]
    fn unqualified_names_must_match_whole() {
        assert_eq!(found("tap", &["c"], "a::c", "c"), None);
        assert_eq!(found("libtest-json", &["c", "a::c"], "a::c", ""), Some("a::c".into()));
    }
}
