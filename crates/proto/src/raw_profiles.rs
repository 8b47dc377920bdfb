//! The files in which programs leave LLVM's coverage, as with rustc's `-C instrument-coverage`.

use std::path::Path;

use crate::v1::RunnerSpec;

/// Variable that names these files. Among the `writes` of a runner, it asks the workers for them.
pub const VARIABLE: &str = "LLVM_PROFILE_FILE";
/// Their extension, by which cargo-llvm-cov and grcov find them.
pub const EXTENSION: &str = "profraw";

/// Returns true if the run wants these files back.
pub fn are_wanted(runner: &RunnerSpec) -> bool {
    runner.writes.iter().any(|option| option == VARIABLE)
}

/// Returns true if the path has the extension of such a file.
pub fn is_one(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == EXTENSION)
}
