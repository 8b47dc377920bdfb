//! Finds the Python that has the project's pytest. Tries `--python`, then the active environment, then one in the
//! project, then the one in `PATH`. Checks its version and pytest's.

use crate::pytest::python::Interpreter;
use std::ffi::{OsStr, OsString};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;

use crate::limits::{INTERPRETER_ANSWER_MAX, INTERPRETER_OUTPUT_BYTES_MAX};

use super::detect::up_to;
use super::{known, site_packages};

/// Oldest pytest that the plugin works with.
pub const PYTEST_MIN: (u32, u32) = (7, 0);
/// Oldest Python that the plugin works with.
pub const PYTHON_MIN: (u32, u32) = (3, 9);

/// Directory names of virtual environments in a project.
const ENVIRONMENT_DIRS: [&str; 2] = [".venv", "venv"];
/// First line of the answer. It separates the answer from output of a site customisation.
const MARK: &str = "muster-interpreter-1";
/// Python code that imports only what it needs for the versions, and nothing from the current directory.
const QUESTION: &str = "\
import sys
sys.path[:] = [p for p in sys.path if p]
import os
if 'MUSTER_ASKS' not in os.environ: sys.exit('a script around Python must pass environment variables on')
try:
    import _pytest
    version = getattr(_pytest, '__version__', '') or 'unknown'
except ImportError:
    version = ''
file = getattr(sys.modules.get('_pytest._version'), '__file__', '')
print('muster-interpreter-1', '%d.%d.%d' % sys.version_info[:3], version, sys.executable, file, sep='\\n')
";

/// Places in which an interpreter is searched.
#[derive(Clone, Debug)]
pub struct Surroundings<'a> {
    /// Directory in which the command was started.
    pub cwd: &'a Path,
    /// Root of the project.
    pub root: &'a Path,
    /// `--python`.
    pub told: Option<&'a Path>,
    /// `VIRTUAL_ENV`.
    pub virtual_env: Option<OsString>,
    /// `PATH`.
    pub path: Option<OsString>,
    /// File in which the interpreter's answer is kept.
    pub known: &'a Path,
}

/// Reason why no interpreter can be used. Each text names a solution.
#[derive(Debug, thiserror::Error)]
pub enum InterpreterError {
    /// No interpreter was found.
    #[error(
        "no Python was found: neither VIRTUAL_ENV, nor .venv or venv in the project, nor python3 or python in PATH\n\
             name one with --python PATH"
    )]
    None,
    /// The named program does not exist or cannot be executed.
    #[error("{how} names {}, which is not an executable program\nname another one with --python PATH", .program.display())]
    Missing {
        /// Source of the name.
        how: String,
        /// Program that was named.
        program: PathBuf,
    },
    /// The program does not answer like Python.
    #[error("{} ({how}) does not answer as a Python interpreter: {why}\nname another one with --python PATH", .program.display())]
    Mute {
        /// Source of the interpreter.
        how: String,
        /// The program.
        program: PathBuf,
        /// Description of what the program did instead.
        why: String,
    },
    /// The interpreter has no pytest.
    #[error("{} ({how}, Python {python}) has no pytest\ninstall it there with `{} -m pip install pytest`, or name an \
             interpreter that has it with --python PATH", .program.display(), .program.display())]
    NoPytest {
        /// Source of the interpreter.
        how: String,
        /// The program.
        program: PathBuf,
        /// Its version.
        python: String,
    },
    /// The interpreter or its pytest is too old.
    #[error("{} ({how}) is Python {python} with pytest {pytest}; at least Python {}.{} and pytest {}.{} are needed\nname \
             another one with --python PATH, or upgrade it: `{} -m pip install --upgrade pytest`",
            .program.display(), PYTHON_MIN.0, PYTHON_MIN.1, PYTEST_MIN.0, PYTEST_MIN.1, .program.display())]
    TooOld {
        /// Source of the interpreter.
        how: String,
        /// The program.
        program: PathBuf,
        /// Its version.
        python: String,
        /// Version of the interpreter's pytest.
        pytest: String,
    },
}

