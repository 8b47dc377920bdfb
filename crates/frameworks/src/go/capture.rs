//! Stands between Go and a test program, as described in [`crate::capture`]. Go removes its programs as soon as they
//! have run, so this module keeps them.

use std::env;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use muster_proto::v1::CommandSpec;

use super::files::{room, second};
use super::request::KEEP_VARIABLE;
use super::starts::ring;
use super::{cover, link};
use crate::capture::{FILE_VARIABLE, Start, finish, here, note, program, text};

/// File that Go puts beside each program: the source of its `main`, which names all tests.
pub(super) const MAIN: &str = "_testmain.go";

/// Name of the directories of kept programs. They look for this word in their path to find out whether they run as a test.
const KEPT: &str = "go-build";

/// Removes the directory of a kept program, which is new in each build, so that the commands of two runs can be compared.
pub fn forget_place(command: &mut CommandSpec) {
    for word in &mut command.argv {
        let mut parts = word.rsplit(|byte| *byte == b'/');
        let (name, dir) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        if dir.strip_prefix(KEPT.as_bytes()).is_some_and(|rest| rest.starts_with(b".")) {
            *word = word.slice_ref(name);
        }
    }
}

/// Runs in place of a test program. `words` are the path and the arguments of that program.
pub fn program_main(words: impl Iterator<Item = OsString>) -> ExitCode {
    finish(program(words).and_then(|(program, args)| {
        let var = |name: &str| env::var_os(name).ok_or_else(|| format!("{name} is not set"));
        let (home, notes) = (var(KEEP_VARIABLE)?, var(FILE_VARIABLE)?);
        let kept = keep(Path::new(&program), Path::new(&home))
            .map_err(|error| format!("cannot keep {program} in {}: {error}", Path::new(&home).display()))?;
        let mut start = Start { program: Some(text(kept.clone().into())?), args, ..here()? };
        let home = Path::new(&home);
        cover::keep(&mut start, kept.parent().unwrap_or(home), home)
            .map_err(|error| format!("cannot keep the coverage data of {program} in {}: {error}", home.display()))?;
        note(&start)?;
        ring(Path::new(&notes)).map_err(|error| format!("cannot reach muster: {error}"))
    }))
}

/// Creates a hard link to the program, or a copy, in a directory of its own. Packages can have the same name.
fn keep(program: &Path, home: &Path) -> io::Result<PathBuf> {
    let name = program.file_name().ok_or_else(|| io::Error::other("it has no name"))?;
    let kept = room(home, KEPT)?.join(name);
    second(program, &kept)?;
    match second(&program.with_file_name(MAIN), &kept.with_file_name(MAIN)) {
        // Without the source, muster asks the program itself for its tests.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        made => made?,
    }
    link::remember(program, &kept, home)?;
    Ok(kept)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn kept_program_outlives_the_original() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let program = dir.path().join("a.test");
        fs::write(dir.path().join(MAIN), "main").expect("writable");
        fs::write(&program, "program").expect("writable");
        let kept = keep(&program, &dir.path().join("home")).expect("it is kept");
        fs::remove_file(&program).expect("ours");
        assert_eq!(fs::read_to_string(&kept).expect("there"), "program");
        assert_eq!(kept.file_name(), program.file_name());
        assert_eq!(fs::read_to_string(kept.with_file_name(MAIN)).expect("there"), "main");
        fs::write(&program, "another").expect("writable");
        keep(&program, &dir.path().join("home")).expect("it is kept");
        assert_eq!(fs::read_to_string(&kept).expect("there"), "program", "each has its own place");
    }
}
