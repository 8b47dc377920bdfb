//! Sends the files of a project to the workers of a cluster. Lists and reads the files, and sends those that the
//! cluster does not have yet.

mod checkout;
mod directories;
mod git;
mod ignored;
mod list;
pub(crate) mod needs;
mod prepare;
mod snapshot;
mod upload;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_proto::v1::workspace_spec::Source;
use muster_proto::v1::{GitSource, RunOptions, WorkspaceSpec};

use crate::args::workspace::{How, WorkspaceArgs};
use crate::exit_code::Failure;
use crate::host::{ProjectDir, Session};
pub(crate) use snapshot::{digest_from, digest_of, without_dots};

/// Files that tests need, although they may not be among those of the project.
#[derive(Debug, Default)]
pub(crate) struct Extra {
    /// Results of the build. They are always sent.
    pub(crate) built: Vec<PathBuf>,
    /// Files that the suite has loaded. They may hold secrets, so only some kinds are sent if git ignores them.
    pub(crate) imported: Vec<PathBuf>,
}

/// Way in which a run's files reach the workers, as far as known before its tasks are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    how: How,
    /// Root directory of the project.
    root: PathBuf,
    /// Muster's own data directory, which is never sent.
    data: PathBuf,
    prepare: prepare::Prepare,
    /// True if the snapshot stands for a revision, so that it lacks untracked files.
    is_revision: bool,
}

impl Plan {
    /// Creates the plan that the arguments request. `commands`: the tasks are commands, which may have nothing to do
    /// with files.
    ///
    /// # Errors
    /// Returns a usage error if files are to be sent but there is no cluster to receive them.
    pub(crate) fn of(args: &WorkspaceArgs, place: &ProjectDir, commands: bool) -> Result<Self, Failure> {
        let told = args.prepare.is_some();
        let how = match (&args.workspace, &place.cluster) {
            (None | Some(How::None), None) | (Some(How::None), Some(_)) => How::None,
            (None, Some(_)) if commands && !list::is_in_git(&place.root) => How::None,
            (None, Some(_)) => How::Snapshot,
            (Some(how), Some(_)) => how.clone(),
            (Some(_), None) => {
                return Err(Failure::usage("--workspace needs --cluster: without it, tasks run where the files are"));
            }
        };
        let prepare = prepare::Prepare::of(args, &place.root, &how)?;
        if told && matches!(how, How::None) {
            return Err(Failure::usage(
                "--prepare is for files that workers receive: use --cluster and --workspace snapshot",
            ));
        }
        Ok(Self { how, root: place.root.clone(), data: place.data.root().to_owned(), prepare, is_revision: false })
    }

    /// Repeats the plan of an earlier run, with the files in their current state.
    pub(crate) fn again(options: &RunOptions, place: &ProjectDir) -> Self {
        let spec = options.workspace.clone().unwrap_or_default();
        let path = |bytes: &[u8]| PathBuf::from(OsStr::from_bytes(bytes));
        let how = match &spec.source {
            Some(Source::Snapshot(_)) => How::Snapshot,
            Some(Source::Shared(shared)) => How::Shared(path(shared)),
            Some(Source::Git(GitSource { url, commit })) => How::Git { url: url.clone(), revision: commit.clone() },
            None => How::None,
        };
        let (root, data) = (path(&spec.root), place.data.root().to_owned());
        Self { how, root, data, prepare: prepare::Prepare::again(spec.prepare.as_ref()), is_revision: false }
    }

    /// Returns true if files are sent. Everything that is built must then exist before the run begins.
    pub(crate) fn sends(&self) -> bool {
        self.how == How::Snapshot
    }

    /// Returns true if tests run in a copy of the project, which is deleted afterwards.
    pub(crate) fn copies(&self) -> bool {
        matches!(self.how, How::Snapshot | How::Git { .. })
    }

    /// Prepares for tests that are built on this machine. A revision must be checked out here, and is then sent together
    /// with the programs.
    ///
    /// # Errors
    /// Fails with exit code 2 if the files here are others, and with 5 if the revision cannot be found.
    pub(crate) async fn build_here(&mut self) -> Result<(), Failure> {
        let How::Git { url, revision } = self.how.clone() else { return Ok(()) };
        let root = self.root.clone();
        let checked =
            tokio::task::spawn_blocking(move || checkout::refuse_another(&root, &git::commit(&url, &revision)?));
        checked.await.map_err(|error| Failure::collect(format!("cannot run git: {error}")))??;
        (self.how, self.is_revision) = (How::Snapshot, true);
        Ok(())
    }

