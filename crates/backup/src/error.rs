//! Adds the action and the place to I/O errors.

use std::fmt::Display;
use std::io;

/// Returns a function that prefixes an error with "cannot ACTION PLACE".
pub(crate) fn cannot(action: &str, place: impl Display) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        let cure = match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "; free some space there",
            _ => "",
        };
        io::Error::other(format!("cannot {action} {place}: {error}{cure}"))
    }
}

/// Returns the error for a backup that differs from what was written.
pub(crate) fn damaged(why: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the backup is damaged: {why}; use another backup"))
}
