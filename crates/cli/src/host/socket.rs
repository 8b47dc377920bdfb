//! The unix socket of a hosting process. Only its user can enter the socket's directory, and the path is short enough
//! for the kernel.

use std::fs::Permissions;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tokio::net::UnixListener;

use super::files::remove_of_the_gone;
use super::place::ProjectDir;
use super::private_dir::private_dir;
use super::project::path_hash;
use crate::exit_code::Failure;
use crate::limits::SOCKET_PATH_BYTES_MAX;

/// Listens for connections from other terminals. The caller holds the exclusive lock, so any file at the path is stale.
/// Must be called within a tokio runtime.
///
/// # Errors
/// Returns an error that names every path that was tried, with the reason why it failed.
pub(crate) fn listen(place: &ProjectDir) -> Result<(UnixListener, PathBuf), Failure> {
    listen_as(place, "muster")
}

/// Listens for the list of tests that this process waits for. No other process uses the path while this one lives.
/// Must be called within a tokio runtime.
///
/// # Errors
/// Fails in the same cases as [`listen`].
pub(crate) fn listen_for_listing(place: &ProjectDir) -> Result<(UnixListener, PathBuf), Failure> {
    for path in candidates(place, "list-") {
        // Other projects may run in containers that share this directory, and whose processes cannot be seen here.
        if let (Some(dir), Some(own)) = (path.parent(), path.file_stem().and_then(|stem| stem.to_str())) {
            remove_of_the_gone(dir, |name| name.strip_circumfix(own, ".sock")?.parse().ok());
        }
    }
    listen_as(place, &format!("list-{}", std::process::id()))
}

fn listen_as(place: &ProjectDir, name: &str) -> Result<(UnixListener, PathBuf), Failure> {
    let mut refused = Vec::new();
    for path in candidates(place, name) {
        match listen_at(&path) {
            Ok(listener) => return Ok((listener, path)),
            Err(error) => refused.push(format!("  {}: {error}", path.display())),
        }
    }
    Err(Failure::cluster(format!(
        "cannot create a unix socket for the data directory {}:\n{}\nset XDG_RUNTIME_DIR to a directory of your \
         own, or choose another place with --data-dir DIR",
        place.data.root().display(),
        refused.join("\n"),
    )))
}

/// Removes the socket file.
pub(crate) fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_file(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, path = %path.display(), "cannot remove the socket; the next host removes it");
    }
}

/// Returns the possible paths in order of preference: beside the data, in the user's runtime directory, in the
/// temporary directory.
fn candidates(place: &ProjectDir, name: &str) -> Vec<PathBuf> {
    let uid = rustix::process::geteuid().as_raw();
    let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|dir| dir.is_absolute());
    candidates_for(place.data.root(), name, uid, runtime.as_deref())
}

fn candidates_for(data: &Path, name: &str, uid: u32, runtime: Option<&Path>) -> Vec<PathBuf> {
    // The other directories hold sockets of several data directories, so the name includes a hash.
    let hash = path_hash(data);
    let far = if name == "muster" { format!("{hash:016x}.sock") } else { format!("{hash:016x}-{name}.sock") };
    let mut paths = vec![data.join("socket").join(format!("{name}.sock"))];
    paths.extend(runtime.map(|dir| dir.join("muster").join(&far)));
    paths.push(PathBuf::from(format!("/tmp/muster-{uid}")).join(&far));
    paths.retain(|path| path.as_os_str().as_bytes().len() <= SOCKET_PATH_BYTES_MAX);
    paths
}

fn listen_at(path: &Path) -> io::Result<UnixListener> {
    let dir = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    private_dir(dir)?;
    match std::fs::remove_file(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    #[tokio::test]
    async fn private_socket_replaces_stale_one() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = ProjectDir::find(Some(dir.path())).expect("there is a working directory");
        let (first, path) = listen(&place).expect("a short path");
        assert_eq!(path, dir.path().join("socket/muster.sock"));
        let mode = |path: &Path| std::fs::metadata(path).expect("it is there").mode() & 0o777;
        assert_eq!((mode(&path), mode(path.parent().expect("it has one"))), (0o600, 0o700));
        drop(first);
        let (_second, again) = listen(&place).expect("the stale socket is removed");
        assert_eq!(again, path);
        tokio::net::UnixStream::connect(&path).await.expect("somebody listens");
        remove(&path);
        assert!(!path.exists());
    }

    #[test]
    fn long_socket_paths_are_shortened() {
        let long = PathBuf::from(format!("/{}", "x".repeat(120)));
        let of = |data: &Path, runtime| candidates_for(data, "muster", 1000, runtime);
        assert_eq!(of(Path::new("/d"), None)[0], Path::new("/d/socket/muster.sock"));
        let paths = of(&long, Some(Path::new("/run/user/1000")));
        assert!(paths[0].starts_with("/run/user/1000/muster") && paths[1].starts_with("/tmp/muster-1000"), "{paths:?}");
        assert_ne!(paths, of(&long.join("y"), Some(Path::new("/run/user/1000"))));
        assert_eq!(of(&long, Some(&long)).len(), 1, "too long a runtime directory is left out");
    }

    #[tokio::test]
    async fn listing_removes_only_sockets_of_its_project() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        let [own, other] = dirs.each_ref().map(|dir| ProjectDir::find(Some(dir.path())).expect("a working directory"));
        let [stale, foreign] = [&own, &other].map(|place| candidates(place, &format!("list-{}", u32::MAX)));
        for path in stale.iter().chain(&foreign) {
            listen_at(path).expect("a short path");
        }
        listen_for_listing(&own).expect("a short path");
        assert!(stale.iter().all(|path| !path.exists()), "{stale:?}");
        for path in foreign {
            std::fs::remove_file(path).expect("it is still there");
        }
    }

    #[tokio::test]
    async fn listing_and_host_sockets_differ() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = ProjectDir::find(Some(dir.path())).expect("there is a working directory");
        let (_host, host) = listen(&place).expect("a short path");
        let (_list, list) = listen_for_listing(&place).expect("a short path");
        assert_ne!(host, list);
        assert!(host.exists() && list.exists() && host.parent() == list.parent());
        let long = PathBuf::from(format!("/{}", "x".repeat(120)));
        assert_ne!(candidates_for(&long, "list-7", 1, None), candidates_for(&long, "muster", 1, None));
    }
}
