//! muster's own files for pytest. They are part of the program and are written to disk when needed.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use muster_proto::Bytes;
use xxhash_rust::xxh3::Xxh3;

use super::PLUGIN_ARGUMENT;

/// Value of `RunnerSpec.plugin` that selects these files.
pub const PLUGIN: &str = "pytest";

/// Folder that Python executes: the one with `__main__.py`.
const ENTRY: &str = "muster_pytest";

/// Folder in which the plugin keeps modules as pytest has rewritten them. Without it, the plugin keeps none.
const REWRITTEN: &str = "rewritten";

/// Folder in which the plugin keeps its bytecode for each version of Python.
const BYTECODE: &str = "bytecode";

// `FILES` contains the name and content of each file. `build.rs` generates it.
include!(concat!(env!("OUT_DIR"), "/pytest_plugin.rs"));

/// Installs the files in a folder below `dir` that is named after their contents. Returns the path that replaces
/// [`PLUGIN_ARGUMENT`]. Several processes may do this at once: each finds the complete folder, or writes a
/// temporary one beside it and moves it into place.
///
/// # Errors
/// Fails if `dir` cannot be created or written.
pub fn install(dir: &Path) -> io::Result<PathBuf> {
    let home = home(dir);
    fs::create_dir_all(dir.join(REWRITTEN))?;
    if !is_whole(&home) {
        let beside = dir.join(format!(".{PLUGIN}-{}-{:016x}", std::process::id(), unique()));
        let written = write_all(&beside).and_then(|()| put_in_place(&beside, &home));
        // After a successful move, the temporary folder no longer exists.
        let _ = fs::remove_dir_all(&beside);
        written?;
    }
    Ok(installed(dir))
}

/// Returns the path that [`install`] returns, without looking at the files.
#[must_use]
pub fn installed(dir: &Path) -> PathBuf {
    home(dir).join(ENTRY)
}

/// Replaces [`PLUGIN_ARGUMENT`] with the path of the installed files.
pub fn fill_in(argv: &mut [Bytes], entry: &Path) {
    let path = Bytes::copy_from_slice(entry.as_os_str().as_encoded_bytes());
    argv.iter_mut().filter(|word| *word == PLUGIN_ARGUMENT.as_bytes()).for_each(|word| word.clone_from(&path));
}

fn home(dir: &Path) -> PathBuf {
    static DIGEST: LazyLock<u128> = LazyLock::new(digest);
    dir.join(format!("{PLUGIN}-{:032x}", *DIGEST))
}

fn digest() -> u128 {
    let mut hash = Xxh3::new();
    for (name, content) in FILES {
        hash.update(name.as_bytes());
        hash.update(&[0]);
        hash.update(content);
        hash.update(&[0]);
    }
    hash.digest128()
}

/// Returns a number that distinguishes two installations by one process.
fn unique() -> u64 {
    use std::sync::atomic::{AtomicU64, Ordering};
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns true if the folder is complete. After a power failure, files may be missing or damaged.
fn is_whole(home: &Path) -> bool {
    FILES.iter().all(|(name, content)| fs::read(home.join(name)).is_ok_and(|there| there == *content))
}

fn write_all(dir: &Path) -> io::Result<()> {
    make_folders(dir)?;
    FILES.iter().try_for_each(|(name, content)| fs::write(dir.join(name), content))
}

fn make_folders(dir: &Path) -> io::Result<()> {
    let folders: BTreeSet<&Path> = FILES.iter().filter_map(|(name, _)| Path::new(name).parent()).collect();
    folders.into_iter().chain([Path::new(BYTECODE)]).try_for_each(|folder| fs::create_dir_all(dir.join(folder)))
}

/// Moves the whole folder if none exists yet. Otherwise replaces the files of the damaged folder one by one.
fn put_in_place(beside: &Path, home: &Path) -> io::Result<()> {
    if fs::rename(beside, home).is_ok() || is_whole(home) {
        return Ok(());
    }
    make_folders(home)?;
    FILES.iter().try_for_each(|(name, _)| fs::rename(beside.join(name), home.join(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_install_changes_nothing() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let deep = dir.path().join("a/b");
        let first = install(&deep).expect("writable");
        let time = || fs::metadata(&first).and_then(|meta| meta.modified()).expect("it is there");
        let written = time();
        assert_eq!(install(&deep).expect("writable"), first);
        assert_eq!(time(), written);
        assert_eq!(fs::read_dir(&deep).expect("readable").count(), 2, "the files and the cache");
    }

    #[test]
    fn damaged_file_is_installed_again() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let entry = install(dir.path()).expect("writable");
        let home = dir.path().join(entry.strip_prefix(dir.path()).expect("inside").iter().next().expect("a folder"));
        // The last file is bytecode, if the build has any.
        for (name, content) in [FILES[0], FILES[FILES.len() - 1]] {
            fs::write(home.join(name), "cut o").expect("writable");
            assert_eq!(install(dir.path()).expect("writable"), entry);
            assert_eq!(fs::read(home.join(name)).expect("it is there"), content);
        }
        assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 2, "the files and the cache");
    }

    /// Returns the output of `code`, which can import the installed package.
    fn python(program: &str, entry: &Path, code: &str) -> String {
        let start = "import os, sys; from importlib.machinery import SourceFileLoader as Loader
sys.path.insert(0, os.path.dirname(sys.argv[1]))
";
        let mut command = std::process::Command::new(program);
        let done = command.args(["-I", "-B", "-c", &format!("{start}{code}")]).arg(entry).output().expect("Python");
        assert!(done.status.success(), "{done:?}");
        String::from_utf8_lossy(&done.stdout).into_owned()
    }

    const LOAD_WITHOUT_COMPILER: &str = "Loader.source_to_code = None
from muster_pytest import bytecode
with bytecode.importing():
    from muster_pytest import wire
print(wire.frame.__code__.co_filename, end='')";

    /// Tracebacks and coverage.py go by the file that the code names.
    #[test]
    fn bytecode_is_used_and_names_installed_source() {
        let Some(program) =
            option_env!("MUSTER_BUILD_PYTHON").unwrap_or("python3").split(':').find(|one| !one.is_empty())
        else {
            return eprintln!("skipped: this build has no bytecode");
        };
        let dir = tempfile::tempdir().expect("a temporary directory");
        let entry = install(dir.path()).expect("writable");
        assert_eq!(python(program, &entry, LOAD_WITHOUT_COMPILER), entry.join("wire.py").to_string_lossy());
    }

    #[test]
    fn python_replaces_damaged_bytecode() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let entry = install(dir.path()).expect("writable");
        let mend = "from muster_pytest import bytecode
for pack in bytecode.PACKS:
    open(os.path.join(bytecode.HOME, pack), 'wb').write(bytes(4096))
with bytecode.importing():
    from muster_pytest import wire
for pack in bytecode.PACKS:
    os.waitpid(bytecode.write_in_child(pack), 0)";
        python("python3", &entry, mend);
        assert_eq!(python("python3", &entry, LOAD_WITHOUT_COMPILER), entry.join("wire.py").to_string_lossy());
    }

    #[test]
    fn many_at_once_all_find_it_whole() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let paths: Vec<PathBuf> = std::thread::scope(|scope| {
            let all: Vec<_> = (0..8).map(|_| scope.spawn(|| install(dir.path()).expect("writable"))).collect();
            all.into_iter().map(|thread| thread.join().expect("no panic")).collect()
        });
        assert!(paths.iter().all(|path| *path == paths[0] && path.exists()));
        assert_eq!(fs::read_dir(dir.path()).expect("readable").count(), 2, "the files and the cache");
    }
}
