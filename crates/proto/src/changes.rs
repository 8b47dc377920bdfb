//! The files that tests have changed in a worker's copy of the project. The worker keeps them as two outputs: their list,
//! and their contents one after another.
//!
//! While the copy is in use, the list has only its first line. So a reader knows whether there is something to wait for.

use prost::Message;

use crate::blob::BlobDigest;
use crate::limits::{CHANGED_BYTES_MAX, WORKSPACE_FILES_MAX};
use crate::v1::workspace_entry::What;
use crate::v1::{Changes, WorkspaceEntry};
use crate::version::CHANGES_FORMAT;
use crate::workspace::is_relative;

/// A worker stores the list as the output of this attempt of the session's end.
pub const LIST_ATTEMPT: u32 = 2;
/// The same for the contents.
pub const CONTENTS_ATTEMPT: u32 = 3;

/// Returns the list of a copy that is still in use.
pub fn pending() -> Vec<u8> {
    format!("muster-changes {CHANGES_FORMAT}\n").into_bytes()
}

/// Returns the complete list.
pub fn encode(changes: &Changes) -> Vec<u8> {
    [pending(), changes.encode_length_delimited_to_vec()].concat()
}

/// Reads a list from another machine. Returns `None` while it is pending.
///
/// # Errors
/// Returns why the changes are not known, for people.
pub fn decode(bytes: &[u8]) -> Result<Option<Vec<WorkspaceEntry>>, String> {
    let rest = bytes.strip_prefix(&pending()[..]).ok_or("the cluster runs another version of muster")?;
    if rest.is_empty() {
        return Ok(None);
    }
    let changes = Changes::decode_length_delimited(rest).map_err(|error| format!("their list is damaged: {error}"))?;
    if !changes.lost.is_empty() {
        return Err(changes.lost);
    }
    if let Some(entry) = changes.entries.iter().find(|entry| !is_valid(entry)) {
        return Err(format!("their list has the invalid entry {:?}", String::from_utf8_lossy(&entry.path)));
    }
    check_size(changes.entries.iter().map(size))?;
    Ok(Some(changes.entries))
}

/// Returns the number of bytes that an entry has in the contents.
pub fn size(entry: &WorkspaceEntry) -> u64 {
    if let Some(What::File(file)) = &entry.what { file.bytes } else { 0 }
}

/// Checks the limits for files of these sizes.
///
/// # Errors
/// Names the limit that they exceed.
pub fn check_size(sizes: impl ExactSizeIterator<Item = u64>) -> Result<(), String> {
    if sizes.len() > WORKSPACE_FILES_MAX {
        return Err(format!("there are more than {WORKSPACE_FILES_MAX} of them"));
    }
    match sizes.fold(0, u64::saturating_add) {
        ..=CHANGED_BYTES_MAX => Ok(()),
        _ => Err(format!("they have more than {} GB together", CHANGED_BYTES_MAX / 1_000_000_000)),
    }
}

fn is_valid(entry: &WorkspaceEntry) -> bool {
    is_relative(&entry.path)
        && match &entry.what {
            Some(What::File(file)) => BlobDigest::from_field(&file.digest).is_some(),
            Some(What::Link(_)) => false,
            None => true,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::WorkspaceFile;

    fn file(path: &'static str, bytes: u64) -> WorkspaceEntry {
        let file = WorkspaceFile { digest: vec![0; 32].into(), bytes, executable: false };
        WorkspaceEntry { path: path.into(), what: Some(What::File(file)) }
    }

    fn list(entries: &[WorkspaceEntry]) -> Vec<u8> {
        encode(&Changes { entries: entries.to_vec(), ..Changes::default() })
    }

    #[test]
    fn pending_list_differs_from_an_empty_one() {
        assert_eq!(decode(&pending()), Ok(None));
        assert_eq!(decode(&list(&[])), Ok(Some(Vec::new())));
    }

    #[test]
    fn only_a_whole_list_is_read() {
        let entries = [file("a/b", 3), WorkspaceEntry { path: "deleted".into(), what: None }];
        let bytes = list(&entries);
        assert_eq!(decode(&bytes), Ok(Some(entries.to_vec())));
        for end in (0..bytes.len()).filter(|end| *end != pending().len()) {
            assert!(decode(&bytes[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn unsafe_entries_are_refused() {
        let link = WorkspaceEntry { path: "a".into(), what: Some(What::Link("/etc".into())) };
        for entry in [file("../a", 1), file("/a", 1), file("", 1), file("a", u64::MAX), link] {
            assert!(decode(&list(&[file("b", 1), entry.clone()])).is_err(), "{entry:?}");
        }
    }
}
