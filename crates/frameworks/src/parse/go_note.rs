//! Lines in which a Go test gives data to the tools that read its results.

use super::text::without_newline;

/// Data of one test or subtest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GoNote<'a> {
    /// From `t.Attr`.
    Attribute {
        /// Name, without white space.
        key: &'a str,
        /// One line.
        value: &'a str,
    },
    /// Directory from `t.ArtifactDir`, with `-artifacts`.
    Artifacts(&'a str),
}

impl<'a> GoNote<'a> {
    /// Parses `=== ATTR  TEST KEY VALUE` or `=== ARTIFACTS TEST DIR`, if the line is about the test `id`.
    pub fn of(line: &'a [u8], id: &str) -> Option<Self> {
        let about = |word: &[u8]| {
            let rest = without_newline(line).strip_prefix(word)?.strip_prefix(id.as_bytes())?;
            str::from_utf8(rest.strip_prefix(b" ")?).ok()
        };
        let attribute = about(b"=== ATTR  ").and_then(|rest| rest.split_once(' '));
        attribute
            .map(|(key, value)| Self::Attribute { key, value })
            .or_else(|| about(b"=== ARTIFACTS ").map(Self::Artifacts))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_read_for_their_own_test() {
        let attribute = |key, value| Some(GoNote::Attribute { key, value });
        assert_eq!(GoNote::of(b"=== ATTR  T/a owner Ann Lee\n", "T/a"), attribute("owner", "Ann Lee"));
        assert_eq!(GoNote::of(b"=== ATTR  T flag \n", "T"), attribute("flag", ""));
        assert_eq!(GoNote::of(b"=== ARTIFACTS T /a b\n", "T"), Some(GoNote::Artifacts("/a b")));
        assert_eq!(GoNote::of(b"=== ATTR  T/a owner Ann\n", "T"), None);
    }
}
