//! Information from the operating system: processes, control groups, clocks, memory and GPUs.

pub(crate) mod cgroup;
pub(crate) mod clock;
pub(crate) mod deadlock;
pub(crate) mod failed_child;
pub(crate) mod gpus;
pub(crate) mod oom;
pub(crate) mod process_handle;
pub(crate) mod process_identity;
pub(crate) mod procfs;
pub(crate) mod resources;
pub(crate) mod signals;
