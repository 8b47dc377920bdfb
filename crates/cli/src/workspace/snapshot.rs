//! Describes the contents of a project's files as a workspace that anyone can verify.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use muster_proto::blob::BlobDigest;
use muster_proto::limits::{
    BLOB_BYTES_MAX, WORKSPACE_BYTES_MAX, WORKSPACE_ENCODED_BYTES_MAX, WORKSPACE_FILES_MAX, WORKSPACE_PATH_BYTES_MAX,
};
use muster_proto::v1::workspace_entry::What;
use muster_proto::v1::{WorkspaceEntry, WorkspaceFile, WorkspaceTree};
use muster_proto::{Message, workspace};
use sha2::{Digest, Sha256};

use super::{bytes, shown};
use crate::exit_code::Failure;
use crate::limits::{WORKSPACE_READ_BYTES, WORKSPACE_READERS_MAX};

/// All files of a project at one moment.
#[derive(Debug)]
pub(super) struct Snapshot {
    pub(super) digest: BlobDigest,
    /// The encoded list of the workspace's files.
    pub(super) manifest: Vec<u8>,
    /// Path and size of each content, by digest.
    pub(super) contents: BTreeMap<BlobDigest, (PathBuf, u64)>,
    /// Number of files in the whole workspace, including links.
    pub(super) files: usize,
    pub(super) bytes: u64,
}

/// An existing file or link.
struct Found {
    /// Index of the tree that contains the file.
    tree: usize,
    below: PathBuf,
    path: PathBuf,
    meta: Metadata,
}

/// Reads the `listed` files and the `extra` ones. The former, and `directories`, are relative to `root`. Blocks the thread.
///
/// # Errors
/// Fails with exit code 5 and names the file that cannot be read, or the limit that is exceeded.
pub(super) fn take(
    root: &Path,
    listed: BTreeSet<PathBuf>,
    directories: &[PathBuf],
    extra: &[PathBuf],
) -> Result<Snapshot, Failure> {
    let mut roots = vec![root.to_owned()];
    let extra: &[PathBuf] = &extra.iter().map(|path| without_dots(path)).collect::<Vec<_>>();
    let mut all: BTreeMap<(usize, PathBuf), PathBuf> =
        listed.into_iter().map(|below| ((0, below.clone()), root.join(below))).collect();
    roots.extend(roots_outside(root, extra));
    for path in extra {
        // Choose the innermost tree that contains the file.
        let within = roots.iter().enumerate().filter(|(_, root)| path.starts_with(root));
        if let Some((tree, at)) = within.max_by_key(|(_, root)| root.components().count()) {
            let below = path.strip_prefix(at).unwrap_or(path).to_owned();
            all.insert((tree, below), path.clone());
        }
    }
    let found = look(all)?;
    let digests = read_all(&found)?;
    let mut trees: Vec<WorkspaceTree> = roots
        .iter()
        .map(|root| WorkspaceTree { root: root.as_os_str().as_bytes().to_vec().into(), ..Default::default() })
        .collect();
    trees[0].directories = directories.iter().map(|below| below.as_os_str().as_bytes().to_vec().into()).collect();
    let mut contents = BTreeMap::new();
    for (found, what) in found.into_iter().zip(digests) {
        let path = found.below.as_os_str().as_bytes().to_vec().into();
        if let What::File(file) = &what
            && let Some(digest) = BlobDigest::from_field(&file.digest)
        {
            contents.insert(digest, (found.path, file.bytes));
        }
        trees[found.tree].entries.push(WorkspaceEntry { path, what: Some(what) });
    }
    let workspace = workspace::canonical(trees).map_err(|error| Failure::collect(error.to_string()))?;
    let (files, bytes) = workspace::size(&workspace);
    let manifest = workspace.encode_to_vec();
    if manifest.len() as u64 > WORKSPACE_ENCODED_BYTES_MAX {
        let length = super::bytes(manifest.len() as u64);
        return Err(Failure::collect(format!("the list of the {files} files of the workspace is too long: {length}")));
    }
    let digest = BlobDigest::from(<[u8; 32]>::from(Sha256::digest(&manifest)));
    Ok(Snapshot { digest, manifest, contents, files, bytes })
}

