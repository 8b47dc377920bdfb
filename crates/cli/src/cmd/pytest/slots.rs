//! Chooses the number of slots for a pytest run on this machine.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_frameworks::pytest;
use muster_proto::v1::RunOptions;

use crate::limits::SLOTS_MAX;

/// Returns the user's `--slots`, or else a `-n` above the number of processors, as suites use whose tests mostly wait.
pub(crate) fn slots(options: &RunOptions, told: Option<u32>) -> Option<u32> {
    told.or_else(|| {
        let runner = options.runner.as_ref().filter(|runner| pytest::has_default_slots(runner))?;
        let words: Vec<String> = runner.argv.iter().skip(2).map(|word| String::from_utf8_lossy(word).into()).collect();
        let added = std::env::var("PYTEST_ADDOPTS").unwrap_or_default();
        let wanted = pytest::processes_wanted(&words, &added, Path::new(OsStr::from_bytes(&options.cwd)))?;
        let processors = std::thread::available_parallelism().map_or(1, usize::from);
        (wanted as usize > processors).then_some(wanted.min(SLOTS_MAX))
    })
}
