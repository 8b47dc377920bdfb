//! Detects whether a project's tests are pytest's. Looks for its configuration, for `conftest.py`, and for files that
//! are named like pytest's tests. Reads files and starts no process.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use muster_input::{Document, text};

use crate::limits::{CONFIG_FILE_BYTES_MAX, DETECT_ENTRIES_MAX, HINT_DEPTH_MAX, HINT_ENTRIES_MAX};

/// Configuration files of pytest itself. They count with any content.
const OWN_FILES: [&str; 4] = ["pytest.toml", ".pytest.toml", "pytest.ini", ".pytest.ini"];
/// Configuration files of other tools that can have a section for pytest.
const SHARED_FILES: [(&str, &[&str]); 3] = [
    ("pyproject.toml", &["[tool.pytest]", "[tool.pytest.ini_options]"]),
    ("tox.ini", &["[pytest]"]),
    ("setup.cfg", &["[tool:pytest]"]),
];
/// Directories that usually contain tests.
const TEST_DIRS: [&str; 2] = ["tests", "test"];

/// Evidence that a project uses a framework.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// Reason for people, such as the name of a file.
    pub why: String,
    /// True if the project is configured for pytest or the user asked for it. False if only file names look like such
    /// tests.
    pub sure: bool,
    /// Directory that contains the evidence, or to which it belongs.
    pub at: PathBuf,
}

/// How far to look for files that are named like tests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// Such files decide whether pytest runs.
    Full,
    /// Another framework runs anyway. A full search would delay each run in a large repository.
    Quick,
}

/// Searches for pytest around `cwd`, up to `root`, and at the given paths. Returns the evidence for it.
///
/// # Errors
/// Lists what was searched without success, one line each.
pub fn detect(cwd: &Path, root: &Path, paths: &[OsString], search: Search) -> Result<Evidence, Vec<String>> {
    if let Some(why) = paths.iter().find_map(|path| asked_for(cwd, path)) {
        return Ok(Evidence { why, sure: true, at: cwd.to_owned() });
    }
    if let Some((why, at)) = up_to(cwd, root).find_map(|dir| Some((configured(dir)?, dir))) {
        return Ok(Evidence { why, sure: true, at: at.to_owned() });
    }
    let roots: Vec<PathBuf> = if paths.is_empty() {
        vec![cwd.to_owned()]
    } else {
        paths.iter().map(|path| cwd.join(file_of(path))).collect()
    };
    if let Some(why) = roots.iter().find_map(|dir| test_file_in(dir, search)) {
        return Ok(Evidence { why, sure: false, at: cwd.to_owned() });
    }
    Err(looked_for(cwd, root, paths))
}

fn looked_for(cwd: &Path, root: &Path, paths: &[OsString]) -> Vec<String> {
    let shared: Vec<String> =
        SHARED_FILES.iter().map(|(name, sections)| format!("{name} {}", sections.join(" or "))).collect();
    let upwards = if cwd == root { String::new() } else { format!(" and upwards to {}", root.display()) };
    let below = match paths {
        [] => cwd.display().to_string(),
        paths => paths.iter().map(|path| path.to_string_lossy().into_owned()).collect::<Vec<_>>().join(", "),
    };
    vec![
        format!(
            "pytest's configuration in {}{upwards}: {}, {}",
            cwd.display(),
            OWN_FILES.join(", "),
            shared.join(", ")
        ),
        format!("conftest.py there, and in {}", TEST_DIRS.join(", ")),
        format!("test_*.py and *_test.py below {below}"),
    ]
}

/// Returns `cwd` and its parents, up to and including `root`.
pub(super) fn up_to<'a>(cwd: &'a Path, root: &'a Path) -> impl Iterator<Item = &'a Path> {
    let inside = cwd.starts_with(root);
    cwd.ancestors().take_while(move |dir| if inside { dir.starts_with(root) } else { *dir == cwd })
}

