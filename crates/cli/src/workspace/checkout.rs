//! Programs of cargo and Go are built from the files of this machine. They test a revision only if it is checked out here.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::{git, shown};
use crate::exit_code::Failure;
use crate::report::sanitise;

/// Extensions of the files that a build finds by itself.
const SOURCES: [&str; 2] = ["rs", "go"];
/// Directories that the tools fill.
const GENERATED: [&str; 2] = ["target", "vendor"];

/// Refuses a project whose sources are not those of `commit`.
///
/// # Errors
/// Fails with exit code 2 if they differ, or if git cannot tell.
pub(super) fn refuse_another(root: &Path, commit: &str) -> Result<(), Failure> {
    let Some(why) = difference(root, commit).unwrap_or_else(Some) else { return Ok(()) };
    Err(Failure::usage(format!(
        "--workspace git: needs a clean checkout of {commit} here, because the tests are built on this machine: {why}; \
         to test your own files, leave out --workspace"
    )))
}

/// Returns the files that git neither tracks nor ignores, relative to `root`.
///
/// # Errors
/// Fails with git's message.
pub(super) fn untracked(root: &Path) -> Result<BTreeSet<PathBuf>, String> {
    let names = output_of(root, &["ls-files", "--others", "--exclude-standard", "-z"])?;
    let names = names.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(|name| OsStr::from_bytes(name).into()).collect())
}

fn difference(root: &Path, commit: &str) -> Result<Option<String>, String> {
    let head = first_line(&output_of(root, &["rev-parse", "HEAD"])?);
    if !head.eq_ignore_ascii_case(commit) {
        return Ok(Some(format!("HEAD is {head}")));
    }
    let status = output_of(root, &["status", "--porcelain", "--untracked-files=no", "--ignore-submodules=untracked"])?;
    // The name follows two letters and a space.
    let changed = first_line(&status).get(3..).map(str::to_owned);
    let new = untracked(root)?.into_iter().find(|path| is_source(path));
    Ok(changed.or_else(|| new.as_deref().map(shown)).map(|name| format!("{name} is not committed")))
}

fn is_source(path: &Path) -> bool {
    SOURCES.iter().any(|ending| path.extension() == Some(OsStr::new(ending)))
        && !GENERATED.iter().any(|dir| path.starts_with(dir))
}

fn output_of(root: &Path, words: &[&str]) -> Result<Vec<u8>, String> {
    let output =
        git::command().args(words).current_dir(root).output().map_err(|error| format!("cannot run git: {error}"))?;
    if output.status.success() { Ok(output.stdout) } else { Err(format!("git says {}", first_line(&output.stderr))) }
}

fn first_line(bytes: &[u8]) -> String {
    sanitise::line_bytes(bytes.split(|byte| *byte == b'\n').next().unwrap_or_default())
}
