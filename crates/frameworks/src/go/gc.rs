//! Lets the `go` command collect its garbage less often. Its heap starts at 4 MiB, so it collects all the time while it
//! loads packages. Its tools can need far more memory, and they and the tests keep the user's setting.

use std::path::Path;

use muster_machine::Memory;

use super::settings::flag_of;
use crate::capture::Start;
use crate::limits::GO_GC_MEMORY_BYTES_MIN;

pub(super) const VARIABLE: &str = "GOGC";
/// Growth of the heap between two collections. Go's default is 100.
pub(super) const PERCENT: &str = "400";
/// Shell command that takes the variable away from a tool.
pub(super) const UNDO: &str = "unset GOGC; ";

fn is_set_by_user() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// Returns true if muster may set the variable for `go test` with these flags.
pub(super) fn may_tune<'a>(mut flags: impl Iterator<Item = &'a String>) -> bool {
    // The user's wrapper would pass the variable on.
    let wraps_tools = flags.any(|word| flag_of(word).is_some_and(|flag| flag.starts_with("toolexec")));
    let has_room = |memory: Memory| memory.allowed_bytes.unwrap_or(memory.machine_bytes) >= GO_GC_MEMORY_BYTES_MIN;
    !wraps_tools && !is_set_by_user() && Memory::read(Path::new("/")).is_some_and(has_room)
}

/// Takes muster's variable away from a test program.
pub(super) fn undo(start: &mut Start) {
    if !is_set_by_user() {
        start.env.retain(|(name, _)| name != VARIABLE);
    }
}