/// Recognises a path on the command line that only pytest can mean: `a.py`, `a.py::test_b`.
fn asked_for(cwd: &Path, path: &OsString) -> Option<String> {
    let file = file_of(path);
    let is_python = file.extension().is_some_and(|extension| extension == "py") && cwd.join(&file).is_file();
    is_python.then(|| format!("{} was asked for", file.display()))
}

/// Returns the file in `a/test_b.py::TestC::test_d[1]`.
fn file_of(path: &OsString) -> PathBuf {
    let bytes = path.as_bytes();
    let end = bytes.windows(2).position(|pair| pair == b"::").unwrap_or(bytes.len());
    PathBuf::from(std::ffi::OsStr::from_bytes(&bytes[..end]))
}

/// Returns the file with pytest's settings in this directory.
pub(super) fn config_file(dir: &Path) -> Option<PathBuf> {
    let shared = SHARED_FILES.iter().filter(|(name, sections)| section_of(&dir.join(name), sections).is_some());
    OWN_FILES.iter().chain(shared.map(|(name, _)| name)).map(|name| dir.join(name)).find(|path| path.is_file())
}

fn configured(dir: &Path) -> Option<String> {
    let own = OWN_FILES.iter().map(|name| dir.join(name)).find(|path| path.is_file());
    if let Some(path) = own {
        return Some(path.display().to_string());
    }
    for (name, sections) in SHARED_FILES {
        let path = dir.join(name);
        if let Some(section) = section_of(&path, sections) {
            return Some(format!("{section} in {}", path.display()));
        }
    }
    let inside = TEST_DIRS.iter().map(|name| dir.join(name));
    let mut dirs = std::iter::once(dir.to_owned()).chain(inside);
    dirs.find_map(|dir| {
        let path = dir.join("conftest.py");
        path.is_file().then(|| path.display().to_string())
    })
}

