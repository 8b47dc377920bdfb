//! Maintenance of clusters of real processes.

#[path = "maintenance/backups.rs"]
mod backups;
#[path = "maintenance/damage.rs"]
mod damage;
#[path = "maintenance/recovery.rs"]
mod recovery;
#[path = "maintenance/rolling.rs"]
mod rolling;
#[path = "maintenance/s3.rs"]
mod s3;
#[path = "maintenance/schedule.rs"]
mod schedule;
#[path = "maintenance/shortages.rs"]
mod shortages;
mod support;
