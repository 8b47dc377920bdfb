//! Chooses the files that are sent although git ignores them. Other ignored files stay here, because they may hold secrets.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use muster_frameworks::adapter::CONFIG;
use muster_frameworks::{ListError, glob, workspace};

use super::shown;
use crate::exit_code::Failure;
use crate::limits::WORKSPACE_NAMED_MAX;

/// Ends of the names of modules that building a Python package makes.
const GENERATED: [&str; 5] = [".so", "_version.py", "_version__.py", "_pb2.py", "_pb2_grpc.py"];

/// Adds the files that `include` names in the project's settings. Returns a notice for each pattern without a match.
///
/// # Errors
/// Exit code 2 if the settings or a pattern are invalid, 5 if a directory cannot be read.
pub(super) fn add_included(root: &Path, listed: &mut BTreeSet<PathBuf>) -> Result<Vec<String>, Failure> {
    let config = workspace::read(&root.join(CONFIG)).map_err(|error| Failure::usage(error.to_string()))?;
    let mut notices = Vec::new();
    for pattern in config.include {
        let place = format!("{CONFIG}: workspace.include: '{}'", shown(pattern.as_ref()));
        let whole = if root.join(&pattern).is_dir() { format!("{pattern}/**") } else { pattern };
        match glob::matches(root, &whole) {
            Ok(found) => listed.extend(found),
            Err(ListError::Empty { .. }) => notices.push(format!("{place} matches no file")),
            Err(ListError::Pattern { reason, .. }) => return Err(Failure::usage(format!("{place}: {reason}"))),
            Err(error) => return Err(Failure::collect(format!("{place}: {error}"))),
        }
    }
    Ok(notices)
}

/// Adds the imported files that a build has made. Returns a notice about the others that workers will lack.
pub(super) fn add_generated(root: &Path, imported: &[PathBuf], listed: &mut BTreeSet<PathBuf>) -> Option<String> {
    let real = root.canonicalize().unwrap_or_else(|_| root.to_owned());
    let missing =
        imported.iter().filter_map(|path| path.strip_prefix(&real).ok()).filter(|path| !listed.contains(*path));
    let (generated, others): (Vec<&Path>, Vec<&Path>) = missing.partition(|path| is_generated(path));
    listed.extend(generated.into_iter().map(Path::to_owned));
    let names: Vec<String> = others.iter().take(WORKSPACE_NAMED_MAX).map(|path| shown(path)).collect();
    let more = others.len() - names.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!names.is_empty()).then(|| {
        format!(
            "WARNING workers lack files that the suite imports, because git ignores them: {}{more}; to send them, add \
             them to `include` under [workspace] in {CONFIG}",
            names.join(", ")
        )
    })
}

fn is_generated(path: &Path) -> bool {
    let ends = |path: &Path, end: &str| path.as_os_str().as_bytes().ends_with(end.as_bytes());
    path.ends_with("version.py")
        || GENERATED.iter().any(|end| ends(path, end))
        || path.parent().is_some_and(|dir| ends(dir, ".egg-info"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_results_of_a_build_are_added() {
        let sent =
            ["a/_version.py", "a/fast.cpython-312-x86_64-linux-gnu.so", "src/a.egg-info/PKG-INFO", "a/listed.py"];
        let paths = sent.into_iter().chain(["secrets.py", "/elsewhere/b.py"]);
        let imported: Vec<PathBuf> = paths.map(|name| Path::new("/nowhere").join(name)).collect();
        let mut listed = BTreeSet::from(["a/listed.py".into()]);
        let notice = add_generated(Path::new("/nowhere"), &imported, &mut listed).expect("one is left out");
        assert_eq!(listed, sent.map(PathBuf::from).into());
        assert!(notice.contains(": secrets.py; "), "{notice}");
    }

    #[test]
    fn include_takes_files_directories_and_globs() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir_all(dir.path().join("data/deep")).expect("writable");
        let wanted = [".env", "a.bin", "data/deep/b"];
        wanted.iter().chain(&["other"]).for_each(|name| std::fs::write(dir.path().join(name), "").expect("writable"));
        let add = |patterns: &str| {
            std::fs::write(dir.path().join(CONFIG), format!("[workspace]\ninclude = [{patterns}]")).expect("writable");
            let mut listed = BTreeSet::new();
            add_included(dir.path(), &mut listed).map(|notices| (listed, notices))
        };
        let (listed, notices) = add("'.env', 'data/', '*.bin', 'gone'").expect("valid");
        assert_eq!(listed, wanted.map(PathBuf::from).into());
        assert_eq!(notices, ["muster.toml: workspace.include: 'gone' matches no file"]);
        for wrong in ["'['", "'../x'", "'/etc/x'", "''"] {
            assert!(add(wrong).expect_err(wrong).message.contains("workspace.include"), "{wrong}");
        }
    }
}
