//! Reads the changed files of the workers, through the current leader.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::time::Instant;

use muster_proto::changes::{self, CONTENTS_ATTEMPT, LIST_ATTEMPT};
use muster_proto::limits::WORKSPACE_ENCODED_BYTES_MAX;
use muster_proto::v1::workspace_entry::What;
use muster_proto::v1::{OutputRequest, WorkspaceEntry};
use muster_report::ends::request;

use super::merge::{Lists, Version};
use crate::exit_code::{Failure, USAGE};
use crate::host::Reader;
use crate::limits::CHANGES_POLL;
use crate::workspace::digest_from;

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

/// The contents of the workers' files. Those of a worker are downloaded when the first one is needed.
pub(super) struct Contents<'a> {
    pub(super) reader: Reader,
    pub(super) run_id: &'a str,
    pub(super) lists: &'a Lists<'a>,
    pub(super) files: BTreeMap<&'a str, Result<File, String>>,
}

impl<'a> Contents<'a> {
    /// Returns the content of one worker's version of a file.
    pub(super) async fn of(&mut self, version: &Version<'a>) -> io::Result<impl Read> {
        let worker = version.worker;
        if !self.files.contains_key(worker) {
            let file = self.download(worker).await;
            self.files.insert(worker, file);
        }
        let mut file = self.files[worker].as_ref().map_err(|why| io::Error::other(why.clone()))?;
        file.seek(SeekFrom::Start(version.offset))?;
        Ok(file.take(version.file.map_or(0, |file| file.bytes)))
    }

    async fn download(&mut self, worker: &str) -> Result<File, String> {
        let mut file = tempfile::tempfile().map_err(|error| format!("cannot make a temporary file: {error}"))?;
        let (entries, asked) = (&self.lists[worker], request(self.run_id, worker));
        let bytes = entries.iter().map(changes::size).sum();
        if bytes > 0 {
            copy(&mut self.reader, OutputRequest { attempt: CONTENTS_ATTEMPT, ..asked }, bytes, &mut file).await?;
        }
        check(&file, entries).map_err(|error| error.to_string())?;
        Ok(file)
    }
}

/// Checks that the contents are those that the entries describe.
fn check(mut contents: &File, entries: &[WorkspaceEntry]) -> io::Result<()> {
    contents.rewind()?;
    for entry in entries {
        if let Some(What::File(file)) = &entry.what
            && digest_from(contents.take(file.bytes))?.0.bytes() != &file.digest[..]
        {
            return Err(io::Error::other("the worker's files are damaged"));
        }
    }
    Ok(())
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
    reader.output(asked, &mut sink).await.map_err(|failure| match failure.code {
        // The coordinator has found no such output.
        USAGE => "the worker has deleted them, or the cluster runs an older muster".to_owned(),
        _ => failure.message,
    })
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::WorkspaceFile;

    use super::*;

    #[test]
    fn damaged_or_short_contents_are_refused() {
        let digest = digest_from(&b"new"[..]).expect("in memory").0.to_field();
        let what = Some(What::File(WorkspaceFile { digest, bytes: 3, executable: false }));
        let entries = vec![WorkspaceEntry { path: "a".into(), what }; 2];
        for (sent, is_good) in [("newnew", true), ("newne", false), ("newnow", false)] {
            let mut file = tempfile::tempfile().expect("a file");
            file.write_all(sent.as_bytes()).expect("writable");
            assert_eq!(check(&file, &entries).is_ok(), is_good, "{sent}");
        }
    }
}
