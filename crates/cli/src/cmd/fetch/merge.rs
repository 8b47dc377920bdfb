//! Decides what happens to each file that tests have changed on the workers.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use muster_proto::v1::workspace_entry::What;
use muster_proto::v1::{WorkspaceEntry, WorkspaceFile};
use muster_proto::{changes, raw_profiles};

use super::local;
use super::pattern::Pattern;

/// The changes of each worker, by its name.
pub(super) type Lists<'a> = BTreeMap<&'a str, Vec<WorkspaceEntry>>;

/// One worker's version of a file.
pub(super) struct Version<'a> {
    pub(super) worker: &'a str,
    /// `None` if the worker has deleted it.
    pub(super) file: Option<&'a WorkspaceFile>,
    /// Its place in the worker's contents.
    pub(super) offset: u64,
}

/// All paths are relative to the project's root.
#[derive(Default)]
pub(super) struct Merged<'a> {
    /// Files that will be written or deleted.
    pub(super) steps: Vec<(PathBuf, Version<'a>)>,
    /// The path of Go's profile of coverage with all its versions, if it is wanted.
    pub(super) profile: Option<(PathBuf, Vec<Version<'a>>)>,
    /// Files that nobody has asked for.
    pub(super) unasked: Vec<PathBuf>,
    /// Files that differ between the workers. Each version gets its own name.
    pub(super) differing: Vec<PathBuf>,
    /// Files that stay as they are, because they were edited here.
    pub(super) edited: Vec<PathBuf>,
}

/// The project that receives the files.
pub(super) struct Target<'a> {
    pub(super) root: &'a Path,
    pub(super) wanted: &'a [Pattern],
    /// The file to which Go's tests append their coverage.
    pub(super) profile: Option<PathBuf>,
    /// The id of the run, if it has asked for LLVM's files of coverage.
    pub(super) raw_profiles_of: Option<&'a str>,
    /// The period in which pytest listed the tests here.
    pub(super) listing: Option<Range<SystemTime>>,
    /// The time at which the workers got their copy. Later edits are not in it.
    pub(super) copied_at: SystemTime,
    /// The time at which pytest began to join the reports of all workers here.
    pub(super) joined_at: Option<SystemTime>,
}

/// `workers` is the number of workers that ran tests, including those without a list.
pub(super) fn merge<'a>(lists: &'a Lists<'a>, workers: usize, target: &Target<'_>) -> Merged<'a> {
    let mut merged = Merged::default();
    for (below, mut versions) in by_path(lists) {
        let (path, first) = (target.root.join(below), versions[0].file);
        let is_wanted = target.wanted.iter().any(|pattern| pattern.matches(below));
        if is_wanted && target.profile.as_ref() == Some(&path) {
            merged.profile = Some((below.to_owned(), versions));
            continue;
        }
        if let Some(run_id) = target.raw_profiles_of.filter(|_| raw_profiles::is_one(below)) {
            let named = versions.into_iter().map(|version| (raw_profile_name(below, run_id, version.worker), version));
            let mut missing = named.filter(|(name, version)| !local::has(&target.root.join(name), version.file));
            if is_wanted {
                merged.steps.extend(missing);
            } else if missing.next().is_some() {
                merged.unasked.push(below.to_owned());
            }
            continue;
        }
        // A newer file here is a joined report, or an edit. Only an edit of a wanted file is a problem.
        let replaced_at = if is_wanted { target.joined_at } else { Some(target.copied_at) };
        let is_alike = versions.iter().all(|version| version.file == first);
        if (is_alike && local::has(&path, first)) || replaced_at.is_some_and(|at| local::is_newer(&path, at)) {
            continue;
        }
        // A worker may delete a snapshot only because its test ran on another worker.
        let is_agreed = is_alike && (first.is_some() || versions.len() == workers);
        let is_begun_here = |listing| local::is_early_report(&path, listing);
        let is_report = is_agreed && first.is_some() && target.listing.as_ref().is_some_and(is_begun_here);
        if !(is_wanted || is_report) {
            merged.unasked.push(below.to_owned());
        } else if !is_agreed {
            merged.differing.push(below.to_owned());
            versions.retain(|version| version.file.is_some());
            merged.steps.extend(versions.into_iter().map(|version| (own_name(below, version.worker), version)));
        } else if local::is_newer(&path, target.copied_at) {
            merged.edited.push(below.to_owned());
        } else {
            merged.steps.push((below.to_owned(), versions.swap_remove(0)));
        }
    }
    merged
}

fn by_path<'a>(lists: &'a Lists<'a>) -> BTreeMap<&'a Path, Vec<Version<'a>>> {
    let mut all: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (worker, entries) in lists {
        let mut offset = 0;
        for entry in entries {
            let file = if let Some(What::File(file)) = &entry.what { Some(file) } else { None };
            all.entry(Path::new(OsStr::from_bytes(&entry.path))).or_default().push(Version { worker, file, offset });
            offset += changes::size(entry);
        }
    }
    all
}

/// Returns a name such as `app.log.from-w1`.
fn own_name(path: &Path, worker: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".from-{}", worker.replace(|char: char| !char.is_alphanumeric(), "-")));
    name.into()
}

/// Returns a name such as `42.from-RUN-w1.profraw`. Other machines and later runs use the same process ids.
fn raw_profile_name(path: &Path, run_id: &str, worker: &str) -> PathBuf {
    own_name(&path.with_extension(""), &format!("{run_id}-{worker}")).with_added_extension(raw_profiles::EXTENSION)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletion_needs_all_workers() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::write(dir.path().join("snapshot"), "").expect("writable");
        let wanted = [Pattern::literal(dir.path(), dir.path()).expect("it is inside")];
        let target = Target {
            root: dir.path(),
            wanted: &wanted,
            profile: None,
            raw_profiles_of: None,
            listing: None,
            copied_at: SystemTime::now(),
            joined_at: None,
        };
        let lists = Lists::from([("w1", vec![WorkspaceEntry { path: "snapshot".into(), what: None }])]);
        let counts = |merged: Merged<'_>| (merged.steps.len(), merged.differing.len());
        assert_eq!(counts(merge(&lists, 1, &target)), (1, 0));
        assert_eq!(counts(merge(&lists, 2, &target)), (0, 1));
    }
}
