//! Finds the directories that workers must have although none of their files is sent, as after `mkdir reports`.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

/// Words in the names of directories that tests write to. Others with ignored files must not arrive empty: code may
/// download or build what such a directory holds, but only if it is missing.
const OUTPUTS: [&str; 9] = ["artifact", "log", "out", "output", "report", "result", "screenshot", "temp", "tmp"];

/// Returns the directories that are empty or for output, relative to `root` like the `files` that are sent. Excludes
/// `data`, which is muster's own, and what cannot be read. Blocks the thread.
pub(super) fn without_files(root: &Path, data: &Path, files: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let mut with_files = BTreeSet::from([Path::new("")]);
    for file in files {
        for parent in file.ancestors().skip(1) {
            if !with_files.insert(parent) {
                break;
            }
        }
    }
    let children = with_files.iter().flat_map(|parent| {
        let entries = fs::read_dir(root.join(parent)).into_iter().flatten().flatten();
        entries.filter(is_directory).map(move |entry| parent.join(entry.file_name()))
    });
    // git may still track a file where a link or a directory is now.
    let is_left =
        |below: &PathBuf| !with_files.contains(below.as_path()) && !below.ancestors().any(|path| files.contains(path));
    let is_own = |below: &PathBuf| below.ends_with(".git") || root.join(below).starts_with(data);
    children
        .filter(|below| is_left(below) && !is_own(below))
        .filter_map(|below| leaves(root, below))
        .flatten()
        .collect()
}

/// Returns the innermost directories at or below this one, or `None` if it has files that tests may need.
fn leaves(root: &Path, below: PathBuf) -> Option<Vec<PathBuf>> {
    let inner = |entry: fs::DirEntry| is_directory(&entry).then(|| leaves(root, below.join(entry.file_name())))?;
    let entries = fs::read_dir(root.join(&below)).ok()?;
    match entries.map(|entry| inner(entry.ok()?)).collect::<Option<Vec<_>>>() {
        Some(found) if found.is_empty() => Some(vec![below]),
        Some(found) => Some(found.concat()),
        None => below.file_name().is_some_and(is_for_output).then(|| vec![below]),
    }
}

fn is_directory(entry: &fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_dir())
}

fn is_for_output(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_lowercase();
    name.split(['-', '_', '.', ' ']).any(|word| OUTPUTS.contains(&word.strip_suffix('s').unwrap_or(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Names that end with a slash are directories. Only `src/a.py` is sent.
    fn found(names: &[&str]) -> Vec<String> {
        let dir = tempfile::tempdir().expect("a directory");
        for name in names.iter().chain(&["src/a.py"]) {
            let (parent, file) = name.rsplit_once('/').expect("it has a directory");
            fs::create_dir_all(dir.path().join(parent)).expect("writable");
            if !file.is_empty() {
                fs::write(dir.path().join(name), "").expect("writable");
            }
        }
        std::os::unix::fs::symlink("src", dir.path().join("tmp")).expect("writable");
        let found = without_files(dir.path(), &dir.path().join(".muster"), &BTreeSet::from(["src/a.py".into()]));
        let names: BTreeSet<String> = found.iter().map(|path| path.display().to_string()).collect();
        names.into_iter().collect()
    }

    #[test]
    fn empty_directories_are_found() {
        assert_eq!(
            found(&["a/", "b/c/", "b/d/", "src/e/", "reports/html/"]),
            ["a", "b/c", "b/d", "reports/html", "src/e"]
        );
    }

    #[test]
    fn directories_for_output_arrive_empty() {
        let names = ["Logs/a.log", "src/test-results/deep/a.xml", "var/log/a.log", "var/run/"];
        assert_eq!(found(&names), ["Logs", "src/test-results", "var/log", "var/run"]);
    }

    #[test]
    fn other_directories_stay_away() {
        let names =
            [".venv/bin/python", ".venv/include/", "catalog/a.csv", "src/__pycache__/a.pyc", ".git/", ".muster/"];
        assert_eq!(found(&names), [""; 0]);
    }
}
