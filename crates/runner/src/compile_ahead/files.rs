//! Notices changes in the files of a package. An earlier test may write one that its doc tests include.

use std::ffi::OsString;
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::num::Wrapping;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::limits::PACKAGE_ENTRIES_MAX;

/// File by which cargo and other tools mark their output directories.
const CACHE_TAG: &str = "CACHEDIR.TAG";
/// Extensions of files that grow during a run, such as that of `--events`.
const LOGS: [&str; 2] = ["log", "ndjson"];

/// Returns a digest of the files below `package`, those directly in `root`, and the libraries in rustdoc's `args`.
/// Returns `None` if there are too many, or if a directory cannot be read.
pub(super) fn digest(package: &Path, root: &Path, args: &[OsString]) -> Option<u64> {
    let libraries = args.array_windows().filter(|[option, _]| option == "--extern");
    let libraries = libraries.filter_map(|[_, value]| value.to_str()?.split_once('='));
    // A sum does not depend on the order of the files.
    let mut sum: Wrapping<u64> = libraries.map(|(_, path)| digest_of(Path::new(path))).sum();
    let mut entries = 0;
    let mut dirs = vec![(root.to_owned(), false), (package.to_owned(), true)];
    while let Some((dir, goes_down)) = dirs.pop() {
        for entry in fs::read_dir(dir).ok()? {
            entries += 1;
            let entry = entry.ok().filter(|_| entries <= PACKAGE_ENTRIES_MAX)?;
            let path = entry.path();
            if entry.file_type().ok()?.is_dir() {
                let is_hidden = entry.file_name().as_bytes().starts_with(b".");
                dirs.extend((goes_down && !is_hidden && !path.join(CACHE_TAG).exists()).then_some((path, true)));
            } else if !path.extension().is_some_and(|end| LOGS.iter().any(|log| end == *log)) {
                sum += digest_of(&path);
            }
        }
    }
    Some(sum.0)
}

fn digest_of(path: &Path) -> Wrapping<u64> {
    let state = path.metadata().ok().map(|file| (file.ino(), file.len(), file.ctime(), file.ctime_nsec()));
    Wrapping(BuildHasherDefault::<DefaultHasher>::new().hash_one((path, state)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_possible_sources_change_the_digest() {
        let root = tempfile::tempdir().expect("a directory");
        let package = root.path().join("p");
        let args = ["--extern".into(), format!("p={}/target/libp.rlib", package.display()).into()];
        let write = |name: &str, text: &str| {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().expect("it has one")).and_then(|()| fs::write(path, text)).expect("ours");
            digest(&package, root.path(), &args).expect("readable")
        };
        let first = write("p/target/CACHEDIR.TAG", "");
        for name in ["p/target/debug/a", "p/.git/index", "p/run.log", "events.ndjson", "other/src/lib.rs"] {
            assert_eq!(write(name, "a"), first, "{name}");
        }
        for name in ["README.md", "p/src/lib.rs", "p/tests/data/input.json", "p/target/libp.rlib"] {
            assert_ne!(write(name, "a"), write(name, "ab"), "{name}");
        }
        assert_eq!(digest(&root.path().join("missing"), root.path(), &args), None);
    }
}