/// Finds the interpreter. Starts it only if its files do not show that it is usable.
///
/// # Errors
/// Returns an [`InterpreterError`], which names the interpreter and how to repair it.
pub fn find(around: &Surroundings<'_>) -> Result<Interpreter, InterpreterError> {
    let (program, how) = choose(around)?;
    let examine = |program: PathBuf, how: String| {
        if site_packages::versions(&program).is_some_and(|(python, pytest)| is_new_enough(&python, &pytest)) {
            return Ok(Interpreter { program: program.components().collect(), found: how });
        }
        known::read(around.known, &program, &how).map_or_else(|| ask(program, how, around.known), Ok)
    };
    let found = examine(program, how);
    let lacks_pytest = matches!(&found, Err(InterpreterError::NoPytest { how, .. }) if how == "PATH");
    match lacks_pytest.then(|| of_pytest_command(around)).flatten() {
        Some(program) => examine(program, "pytest in PATH".to_owned()),
        None => found,
    }
}

/// Returns the Python in the first line of the command `pytest`, which pipx or `uv tool` may have installed.
fn of_pytest_command(around: &Surroundings<'_>) -> Option<PathBuf> {
    let command = std::fs::File::open(in_path(around.path.as_deref(), OsStr::new("pytest"))?).ok()?;
    let line = BufReader::new(command.take(INTERPRETER_OUTPUT_BYTES_MAX)).lines().next()?.ok()?;
    let program = Path::new(line.strip_prefix("#!")?.split_whitespace().next()?);
    (program.file_name()?.to_str()?.starts_with("python") && is_program(program)).then(|| program.to_owned())
}

/// Returns the absolute path of the program, and how it was found.
fn choose(around: &Surroundings<'_>) -> Result<(PathBuf, String), InterpreterError> {
    if let Some(told) = around.told {
        let program = if told.components().count() > 1 || told.is_absolute() {
            Some(around.cwd.join(told)).filter(|path| is_program(path))
        } else {
            in_path(around.path.as_deref(), told.as_os_str())
                .or_else(|| Some(around.cwd.join(told)).filter(|path| is_program(path)))
        };
        let how = "--python".to_owned();
        return match program {
            Some(dir) if dir.is_dir() => Err(InterpreterError::Missing { how, program: dir }),
            Some(program) => Ok((program, how)),
            None => Err(InterpreterError::Missing { how, program: told.to_owned() }),
        };
    }
    if let Some(dir) = around.virtual_env.as_deref().filter(|dir| !dir.is_empty()) {
        let program = around.cwd.join(dir).join("bin/python");
        let how = "VIRTUAL_ENV".to_owned();
        return if is_program(&program) { Ok((program, how)) } else { Err(InterpreterError::Missing { how, program }) };
    }
    for dir in up_to(around.cwd, around.root) {
        for name in ENVIRONMENT_DIRS {
            let program = dir.join(name).join("bin/python");
            if is_program(&program) {
                let shown = if dir == around.cwd { name.to_owned() } else { dir.join(name).display().to_string() };
                return Ok((program, shown));
            }
        }
    }
    let found = ["python3", "python"].into_iter().find_map(|name| in_path(around.path.as_deref(), OsStr::new(name)));
    found.map(|program| (program, "PATH".to_owned())).ok_or(InterpreterError::None)
}

fn in_path(path: Option<&OsStr>, name: &OsStr) -> Option<PathBuf> {
    let dirs = std::env::split_paths(path?);
    dirs.filter(|dir| dir.is_absolute()).map(|dir| dir.join(name)).find(|program| is_program(program))
}

