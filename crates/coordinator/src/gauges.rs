//! Reads memory, disk usage and open files of this process from the operating system.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_core::leader::Usage;
use muster_machine::Memory;
use muster_raft::DamagedFiles;
use parking_lot::Mutex;
use rustix::fs::statvfs;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use crate::limits::{DISK_RESERVE_BYTES_MAX, DISK_RESERVE_SHARE, OPEN_FILES_REUSE_MS};

/// Reads memory and disk values. A value that cannot be read is `None`.
pub trait HostGauges: Send + Sync + 'static {
    /// Returns the memory that this process uses, and its limit.
    fn memory(&self) -> Option<Usage>;

    /// Returns the free space on the disk, and the space that must stay free.
    fn disk(&self) -> Option<Usage>;

    /// Returns the number of open files, and its limit.
    fn open_files(&self) -> Option<(u64, u64)> {
        None
    }

    /// Returns the damaged files that are still in the data directory.
    fn damaged_files(&self) -> DamagedFiles {
        DamagedFiles::default()
    }
}

/// Memory and disk usage of this process, as reported by Linux.
#[derive(Clone, Debug)]
pub struct ProcessGauges {
    memory_limit_bytes: Option<u64>,
    data: Option<PathBuf>,
    damaged: DamagedFiles,
    open_files: Arc<Mutex<Option<(Instant, u64)>>>,
}

impl ProcessGauges {
    /// Creates the gauges with this memory limit, or with a detected one. `data` is the directory on whose disk some
    /// space must stay free.
    pub fn new(memory_limit_bytes: Option<u64>, data: Option<PathBuf>) -> Self {
        let memory_limit_bytes = memory_limit_bytes.or_else(memory_limit_bytes_found);
        Self { memory_limit_bytes, data, damaged: DamagedFiles::default(), open_files: Arc::default() }
    }

    /// Reports these files as long as they exist.
    pub fn with_damaged(self, damaged: DamagedFiles) -> Self {
        Self { damaged, ..self }
    }
}

impl HostGauges for ProcessGauges {
    fn memory(&self) -> Option<Usage> {
        Some(Usage { bytes: resident_bytes()?, limit_bytes: self.memory_limit_bytes? })
    }

    fn disk(&self) -> Option<Usage> {
        let stat = statvfs(self.data.as_deref()?).ok()?;
        let total = stat.f_blocks.saturating_mul(stat.f_frsize);
        let limit_bytes = DISK_RESERVE_BYTES_MAX.min(total / DISK_RESERVE_SHARE);
        Some(Usage { bytes: stat.f_bavail.saturating_mul(stat.f_frsize), limit_bytes })
    }

    fn open_files(&self) -> Option<(u64, u64)> {
        let limit = getrlimit(Resource::Nofile).current?;
        let mut last = self.open_files.lock();
        if last.is_none_or(|(at, _)| at.elapsed() >= Duration::from_millis(OPEN_FILES_REUSE_MS)) {
            let open = match std::fs::read_dir("/proc/self/fd") {
                Ok(all) => all.count() as u64,
                Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => limit,
                Err(_) => return None,
            };
            *last = Some((Instant::now(), open));
        }
        last.map(|(_, open)| (open, limit))
    }

    fn damaged_files(&self) -> DamagedFiles {
        let left = |all: &[PathBuf]| all.iter().filter(|path| path.try_exists().unwrap_or(true)).cloned().collect();
        DamagedFiles { votes: left(&self.damaged.votes), snapshots: left(&self.damaged.snapshots) }
    }
}

/// Returns the main memory that this process uses, in bytes.
fn resident_bytes() -> Option<u64> {
    let statm = std::fs::read_to_string("/proc/self/statm").ok()?;
    let resident: u64 = statm.split_whitespace().nth(1)?.parse().ok()?;
    Some(resident * u64::try_from(rustix::param::page_size()).ok()?)
}

/// Returns the memory limit from the control groups of this process. If they set no limit, returns half of the
/// machine's memory.
fn memory_limit_bytes_found() -> Option<u64> {
    let memory = Memory::read(Path::new("/"))?;
    Some(memory.allowed_bytes.unwrap_or(memory.machine_bytes / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gauges_report_memory_and_disk() {
        let gauges = ProcessGauges::new(Some(1 << 40), Some(std::env::temp_dir()));
        let memory = gauges.memory().expect("Linux says so");
        let held = vec![1u8; 64 << 20];
        let more = gauges.memory().expect("Linux says so").bytes - memory.bytes;
        assert!(more >= (held.len() / 2) as u64, "{more} bytes more");
        assert_eq!(memory.limit_bytes, 1 << 40);
        assert!(gauges.disk().expect("a disk").limit_bytes <= DISK_RESERVE_BYTES_MAX);
        assert_eq!(ProcessGauges::new(None, None).disk(), None, "nothing must stay free");
    }
}
