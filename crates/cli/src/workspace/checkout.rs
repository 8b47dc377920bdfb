//! Programs of cargo and Go are built from the files of this machine. They test a revision only if it is checked out here.

use std::path::Path;

use super::git;
use crate::exit_code::Failure;
use crate::report::sanitise;

/// Refuses a project whose files are not those of `commit`.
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

fn difference(root: &Path, commit: &str) -> Result<Option<String>, String> {
    let head = first_line(root, &["rev-parse", "HEAD"])?;
    if !head.eq_ignore_ascii_case(commit) {
        return Ok(Some(format!("HEAD is {head}")));
    }
    let status = first_line(root, &["status", "--porcelain", "--untracked-files=normal", "--ignore-submodules=none"])?;
    // The name follows two letters and a space.
    Ok(status.get(3..).map(|name| format!("{name} is not committed")))
}

fn first_line(root: &Path, words: &[&str]) -> Result<String, String> {
    let output =
        git::command().args(words).current_dir(root).output().map_err(|error| format!("cannot run git: {error}"))?;
    let first = |bytes: &[u8]| sanitise::line_bytes(bytes.split(|byte| *byte == b'\n').next().unwrap_or_default());
    if output.status.success() { Ok(first(&output.stdout)) } else { Err(format!("git says {}", first(&output.stderr))) }
}