/// Returns the first of `sections` that the file contains.
fn section_of(path: &Path, sections: &[&'static str]) -> Option<&'static str> {
    let mut bytes = Vec::new();
    // A file that cannot be read is no evidence. pytest itself will report the error.
    File::open(path).ok()?.take(CONFIG_FILE_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    let text = text::decode(&bytes, None);
    let is_toml = path.extension().is_some_and(|extension| extension == "toml");
    if is_toml && let Ok(document) = Document::parse(path, text.clone()) {
        // A parent table also matches, so the inner sections are checked first.
        return sections.iter().rev().copied().find(|section| has_table(&document, section.trim_matches(['[', ']'])));
    }
    let heads = |line: &str, section: &str| {
        let bare: String = line.chars().filter(|c| !c.is_whitespace()).collect();
        bare.starts_with(section)
    };
    sections.iter().copied().find(|section| text.lines().any(|line| heads(line, section)))
}

/// Returns true if the TOML document has this table, in any notation of its name.
fn has_table(document: &Document, name: &str) -> bool {
    let Ok(mut table) = document.section() else { return false };
    for part in name.split('.') {
        let Ok(Some(inner)) = table.table(part) else { return false };
        table = inner;
    }
    true
}

/// Returns true if pytest treats the file as a test file by default.
fn is_test_file(name: &str) -> bool {
    name.strip_suffix(".py").is_some_and(|stem| stem.starts_with("test_") || stem.ends_with("_test"))
}

/// Returns the first test file below `dir`. Hidden and ignored directories are skipped.
fn test_file_in(dir: &Path, search: Search) -> Option<String> {
    let (entries_max, depth_max) = match search {
        Search::Full => (DETECT_ENTRIES_MAX, None),
        Search::Quick => (HINT_ENTRIES_MAX, Some(HINT_DEPTH_MAX)),
    };
    let walk = WalkBuilder::new(dir).require_git(false).max_depth(depth_max).sort_by_file_name(Ord::cmp).build();
    let found = walk.take(entries_max).filter_map(Result::ok).find(|entry| {
        let name = entry.file_name().to_str();
        entry.file_type().is_some_and(|kind| kind.is_file()) && name.is_some_and(is_test_file)
    });
    found.map(|entry| entry.path().display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn project(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("a temporary directory");
        for (name, text) in files {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().expect("it has one")).expect("writable");
            std::fs::write(path, text).expect("writable");
        }
        dir
    }

    fn found(files: &[(&str, &str)], cwd: &str, paths: &[&str]) -> Result<String, Vec<String>> {
        let dir = project(files);
        let cwd = dir.path().join(cwd);
        std::fs::create_dir_all(&cwd).expect("writable");
        let paths: Vec<OsString> = paths.iter().map(OsString::from).collect();
        let root = dir.path().display().to_string();
        detect(&cwd, dir.path(), &paths, Search::Full).map(|found| found.why.replace(&root, "ROOT"))
    }

    #[test]
    fn all_configuration_kinds_are_found() {
        for (name, text, why) in [
            ("pytest.ini", "", "ROOT/pytest.ini"),
            ("pytest.toml", "", "ROOT/pytest.toml"),
            (
                "pyproject.toml",
                "[project]\n[ tool.pytest.ini_options ] # x\n",
                "[tool.pytest.ini_options] in ROOT/pyproject.toml",
            ),
            ("pyproject.toml", "[tool.pytest]\n", "[tool.pytest] in ROOT/pyproject.toml"),
            (
                "pyproject.toml",
                "\u{feff}[tool.\"pytest\".ini_options]\r\n",
                "[tool.pytest.ini_options] in ROOT/pyproject.toml",
            ),
            ("tox.ini", "\u{feff}[pytest]\r\n", "[pytest] in ROOT/tox.ini"),
            ("tox.ini", "[tox]\n[pytest]\n", "[pytest] in ROOT/tox.ini"),
            ("setup.cfg", "[tool:pytest]\n", "[tool:pytest] in ROOT/setup.cfg"),
            ("conftest.py", "", "ROOT/conftest.py"),
            ("tests/conftest.py", "", "ROOT/tests/conftest.py"),
        ] {
            assert_eq!(found(&[(name, text)], "", &[]).as_deref(), Ok(why), "{name}");
            assert_eq!(found(&[(name, text)], "a/b", &[]).as_deref(), Ok(why), "{name}, from below");
        }
    }

    #[test]
    fn files_of_other_tools_are_ignored() {
        let other = [("pyproject.toml", "[tool.black]\n# [tool.pytest]\n"), ("tox.ini", "[tox]\n"), ("a.py", "")];
        let lines = found(&other, "", &[]).expect_err("no pytest");
        let text = lines.join("\n");
        for word in ["pytest.ini", "[tool.pytest.ini_options]", "conftest.py", "test_*.py"] {
            assert!(text.contains(word), "{word} is not in {text}");
        }
    }

    #[test]
    fn visible_test_files_are_detected() {
        assert_eq!(found(&[("a/b/test_x.py", "")], "", &[]).as_deref(), Ok("ROOT/a/b/test_x.py"));
        assert_eq!(found(&[("x_test.py", "")], "", &[]).as_deref(), Ok("ROOT/x_test.py"));
        assert!(found(&[(".venv/test_x.py", ""), ("testing.py", "")], "", &[]).is_err());
        assert_eq!(found(&[("a/test_x.py", "")], "", &["a"]).as_deref(), Ok("ROOT/a/test_x.py"));
        assert!(
            found(&[("a/test_x.py", ""), ("b/c.py", "")], "", &["b"]).is_err(),
            "only what was asked for is looked at"
        );
    }

    #[test]
    fn requested_file_may_have_any_name() {
        assert_eq!(
            found(&[("checks.py", "")], "", &["checks.py::test_a[x::y]"]).as_deref(),
            Ok("checks.py was asked for")
        );
        assert!(found(&[], "", &["gone.py"]).is_err());
    }

    #[test]
    fn detection_stops_at_the_root() {
        let dir = project(&[("pytest.ini", "")]);
        let root = dir.path().join("inner");
        std::fs::create_dir(&root).expect("writable");
        assert!(detect(&root, &root, &[], Search::Full).is_err());
    }
}
