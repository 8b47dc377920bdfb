//! Checks the disk of the data directory.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use bytesize::ByteSize;
use muster_coordinator::{HostGauges, ProcessGauges};

use super::check::{Check, Verdict};
use super::limits::{DISK_RESERVES_MIN, FSYNCS, LATENCY_MAX, PATIENCE};

/// Checks the directory, or its nearest parent if it does not exist yet. Leaves no file behind.
pub(super) fn check(data: &Path) -> Vec<Check> {
    let dir = data.ancestors().find(|dir| dir.exists()).unwrap_or(data);
    let fsync = fsync(dir).unwrap_or_else(|error| {
        let advice = "run this as the user of the service, or choose another --data-dir";
        Verdict::Failed.of("fsync", format!("cannot write in {}: {error}; {advice}", dir.display()))
    });
    vec![fsync, space(dir)]
}

fn fsync(dir: &Path) -> io::Result<Check> {
    let mut file = tempfile::tempfile_in(dir)?;
    if rustix::fs::fstatfs(&file)?.f_type == libc::TMPFS_MAGIC as rustix::fs::FsWord {
        let text = format!("{} is in memory, so a reboot loses the data: use a disk", dir.display());
        return Ok(Verdict::Warning.of("fsync", text));
    }
    let mut times = Vec::new();
    while times.len() < FSYNCS && times.iter().sum::<Duration>() < PATIENCE {
        let began = Instant::now();
        file.write_all(&rand::random::<[u8; 4_096]>())?;
        file.sync_data()?;
        times.push(began.elapsed());
    }
    Ok(judge_times(dir, times))
}

fn judge_times(dir: &Path, mut times: Vec<Duration>) -> Check {
    times.sort();
    let [median, p99] = [50, 99].map(|percent| times[(times.len() * percent).div_ceil(100) - 1]);
    let text = format!("p99 {p99:.1?}, median {median:.1?} for {} appends in {}", times.len(), dir.display());
    Verdict::Ok
        .of("fsync", text)
        .warn_if(p99 > LATENCY_MAX, "every write waits for this; use a faster or less busy disk")
}

fn space(dir: &Path) -> Check {
    let Some(disk) = ProcessGauges::new(None, Some(dir.to_owned())).disk() else {
        return Verdict::Unknown.of("disk", format!("cannot read the free space of {}", dir.display()));
    };
    let text = format!("{} free in {}", ByteSize(disk.bytes), dir.display());
    let advice = format!("a coordinator refuses runs below {}; free some space", ByteSize(disk.limit_bytes));
    if disk.bytes < disk.limit_bytes {
        return Verdict::Failed.of("disk", format!("{text}: {advice}"));
    }
    Verdict::Ok.of("disk", text).warn_if(disk.bytes < DISK_RESERVES_MIN * disk.limit_bytes, &advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_than_one_percent_of_slow_fsyncs_warns() {
        let verdict = |slow, fast| {
            let times = [vec![2 * LATENCY_MAX; slow], vec![Duration::ZERO; fast]].concat();
            judge_times(Path::new("data"), times).verdict
        };
        assert_eq!(
            [verdict(2, 198), verdict(3, 197), verdict(1, 0)],
            [Verdict::Ok, Verdict::Warning, Verdict::Warning]
        );
    }
}
