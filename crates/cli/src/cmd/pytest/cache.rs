//! Updates pytest's cache on this machine after a run on a cluster, so that `--lf`, `--ff` and `--nf` see that run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use muster_proto::v1::{TaskResult, TaskRow, TaskSpec};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::report::{Event, Reports, sanitise};

/// File with the tests that failed when they last ran.
const LAST_FAILED: &str = "lastfailed";
/// File with all tests that pytest has seen.
const KNOWN: &str = "nodeids";

/// The results of a run, as far as pytest's cache keeps them.
#[derive(Debug)]
pub(crate) struct Cache {
    dir: PathBuf,
    /// pytest's id of each test, by the name of its task.
    ids: BTreeMap<String, String>,
    /// Whether a test has failed, by its id.
    failed: BTreeMap<String, bool>,
}

impl Cache {
    pub(super) fn new(dir: PathBuf, tasks: &[TaskSpec]) -> Self {
        let items: BTreeSet<&str> = tasks.iter().map(|task| task.item.as_str()).collect();
        // The listing adds a number to an id that appears again.
        let id = |item: &str| item.rsplit_once(" #").and_then(|(id, _)| items.get(id)).unwrap_or(&item).to_string();
        let ids = tasks.iter().map(|task| (task.name.clone(), id(&task.item))).collect();
        Self { dir, ids, failed: BTreeMap::new() }
    }

    /// Records the result of a test. One that was cancelled keeps its earlier entry, as with `pytest -x`.
    pub(crate) fn note(&mut self, row: &TaskRow) {
        if let Some(id) = self.ids.get(&row.name).filter(|_| row.result() != TaskResult::Cancelled) {
            *self.failed.entry(id.clone()).or_default() |= !row.result().is_green();
        }
    }

    /// Writes the cache. As in pytest, an error is only a warning.
    pub(crate) fn store(self, reports: &mut Reports) {
        let dir = sanitise::line(&self.dir.to_string_lossy()).into_owned();
        if let Err(error) = self.write() {
            reports
                .tell(Event::Say(&format!("WARNING --last-failed will not see this run: cannot write {dir}: {error}")));
        }
    }

    fn write(self) -> io::Result<()> {
        let mut last_failed: BTreeMap<String, bool> = read(&self.dir.join(LAST_FAILED));
        last_failed.extend(self.failed);
        last_failed.retain(|_, failed| *failed);
        write(&self.dir.join(LAST_FAILED), &last_failed)?;
        let mut known: BTreeSet<String> = read(&self.dir.join(KNOWN));
        known.extend(self.ids.into_values());
        write(&self.dir.join(KNOWN), &known)
    }
}

/// pytest treats a missing or damaged file as empty, too.
fn read<T: DeserializeOwned + Default>(path: &Path) -> T {
    fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

fn write(path: &Path, value: &impl Serialize) -> io::Result<()> {
    fs::write(path, serde_json::to_vec_pretty(value)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_tests_with_a_result_change_their_entry() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        fs::write(dir.path().join(LAST_FAILED), r#"{"fixed": true, "cancelled": true, "other": true}"#)
            .expect("written");
        fs::write(dir.path().join(KNOWN), "[damaged").expect("written");
        let results = [
            ("fixed", TaskResult::Flaky),
            ("cancelled", TaskResult::Cancelled),
            ("twice #2", TaskResult::Crashed),
            ("twice", TaskResult::Passed),
            ("issue #2", TaskResult::Infra),
        ];
        let tasks = results.map(|(name, _)| TaskSpec { name: name.into(), item: name.into(), ..TaskSpec::default() });
        let mut cache = Cache::new(dir.path().to_owned(), &tasks);
        for (name, result) in results {
            cache.note(&TaskRow { name: name.into(), result: result.into(), ..TaskRow::default() });
        }
        cache.write().expect("written");
        let failed: BTreeMap<String, bool> = read(&dir.path().join(LAST_FAILED));
        assert_eq!(Vec::from_iter(failed.keys()), ["cancelled", "issue #2", "other", "twice"]);
        assert_eq!(read::<Vec<String>>(&dir.path().join(KNOWN)), ["cancelled", "fixed", "issue #2", "twice"]);
    }
}