fn is_program(path: &Path) -> bool {
    std::fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

fn ask(program: PathBuf, how: String, keep_at: &Path) -> Result<Interpreter, InterpreterError> {
    let answer = match answer(&program) {
        Ok(answer) => answer,
        Err(why) => return Err(InterpreterError::Mute { how, program, why }),
    };
    let mut lines = answer.lines().skip_while(|line| *line != MARK).skip(1);
    let (Some(python), Some(pytest)) = (lines.next(), lines.next()) else {
        let why = format!("it printed {:?}", answer.chars().take(80).collect::<String>());
        return Err(InterpreterError::Mute { how, program, why });
    };
    let (python, pytest) = (python.to_owned(), pytest.to_owned());
    let real = lines.next().map(PathBuf::from).filter(|real| real.is_absolute() && is_program(real));
    // A wrapper may start another interpreter each time, so its answer is not kept.
    let is_itself = real.as_ref() == Some(&program);
    let version_file = lines.next().map(Path::new).filter(|file| is_itself && file.is_absolute());
    let program = real.filter(|real| only_selects(&program, real)).unwrap_or(program);
    if pytest.is_empty() {
        return Err(InterpreterError::NoPytest { how, program, python });
    }
    if !is_new_enough(&python, &pytest) {
        return Err(InterpreterError::TooOld { how, program, python, pytest });
    }
    let interpreter = Interpreter { program, found: how };
    if let Some(version_file) = version_file {
        known::write(keep_at, &interpreter, version_file);
    }
    Ok(interpreter)
}

/// Returns true if `real` can be started directly. Other wrappers may add options or variables that the tests need.
fn only_selects(program: &Path, real: &Path) -> bool {
    // Those of pyenv, asdf and mise are slow, and choose by files that a worker may lack.
    let is_shim = program.parent().is_some_and(|dir| dir.ends_with("shims"));
    is_shim || program.canonicalize().ok() == real.canonicalize().ok()
}

fn is_new_enough(python: &str, pytest: &str) -> bool {
    version(python) >= PYTHON_MIN && version(pytest) >= PYTEST_MIN
}

/// Returns the first two numbers. A version without them (a checkout of pytest itself) counts as new.
fn version(text: &str) -> (u32, u32) {
    let mut numbers = text.split('.').map(|part| part.parse::<u32>());
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor),
        _ => (u32::MAX, 0),
    }
}

