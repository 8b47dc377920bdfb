//! Generates the list of the files of the pytest plugin that are included in the program: its sources, and their bytecode.

use std::ffi::OsStr;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGE: &str = "muster_pytest";
/// Variable that lists the Pythons for which the plugin is compiled, with `:` between them. If it is empty, there is no
/// bytecode.
const PYTHON_VARIABLE: &str = "MUSTER_BUILD_PYTHON";
/// Takes the directory for the bytecode.
const COMPILE: &str = "\
import os, sys
sys.path.insert(0, os.getcwd())
from muster_pytest import bytecode
os.makedirs(os.path.join(sys.argv[1], bytecode.FOLDER), exist_ok=True)
for pack in bytecode.PACKS:
    bytecode.write(sys.argv[1], pack)
bytecode.write_first(sys.argv[1])
";

fn main() {
    let home = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo says it")).join("python");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo says it"));
    println!("cargo::rerun-if-env-changed={PYTHON_VARIABLE}");
    let (sources, compiled) = (files(&home, Path::new(PACKAGE)), out.join("bytecode"));
    let sources: Vec<PathBuf> =
        sources.into_iter().filter(|path| path.extension().is_some_and(|own| own == "py")).collect();
    // Not the directory: tests write bytecode there. A new module is noticed by its line in `__init__.py`.
    for source in &sources {
        println!("cargo::rerun-if-changed={}", home.join(source).display());
    }
    compile(&home, &compiled);
    let bytecode = files(&compiled, Path::new(""));
    let mut text = String::from("const FILES: &[(&str, &[u8])] = &[\n");
    for (root, names) in [(&home, &sources), (&compiled, &bytecode)] {
        for name in names {
            writeln!(text, "    ({name:?}, include_bytes!({:?})),", root.join(name)).expect("writing to a string");
        }
    }
    text.push_str("];\n");
    fs::write(out.join("pytest_plugin.rs"), text).expect("the output directory is writable");
}

/// Compiles the plugin into `dir`. With any other version of Python, the first run in a project compiles it.
fn compile(home: &Path, dir: &Path) {
    if dir.exists() {
        fs::remove_dir_all(dir).expect("the output directory is writable");
    }
    fs::create_dir(dir).expect("the output directory is writable");
    let Some(named) = std::env::var_os(PYTHON_VARIABLE) else {
        if let Err(problem) = compile_with(OsStr::new("python3"), home, dir) {
            println!("cargo::warning={problem}; first runs will be slower, unless you set {PYTHON_VARIABLE}");
        }
        return;
    };
    for python in std::env::split_paths(&named).filter(|python| !python.as_os_str().is_empty()) {
        if let Err(problem) = compile_with(python.as_os_str(), home, dir) {
            println!("cargo::error={problem}; correct {PYTHON_VARIABLE}");
        }
    }
}

fn compile_with(python: &OsStr, home: &Path, dir: &Path) -> Result<(), String> {
    let why = match Command::new(python).args(["-I", "-B", "-c", COMPILE]).arg(dir).current_dir(home).output() {
        Ok(done) if done.status.success() => return Ok(()),
        Ok(done) => String::from_utf8_lossy(&done.stderr).lines().last().unwrap_or("it printed no error").to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("cannot compile the pytest plugin with {}: {why}", python.display()))
}

/// Returns the sorted paths of the files in `folder` of `root`, relative to `root`.
fn files(root: &Path, folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root.join(folder)).expect("readable") {
        let path = folder.join(entry.expect("readable").file_name());
        if root.join(&path).is_dir() {
            found.extend(files(root, &path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}
