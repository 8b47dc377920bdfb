//! Identity and permissions of callers, and the record of what they did.

pub(crate) mod audit;
pub(crate) mod caller;
pub(crate) mod certificate;
pub(crate) mod gate;
pub(crate) mod guard;
pub(crate) mod local_user;
pub(crate) mod tenant;
