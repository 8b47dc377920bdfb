//! Repairs a cluster. A [`plan`] lists repairs for the problems that [`crate::monitor`] finds. [`repair`] carries them
//! out one by one, as often as [`record`] allows. Only `repair` and `halt` change anything; `plan` is pure.

pub(crate) mod caution;
pub(crate) mod config;
pub(crate) mod decider;
pub(crate) mod flapping;
pub(crate) mod halt;
pub(crate) mod logs;
pub(crate) mod plan;
pub(crate) mod record;
pub(crate) mod repair;
pub(crate) mod trail;
