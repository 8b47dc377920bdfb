//! Messages between a keeper and its runners, as `docs/runner-protocol.md` describes them. Both sides ignore fields that
//! they do not know. pytest's runner has its own side, in `python/muster_pytest/wire.py`.

pub mod frame;
mod from_keeper;
mod from_runner;

pub use from_keeper::{Batch, EarlierTest, Item, KeeperMessage, Place, Program};
pub use from_runner::{Expectation, Hello, Ordered, Outcome, RunnerMessage, TestResult};
pub use muster_proto::{SETUP_PHASE, SHOWN_FROM};

/// Most fields have their default value, and are left out of a message then.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
