//! Detects whether a project's tests are Go's. Looks for a `go.mod` or `go.work` from here up to the root of the
//! project.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use muster_input::text;

use super::names::import_path;
use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Files at the root of several modules, and of one.
const MARKS: [&str; 2] = ["go.work", "go.mod"];
/// End of a pattern that matches all packages below a directory.
const ALL_BELOW: &str = "...";

/// Returns the nearest `go.work`, or else the nearest `go.mod`, from `cwd` up to `root`. `paths` must be package
/// patterns, Go files, or import paths of the project.
///
/// # Errors
/// Lists what was searched without success, one line each.
pub fn detect(cwd: &Path, root: &Path, paths: &[OsString]) -> Result<PathBuf, Vec<String>> {
    let above = || cwd.ancestors().take_while(|dir| dir.starts_with(root));
    let found = MARKS.iter().find_map(|mark| above().map(|dir| dir.join(mark)).find(|file| file.is_file()));
    let is_imported = |path: &OsStr| found.as_ref().is_some_and(|mark| is_import_path(mark, Path::new(path)));
    if let Some(path) = paths.iter().find(|path| !is_pattern(cwd, path) && !is_imported(path)) {
        let path = path.display();
        return Err(vec![format!("{path} as a directory, file or import path of Go, or a pattern that ends in ...")]);
    }
    found.ok_or_else(|| {
        let upwards = if cwd == root { String::new() } else { format!(" and upwards to {}", root.display()) };
        vec![format!("{} in {}{upwards}", MARKS.join(" or "), cwd.display())]
    })
}

fn is_pattern(cwd: &Path, path: &OsStr) -> bool {
    let here = cwd.join(path);
    let is_source = here.extension().is_some_and(|extension| extension == "go") && here.is_file();
    here.is_dir() || is_source || path.to_str().is_some_and(|path| path.ends_with(ALL_BELOW))
}

/// Returns true if `path` names a directory in the module or workspace of the file `mark`.
fn is_import_path(mark: &Path, path: &Path) -> bool {
    let Some(base) = mark.parent() else { return false };
    let has = |module: &Path| {
        let name = module.join("go.mod").is_file().then(|| import_path(module)).flatten();
        name.is_some_and(|name| path.strip_prefix(name).is_ok_and(|inside| module.join(inside).is_dir()))
    };
    // The file names each module of a workspace by its directory. Go cannot use an unreadable file either.
    let work = text::read(&base.join("go.work"), CONFIG_FILE_BYTES_MAX).ok().flatten().unwrap_or_default();
    has(base) || work.split_whitespace().any(|word| has(&base.join(word.trim_matches(['"', '`', '(', ')']))))
}

/// Returns a path in the form that Go expects. Without a leading dot it would be an import path.
pub fn pattern(cwd: &Path, path: &OsStr) -> OsString {
    let text = path.to_string_lossy();
    let dir = text.strip_suffix(ALL_BELOW).unwrap_or(&text);
    let is_plain = !dir.is_empty() && !dir.starts_with(['.', '/']) && cwd.join(dir).is_dir();
    if is_plain { format!("./{text}").into() } else { path.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workspace_is_preferred_to_module() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (root, deep) = (dir.path().join("p"), dir.path().join("p/a/b"));
        std::fs::create_dir_all(&deep).expect("writable");
        std::fs::write(dir.path().join("go.mod"), "").expect("writable");
        assert!(detect(&deep, &root, &[]).is_err());
        std::fs::write(root.join("a/go.mod"), "").expect("writable");
        assert_eq!(detect(&deep, &root, &[]).expect("found"), root.join("a/go.mod"));
        std::fs::write(root.join("go.work"), "").expect("writable");
        assert_eq!(detect(&deep, &root, &[]).expect("found"), root.join("go.work"));
        assert!(detect(&root, &root, &["a/b".into(), "./a/...".into()]).is_ok());
        assert!(detect(&root, &root, &["a/x_test.go".into()]).is_err(), "no such file");
    }

    #[test]
    fn existing_directory_gets_dot_prefix() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::create_dir(dir.path().join("a")).expect("writable");
        let given = ["a", "a/...", "./a", "example.com/m/...", "..."].map(|path| pattern(dir.path(), path.as_ref()));
        assert_eq!(given, ["./a", "./a/...", "./a", "example.com/m/...", "..."]);
    }
}
