//! Backups. One file holds the replicated state at one log entry, and every file that this state refers to.
//!
//! | module | job |
//! |---|---|
//! | `frames` | the file format |
//! | `files` | the archives and project files that a state needs |
//! | `write`, `read` | a state to a backup, and back |
//! | `restore` | a backup to the data of a new cluster; verification |
//! | `name`, `store` | folders and S3 buckets |
//! | `save` | store, verify, and apply retention |
//!
//! All functions block. Errors are sentences for users.

mod error;
mod files;
mod frames;
pub mod limits;
mod name;
mod read;
mod restore;
mod save;
mod store;
#[cfg(test)]
mod tests;
mod write;

pub use name::{Name, Origin};
pub use read::Contents;
pub use restore::{Restore, Scratch, restore, verify};
pub use save::{prune, save};
pub use store::{Entry, Location, Store};
pub use write::{is_intact, write};