    /// Sends the files that the cluster does not have yet, including the `extra` files. Stores their location in the
    /// run's options and informs the user.
    ///
    /// # Errors
    /// Fails with exit code 5 if the files cannot be read, and with 6 if the cluster does not accept them.
    pub(crate) async fn carry_out(
        &self,
        session: &Session,
        options: &mut RunOptions,
        extra: Extra,
    ) -> Result<(), Failure> {
        let root = self.root.as_os_str().as_bytes().to_vec();
        let spec = |source, id: &[u8]| -> Result<WorkspaceSpec, Failure> {
            let prepare = self.prepare.spec(&self.root, id)?;
            Ok(WorkspaceSpec { root: root.into(), source: Some(source), prepare })
        };
        let (workspace, line) = match &self.how {
            How::None => return Ok(()),
            How::Shared(path) => {
                let source = Source::Shared(path.as_os_str().as_bytes().to_vec().into());
                (spec(source, &[])?, format!("workspace: {} on the workers", shown(path)))
            }
            How::Snapshot => {
                let plan = self.clone();
                let taken = tokio::task::spawn_blocking(move || plan.snapshot(&extra)).await;
                let (taken, notices) =
                    taken.map_err(|error| Failure::collect(format!("cannot read the files: {error}")))??;
                for notice in notices {
                    session.say(notice).await;
                }
                let (digest, taken) = (taken.digest, Arc::new(taken));
                let sent = upload::send(session, &taken).await?;
                let line = format!(
                    "workspace: {}, {}; {}, {} uploaded",
                    counted(taken.files),
                    bytes(taken.bytes),
                    counted(sent.files),
                    bytes(sent.bytes)
                );
                (spec(Source::Snapshot(digest.to_field()), digest.bytes())?, line)
            }
            How::Git { url, revision } => {
                let (asked, of) = (url.clone(), revision.clone());
                let commit = tokio::task::spawn_blocking(move || git::commit(&asked, &of)).await;
                let commit = commit.map_err(|error| Failure::collect(format!("cannot run git: {error}")))??;
                let line =
                    format!("workspace: {commit} of {}", crate::report::sanitise::line(&muster_input::masked(url)));
                let source = Source::Git(GitSource { url: url.clone(), commit: commit.clone() });
                (spec(source, commit.as_bytes())?, line)
            }
        };
        options.workspace = Some(workspace);
        session.say(line).await;
        Ok(())
    }

    /// Reads the files to send. Also returns notices about those that are missing. Blocks the thread.
    fn snapshot(&self, extra: &Extra) -> Result<(snapshot::Snapshot, Vec<String>), Failure> {
        let mut listed = list::files(&self.root, &self.data)?;
        if self.is_revision {
            let untracked = checkout::untracked(&self.root).map_err(Failure::collect)?;
            listed.retain(|path| !path.ancestors().any(|path| untracked.contains(path)));
        }
        let mut notices = ignored::add_included(&self.root, &mut listed)?;
        // A preparation makes such files itself, for its own machine.
        if !self.prepare.has_command() {
            notices.extend(ignored::add_generated(&self.root, &extra.imported, &mut listed));
        }
        let directories =
            if self.is_revision { Vec::new() } else { directories::without_files(&self.root, &self.data, &listed) };
        Ok((snapshot::take(&self.root, listed, &directories, &extra.built)?, notices))
    }
}

/// Returns true if the workers of a run have copies of the project.
pub(crate) fn is_copied(options: Option<&RunOptions>) -> bool {
    let source = options.and_then(|options| options.workspace.as_ref()?.source.as_ref());
    matches!(source, Some(Source::Snapshot(_) | Source::Git(_)))
}

/// Formats a number of files: `1 file`, `2 files`.
pub(crate) fn counted(files: usize) -> String {
    format!("{files} file{}", if files == 1 { "" } else { "s" })
}

/// Formats a size: `312 bytes`, `4.2 kB`, `17 MB`.
pub(crate) fn bytes(count: u64) -> String {
    const UNITS: [&str; 4] = ["kB", "MB", "GB", "TB"];
    if count < 1_000 {
        return format!("{count} byte{}", if count == 1 { "" } else { "s" });
    }
    let (mut value, mut unit) = (count as f64 / 1_000.0, 0);
    while value >= 999.5 && unit + 1 < UNITS.len() {
        value /= 1_000.0;
        unit += 1;
    }
    if value < 9.95 { format!("{value:.1} {}", UNITS[unit]) } else { format!("{value:.0} {}", UNITS[unit]) }
}

/// Returns a path as text that is safe to show.
pub(crate) fn shown(path: &Path) -> String {
    crate::report::sanitise::line_bytes(path.as_os_str().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_short() {
        let cases = [
            (0, "0 bytes"),
            (1, "1 byte"),
            (999, "999 bytes"),
            (1_000, "1.0 kB"),
            (9_960, "10 kB"),
            (999_499, "999 kB"),
            (999_600, "1.0 MB"),
            (4_200_000, "4.2 MB"),
            (17_000_000_000, "17 GB"),
        ];
        for (count, text) in cases {
            assert_eq!(bytes(count), text);
        }
    }
}
