//! The paths and globs by which a user chooses the files to fetch.

use std::path::{Path, PathBuf};

use globset::{GlobBuilder, GlobMatcher};

use crate::workspace::without_dots;

/// Matches files by their path below the project's root. A directory stands for all files in it.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    /// A shell completes a name with brackets without escaping it, so the text also counts as it is.
    literal: PathBuf,
    glob: Option<GlobMatcher>,
}

impl Pattern {
    /// Takes an absolute path without wildcards. Returns `None` if it is outside the project.
    pub(super) fn literal(root: &Path, path: &Path) -> Option<Self> {
        Some(Self { literal: without_dots(path).strip_prefix(root).ok()?.to_owned(), glob: None })
    }

    /// Takes a path or a glob that is absolute, or relative to `base`.
    ///
    /// # Errors
    /// Returns what is wrong with it, for people.
    pub(super) fn new(root: &Path, base: &Path, text: &Path) -> Result<Self, String> {
        let outside = || format!("only files below the project's root come back: {}", root.display());
        let Self { literal, .. } = Self::literal(root, &base.join(text)).ok_or_else(outside)?;
        // The name of the working directory has no wildcards.
        let mut above = base.strip_prefix(root).unwrap_or(base).ancestors();
        let (known, own) = above.find_map(|dir| Some((dir, literal.strip_prefix(dir).ok()?))).ok_or_else(outside)?;
        let escaped = Path::new(&globset::escape(&known.to_string_lossy())).join(own);
        let glob = GlobBuilder::new(&escaped.to_string_lossy()).literal_separator(true).build();
        Ok(Self { glob: Some(glob.map_err(|error| error.kind().to_string())?.compile_matcher()), literal })
    }

    pub(super) fn matches(&self, path: &Path) -> bool {
        let is_match = |glob: &GlobMatcher| {
            path.ancestors().take_while(|part| !part.as_os_str().is_empty()).any(|part| glob.is_match(part))
        };
        path.starts_with(&self.literal) || self.glob.as_ref().is_some_and(is_match)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern(text: &str) -> Result<Pattern, String> {
        Pattern::new(Path::new("/p"), Path::new("/p/[id]"), Path::new(text))
    }

    #[test]
    fn patterns_begin_in_the_working_directory() {
        for (text, yes, no) in [
            (".", "[id]/a/b", "c"),
            ("..", "c", ""),
            ("out/", "[id]/out/a/b", "[id]/out2"),
            ("*.png", "[id]/a.png", "[id]/a/b.png"),
            ("**/*.png", "[id]/a/b.png", "i/a.png"),
            ("../shots-*", "shots-1/a.png", "[id]/shots-1"),
            ("/p/a[1].txt", "a[1].txt", "a[2].txt"),
        ] {
            let pattern = pattern(text).expect(text);
            assert!(pattern.matches(Path::new(yes)), "{text}");
            assert!(no.is_empty() || !pattern.matches(Path::new(no)), "{text}");
        }
    }

    #[test]
    fn wrong_patterns_are_refused() {
        for text in ["../../x", "/tmp/x", "a{b"] {
            assert!(pattern(text).is_err(), "{text}");
        }
    }
}
