//! Files that `muster recover` leaves for people: the audit trail of its repairs, and the evidence of two leaders.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::SystemTime;

use muster_raft::{RealDisk, write_atomically};

use crate::exit_code::Failure;
use crate::limits::RECOVER_LOG_BYTES_MAX;
use crate::monitor::finding::{Finding, Problem};
use crate::monitor::observation::Observation;

const TRAIL: &str = "audit.jsonl";
const OLD_TRAIL: &str = "audit.1.jsonl";
const EVIDENCE: &str = "two-leaders.txt";

/// Appends one step of a repair to the trail, durably.
pub(crate) fn append(dir: &Path, repair: &str, step: &str, text: &str) -> Result<(), String> {
    let (path, time) = (dir.join(TRAIL), humantime::format_rfc3339_millis(SystemTime::now()).to_string());
    let line = format!("{}\n", serde_json::json!({ "time": time, "repair": repair, "step": step, "text": text }));
    let write = || -> io::Result<()> {
        if fs::metadata(&path).is_ok_and(|file| file.len() > RECOVER_LOG_BYTES_MAX) {
            fs::rename(&path, dir.join(OLD_TRAIL))?;
        }
        let mut file = File::options().create(true).append(true).open(&path)?;
        file.write_all(line.as_bytes())?;
        file.sync_data()
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

/// Fails if two leaders of one term were seen, now or earlier. The next election hides them, but not their damage.
pub(crate) fn halt_after_two_leaders(dir: &Path, seen: &Observation, findings: &[Finding]) -> Result<(), Failure> {
    let path = dir.join(EVIDENCE);
    let is_kept =
        path.try_exists().map_err(|error| Failure::cluster(format!("cannot read {}: {error}", path.display())))?;
    if !is_kept {
        let found = findings.iter().find(|finding| finding.problem == Problem::TwoLeaders);
        let Some(Finding { what, evidence, .. }) = found else { return Ok(()) };
        let kept = write_atomically(&RealDisk, &path, |out| writeln!(out, "{what}: {evidence}\n{:#?}", seen.nodes));
        kept.map_err(|error| Failure::cluster(format!("{what}: {evidence}; cannot keep the evidence: {error}")))?;
    }
    Err(Failure::cluster(format!(
        "halted: two coordinators led in one term, so their results may differ. The evidence is in {}; move it away to \
         allow repairs again",
        path.display()
    )))
}
