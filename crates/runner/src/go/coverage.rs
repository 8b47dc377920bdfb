//! Coverage: each process has its own directory and profile. The profile is added to that of the whole run, as `go test`
//! does it.

use std::io;
use std::path::{Path, PathBuf};

use muster_frameworks::go::arguments::first_argument;
use muster_frameworks::go::cover::{self, CoverDir};
use muster_frameworks::runner_protocol::Program;

use super::flags::TestFlags;
use crate::runner::Runner;

/// Property with the coverage of a package, which the result of its last test has.
pub(super) const PROPERTY: &str = "coverage";

/// Adds the profile of the last process to that of the run, if the user wants one.
pub(super) fn add(runner: &Runner, asked: &TestFlags) -> io::Result<()> {
    asked.profile.as_ref().map_or(Ok(()), |all| cover::add_profile(&own(runner), all))
}

/// Returns the path at which a process writes its own profile.
pub(super) fn own(runner: &Runner) -> PathBuf {
    runner.dir.join(format!("coverage.{}", runner.id))
}

/// Gives the program a new directory for the counts of one process and its children, if Go would.
pub(super) fn give_dir(runner: &Runner, program: &mut Program) -> io::Result<Option<CoverDir>> {
    let Some(variable) = program.env.iter_mut().find(|(key, _)| key == cover::VARIABLE) else { return Ok(None) };
    let dir = CoverDir::create(&runner.dir, Path::new(&variable.1))?;
    *variable = dir.variable();
    // The user's own flag comes later, and wins as with `go test`.
    let at = first_argument(&program.argv);
    program.argv.insert(at, dir.flag());
    Ok(Some(dir))
}
