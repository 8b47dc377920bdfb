//! Generates the list of the files of the pytest plugin that are included in the program: its sources, and their bytecode.

use std::ffi::OsStr;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGE: &str = "muster_pytest";
/// Variable that names the Python for which the plugin is compiled. If it is empty, there is no bytecode.
const PYTHON_VARIABLE: &str = "MUSTER_BUILD_PYTHON";
/// Takes a directory and sources. The bytecode has no time stamp, because muster itself verifies the installed files.
const COMPILE: &str = "\
import os, py_compile, sys
for path in sys.argv[2:]:
    folder, name = os.path.split(path)
    name = '%s.%s.pyc' % (name[:-3], sys.implementation.cache_tag)
    target = os.path.join(sys.argv[1], folder, '__pycache__', name)
    py_compile.compile(path, target, doraise=True, invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH)
";

fn main() {
    let home = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo says it")).join("python");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo says it"));
    println!("cargo::rerun-if-changed={}", home.join(PACKAGE).display());
    println!("cargo::rerun-if-env-changed={PYTHON_VARIABLE}");
    let (sources, compiled) = (files(&home, Path::new(PACKAGE), "py"), out.join("bytecode"));
    let bytecode = bytecode(&home, &sources, &compiled);
    let mut text = String::from("const FILES: &[(&str, &[u8])] = &[\n");
    for (root, names) in [(&home, &sources), (&compiled, &bytecode)] {
        for name in names {
            writeln!(text, "    ({name:?}, include_bytes!({:?})),", root.join(name)).expect("writing to a string");
        }
    }
    text.push_str("];\n");
    fs::write(out.join("pytest_plugin.rs"), text).expect("the output directory is writable");
}

/// Compiles the sources into `dir`, and returns the new files. Without them, the first run in a project compiles the plugin.
fn bytecode(home: &Path, sources: &[PathBuf], dir: &Path) -> Vec<PathBuf> {
    if dir.exists() {
        fs::remove_dir_all(dir).expect("the output directory is writable");
    }
    let named = std::env::var_os(PYTHON_VARIABLE);
    let python = named.as_deref().unwrap_or_else(|| OsStr::new("python3"));
    if python.is_empty() {
        return Vec::new();
    }
    let why = match Command::new(python).args(["-I", "-c", COMPILE]).arg(dir).args(sources).current_dir(home).output() {
        Ok(done) if done.status.success() => return files(dir, Path::new(PACKAGE), "pyc"),
        Ok(done) => String::from_utf8_lossy(&done.stderr).lines().last().unwrap_or("it printed no error").to_owned(),
        Err(error) => error.to_string(),
    };
    let problem = format!("cannot compile the pytest plugin with {}: {why}", python.display());
    match named {
        Some(_) => println!("cargo::error={problem}; correct {PYTHON_VARIABLE}"),
        None => println!("cargo::warning={problem}; first runs will be slower, unless you set {PYTHON_VARIABLE}"),
    }
    Vec::new()
}

/// Returns the sorted paths of the files with this extension in `folder` of `root`, relative to `root`.
fn files(root: &Path, folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root.join(folder)).expect("readable") {
        let path = folder.join(entry.expect("readable").file_name());
        if root.join(&path).is_dir() {
            found.extend(files(root, &path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}
