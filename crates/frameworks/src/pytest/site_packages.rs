//! Reads the versions of a Python and its pytest from the names of their files, which is faster than starting it.

use std::fs;
use std::io::Read;
use std::path::{Component, Path};

/// Returns the versions of Python and pytest. Returns `None` for a script, and for any layout but the usual one.
pub(super) fn versions(program: &Path) -> Option<(String, String)> {
    if program.components().any(|part| part == Component::ParentDir) || is_script(program) {
        return None;
    }
    let real = program.canonicalize().ok()?;
    let name = real.file_name()?.to_str()?;
    // A build without the global interpreter lock is named like `python3.14t`.
    let python = name.strip_prefix("python")?.trim_end_matches('t');
    let environment = program.ancestors().nth(2).filter(|dir| dir.join("pyvenv.cfg").is_file());
    let prefix = environment.or_else(|| real.ancestors().nth(2))?;
    let packages = fs::read_dir(prefix.join("lib").join(name).join("site-packages")).ok()?;
    let pytest = packages.flatten().find_map(|entry| {
        let name = entry.file_name();
        Some(name.to_str()?.strip_circumfix("pytest-", ".dist-info")?.to_owned())
            .filter(|version| version.starts_with(|first: char| first.is_ascii_digit()))
    })?;
    Some((python.to_owned(), pytest))
}

/// Also true for a file that cannot be read.
fn is_script(program: &Path) -> bool {
    let mut start = [0; 2];
    fs::File::open(program).and_then(|mut file| file.read_exact(&mut start)).is_err() || start == *b"#!"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn environment_has_its_own_packages() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = |name: &str| dir.path().join(name);
        let write = |name: &str, text: &str| {
            fs::create_dir_all(path(name).parent().expect("it has one")).expect("writable");
            fs::write(path(name), text).expect("writable");
        };
        let found = |name: &str| versions(&path(name)).map(|(python, pytest)| format!("{python} {pytest}"));
        write("usr/bin/python3.14t", "\x7fELF");
        write("usr/lib/python3.14t/site-packages/pytest-8.0.0.dist-info/METADATA", "");
        write("env/bin/activate", "");
        std::os::unix::fs::symlink(path("usr/bin/python3.14t"), path("env/bin/python")).expect("writable");
        assert_eq!(found("env/bin/python").as_deref(), Some("3.14 8.0.0"), "only a link so far");
        write("env/pyvenv.cfg", "");
        write("env/lib/python3.14t/site-packages/pytest-cov-2.0.dist-info/METADATA", "");
        assert_eq!(found("env/bin/python"), None);
        write("env/lib/python3.14t/site-packages/pytest-9.2.0.dist-info/METADATA", "");
        assert_eq!(found("env/bin/python").as_deref(), Some("3.14 9.2.0"));
        write("usr/bin/python3.14t", "#!/bin/sh");
        assert_eq!(found("env/bin/python"), None);
    }
}
