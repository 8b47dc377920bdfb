//! Reads the changed files of one worker, through the current leader.

use std::fs::File;
use std::io::Write;
use std::time::Instant;

use muster_proto::changes::{self, CONTENTS_ATTEMPT, LIST_ATTEMPT};
use muster_proto::limits::WORKSPACE_ENCODED_BYTES_MAX;
use muster_proto::v1::{OutputRequest, WorkspaceEntry};
use muster_report::ends::request;

use crate::exit_code::Failure;
use crate::host::Reader;
use crate::limits::CHANGES_POLL;

/// Returns the list of the worker's changes. Waits up to `until` for the worker to make it.
///
/// # Errors
/// Returns why the changes are not known, for people.
pub(super) async fn list(
    reader: &mut Reader,
    run_id: &str,
    worker: &str,
    until: Instant,
) -> Result<Vec<WorkspaceEntry>, String> {
    let (mut pause, pause_max) = CHANGES_POLL;
    loop {
        let (asked, mut bytes) = (OutputRequest { attempt: LIST_ATTEMPT, ..request(run_id, worker) }, Vec::new());
        copy(reader, asked, WORKSPACE_ENCODED_BYTES_MAX, &mut bytes).await?;
        match changes::decode(&bytes)? {
            Some(entries) => return Ok(entries),
            None if Instant::now() > until => return Err("the worker did not list them in time".to_owned()),
            None => tokio::time::sleep(pause).await,
        }
        pause = pause_max.min(pause * 2);
    }
}

/// Returns a temporary file with the contents of all these entries.
///
/// # Errors
/// Returns why they cannot be read, for people.
pub(super) async fn contents(
    reader: &mut Reader,
    run_id: &str,
    worker: &str,
    entries: &[WorkspaceEntry],
) -> Result<File, String> {
    let mut file = tempfile::tempfile().map_err(|error| format!("cannot make a temporary file: {error}"))?;
    let bytes: u64 = entries.iter().map(changes::size).sum();
    if bytes > 0 {
        let asked = OutputRequest { attempt: CONTENTS_ATTEMPT, ..request(run_id, worker) };
        copy(reader, asked, bytes, &mut file).await?;
    }
    Ok(file)
}

async fn copy(reader: &mut Reader, asked: OutputRequest, bytes_max: u64, to: &mut impl Write) -> Result<(), String> {
    let mut bytes = 0;
    let mut sink = |more: &[u8]| {
        bytes += more.len() as u64;
        if bytes > bytes_max {
            return Err(Failure::incomplete(format!("the worker sent more than {bytes_max} bytes")));
        }
        to.write_all(more).map_err(|error| Failure::incomplete(format!("cannot write a temporary file: {error}")))
    };
    reader.output(asked, &mut sink).await.map_err(|failure| failure.message)
}
