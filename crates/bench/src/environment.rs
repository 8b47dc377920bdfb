//! Describes the machine and the build. Every report prints them, because figures of different machines are not
//! comparable.

use std::path::Path;

use anyhow::Context;
use serde::Serialize;

use crate::floor;

/// The machine and the build.
#[derive(Debug, Serialize)]
pub(crate) struct Environment {
    version: String,
    build: &'static str,
    kernel: String,
    cores: usize,
    processor: String,
    memory_mib: u64,
    /// Median time to append 4 KiB and call fdatasync.
    fdatasync_us: u64,
    /// Median time for a thread to wake another thread and be woken by it.
    wake_and_answer_us: f64,
}

impl Environment {
    /// Inspects this machine, and measures the disk below `dir`.
    pub(crate) fn observe(dir: &Path) -> anyhow::Result<Self> {
        let processor = first_value("/proc/cpuinfo", "model name")?;
        let memory_kib: u64 = first_value("/proc/meminfo", "MemTotal")?.trim_end_matches(" kB").parse()?;
        Ok(Self {
            version: env!("CARGO_PKG_VERSION").into(),
            build: if cfg!(debug_assertions) { "debug" } else { "release" },
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?.trim().into(),
            cores: std::thread::available_parallelism()?.get(),
            processor,
            memory_mib: memory_kib / 1024,
            fdatasync_us: floor::append_and_fsync_us(dir, 1)?,
            wake_and_answer_us: floor::wake_and_answer_us()?,
        })
    }

    /// Returns the number of cores that this process may use.
    pub(crate) fn cores(&self) -> usize {
        self.cores
    }

    /// Returns a description in one line for users.
    pub(crate) fn line(&self) -> String {
        let Self { version, build, kernel, cores, processor, memory_mib, fdatasync_us, wake_and_answer_us } = self;
        format!(
            "muster {version} ({build} build) · {cores} cores, {processor} · {memory_mib} MiB · Linux {kernel} · \
             append 4 KiB + fdatasync: median {fdatasync_us} us · a thread wakes another and is woken: \
             {wake_and_answer_us:.0} us"
        )
    }
}

fn first_value(file: &str, key: &str) -> anyhow::Result<String> {
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {file}"))?;
    let line = text.lines().find(|line| line.starts_with(key));
    let value = line.and_then(|line| line.split_once(':')).map_or("unknown", |(_, value)| value.trim());
    Ok(value.to_owned())
}
