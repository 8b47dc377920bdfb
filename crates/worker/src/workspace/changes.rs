//! Keeps the files that tests have changed in a copy of the project, so that they can be fetched after the copy is gone.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use muster_proto::changes::{self, CONTENTS_ATTEMPT, LIST_ATTEMPT};
use muster_proto::layout::{DataDir, SESSION_END_INDEX};
use muster_proto::raw_profiles;
use muster_proto::v1::workspace_entry::What;
use muster_proto::v1::{Changes, TaskRef, WorkspaceEntry, WorkspaceFile};
use sha2::{Digest, Sha256};

use super::cache::named;
use super::stamps::{FileStamps, stamp, walk};

/// Directories that tools keep for themselves.
const CACHES: [&str; 5] = [".git", ".hypothesis", ".pytest_cache", "__pycache__", "node_modules"];
/// Files that mark such a directory.
const CACHE_MARKS: [&str; 2] = ["CACHEDIR.TAG", "pyvenv.cfg"];

/// A copy as it was before its first test.
#[derive(Debug)]
pub(super) struct Baseline {
    dir: PathBuf,
    before: io::Result<FileStamps>,
    list: PathBuf,
    contents: PathBuf,
    /// True if profiles of coverage also count in caches. cargo-llvm-cov puts them in `target`.
    keeps_profiles: bool,
}

impl Baseline {
    /// Looks at the copy, and marks the list of its changes as pending. Blocks.
    pub(super) fn take(data: &DataDir, run: u64, dir: &Path, keeps_profiles: bool) -> io::Result<Self> {
        let [list, contents] = [LIST_ATTEMPT, CONTENTS_ATTEMPT].map(|attempt| output(data, run, attempt));
        let before = match list.exists() {
            true => Err(io::Error::other("the worker had to make a new copy of the project during the run")),
            false => {
                let mut seen = FileStamps::new();
                each_file(dir, keeps_profiles, |below, meta| _ = seen.insert(below.to_owned(), stamp(meta)))
                    .map(|()| seen)
            }
        };
        fs::create_dir_all(data.run_output(run)).map_err(|error| named(&data.run_output(run), error))?;
        replace(&list, &changes::pending())?;
        Ok(Self { dir: dir.to_owned(), before, list, contents, keeps_profiles })
    }

    /// Stores what has changed, or the reason why that is not possible. Blocks.
    pub(super) fn keep_changes(self) -> io::Result<()> {
        match self.before.and_then(|before| store(&self.dir, &before, &self.contents, self.keeps_profiles)) {
            Ok(entries) => replace(&self.list, &changes::encode(&Changes { entries, ..Changes::default() })),
            Err(error) => {
                // On a full disk, this makes room for the list. The file may not exist.
                let _ = fs::remove_file(&self.contents);
                mark_lost(&self.list, error.to_string())
            }
        }
    }
}

/// Completes the lists that an earlier process has left pending, so that nobody waits for them. Blocks.
pub(super) fn give_up_pending(data: &DataDir) -> io::Result<()> {
    let runs = match fs::read_dir(data.outputs()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        runs => runs?,
    };
    for entry in runs {
        let Some(run) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let list = output(data, run, LIST_ATTEMPT);
        if list.metadata().is_ok_and(|meta| meta.len() <= changes::pending().len() as u64) {
            mark_lost(&list, "the worker was killed during the run".to_owned())?;
        }
    }
    Ok(())
}

fn output(data: &DataDir, run: u64, attempt: u32) -> PathBuf {
    data.output(TaskRef::at(run, SESSION_END_INDEX), attempt)
}

fn mark_lost(list: &Path, lost: String) -> io::Result<()> {
    replace(list, &changes::encode(&Changes { lost, ..Changes::default() }))
}

/// A reader finds the old content or the new one, never a part.
fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = path.with_extension("changes");
    fs::write(&new, bytes).and_then(|()| fs::rename(&new, path)).map_err(|error| named(path, error))
}

fn is_no_cache(dir: &Path) -> bool {
    let is_of_cargo = dir.ends_with("target") && dir.with_file_name("Cargo.toml").exists();
    !is_of_cargo
        && !CACHES.iter().any(|name| dir.ends_with(name))
        && !CACHE_MARKS.iter().any(|name| dir.join(name).exists())
}

/// Calls `each` once for everything outside of caches. With `keeps_profiles`, it also gets the profiles in them.
fn each_file(dir: &Path, keeps_profiles: bool, mut each: impl FnMut(&Path, &fs::Metadata)) -> io::Result<()> {
    let mut visit = |below: &Path, meta: &fs::Metadata, wants_profiles: bool| {
        if (keeps_profiles && raw_profiles::is_one(below)) == wants_profiles {
            each(below, meta);
        }
        Ok(())
    };
    walk(dir, is_no_cache, |below, meta| visit(below, meta, false))?;
    if keeps_profiles { walk(dir, |_| true, |below, meta| visit(below, meta, true)) } else { Ok(()) }
}

