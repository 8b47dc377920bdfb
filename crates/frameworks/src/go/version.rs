//! Differences between versions of Go.

use std::path::Path;
use std::process::Command;

use crate::limits::{LIST_ANSWER_MAX, LIST_BYTES_MAX};
use crate::process;

/// Returns true if `-failfast` also keeps further packages from starting, with the Go that is used in `dir`.
pub fn fails_fast_across_packages(dir: &Path) -> bool {
    let mut command = Command::new("go");
    command.args(["env", "GOVERSION"]).current_dir(dir);
    // If this fails, `go test` fails too, and gives the reason.
    let answer = process::ask(&mut command, LIST_ANSWER_MAX, LIST_BYTES_MAX).ok();
    answer.and_then(|answer| minor(&String::from_utf8_lossy(&answer.stdout))).is_some_and(|minor| minor >= 23)
}

/// Returns 23 for `go1.23.4`.
fn minor(version: &str) -> Option<u32> {
    version.split_once("go1.")?.1.split(|char: char| !char.is_ascii_digit()).next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_have_several_forms() {
        let versions =
            ["go1.19.8\n", "go1.20\n", "go1.24rc1", "devel go1.27-0a1b2c Mon", "go1.23.1 X:boringcrypto", ""];
        assert_eq!(versions.map(minor), [Some(19), Some(20), Some(24), Some(27), Some(23), None]);
    }
}
