//! Support for pytest: whether a project uses it, with which interpreter, which tests exist, how they are grouped, and
//! how they run.
//!
//! pytest itself loads the suite, with muster's plugin ([`install`]), which uses the protocol of
//! `docs/runner-protocol.md`. This module is the other side. It detects *that* pytest is used ([`detect`]), describes
//! how to start it ([`runner_spec`]), reads the list of tests that it sends ([`listing`]) and creates tasks for them
//! ([`tasks`]).

pub mod detect;
pub mod group;
pub mod interpreter;
mod known;
pub mod listed;
pub mod listing;
mod load_error;
pub mod names;
pub mod offer;
mod plugin;
mod processes;
pub mod python;
mod site_packages;
mod spec;
mod tasks;

pub use group::{GroupBy, SUITE_GROUP};
pub use load_error::load_error;
pub use plugin::{PLUGIN, fill_in, install, installed};
pub use processes::processes_wanted;
pub use spec::{
    PLUGIN_ARGUMENT, Suite, allow_head_start, describe_last_run, expect_at_end, expect_bundles, expect_default_slots,
    expect_one_slot, expect_shape, has_default_slots, is_here, is_independent, run_in_one_process, runner_spec,
};
pub use tasks::tasks;
