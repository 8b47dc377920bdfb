//! Finds the process that hosts a project's coordinator, or becomes it. Each project has one data directory, which the
//! hosting process locks. Other processes connect through a unix socket. If no process hosts, they read the data
//! directly, without writing.

pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod consensus;
pub(crate) mod files;
pub(crate) mod find;
pub(crate) mod hosting;
pub(crate) mod lock;
pub(crate) mod offline;
pub(crate) mod own_dir;
pub(crate) mod pages;
pub(crate) mod place;
mod private_dir;
pub(crate) mod private_env;
pub(crate) mod project;
pub(crate) mod project_data;
pub(crate) mod reader;
pub(crate) mod serving;
pub(crate) mod session;
pub(crate) mod socket;
mod state_dir;

pub(crate) use place::ProjectDir;
pub(crate) use reader::Reader;
pub(crate) use session::Session;
