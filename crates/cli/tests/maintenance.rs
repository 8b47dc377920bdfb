//! Maintenance of clusters of real processes.

#[path = "maintenance/backups.rs"]
mod backups;
#[path = "maintenance/recovery.rs"]
mod recovery;
#[path = "maintenance/rolling.rs"]
mod rolling;
#[path = "maintenance/s3.rs"]
mod s3;
#[path = "maintenance/schedule.rs"]
mod schedule;
mod support;
