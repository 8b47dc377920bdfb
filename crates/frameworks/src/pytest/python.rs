//! A Python interpreter with pytest.

use std::path::PathBuf;

/// Python interpreter that has pytest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interpreter {
    /// Absolute.
    pub program: PathBuf,
    /// Source of the interpreter, for people: `.venv`, `VIRTUAL_ENV`, `PATH`, `--python`.
    pub found: String,
}
