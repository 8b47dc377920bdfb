//! Watches a cluster. [`observe`] asks every coordinator and returns an [`observation`]. [`findings`] and [`health`]
//! judge it, and [`state`] stores it. [`view`], [`plain`] and [`json`] show it. Only `observe` uses the network; all
//! other modules are pure. `muster recover` starts with the same observation and the same findings.

mod anomalies;
mod checksums;
pub(crate) mod events;
pub(crate) mod finding;
pub(crate) mod findings;
pub(crate) mod health;
pub(crate) mod input;
pub(crate) mod json;
pub(crate) mod observation;
pub(crate) mod observe;
mod page;
pub(crate) mod plain;
mod rows;
#[cfg(test)]
pub(crate) mod samples;
pub(crate) mod state;
pub(crate) mod view;
mod work;
