//! Notes in a file that an interpreter is usable. It need not be started again while it and its pytest are the same files.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::limits::INTERPRETER_OUTPUT_BYTES_MAX;
use crate::pytest::python::Interpreter;

/// Variables that change where Python finds modules.
const ENVIRONMENT: [&str; 2] = ["PYTHONPATH", "PYTHONHOME"];

/// Device, inode, size, and time of the last change. They differ for another file or another content.
type Stamp = (u64, u64, u64, i64, i64);

#[derive(Serialize, Deserialize)]
struct Known {
    program: PathBuf,
    /// File of pytest that contains its version.
    version_file: PathBuf,
    stamps: [Stamp; 2],
    environment: [Option<OsString>; 2],
}

fn stamp(path: &Path) -> Option<Stamp> {
    let meta = fs::metadata(path).ok()?;
    Some((meta.dev(), meta.ino(), meta.size(), meta.mtime(), meta.mtime_nsec()))
}

fn environment() -> [Option<OsString>; 2] {
    ENVIRONMENT.map(std::env::var_os)
}

/// Returns the answer of this program that is kept at `path`, if it is still valid.
pub(super) fn read(path: &Path, program: &Path, found: &str) -> Option<Interpreter> {
    fs::metadata(path).ok().filter(|meta| meta.len() <= INTERPRETER_OUTPUT_BYTES_MAX)?;
    // A file that is damaged, or from another version of muster, is ignored.
    let known: Known = serde_json::from_slice(&fs::read(path).ok()?).ok()?;
    let is_same = known.program == program
        && known.environment == environment()
        && known.stamps.map(Some) == [stamp(program), stamp(&known.version_file)];
    is_same.then(|| Interpreter { program: known.program, found: found.to_owned() })
}

/// Stores the answer if the directory exists. Without it, the next run takes a moment longer.
pub(super) fn write(path: &Path, interpreter: &Interpreter, version_file: &Path) {
    let (Some(one), Some(other)) = (stamp(&interpreter.program), stamp(version_file)) else { return };
    let known = Known {
        program: interpreter.program.clone(),
        version_file: version_file.to_owned(),
        stamps: [one, other],
        environment: environment(),
    };
    let new = path.with_extension(format!("{}.new", std::process::id()));
    let written = serde_json::to_vec(&known).map(|bytes| fs::write(&new, bytes).and_then(|()| fs::rename(&new, path)));
    if !matches!(written, Ok(Ok(()))) {
        let _ = fs::remove_file(&new);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_python_or_pytest_voids_cache() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [program, version, path] = ["python", "_version.py", "known"].map(|name| dir.path().join(name));
        let (text, found) = (|text: &str, path: &Path| fs::write(path, text).expect("writable"), ".venv".to_owned());
        text("3.12", &program);
        text("9.2.0", &version);
        let said = Interpreter { program: program.clone(), found };
        assert_eq!(read(&path, &program, ".venv"), None);
        write(&path, &said, &version);
        assert_eq!(read(&path, &program, ".venv").as_ref(), Some(&said));
        assert_eq!(read(&path, &version, ".venv"), None);
        text("10.0.0", &version);
        assert_eq!(read(&path, &program, ".venv"), None);
        write(&path, &said, &version);
        fs::remove_file(&version).expect("it is there");
        assert_eq!(read(&path, &program, ".venv"), None);
        text("{", &path);
        assert_eq!(read(&path, &program, ".venv"), None);
    }
}
