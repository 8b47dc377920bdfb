//! Runs coordinators and workers on separate simulated machines. Connections between them break, and processes stop.
//!
//! Needs root and nftables. Prints a clear message if they are missing.

mod disks;
mod lab;
mod minorities;
mod net;
mod partitions;
mod record;
mod sleepers;
mod strangers;
mod workers;

/// Number of tasks in a run, and index of the first task that waits.
const TASKS: usize = 40;
const HELD: usize = 12;
