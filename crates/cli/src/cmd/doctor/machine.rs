//! Checks the clock, and the limits that this process inherited.

use std::io;

use bytesize::ByteSize;
use muster_coordinator::{HostGauges, ProcessGauges};
use rustix::process::{Resource, getrlimit};

use super::check::{Check, Verdict};
use super::limits::{MEMORY_BYTES_MIN, OPEN_FILES_MIN, PROCESSES_MIN};

pub(super) fn clock() -> Check {
    #[expect(unsafe_code, reason = "rustix has no adjtimex")]
    // SAFETY: `timex` consists of integers, so zeros are valid. With no mode set, the call only reads.
    let state = unsafe { libc::adjtimex(&mut std::mem::zeroed()) };
    match state {
        -1 => Verdict::Unknown.of("clock", format!("cannot read the clock's state: {}", io::Error::last_os_error())),
        libc::TIME_ERROR => {
            Verdict::Warning.of("clock", "not synchronised: certificates and tokens expire by this clock; enable NTP")
        }
        _ => Verdict::Ok.of("clock", "the kernel reports that the clock is synchronised"),
    }
}

pub(super) fn open_files() -> Check {
    limit("open-files", getrlimit(Resource::Nofile).maximum, OPEN_FILES_MIN, "LimitNOFILE, or ulimit -Hn")
}

pub(super) fn process_limit() -> Check {
    limit("processes", getrlimit(Resource::Nproc).current, PROCESSES_MIN, "LimitNPROC, or ulimit -u")
}

fn limit(name: &'static str, limit: Option<u64>, least: u64, setting: &str) -> Check {
    let Some(limit) = limit else { return Verdict::Ok.of(name, "there is no limit here") };
    let advice = format!("raise it to at least {least} with {setting}");
    Verdict::Ok.of(name, format!("the limit here is {limit}")).warn_if(limit < least, &advice)
}

pub(super) fn memory(configured: Option<ByteSize>) -> Check {
    let Some(memory) = ProcessGauges::new(configured.map(|limit| limit.as_u64()), None).memory() else {
        return Verdict::Unknown.of("memory", "cannot read the memory limit from /proc");
    };
    let text = format!("a coordinator started here may use {}", ByteSize(memory.limit_bytes));
    let advice = "large runs may be refused; raise memory-limit, or the limit of the control group";
    Verdict::Ok.of("memory", text).warn_if(memory.limit_bytes < MEMORY_BYTES_MIN, advice)
}