/// Resolves `..`, which cargo leaves in paths if it is told to build in `../target`.
pub(crate) fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::ParentDir => _ = plain.pop(),
            _ => plain.push(part),
        }
    }
    plain
}

/// Returns the directories of files outside the project. None of them contains another. Files share one where they can:
/// a workspace has few trees, but Go and cargo have a directory for each package.
fn roots_outside(root: &Path, extra: &[PathBuf]) -> Vec<PathBuf> {
    // By the first directory that is not on the way to the project.
    let mut branches: BTreeMap<&Path, &Path> = BTreeMap::new();
    for parent in extra.iter().filter(|path| !path.starts_with(root)).filter_map(|path| path.parent()) {
        let branch = parent.ancestors().take_while(|dir| !root.starts_with(dir)).last().unwrap_or(parent);
        let common = branches.entry(branch).or_insert(parent);
        *common = common.ancestors().find(|dir| parent.starts_with(dir)).unwrap_or(branch);
    }
    let mut roots: Vec<PathBuf> = Vec::new();
    for common in branches.into_values() {
        if !roots.iter().any(|root| common.starts_with(root)) {
            roots.push(common.to_owned());
        }
    }
    roots
}

fn look(all: BTreeMap<(usize, PathBuf), PathBuf>) -> Result<Vec<Found>, Failure> {
    let (mut found, mut total) = (Vec::new(), 0u64);
    for ((tree, below), path) in all {
        let meta = match path.symlink_metadata() {
            // The file is tracked but was removed, or it was removed just now.
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => continue,
            meta => meta.map_err(|error| unreadable(&path, &error))?,
        };
        // Pipes and sockets have no content to send.
        if !meta.is_file() && !meta.is_symlink() {
            continue;
        }
        if below.as_os_str().len() > WORKSPACE_PATH_BYTES_MAX {
            let text = format!("{}: paths of a workspace have at most {WORKSPACE_PATH_BYTES_MAX} bytes", shown(&below));
            return Err(Failure::collect(text));
        }
        if meta.is_file() {
            if meta.len() > BLOB_BYTES_MAX {
                let text = format!("{} has {}", shown(&path), bytes(meta.len()));
                return Err(too_much(&text, &bytes(BLOB_BYTES_MAX)));
            }
            total += meta.len();
        }
        found.push(Found { tree, below, path, meta });
    }
    if total > WORKSPACE_BYTES_MAX {
        return Err(too_much(&format!("the workspace has {}", bytes(total)), &bytes(WORKSPACE_BYTES_MAX)));
    }
    if found.len() > WORKSPACE_FILES_MAX {
        let text = format!("the workspace has {} files", found.len());
        return Err(too_much(&text, &WORKSPACE_FILES_MAX.to_string()));
    }
    Ok(found)
}

fn too_much(what: &str, most: &str) -> Failure {
    Failure::collect(format!(
        "{what}; the limit is {most}: list what tests do not need in .gitignore, or use --workspace none or --workspace shared:PATH"
    ))
}

fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::collect(format!("cannot read {}: {error}", shown(path)))
}

