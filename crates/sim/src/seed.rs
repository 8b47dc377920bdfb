//! Runs one seed from beginning to end.

use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::judge::Violation;
use crate::limits::SHARING_SEEDS;
use crate::sharing;
use crate::tally::Tally;
use crate::trace::Lines;
use crate::world::World;

/// Result of one seed.
#[derive(Clone, Debug)]
pub struct SeedReport {
    /// The seed.
    pub seed: u64,
    /// The violation, if a rule was broken.
    pub violation: Option<Violation>,
    /// Number of events.
    pub events: u64,
    /// Virtual time that has passed, in microseconds.
    pub simulated_us: u64,
    /// Number of applied log entries.
    pub entries: u64,
    /// Number of submitted tasks.
    pub tasks: u64,
    /// Checksum of the final state; 0 after a panic.
    pub checksum: u128,
    /// Counts of the events that the seed went through.
    pub tally: Tally,
}

thread_local! {
    static LAST_PANIC: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Stops printing panics of the code under test. The report contains them with their location.
pub fn catch_panics_quietly() {
    std::panic::set_hook(Box::new(|panic| {
        let text = panic.to_string();
        LAST_PANIC.with(|last| last.replace(text));
    }));
}

/// Runs a seed with the fast checks only.
pub fn run_seed(seed: u64) -> SeedReport {
    run(seed, None, false)
}

/// Runs a seed with a full recount after every entry, and reports its history line by line. The same seed always gives
/// the same bytes, on every machine.
pub fn replay(seed: u64, lines: Lines) -> SeedReport {
    run(seed, Some(lines), true)
}

fn run(seed: u64, lines: Option<Lines>, recount_always: bool) -> SeedReport {
    muster_core::planted::begin_world();
    let world = catch_unwind(AssertUnwindSafe(|| {
        let mut outcome = World::new(seed, lines, recount_always).run();
        if outcome.violation.is_none() && seed.is_multiple_of(SHARING_SEEDS) {
            outcome.violation = sharing::judge(seed);
        }
        outcome
    }));
    match world {
        Ok(outcome) => SeedReport {
            seed,
            violation: outcome.violation,
            events: outcome.events,
            simulated_us: outcome.simulated_us,
            entries: outcome.entries,
            tasks: outcome.tasks,
            checksum: outcome.checksum,
            tally: outcome.tally,
        },
        Err(payload) => {
            let said = payload.downcast_ref::<String>().cloned();
            let said = said.or_else(|| payload.downcast_ref::<&str>().map(|said| (*said).to_owned()));
            let place = LAST_PANIC.with(RefCell::take);
            let what = if place.is_empty() { said.unwrap_or_default() } else { place };
            let violation = Violation { rule: "panic".into(), what, at_us: 0 };
            SeedReport {
                seed,
                violation: Some(violation),
                events: 0,
                simulated_us: 0,
                entries: 0,
                tasks: 0,
                checksum: 0,
                tally: Tally::default(),
            }
        }
    }
}
