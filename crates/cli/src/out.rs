//! Writes to standard output and standard error for commands that print and exit. If the reader has exited, the command
//! ends quietly. Nothing here panics.

use std::io::{self, Write};

use serde::Serialize;

use crate::exit_code::Failure;
use crate::report::json;
use crate::report::sanitise;

/// Writes text to standard output.
///
/// # Errors
/// Fails if the text cannot be written. The failure has no message if the reader has exited.
pub(crate) fn put(text: &str) -> Result<(), Failure> {
    put_bytes(text.as_bytes())
}

/// Writes bytes to standard output and flushes them.
///
/// # Errors
/// As [`put`].
pub(crate) fn put_bytes(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| Failure::output(&error))
}

/// Writes one JSON object with its version and type.
///
/// # Errors
/// As [`put`].
pub(crate) fn put_json(kind: &str, body: impl Serialize) -> Result<(), Failure> {
    json::write_line(&mut io::stdout().lock(), kind, body).map_err(|error| Failure::output(&error))
}

/// Writes a message to standard error. Ignores errors, because there is no other place to report them.
pub(crate) fn complain(text: &str) {
    let _ = writeln!(io::stderr().lock(), "muster: {}", sanitise::paragraph(&muster_input::masked(text)));
}
