//! Finds the interpreter of a pytest project, and has its suite loaded and listed. If this process hosts, the process that
//! has loaded the suite stays alive, and runners are forked from it.

mod cache;
mod child;
mod collect;
pub(crate) mod collected;
mod deaths;
mod earlier;
mod ends;
mod joint;
mod list;
mod loaded;
mod offer;
mod quick;
mod remote;
mod slots;
mod stored_end;
mod suite;
mod verdict;

pub(crate) use cache::Cache;
pub(super) use earlier::{keep_groups, still_there};
pub(crate) use ends::SessionEnds;
pub(super) use list::{Request, list_for};
pub(crate) use loaded::Loaded;
pub(super) use slots::slots;
