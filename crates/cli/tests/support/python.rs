//! Python environments with pytest for the tests, and a published package with its own tests. They are made once and
//! kept below the target directory.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// Exact versions to install: a new release must not make a test fail.
const REQUIREMENTS: [&str; 3] = ["pytest==9.2.0", "pytest-xdist==3.9.0", "pytest-cov==7.1.0"];
/// Plugins that are the subject of some fixtures.
const PLUGINS: [&str; 5] = [
    "pytest-randomly==5.1.0",
    "pytest-timeout==2.4.0",
    "pytest-rerunfailures==16.7",
    "pytest-asyncio==1.5.0",
    "hypothesis==6.179.0",
];

/// A package whose own tests are run as they were published.
const PUBLISHED: &str = "more-itertools==11.2.1";

/// Returns the interpreter that has pytest. Prints a message and returns `None` if there is no Python or nothing can be
/// installed.
pub(crate) fn python() -> Option<&'static Path> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    FOUND.get_or_init(|| found("plain", &REQUIREMENTS)).as_deref()
}

/// Returns the interpreter that also has the plugins.
pub(crate) fn python_with_plugins() -> Option<&'static Path> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    FOUND.get_or_init(|| found("plugins", &[&REQUIREMENTS[..], &PLUGINS].concat())).as_deref()
}

/// Returns an interpreter that has only pytest and syrupy.
pub(crate) fn python_with_syrupy() -> Option<&'static Path> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    FOUND.get_or_init(|| found("syrupy", &[REQUIREMENTS[0], "syrupy==8.0.2"])).as_deref()
}

/// Returns the sources of a published package, with its tests below `tests`. Prints a message and returns `None` if
/// they are not available.
pub(crate) fn published_suite() -> Option<&'static Path> {
    static FOUND: OnceLock<Option<PathBuf>> = OnceLock::new();
    let fetched = |python: &Path| {
        made_once("published", PUBLISHED, |home| {
            let packed = home.join("packed");
            let only_sources = ["--no-deps", "--no-binary", ":all:", "--dest"];
            run(pip(python, "download").args(only_sources).arg(&packed).arg(PUBLISHED))?;
            let packed = fs::read_dir(&packed).map_err(|error| error.to_string())?.flatten().next();
            let packed = packed.ok_or("nothing was fetched")?.path();
            run(Command::new("tar").args(["--strip-components=1", "-xzf"]).arg(packed).arg("-C").arg(home))
        })
    };
    FOUND.get_or_init(|| said(fetched(python()?))).as_deref()
}

fn found(name: &str, requirements: &[&str]) -> Option<PathBuf> {
    said(environment(name, requirements).map(|home| home.join("bin/python")))
}

fn said(made: Result<PathBuf, String>) -> Option<PathBuf> {
    match made {
        Ok(path) => Some(path),
        Err(why) => {
            // Bypasses the capture of output, which would hide the message.
            writeln!(std::io::stderr(), "SKIPPED: no pytest to test with: {why}").expect("standard error is there");
            None
        }
    }
}

fn environment(name: &str, requirements: &[&str]) -> Result<PathBuf, String> {
    made_once(name, &requirements.join("\n"), |home| {
        run(Command::new("python3").args(["-m", "venv"]).arg(home))?;
        run(pip(&home.join("bin/python"), "install").args(requirements))
    })
}

fn pip(python: &Path, what: &str) -> Command {
    let mut command = Command::new(python);
    command.args(["-m", "pip", what, "--quiet", "--disable-pip-version-check"]);
    command
}

/// Returns a directory below the target directory that `make` has filled with `wanted`.
fn made_once(name: &str, wanted: &str, make: impl FnOnce(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
    let home = Path::new(env!("CARGO_TARGET_TMPDIR")).join("python").join(name);
    let done = home.join("complete");
    let complete = || fs::read_to_string(&done).is_ok_and(|has| has == wanted);
    if complete() {
        return Ok(home);
    }
    fs::create_dir_all(&home).map_err(|error| error.to_string())?;
    // Test binaries run in parallel: one installs, and the other ones wait for it.
    let lock = File::create(home.join("lock")).map_err(|error| error.to_string())?;
    lock.lock().map_err(|error| error.to_string())?;
    if complete() {
        return Ok(home);
    }
    if let Err(why) = make(&home) {
        // CI must not pass because it could not install anything.
        assert!(std::env::var_os("CI").is_none(), "{why}");
        return Err(why);
    }
    fs::write(&done, wanted).map_err(|error| error.to_string())?;
    Ok(home)
}

fn run(command: &mut Command) -> Result<(), String> {
    let output = command.output().map_err(|error| format!("{command:?}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let last = String::from_utf8_lossy(&output.stderr).lines().next_back().unwrap_or_default().to_owned();
    Err(format!("{command:?}: {}: {last}", output.status))
}
