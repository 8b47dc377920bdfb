//! The work of the node that leads.

pub(crate) mod archiver;
pub(crate) mod deadlines;
pub(crate) mod effects;
pub(crate) mod event;
pub(crate) mod host_restart;
pub(crate) mod leader_change;
pub(crate) mod load;
pub(crate) mod main_loop;
pub(crate) mod pending;
pub(crate) mod replies;
pub(crate) mod unrunnable;
pub(crate) mod worker_events;
pub(crate) mod worker_sessions;
