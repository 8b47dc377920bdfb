//! Maintenance of clusters of real processes.

mod backups;
mod damage;
mod recovery;
mod rolling;
mod s3;
mod schedule;
mod shortages;
