//! Tests the coordinator through its API. They are one program, because each program compiles the generic server again.

mod access;
mod archive;
mod blobs;
mod common;
mod failure;
mod forward;
mod left_over;
mod monitoring;
mod output;
mod overload;
mod phases;
mod pipeline;
mod raft;
mod reads;
mod recover;
mod remote_output;
mod secrets;
mod states;
mod submit_and_watch;
mod tokens;
mod workers;
