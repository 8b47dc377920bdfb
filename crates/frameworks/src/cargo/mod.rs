//! Support for Rust's cargo: tests of the standard test harness, and whole programs with another harness.
//!
//! Only cargo knows how to start a test program: directory, `CARGO_*`, variables of build scripts, library path. So
//! muster runs `cargo test`, which builds the programs and then starts each one through muster. muster records how each
//! program was started and runs nothing ([`capture`]). Cargo's messages about what it has built ([`artifacts`]) name
//! packages and targets. Then each program lists its tests ([`listing`]).

pub mod arguments;
pub mod artifacts;
pub mod capture;
pub mod collect;
mod compile_ahead;
mod config;
pub mod detect;
pub mod doc_examples;
pub mod harness_words;
mod listing;
mod manifest;
pub mod needed;
pub mod rustup;
mod shared_env;
mod user_runner;

pub use collect::{CargoError, DOC_TESTS, Request, collect};
pub use shared_env::share_variables;