/// Copies the new and the changed files into `contents`. Returns their entries, and those of deleted files.
fn store(dir: &Path, before: &FileStamps, contents: &Path, keeps_profiles: bool) -> io::Result<Vec<WorkspaceEntry>> {
    let mut written = Vec::new();
    each_file(dir, keeps_profiles, |below, meta| {
        if meta.is_file() && before.get(below) != Some(&stamp(meta)) {
            written.push((below.to_owned(), meta.clone()));
        }
    })?;
    changes::check_size(written.iter().map(|(_, meta)| meta.len())).map_err(io::Error::other)?;
    let entry = |below: &Path, what| WorkspaceEntry { path: below.as_os_str().as_bytes().to_vec().into(), what };
    let is_gone = |below: &&PathBuf| {
        dir.join(below).symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    };
    let mut entries: Vec<_> = before.keys().filter(is_gone).map(|below| entry(below, None)).collect();
    if written.is_empty() {
        return Ok(entries);
    }
    let mut to = BufWriter::new(File::create(contents).map_err(|error| named(contents, error))?);
    for (below, meta) in written {
        let file = append(&dir.join(&below), &meta, &mut to).map_err(|error| named(&below, error))?;
        entries.push(entry(&below, Some(What::File(file))));
    }
    to.flush().map_err(|error| named(contents, error))?;
    Ok(entries)
}

fn append(path: &Path, meta: &fs::Metadata, to: &mut impl Write) -> io::Result<WorkspaceFile> {
    // A process that has survived the tests could have put a pipe there, or could still be writing.
    let file = File::options().read(true).custom_flags(libc::O_NONBLOCK | libc::O_NOFOLLOW).open(path)?;
    let mut hashing = Hashing { to, sum: Sha256::new() };
    let bytes = io::copy(&mut file.take(meta.len()), &mut hashing)?;
    Ok(WorkspaceFile { digest: hashing.sum.finalize().to_vec().into(), bytes, executable: meta.mode() & 0o100 != 0 })
}

struct Hashing<W> {
    to: W,
    sum: Sha256,
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.to.write(bytes)?;
        self.sum.update(&bytes[..count]);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::limits::CHANGED_BYTES_MAX;

    use super::*;

    struct Rig(tempfile::TempDir);

    impl Rig {
        fn new(files: &[&str]) -> Self {
            let rig = Self(tempfile::tempdir().expect("a directory"));
            files.iter().for_each(|name| rig.write(name, "old"));
            rig
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join("copy").join(name)
        }

        fn data(&self) -> DataDir {
            DataDir::new(self.0.path())
        }

        fn write(&self, name: &str, text: &str) {
            fs::create_dir_all(self.path(name).parent().expect("it has one")).expect("writable");
            fs::write(self.path(name), text).expect("writable");
        }

        fn take(&self) -> Baseline {
            Baseline::take(&self.data(), 7, &self.path(""), false).expect("writable")
        }

        fn listed(&self) -> Result<Option<Vec<WorkspaceEntry>>, String> {
            changes::decode(&fs::read(output(&self.data(), 7, LIST_ATTEMPT)).expect("there is a list"))
        }
    }

    #[test]
    fn changes_are_kept_without_caches() {
        let rig = Rig::new(&["same", "changed", "deleted", "Cargo.toml"]);
        let baseline = rig.take();
        assert_eq!(rig.listed(), Ok(None));
        for name in ["changed", "a/new", "a/__pycache__/b.pyc", "target/tmp/c", "env/pyvenv.cfg"] {
            rig.write(name, "news");
        }
        fs::remove_file(rig.path("deleted")).expect("it is there");
        std::os::unix::fs::symlink("same", rig.path("link")).expect("writable");
        baseline.keep_changes().expect("writable");
        let entries = rig.listed().expect("valid").expect("complete");
        let found: Vec<_> = entries.iter().map(|entry| (&entry.path[..], changes::size(entry))).collect();
        assert_eq!(found, [(&b"deleted"[..], 0), (b"changed", 4), (b"a/new", 4)]);
        assert_eq!(fs::read(output(&rig.data(), 7, CONTENTS_ATTEMPT)).expect("kept"), b"newsnews");
    }

    #[test]
    fn list_says_why_changes_are_lost() {
        let lost = |rig: &Rig| rig.listed().expect_err("they are lost");
        let rig = Rig::new(&["a"]);
        let baseline = rig.take();
        File::create(rig.path("a")).and_then(|file| file.set_len(CHANGED_BYTES_MAX + 1)).expect("writable");
        baseline.keep_changes().expect("writable");
        assert!(lost(&rig).contains("more than 1 GB"));
        drop(rig.take());
        give_up_pending(&rig.data()).expect("writable");
        assert!(lost(&rig).contains("killed"));
        rig.take().keep_changes().expect("writable");
        assert!(lost(&rig).contains("a new copy"));
    }
}
