//! muster's own runner: a process in a slot of the keeper that executes tests of programs, in batches.
//!
//! It implements the runner's side of `docs/runner-protocol.md` ([`protocol`], [`link`]). The program's dialect defines
//! what a batch means: [`libtest`] is Rust's test harness, [`go`] is Go's, and [`adapter`] is any framework that a
//! project describes. The process has one thread, and perhaps one for a [`relay`]. The keeper may kill it at any time
//! with everything that it started; nothing that it holds is needed afterwards. [`lister`] is a similar process that
//! lists tests and runs none, and [`compile_ahead`] one that holds doc tests back.

mod adapter;
mod child;
mod company;
mod compile_ahead;
mod go;
mod libtest;
mod limits;
mod link;
mod lister;
mod main_loop;
mod outputs;
mod printed;
mod process_end;
mod relay;
mod runner;
mod selection;
mod stream;
mod termination;
#[cfg(test)]
mod testing;
mod unrunnable;
mod watch;

use std::ffi::OsString;
use std::process::ExitCode;

use muster_frameworks::{COMPILE_AHEAD_WORD, LIST_WORD};

/// Exit code of a broken runner, as defined by the protocol.
const BROKEN: u8 = 70;

/// Runs until the keeper ends it or disconnects. The first of `words` may ask for another job.
pub fn main(words: impl IntoIterator<Item = OsString>) -> ExitCode {
    let mut words = words.into_iter();
    let ended = match words.next().as_ref().and_then(|word| word.to_str()) {
        Some(LIST_WORD) => return lister::main(words),
        Some(COMPILE_AHEAD_WORD) => compile_ahead::run(words),
        _ => main_loop::run().map(|()| ExitCode::SUCCESS),
    };
    ended.unwrap_or_else(|error| {
        complain(&error.to_string());
        ExitCode::from(BROKEN)
    })
}

/// Prints a message on standard error. The keeper shows it with the other output of this run's runners.
#[expect(clippy::print_stderr, reason = "the keeper keeps what a runner prints")]
fn complain(text: &str) {
    eprintln!("muster: runner: {text}");
}
