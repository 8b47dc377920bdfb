//! Lists the tests of a suite on a worker (`docs/runner-protocol.md`, "Listing on a worker"). Starts the framework with
//! muster's plugin and receives the list from a socket. Prints the list in the form of [`listed`] after the framework's
//! own output. This process runs in a slot, like any command. No other process holds its output, so nothing can get
//! between the parts of the list.

mod printed;
mod receive;
mod socket;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use muster_frameworks::printable;
use muster_frameworks::pytest::listed;
use muster_frameworks::pytest::listing::Listing;

use crate::{BROKEN, complain};
use printed::Printed;
use receive::receive;

/// Exit code if there is no list, or if no test in it can be run.
const NOT_LISTED: u8 = 5;
/// Exit code for a command line that no worker uses.
const USAGE: u8 = 2;

/// Request from the worker.
#[derive(Debug, PartialEq, Eq)]
struct ListRequest {
    /// Id of the run to which the tests will belong.
    run_id: String,
    /// Directory in which a socket may be created.
    sockets: PathBuf,
    /// Command line of the framework with muster's plugin.
    argv: Vec<OsString>,
}

impl ListRequest {
    fn of(words: impl IntoIterator<Item = OsString>) -> Result<Self, String> {
        let mut words = words.into_iter();
        let mut next = |what: &str| words.next().ok_or_else(|| format!("{what} is missing"));
        let framework = next("the framework")?;
        if framework.to_str() != Some(muster_frameworks::pytest::PLUGIN) {
            return Err(format!("this muster cannot list tests of {}", framework.display()));
        }
        let run_id = next("the run")?.into_string().map_err(|id| format!("{} is not a run id", id.display()))?;
        let sockets = PathBuf::from(next("the directory for a socket")?);
        let argv: Vec<OsString> = words.collect();
        if argv.is_empty() { Err("the command is missing".into()) } else { Ok(Self { run_id, sockets, argv }) }
    }
}

/// Runs `muster runner list`; `words` are the arguments after it.
pub(crate) fn main(words: impl IntoIterator<Item = OsString>) -> ExitCode {
    let asked = match ListRequest::of(words) {
        Ok(asked) => asked,
        Err(problem) => {
            complain(&format!("{problem} (muster's worker lists the tests; its version may differ)"));
            return ExitCode::from(USAGE);
        }
    };
    match list(&asked) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(NOT_LISTED),
        Err(error) => {
            complain(&error.to_string());
            ExitCode::from(BROKEN)
        }
    }
}

/// Prints the list. Returns whether its tests can be run.
///
/// # Errors
/// Returns errors of this machine, not of the suite.
fn list(asked: &ListRequest) -> io::Result<bool> {
    let printed = Printed::to_stdout()?;
    let received = receive(asked, &printed)?;
    let mut output = printed.close()?;
    match received {
        Ok((listing, frames)) => {
            output.write_all(words_on(&listing).as_bytes())?;
            output.write_all(&frames)?;
            output.write_all(listed::end_line(&frames).as_bytes())?;
            Ok(listing.is_loaded())
        }
        Err(why) => {
            output.write_all(format!("muster: cannot list the tests: {why}\n").as_bytes())?;
            Ok(false)
        }
    }
}

/// Returns the errors of parts that could not be loaded, for readers of the output. If nothing at all can be run, the
/// framework has printed the reason.
fn words_on(listing: &Listing) -> String {
    let mut text = String::new();
    for problem in &listing.problems {
        let item = printable(problem.item.as_bytes());
        text.push_str(&format!("ERROR {item} could not be loaded\n{}\n", problem.text));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_command_line_is_refused() {
        let of = |words: &[&str]| ListRequest::of(words.iter().map(OsString::from));
        assert!(of(&["pytest", "r", "/d", "python3", "x"]).is_ok_and(|asked| asked.argv.len() == 2));
        for (words, says) in [
            (&[][..], "the framework is missing"),
            (&["nose", "r", "/d", "x"], "cannot list tests of nose"),
            (&["pytest", "r"], "directory"),
            (&["pytest", "r", "/d"], "command is missing"),
        ] {
            assert!(of(words).expect_err("refused").contains(says), "{words:?}");
        }
    }
}
