//! `planted`: shows that every checker can fail.

use std::io::Write;

/// This bug needs three conditions at once. The number of seeds for it changes with every change to the scenarios. A
/// test of the agent in muster-core covers it separately.
#[cfg(feature = "planted")]
const RARE: muster_core::planted::Bug = muster_core::planted::Bug::ReviveFenced;

/// Searches for every planted bug and prints a table. All except the rare one must be found. If a seed also breaks a
/// rule without the planted bug, it has found a real bug. Then the search ends with an error.
#[cfg(feature = "planted")]
pub(crate) fn planted(seeds_max: u64, skip_rare: bool, jobs: usize, out: &mut dyn Write) -> anyhow::Result<bool> {
    use muster_core::planted::{ALL, plant};
    anyhow::ensure!(jobs > 0, "--jobs 0 would run nothing; give at least 1");
    muster_sim::catch_panics_quietly();
    writeln!(out, "| bug | rule | seeds needed |\n|---|---|---|")?;
    let mut missed = Vec::new();
    let bugs = Vec::from_iter(ALL.into_iter().filter(|bug| !skip_rare || *bug != RARE));
    for &bug in &bugs {
        let name = format!("{bug:?}");
        let caught = super::sweep::sweep(0..seeds_max, jobs, || plant(Some(bug))).failed;
        match caught.and_then(|report| Some((report.seed, report.violation?))) {
            Some((seed, violation)) => {
                plant(None);
                let clean = muster_sim::run_seed(seed).violation.is_none();
                anyhow::ensure!(clean, "seed {seed} breaks {} without a planted bug too: replay it", violation.rule);
                writeln!(out, "| {name} | {} | {} |", violation.rule, seed + 1)?;
            }
            None => {
                missed.push(bug);
                writeln!(out, "| {name} | not found | more than {seeds_max} |")?;
            }
        }
        out.flush()?;
    }
    writeln!(out, "{} of {} planted bugs found", bugs.len() - missed.len(), bugs.len())?;
    Ok(missed.iter().all(|bug| *bug == RARE))
}

/// Without the feature there are no planted bugs.
#[cfg(not(feature = "planted"))]
pub(crate) fn planted(_seeds_max: u64, _skip_rare: bool, _jobs: usize, _out: &mut dyn Write) -> anyhow::Result<bool> {
    anyhow::bail!("no bugs are planted in this build: build with --features planted")
}
