//! Delays the effect of SIGTERM, with which the keeper stops a test. The runner can then save the test's output.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use signal_hook::consts::SIGTERM;
use signal_hook::{flag, low_level};

struct Flags {
    is_immediate: Arc<AtomicBool>,
    has_come: Arc<AtomicBool>,
}

impl Flags {
    fn register() -> io::Result<Self> {
        let flags = Self { is_immediate: Arc::new(AtomicBool::new(true)), has_come: Arc::default() };
        flag::register_conditional_default(SIGTERM, Arc::clone(&flags.is_immediate))?;
        flag::register(SIGTERM, Arc::clone(&flags.has_come))?;
        Ok(flags)
    }
}

/// While this exists, SIGTERM only interrupts a wait. It ends the process when this is dropped.
pub(crate) struct DelayedTermination(&'static Flags);

impl DelayedTermination {
    pub(crate) fn begin() -> io::Result<Self> {
        static FLAGS: OnceLock<io::Result<Flags>> = OnceLock::new();
        let flags = FLAGS.get_or_init(Flags::register).as_ref();
        let flags = flags.map_err(|error| io::Error::other(format!("cannot handle SIGTERM: {error}")))?;
        flags.is_immediate.store(false, Ordering::SeqCst);
        Ok(Self(flags))
    }

    /// Returns true if the signal has come.
    pub(crate) fn is_due(&self) -> bool {
        self.0.has_come.load(Ordering::SeqCst)
    }
}

impl Drop for DelayedTermination {
    fn drop(&mut self) {
        self.0.is_immediate.store(true, Ordering::SeqCst);
        if self.is_due() {
            // It fails only for an unknown signal.
            let _ = low_level::emulate_default_handler(SIGTERM);
        }
    }
}
