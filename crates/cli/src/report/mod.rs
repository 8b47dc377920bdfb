//! Turns a run's events into reports: lines for people, NDJSON, JUnit. Reports receive the events in order, and never
//! ask the coordinator anything. No report can stop the run: one that can no longer be written is dropped.

pub(crate) mod events;
pub(crate) mod failure;
pub(crate) mod file;
pub(crate) mod go_json;
pub(crate) mod hints;
pub(crate) mod human;
pub(crate) mod junit;
pub(crate) mod ledger;
pub(crate) mod live;
pub(crate) mod markdown;
pub(crate) mod ndjson;
pub(crate) mod plain;
pub(crate) mod rows;
mod shared_causes;
pub(crate) mod table;
pub(crate) mod tally;
pub(crate) mod text;
pub(crate) mod warnings;

pub(crate) use events::{Event, Report, Reports};
pub(crate) use muster_report::{attempt, duration, json, json_words, sanitise, status_json};
