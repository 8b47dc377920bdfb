//! Support for cargo: shows its build output, and messages about nextest.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};

use muster_frameworks::cargo::arguments::Arguments;
use muster_frameworks::cargo::{Request, collect};
use muster_frameworks::programs::Listing;

use super::{CAPTURE, Invocation, failed};
use crate::exit_code::Failure;

/// Path of nextest's configuration file, relative to the root of a workspace.
const NEXTEST_CONFIG: &str = ".config/nextest.toml";

/// Builds the test programs and lists their tests.
pub(super) fn list(cwd: &Path, asked: &Invocation) -> Result<Listing, Failure> {
    let arguments = Arguments::read(&asked.words).map_err(Failure::usage)?;
    let dir = tempfile::Builder::new().prefix("muster-cargo").tempdir().map_err(|error| failed(&error))?;
    let program = std::env::current_exe().map_err(|error| failed(&error))?;
    let request = Request {
        cwd,
        manifest: asked.path.as_deref(),
        dir: dir.path(),
        capture: (&program, CAPTURE),
        arguments: &arguments,
        colour: console::colors_enabled_stderr(),
        isolate: asked.isolate,
        split: asked.split,
    };
    let mut stderr = std::io::stderr();
    // If standard error is closed, the user does not want this output.
    let mut tell = |line: &[u8]| drop(stderr.write_all(line));
    let mut listing = collect(&request, &mut tell).map_err(|error| failed(&error))?;
    listing.notices.extend(nextest_notice(cwd));
    Ok(listing)
}

/// Returns true if these words, or the environment, request the output of passing tests.
pub(super) fn is_verbose(words: &[OsString]) -> bool {
    std::env::var_os("RUST_TEST_NOCAPTURE").is_some_and(|value| value != "0")
        || Arguments::read(words).is_ok_and(|arguments| arguments.shows_output())
}

fn nextest_notice(cwd: &Path) -> Option<String> {
    let config: PathBuf = cwd.ancestors().map(|dir| dir.join(NEXTEST_CONFIG)).find(|path| path.is_file())?;
    Some(format!(
        "{} is ignored: use --retries, --timeout, --flaky, --fail-fast and --isolate process instead of its profiles",
        config.display()
    ))
}
