//! Runs `go test`: builds its command, reads its output, and stops it early if needed.

use crate::go::stop::Stop;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use super::arguments::Arguments;
use super::profile::Profile;
use super::{gc, link, settings};
use crate::go::request::{GoError, Request};
use crate::limits::{LIST_ANSWER_MAX, LIST_BYTES_MAX};
use crate::process;

/// Returns the `go test` command, in which muster replaces the program that runs the tests.
pub(super) fn command(request: &Request<'_>, profile: Option<&Profile>) -> Result<Command, GoError> {
    let (program, word) = request.capture;
    let quoted = || {
        let path = program.to_str()?;
        let quote = ['\'', '"'].into_iter().find(|quote| !path.contains(*quote))?;
        Some(format!("{quote}{path}{quote}"))
    };
    let muster = quoted().ok_or_else(|| GoError::Quotes(program.to_owned()))?;
    let Arguments { packages, flags, own, verbose, .. } = request.arguments;
    let dir = request.arguments.dir_in(request.cwd);
    let mut command = Command::new("go");
    // These flags override values from GOFLAGS.
    command.args([
        "test",
        if *verbose { "-v" } else { "-v=false" },
        "-json=false",
        "-exec",
        &format!("{muster} {word}"),
    ]);
    // The user's own `-toolexec` comes later, and replaces this one.
    let is_tuned = gc::may_tune(flags.iter().chain(own));
    if let Some(flag) = link::flag(&muster, if is_tuned { gc::UNDO } else { "" })
        && !flags.iter().any(|flag| flag == "-a")
    {
        command.arg(flag).envs(is_tuned.then_some((gc::VARIABLE, gc::PERCENT)));
    }
    // Any count keeps Go from using cached results.
    command.args(settings::flag_value("count").is_none().then_some("-count=1"));
    command.args(profile.map(Profile::flag));
    // Go takes no packages after a flag that it does not know, such as `-update`.
    if packages.is_empty() {
        command.args(all_packages(&dir))
    } else {
        command.args(packages)
    };
    command.args(flags).args(own).current_dir(dir).stdin(Stdio::null());
    Ok(command)
}

/// Returns patterns for all packages below `dir`. Go refuses `./...` at the root of a workspace that is no module.
fn all_packages(dir: &Path) -> Vec<String> {
    let mut patterns = Vec::new();
    if dir.join("go.work").is_file() && !dir.ancestors().any(|dir| dir.join("go.mod").is_file()) {
        let mut list = Command::new("go");
        list.args(["list", "-m", "-f", "{{.Dir}}"]).current_dir(dir).env("PWD", dir);
        // If this fails, `go test` fails too, and gives the reason.
        let answer = process::ask(&mut list, LIST_ANSWER_MAX, LIST_BYTES_MAX).ok();
        let modules = answer.filter(|answer| answer.status.success()).map(|answer| answer.stdout).unwrap_or_default();
        let pattern = |module: &str| Some(format!("./{}/...", Path::new(module).strip_prefix(dir).ok()?.display()));
        patterns.extend(String::from_utf8_lossy(&modules).lines().filter_map(pattern));
    }
    if patterns.is_empty() { vec!["./...".to_owned()] } else { patterns }
}

/// Runs Go until it exits.
pub(super) fn run(mut command: Command, stop: &Stop, tell: &mut dyn FnMut(&[u8])) -> Result<(), GoError> {
    let (said, output) = io::pipe().map_err(GoError::Start)?;
    let errors = output.try_clone().map_err(GoError::Start)?;
    stop.began(command.stdout(output).stderr(errors).spawn().map_err(GoError::Start)?);
    // The command holds write ends of the pipe. Only those of Go may stay open, so that reading can end.
    drop(command);
    let mut said = BufReader::new(said);
    let mut line = Vec::new();
    while said.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
        if is_of_interest(&line) {
            tell(as_coverage(&line).as_ref().map_or(&line[..], String::as_bytes));
        }
        line.clear();
    }
    // A thread that wants to stop Go now waits until Go has exited.
    let mut stopping = stop.lock();
    let Some(mut go) = stopping.go.take() else { return Ok(()) };
    let status = go.wait().map_err(GoError::Start)?;
    if status.success() { Ok(()) } else { Err(GoError::Build(status)) }
}

/// Returns false for lines that would mislead the user: Go reports that the tests of a package passed, although they
/// did not run yet, or that it has none.
fn is_of_interest(line: &[u8]) -> bool {
    ![&b"ok  \t"[..], b"?   \t", b"PASS\n", b"FAIL\n"].iter().any(|start| line.starts_with(start))
}

/// Returns Go's line with the coverage of a package without tests, in the form of muster's other such lines.
fn as_coverage(line: &[u8]) -> Option<String> {
    let (package, told) = str::from_utf8(line).ok()?.strip_prefix('\t')?.split_once("\t\tcoverage: ")?;
    Some(format!("coverage: {} · {package}\n", told.trim_end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn go_output_shows_only_errors() {
        assert!(!is_of_interest(b"ok  \texample.com/m\t0.002s\n") && !is_of_interest(b"?   \tm\t[no test files]\n"));
        assert!(
            is_of_interest(b"FAIL\texample.com/m [build failed]\n") && is_of_interest(b"./a.go:3:5: undefined: x\n")
        );
    }

    #[test]
    fn stop_before_start_still_ends_go() {
        for before in [true, false] {
            let stop = Stop::default();
            let mut command = Command::new("sh");
            command.args(["-c", "echo; exec sleep 1000"]);
            if before {
                stop.stop();
            }
            let ended = run(command, &stop, &mut |_| stop.stop());
            assert!(matches!(ended, Err(GoError::Build(_))), "{ended:?}");
        }
    }
}
