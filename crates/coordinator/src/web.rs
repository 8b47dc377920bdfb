//! The read-only HTTP API and the web page. Each node answers from its own state, so both work during an election.

#![allow(elided_lifetimes_in_paths, reason = "utoipa takes a lifetime for a part of the schema's name")]

mod app;
mod cache;
mod cluster;
mod ends;
mod events;
mod guards;
mod health;
mod history;
mod limits;
pub mod local;
mod output;
mod problem;
pub(crate) mod routes;
mod runs;
mod scan;
mod sign_in;
mod stored;
mod tasks;
mod visitor;