/// Returns the program's answer to the question, or the reason why there is none.
fn answer(program: &Path) -> Result<String, String> {
    let mut command = Command::new(program);
    command.args(["-c", QUESTION]).env("MUSTER_ASKS", "1");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(|error| error.to_string())?;
    let (said, hear) = mpsc::channel();
    let read_all = |pipe: Option<Box<dyn Read + Send>>, is_answer: bool| {
        let said = said.clone();
        std::thread::spawn(move || {
            let mut bytes = Vec::new();
            // After a read error, the bytes so far are all that can be shown.
            let _ = pipe.map(|pipe| pipe.take(INTERPRETER_OUTPUT_BYTES_MAX).read_to_end(&mut bytes));
            // After the time limit, the receiver no longer exists.
            let _ = said.send((is_answer, String::from_utf8_lossy(&bytes).into_owned()));
        });
    };
    read_all(child.stdout.take().map(|pipe| Box::new(pipe) as Box<dyn Read + Send>), true);
    read_all(child.stderr.take().map(|pipe| Box::new(pipe) as Box<dyn Read + Send>), false);
    let (mut answer, mut complaint) = (String::new(), String::new());
    for _ in 0..2 {
        match hear.recv_timeout(INTERPRETER_ANSWER_MAX) {
            Ok((true, text)) => answer = text,
            Ok((false, text)) => complaint = text,
            Err(_) => {
                // The program may have exited just now. The next line reaps it in both cases.
                let _ = child.kill();
                let _ = child.wait();
                return Err(format!("it did not answer within {} s", INTERPRETER_ANSWER_MAX.as_secs()));
            }
        }
    }
    let status = child.wait().map_err(|error| error.to_string())?;
    if status.success() {
        return Ok(answer);
    }
    let last = complaint.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("it printed nothing");
    Err(format!("{status}: {last}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a program that answers like an interpreter.
    fn fake(path: &Path, script: &str) {
        std::fs::create_dir_all(path.parent().expect("it has one")).expect("writable");
        std::fs::write(path, format!("#!/bin/sh\n{script}\n")).expect("writable");
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).expect("ours");
    }

    fn answers(python: &str, pytest: &str) -> String {
        format!("echo noise; printf '%s\\n' {MARK} '{python}' '{pytest}' ''")
    }

    struct Project(tempfile::TempDir);

    impl Project {
        fn new(programs: &[(&str, &str)]) -> Self {
            let dir = tempfile::tempdir().expect("a temporary directory");
            std::fs::create_dir_all(dir.path().join("a/b")).expect("writable");
            for (name, script) in programs {
                fake(&dir.path().join(name), script);
            }
            Self(dir)
        }

        fn find(&self, told: Option<&str>, virtual_env: Option<&str>) -> Result<Interpreter, InterpreterError> {
            let (root, cwd) = (self.0.path(), self.0.path().join("a/b"));
            find(&Surroundings {
                cwd: &cwd,
                root,
                told: told.map(Path::new),
                virtual_env: virtual_env.map(|dir| root.join(dir).into_os_string()),
                path: Some(root.join("bin").into_os_string()),
                known: &root.join("known"),
            })
        }
    }

    #[test]
    fn interpreters_are_searched_in_order() {
        let good = answers("3.12.1", "9.2.0");
        let all = Project::new(&[
            ("bin/python3", &good),
            ("bin/python3.9", &good),
            ("venv/bin/python", &good),
            ("a/.venv/bin/python", &good),
            ("active/bin/python", &good),
        ]);
        let found = |told, active| {
            all.find(told, active).map(|found| found.program.strip_prefix(all.0.path()).expect("inside").to_owned())
        };
        assert_eq!(found(Some("python3.9"), Some("active")).expect("it is there"), Path::new("bin/python3.9"));
        assert_eq!(
            found(Some("../../venv/bin/python"), None).expect("it is there").file_name(),
            Some(OsStr::new("python"))
        );
        assert_eq!(found(None, Some("active")).expect("it is there"), Path::new("active/bin/python"));
        assert_eq!(found(None, None).expect("it is there"), Path::new("a/.venv/bin/python"));
        let path = Project::new(&[("bin/python", &good)]);
        let by_path = path.find(None, None).expect("it is there");
        assert_eq!((by_path.found.as_str(), by_path.program), ("PATH", path.0.path().join("bin/python")));
    }

    #[test]
    fn pytest_command_leads_to_its_python() {
        let (bare, good) = (answers("3.12.1", ""), answers("3.12.1", "9.2.0"));
        let project = Project::new(&[("bin/python3", &bare), ("bin/pytest", ""), ("pipx/python", &good)]);
        assert!(matches!(project.find(None, None), Err(InterpreterError::NoPytest { .. })), "it is a shell script");
        let python = project.0.path().join("pipx/python");
        std::fs::write(project.0.path().join("bin/pytest"), format!("#!{}\n", python.display())).expect("written");
        assert_eq!(project.find(None, None).expect("it is there").program, python);
        assert!(project.find(Some("python3"), None).is_err());
    }

    #[test]
    fn only_shims_are_bypassed() {
        let script = format!("printf '%s\\n' {MARK} 3.12.1 9.2.0 /bin/sh");
        let project = Project::new(&[("a/b/shims/python", &script), ("a/b/tools/python", &script)]);
        let found = |told| project.find(Some(told), None).expect("it is there").program;
        assert_eq!(found("shims/python"), Path::new("/bin/sh"));
        assert!(found("tools/python").ends_with("tools/python"));
    }

    #[test]
    fn error_gives_pytest_install_command() {
        let none = Project::new(&[("bin/python3", &answers("3.12.1", ""))]);
        let text = none.find(None, None).expect_err("no pytest").to_string();
        assert!(text.contains("bin/python3 -m pip install pytest") && text.contains("--python"), "{text}");
    }

    #[test]
    fn unusable_interpreter_is_refused() {
        let old =
            Project::new(&[("bin/python3", &answers("3.6.9", "9.2.0")), ("bin/old", &answers("3.12.0", "6.2.5"))]);
        assert!(matches!(old.find(None, None), Err(InterpreterError::TooOld { .. })));
        assert!(old.find(Some("old"), None).expect_err("old").to_string().contains("pytest 7.0"));
        let broken = Project::new(&[("bin/python3", "echo it is broken >&2; exit 3"), ("bin/mute", "echo hello")]);
        assert!(broken.find(None, None).expect_err("broken").to_string().contains("it is broken"));
        assert!(matches!(broken.find(Some("mute"), None), Err(InterpreterError::Mute { .. })));
        assert!(matches!(broken.find(Some("none"), None), Err(InterpreterError::Missing { .. })));
        assert!(broken.find(None, Some("gone")).expect_err("gone").to_string().contains("VIRTUAL_ENV"));
        assert!(matches!(Project::new(&[]).find(None, None), Err(InterpreterError::None)));
    }

    #[test]
    fn versions_compare_by_number() {
        assert!(version("3.10.0") > version("3.9.18"));
        assert!(version("7.0.0.dev1") >= PYTEST_MIN && version("unknown") >= PYTEST_MIN);
    }
}
