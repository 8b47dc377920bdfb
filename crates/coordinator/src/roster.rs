//! Remembers former members, for `muster nodes`. The log has only the current members, so each node keeps a file of
//! those that it has seen. No decision depends on this file.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use muster_proto::v1::RemovedNode;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::config::Config;
use crate::consensus::Consensus;
use crate::limits::{REMOVED_SHOWN_MS, ROSTER_CHECK_MS};

const FILE: &str = "members.json";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    name: String,
    address: String,
    incarnation: u64,
    /// Time at which this node noticed the removal.
    removed_wall_ms: Option<u64>,
}

/// Current and former members.
#[derive(Debug, Default)]
pub(crate) struct Roster(Mutex<Vec<Entry>>);

impl Roster {
    /// Reads the file of an earlier process.
    pub(crate) fn load(config: &Config) -> Self {
        let path = config.data.root().join(FILE);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(entries) => return Self(Mutex::new(entries)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(%error, "cannot read {}: earlier removals are not shown", path.display()),
        }
        Self::default()
    }

    /// Returns the members that were removed lately.
    pub(crate) fn removed(&self, consensus: &dyn Consensus, clock: &dyn Clock) -> Vec<RemovedNode> {
        let row = |Entry { name, address, incarnation, removed_wall_ms }| {
            let incarnation = format!("{incarnation:016x}");
            Some(RemovedNode { name, address, incarnation, removed_wall_ms: removed_wall_ms? })
        };
        self.refresh(consensus, clock).into_iter().filter_map(row).collect()
    }

    /// Notes the current members at once, so that a node that has only just joined is known after its removal.
    pub(crate) fn note_members(&self, consensus: &dyn Consensus, clock: &dyn Clock) {
        self.refresh(consensus, clock);
    }

    fn refresh(&self, consensus: &dyn Consensus, clock: &dyn Clock) -> Vec<Entry> {
        let mut entries = self.0.lock();
        let members = consensus.members().into_iter().map(|member| Entry {
            name: member.node.name,
            address: member.node.address,
            incarnation: member.incarnation,
            removed_wall_ms: None,
        });
        update(&mut entries, members.collect(), clock.wall_ms());
        entries.clone()
    }

    /// Keeps the file up to date. Never returns.
    pub(crate) async fn maintain(&self, consensus: &dyn Consensus, config: &Config) {
        let mut written = Vec::new();
        loop {
            let entries = self.refresh(consensus, config.clock.as_ref());
            // A node that was always alone needs no file.
            if entries != written && entries.len().max(written.len()) > 1 {
                written.clone_from(&entries);
                let path = config.data.root().join(FILE);
                tokio::task::spawn_blocking(move || {
                    if let Err(error) = save(&path, &entries) {
                        tracing::warn!(%error, "cannot write {}: a restart forgets removed nodes", path.display());
                    }
                });
            }
            tokio::time::sleep(Duration::from_millis(ROSTER_CHECK_MS)).await;
        }
    }
}

fn update(entries: &mut Vec<Entry>, members: Vec<Entry>, now_ms: u64) {
    // A node that is starting knows no members yet.
    if members.is_empty() {
        return;
    }
    entries.retain(|entry| members.iter().all(|member| member.name != entry.name));
    entries.retain_mut(|entry| now_ms.saturating_sub(*entry.removed_wall_ms.get_or_insert(now_ms)) < REMOVED_SHOWN_MS);
    entries.extend(members);
}

fn save(path: &Path, entries: &[Entry]) -> io::Result<()> {
    let new = path.with_extension("new");
    fs::write(&new, serde_json::to_vec(entries)?)?;
    fs::rename(new, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removal_is_shown_until_return_or_expiry() {
        let mut entries = Vec::new();
        let mut removed = |members: &str, now_ms| -> String {
            let entry =
                |name: char| Entry { name: name.into(), address: String::new(), incarnation: 1, removed_wall_ms: None };
            update(&mut entries, members.chars().map(entry).collect(), now_ms);
            entries.iter().filter(|entry| entry.removed_wall_ms.is_some()).map(|entry| entry.name.clone()).collect()
        };
        assert_eq!(removed("abc", 0), "");
        assert_eq!(removed("", 0), "");
        assert_eq!(removed("a", 1), "bc");
        assert_eq!(removed("ab", REMOVED_SHOWN_MS), "c");
        assert_eq!(removed("ab", REMOVED_SHOWN_MS + 1), "");
    }
}