/// Reads the files on several threads and keeps their order.
fn read_all(found: &[Found]) -> Result<Vec<What>, Failure> {
    let readers = std::thread::available_parallelism().map_or(1, std::num::NonZero::get).min(WORKSPACE_READERS_MAX);
    let share = found.len().div_ceil(readers).max(1);
    std::thread::scope(|scope| {
        let part = |part: &[Found]| part.iter().map(read).collect::<Result<Vec<_>, _>>();
        let parts: Vec<_> = found.chunks(share).map(|some| scope.spawn(move || part(some))).collect();
        let mut all = Vec::with_capacity(found.len());
        for part in parts {
            all.extend(part.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        Ok(all)
    })
}

fn read(Found { path, meta, .. }: &Found) -> Result<What, Failure> {
    if meta.is_symlink() {
        let target = fs::read_link(path).map_err(|error| unreadable(path, &error))?;
        return Ok(What::Link(target.into_os_string().into_encoded_bytes().into()));
    }
    let (digest, bytes) = digest_of(path).map_err(|error| unreadable(path, &error))?;
    // The file is executable if any user may execute it here, because another user may run it on the workers.
    let executable = meta.permissions().mode() & 0o111 != 0;
    Ok(What::File(WorkspaceFile { digest: digest.to_field(), bytes, executable }))
}

pub(crate) fn digest_of(path: &Path) -> io::Result<(BlobDigest, u64)> {
    digest_from(File::open(path)?)
}

pub(crate) fn digest_from(mut file: impl Read) -> io::Result<(BlobDigest, u64)> {
    let (mut sum, mut bytes, mut buffer) = (Sha256::new(), 0, vec![0; WORKSPACE_READ_BYTES]);
    loop {
        match file.read(&mut buffer) {
            Ok(0) => return Ok((BlobDigest::from(<[u8; 32]>::from(sum.finalize())), bytes)),
            Ok(read) => {
                sum.update(&buffer[..read]);
                bytes += read as u64;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(root: &Path, data: &Path, extra: &[PathBuf]) -> Result<Snapshot, Failure> {
        super::take(root, crate::workspace::list::files(root, data)?, &[], extra)
    }

    #[test]
    fn only_files_change_the_snapshot_id() {
        let dir = tempfile::tempdir().expect("a directory");
        let (root, data) = (dir.path().join("p"), dir.path().join("data"));
        fs::create_dir_all(root.join("sub")).expect("writable");
        fs::write(root.join("a"), "one").expect("writable");
        fs::write(root.join("sub/run.sh"), "two").expect("writable");
        std::os::unix::fs::symlink("sub/run.sh", root.join("link")).expect("writable");
        let id = || take(&root, &data, &[]).expect("taken").digest;
        let before = id();
        fs::write(root.join("a"), "one").expect("writable");
        assert_eq!(id(), before, "the same content, written again");
        fs::set_permissions(root.join("sub/run.sh"), fs::Permissions::from_mode(0o755)).expect("ours");
        let executable = id();
        assert_ne!(executable, before);
        fs::write(root.join("a"), "other").expect("writable");
        assert_ne!(id(), executable);
        let taken = take(&root, &data, &[]).expect("taken");
        assert_eq!((taken.files, taken.bytes, taken.contents.len()), (3, 8, 2));
    }

    #[test]
    fn programs_of_many_packages_share_a_tree() {
        let program = |number| PathBuf::from(format!("/state/go/7/go-build.{number}/a.test"));
        let extra: Vec<PathBuf> = (0..100).map(program).collect();
        assert_eq!(roots_outside(Path::new("/home/p"), &extra), [Path::new("/state/go/7")]);
        let apart = ["/home/a/x", "/home/b/x"].map(PathBuf::from);
        assert_eq!(roots_outside(Path::new("/home/p"), &apart), ["/home/a", "/home/b"].map(Path::new));
        let two = ["/home/build/a/out/t", "/home/target/bin", "/home/build/b/out/t"].map(PathBuf::from);
        assert_eq!(roots_outside(Path::new("/home/p"), &two), ["/home/build", "/home/target"].map(Path::new));
    }

    #[test]
    fn outside_files_get_their_own_trees() {
        let dir = tempfile::tempdir().expect("a directory");
        let (root, out) = (dir.path().join("p"), dir.path().join("target/debug"));
        fs::create_dir_all(root.join("target")).expect("writable");
        fs::create_dir_all(out.join("deps")).expect("writable");
        fs::write(root.join(".gitignore"), "/target\n").expect("writable");
        let extra = [root.join("target/t"), out.join("bin"), root.join("../target/debug/deps/test")];
        extra.iter().for_each(|path| fs::write(path, path.as_os_str().as_bytes()).expect("writable"));
        let taken = take(&root, &dir.path().join("data"), &extra).expect("taken");
        let workspace = workspace::decode(&taken.manifest).expect("a workspace");
        let trees: Vec<(String, Vec<String>)> = workspace
            .trees
            .iter()
            .map(|tree| {
                let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                (text(&tree.root), tree.entries.iter().map(|entry| text(&entry.path)).collect())
            })
            .collect();
        let own = vec![".gitignore".to_owned(), "target/t".to_owned()];
        let others = vec!["bin".to_owned(), "deps/test".to_owned()];
        assert_eq!(trees, [(root.display().to_string(), own), (out.display().to_string(), others)]);
    }
}
