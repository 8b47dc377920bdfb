//! Stands between cargo and a test program, as described in [`crate::capture`]. It does the same for `rustdoc --test`.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

pub use crate::capture::{FILE_VARIABLE, Start, noted};
use crate::capture::{finish, here, note, program, text};

/// Name under which muster replaces `rustdoc` while cargo runs.
pub const RUSTDOC: &str = "rustdoc";
/// Variable for the `rustdoc` that cargo would have started.
pub const REAL_RUSTDOC_VARIABLE: &str = "MUSTER_CAPTURE_RUSTDOC";

/// Returns true if cargo started this process in place of `rustdoc`.
pub fn is_rustdoc(program: &std::ffi::OsStr) -> bool {
    Path::new(program).file_name().is_some_and(|name| name == RUSTDOC) && env::var_os(FILE_VARIABLE).is_some()
}

/// Runs in place of a test program. `words` are the path and the arguments of that program.
pub fn program_main(words: impl Iterator<Item = OsString>) -> ExitCode {
    finish(program(words).and_then(|(program, args)| note(&Start { program: Some(program), args, ..here()? })))
}

/// Runs in place of `rustdoc`. Calls that do not run tests are passed on to the real `rustdoc`.
pub fn rustdoc_main(words: impl Iterator<Item = OsString>) -> ExitCode {
    let words: Vec<OsString> = words.collect();
    if !words.iter().any(|word| word == "--test") {
        let real = env::var_os(REAL_RUSTDOC_VARIABLE).unwrap_or_else(|| RUSTDOC.into());
        let error = Command::new(real).args(words).exec();
        return finish(Err(format!("cannot start rustdoc: {error}")));
    }
    let args: Result<Vec<String>, String> = words.into_iter().map(text).collect();
    finish(args.and_then(|args| note(&Start { program: None, args, ..here()? })))
}
