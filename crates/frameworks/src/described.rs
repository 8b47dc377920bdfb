//! Programs that become known during a run. Each is described in a file in a directory that the run knows, where the
//! runner finds it. The run's options cannot change, so they contain one program that stands for all of them.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use muster_proto::v1::{KeyValue, TestProgram};
use serde_json::json;

use crate::runner_protocol::Program;

/// Dialect of the program that stands for the described ones.
pub const DIALECT: &str = "described";
/// File mode that only the owner can read. Variables added to a program's environment may be secret.
const FILE_MODE: u32 = 0o600;

/// Returns a program that stands for the programs that `dir` describes.
pub fn stand_in(dir: &str, alone: bool) -> TestProgram {
    // The group of the tests determines which of them run together.
    let (argv, cwd, dialect) = (vec![dir.to_owned()], dir.to_owned(), DIALECT.to_owned());
    TestProgram { argv, cwd, dialect, alone, together: true, ..TestProgram::default() }
}

/// Writes the description of a program. Its tests may be added to the run afterwards.
///
/// # Errors
/// When the file cannot be written.
pub fn describe(dir: &Path, program: &TestProgram) -> io::Result<()> {
    let TestProgram { name, argv, cwd, env, dialect, tests, twins, .. } = program;
    let env: Vec<(&str, &str)> = env.iter().map(|variable| (&*variable.key, &*variable.value)).collect();
    let text =
        json!({"name": name, "argv": argv, "cwd": cwd, "env": env, "dialect": dialect, "tests": tests, "twins": twins})
            .to_string();
    let path = path(dir, name);
    // A runner may be reading an earlier description at this moment.
    let new = path.with_extension("new");
    File::options().write(true).create(true).truncate(true).mode(FILE_MODE).open(&new)?.write_all(text.as_bytes())?;
    std::fs::rename(&new, &path)
}

/// Returns all programs that `dir` describes.
///
/// # Errors
/// When the descriptions cannot be read.
pub fn all(dir: &Path) -> io::Result<Vec<TestProgram>> {
    let mut programs = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "json") {
            let told: Program = serde_json::from_slice(&std::fs::read(&path)?).map_err(io::Error::other)?;
            let env = told.env.into_iter().map(|(key, value)| KeyValue { key, value }).collect();
            let Program { name, argv, cwd, dialect, tests, twins, .. } = told;
            programs.push(TestProgram { name, argv, cwd, env, dialect, tests, twins, ..TestProgram::default() });
        }
    }
    programs.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(programs)
}

/// Returns the full description of the program. If this value only names a directory, the description is read from
/// there.
///
/// # Errors
/// Fails if the description cannot be read.
pub fn resolve(named: Program) -> Result<Program, String> {
    let dir = match named.argv.first() {
        Some(dir) if named.dialect == DIALECT => Path::new(dir),
        _ => return Ok(named),
    };
    let path = path(dir, &named.name);
    let read = std::fs::read(&path).and_then(|text| serde_json::from_slice(&text).map_err(io::Error::other));
    let program: Program =
        read.map_err(|error| format!("cannot read program {} from {}: {error}", named.name, path.display()))?;
    if program.name != named.name {
        return Err(format!("{} describes program {}, not {}", path.display(), program.name, named.name));
    }
    Ok(program)
}

/// Returns the path of the description of the program with this name.
pub fn path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{:016x}.json", xxhash_rust::xxh3::xxh3_64(name.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::variable;

    #[test]
    fn program_with_any_name_is_found() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let name = "../a/b\u{e4}".to_owned();
        let program = TestProgram { name, env: vec![variable("A", "b")], ..TestProgram::default() };
        describe(dir.path(), &program).expect("writable");
        let text = std::fs::read_to_string(path(dir.path(), &program.name)).expect("there");
        let told: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!((told["name"].as_str(), &told["env"]), (Some(&*program.name), &json!([["A", "b"]])));
        assert_eq!(std::fs::read_dir(dir.path()).expect("readable").count(), 1);
        assert_eq!(all(dir.path()).expect("readable"), [program]);
    }

    #[test]
    fn program_is_read_from_its_directory() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = dir.path().to_str().expect("text").to_owned();
        let stands_in = |name: &str| Program {
            name: name.into(),
            argv: vec![place.clone()],
            dialect: DIALECT.into(),
            ..Program::default()
        };
        let program = TestProgram { name: "a/b".into(), argv: vec!["/x".into()], ..TestProgram::default() };
        describe(dir.path(), &program).expect("writable");
        assert_eq!(resolve(stands_in("a/b")).expect("described").argv, ["/x"]);
        let missing = resolve(stands_in("c")).expect_err("it is not");
        assert!(missing.contains("cannot read program c"), "{missing}");
        std::fs::rename(path(dir.path(), "a/b"), path(dir.path(), "c")).expect("ours");
        assert!(resolve(stands_in("c")).expect_err("another's").contains("describes program a/b"));
        let itself = Program { argv: vec!["/y".into()], dialect: "go".into(), ..Program::default() };
        assert_eq!(resolve(itself.clone()), Ok(itself));
    }
}
