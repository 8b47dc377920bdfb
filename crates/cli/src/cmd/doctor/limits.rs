//! Thresholds and time limits of the checks.

use std::time::Duration;

/// Number of appends that are timed, unless [`PATIENCE`] ends first.
pub(super) const FSYNCS: usize = 200;
/// Number of timed requests to each peer.
pub(super) const ROUND_TRIPS: usize = 5;
/// Time limit of one check.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// An fsync or a round trip above this makes the leader raise its timeouts.
pub(super) const LATENCY_MAX: Duration = Duration::from_millis(60);
/// Difference between clocks that counts as skew. The `Date` header has whole seconds, and servers cache it.
pub(super) const SKEW_MAX: Duration = Duration::from_secs(3);
/// Below this hard limit, a coordinator serves fewer connections.
pub(super) const OPEN_FILES_MIN: u64 = 8_192;
/// Processes and threads that parallel tests commonly need.
pub(super) const PROCESSES_MIN: u64 = 4_096;
/// Memory for about 300,000 unfinished tasks.
pub(super) const MEMORY_BYTES_MIN: u64 = 512 << 20;
/// Free space, in disk reserves. The alert `MusterDiskLow` has the same threshold.
pub(super) const DISK_RESERVES_MIN: u64 = 8;
/// First version of Linux that can kill a control group.
pub(super) const CGROUP_KILL_LINUX: [u32; 2] = [5, 14];
