//! Keeps transparent huge pages as muster's caller has set them.
//!
//! The allocator turns them off for the process before `main`, and all children would inherit that. Tests with large
//! arrays, such as NumPy's, would take twice as long.

use std::sync::atomic::{AtomicBool, Ordering};

use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

static WERE_ALLOWED: AtomicBool = AtomicBool::new(false);

/// The allocator's constructor has the priority 101, so this one runs first.
#[expect(unsafe_code, reason = "only a constructor runs before the allocator's")]
#[unsafe(link_section = ".init_array.00100")]
#[used]
static NOTE_SETTING: extern "C" fn() = note_setting;

extern "C" fn note_setting() {
    WERE_ALLOWED.store(transparent_huge_pages_are_disabled() == Ok(false), Ordering::Relaxed);
}

/// Call before any child starts. The allocator still asks for no huge pages itself.
pub(crate) fn restore() {
    if WERE_ALLOWED.load(Ordering::Relaxed) {
        // If this is forbidden, so was the allocator's change.
        let _ = disable_transparent_huge_pages(false);
    }
}
