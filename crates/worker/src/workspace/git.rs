//! Gets the files of a revision with the system's git. This worker has its own repository for each address.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use muster_input::masked;
use muster_proto::v1::GitSource;
use sha2::{Digest, Sha256};

use super::blocking::blocking;
use super::git_process::{base, finish, git};
use super::submodules::{self, Submodule};
use super::{SharedWorkspaces, Unmade, git_cache};
use crate::limits::SUBMODULES_MAX;

/// Writes the files of a revision, and those of its submodules, into an empty directory.
///
/// # Errors
/// Returns the reason with git's output if that fails.
pub(super) async fn check_out(workspaces: &SharedWorkspaces, source: &GitSource, dir: &Path) -> Result<(), Unmade> {
    // Only one checkout runs at a time, because git locks its repository and does not wait for the lock.
    let _alone = workspaces.git_alone.lock().await;
    let repository = revision(workspaces, source, dir, NamedBy::User).await?;
    let mut waiting = submodules::of(&repository, source, dir).await?;
    let mut count = 0;
    while let Some(Submodule { source, dir }) = waiting.pop() {
        count += 1;
        if count > SUBMODULES_MAX {
            return Err(Unmade::from(format!("the repository has more than {SUBMODULES_MAX} submodules")));
        }
        let made = async {
            let repository = revision(workspaces, &source, &dir, NamedBy::Repository).await?;
            submodules::of(&repository, &source, &dir).await
        };
        let named =
            |unmade: Unmade| Unmade { why: format!("submodule {}: {}", masked(&source.url), unmade.why), ..unmade };
        waiting.extend(made.await.map_err(named)?);
    }
    let (repositories, bytes_max) = (workspaces.git.clone(), workspaces.git_bytes_max);
    if let Err(error) = blocking(move || git_cache::shrink(&repositories, bytes_max)).await {
        tracing::warn!("cannot remove old repositories in {}: {error}", workspaces.git.display());
    }
    Ok(())
}

/// Source of a repository's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NamedBy {
    User,
    /// The address comes from a repository. Git then reads no local paths of this machine, unless its configuration
    /// allows it.
    Repository,
}

/// Writes the files of one revision into a directory. Returns this worker's repository.
async fn revision(
    workspaces: &SharedWorkspaces,
    source: &GitSource,
    dir: &Path,
    asked: NamedBy,
) -> Result<PathBuf, Unmade> {
    let GitSource { url, commit } = source;
    if commit.len() < 40 || !commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(Unmade::from(format!("{commit:?} is not a full commit hash")));
    }
    let name: String = Sha256::digest(url.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect();
    let repository = workspaces.git.join(name);
    if !repository.join("HEAD").exists() {
        git(&repository, [OsStr::new("init"), OsStr::new("--quiet"), OsStr::new("--bare"), repository.as_os_str()])
            .await?;
    }
    let object = format!("{commit}^{{commit}}");
    let has = [OsStr::new("cat-file"), OsStr::new("-e"), OsStr::new(&object)];
    if git(&repository, has).await.is_err() {
        let fetch = ["fetch", "--quiet", "--depth=1", "--no-tags", "--", url, commit];
        if fetched(&repository, &fetch, asked).await.is_err() {
            // Some servers do not provide single commits. For these, everything that has a ref is fetched.
            fetched(&repository, &["fetch", "--quiet", "--", url, "+refs/*:refs/remotes/all/*"], asked).await?;
        }
    }
    std::fs::create_dir_all(dir).map_err(|error| Unmade::from(format!("{}: {error}", dir.display())))?;
    let index = repository.join("muster-index");
    let _ = std::fs::remove_file(&index);
    let mut command = base(&repository);
    command.arg("--work-tree").arg(dir).args(["checkout", "--quiet", "--force", commit, "--", "."]);
    command.env("GIT_INDEX_FILE", &index).current_dir(dir);
    finish(command).await?;
    Ok(repository)
}

async fn fetched(repository: &Path, words: &[&str], asked: NamedBy) -> Result<(), Unmade> {
    let mut command = base(repository);
    if asked == NamedBy::Repository {
        command.env("GIT_PROTOCOL_FROM_USER", "0");
    }
    command.args(words);
    finish(command).await.map(drop)
}
