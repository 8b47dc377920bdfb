//! Cleans up after a session that has died: kills its processes, and delivers its results.

pub(crate) mod farewell;
pub(crate) mod kill_processes;
pub(crate) mod local_spool;
pub(crate) mod spool_reader;
pub(crate) mod unreported;
