//! Detects the labels and resources of this machine for a worker.

use std::fs;
use std::path::Path;

use muster_machine::Memory;
use muster_proto::resource::{CPU, DISK_MIB, GPU, MEMORY_MIB};
use muster_proto::v1::{KeyValue, Resource};

use crate::system::gpus::Gpus;

/// Labels and resources that a worker declares by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detected {
    /// `os`, `arch`, `host`, `cpus`, `libc`.
    pub labels: Vec<KeyValue>,
    /// `cpu`, `memory_mib`, `disk_mib`, and `gpu` if there is one.
    pub resources: Vec<Resource>,
    /// GPUs; their number equals the resource `gpu`.
    pub gpus: Gpus,
    /// Number of processors that this process may use. It is the default number of slots.
    pub cpus: u32,
}

impl Detected {
    /// Sets the amount of a resource, whatever was detected; 0 removes it.
    ///
    /// # Errors
    /// Returns the reason if this amount is not possible.
    pub fn declare(&mut self, name: &str, amount: u64) -> Result<(), String> {
        if name == GPU {
            self.gpus = Gpus::here(Some(amount))?;
        }
        self.resources.retain(|resource| resource.name != name);
        if amount > 0 {
            self.resources.push(Resource { name: name.to_owned(), amount });
        }
        Ok(())
    }
}

/// Detects the resources of this machine and of the disk that contains `data`. Anything that cannot be determined is
/// left out.
pub fn detect(data: &Path) -> Detected {
    let cpus = std::thread::available_parallelism().map_or(1, |cpus| u32::try_from(cpus.get()).unwrap_or(1));
    let host = fs::read_to_string("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned());
    let label = |key: &str, value: &str| KeyValue { key: key.into(), value: value.into() };
    let mut labels = vec![label("os", std::env::consts::OS), label("arch", std::env::consts::ARCH)];
    labels.push(label("cpus", &cpus.to_string()));
    labels.extend(libc().map(|name| label("libc", name)));
    labels.extend(host.ok().filter(|name| !name.is_empty()).map(|name| label("host", &name)));
    let gpus = Gpus::here(None).unwrap_or_default();
    let gpu = Some(gpus.count() as u64);
    let found = [(CPU, Some(u64::from(cpus))), (MEMORY_MIB, memory_mib()), (DISK_MIB, disk_mib(data)), (GPU, gpu)];
    let found = found.into_iter().filter_map(|(name, amount)| Some((name, amount.filter(|amount| *amount > 0)?)));
    let resources = found.map(|(name, amount)| Resource { name: name.into(), amount }).collect();
    Detected { labels, resources, gpus, cpus }
}

/// Returns the free disk space, in MiB.
fn disk_mib(data: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(data).ok()?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize) >> 20)
}

/// Returns the C library whose loader is installed: glibc or musl. A program that needs no loader runs with both.
fn libc() -> Option<&'static str> {
    let names = ["/lib64", "/lib"].into_iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten();
    let names: Vec<String> = names.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
    let has = |start: &str| names.iter().any(|name| name.starts_with(start));
    match () {
        () if has("ld-linux") => Some("gnu"),
        () if has("ld-musl") => Some("musl"),
        () => None,
    }
}

/// Returns the machine's memory, or the limit of the control groups if that is lower.
fn memory_mib() -> Option<u64> {
    let memory = Memory::read(Path::new("/"))?;
    Some(memory.allowed_bytes.unwrap_or(memory.machine_bytes) >> 20)
}

#[cfg(test)]
mod tests {
    use muster_proto::resource::amount_of;

    use super::*;

    #[test]
    fn detect_finds_cpus_memory_and_os() {
        let found = detect(Path::new("/"));
        assert!(found.cpus >= 1 && found.gpus.count() as u64 == amount_of(&found.resources, GPU));
        assert_eq!(amount_of(&found.resources, CPU), u64::from(found.cpus));
        assert!(found.labels.iter().any(|label| label.key == "os" && label.value == "linux"));
        assert!(found.resources.iter().any(|resource| resource.name == "memory_mib" && resource.amount > 0));
    }

    #[test]
    fn declared_resources_have_priority() {
        let mut found = Detected { resources: vec![Resource { name: CPU.into(), amount: 8 }], ..Detected::default() };
        for (name, amount) in [(CPU, 3), ("license", 2), ("license", 1), (MEMORY_MIB, 0)] {
            found.declare(name, amount).expect("possible");
        }
        let amounts = [CPU, "license", MEMORY_MIB].map(|name| amount_of(&found.resources, name));
        assert_eq!((amounts, found.resources.len()), ([3, 1, 0], 2));
    }
}
