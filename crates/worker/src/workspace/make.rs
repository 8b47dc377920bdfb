//! Makes a directory with the files of a run from the run's specification.

use crate::workspace::blocking::blocking;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use muster_proto::blob::BlobDigest;
use muster_proto::limits::WORKSPACE_ENCODED_BYTES_MAX;
use muster_proto::v1::workspace_spec::Source;
use muster_proto::v1::{GitSource, RunContext, Workspace, WorkspacePrepare};
use muster_proto::{raw_profiles, workspace};

use super::changes::Baseline;
use super::fetch::fetch;
use super::paths::Paths;
use super::place::Place;
use super::{SharedWorkspaces, Stop, Trouble, Unmade, git, interpreter, prepare, tree};
use crate::limits::WORKSPACE_ROUNDS_MAX;

/// The complete files of a run.
#[derive(Debug, Default)]
pub(crate) struct Made {
    pub(super) paths: Paths,
    /// Directories to remove with the run.
    places: Vec<Place>,
    /// Directories of the project that have no files and are still to be made.
    directories: Vec<Bytes>,
    /// Set for the tests of a framework, in a copy of the project.
    baseline: Option<Baseline>,
}

/// Order for the files of a run, with a signal to stop.
pub(super) struct Order {
    pub(super) context: RunContext,
    /// Mark that identifies the processes that prepare the files.
    pub(super) mark: String,
    pub(super) stop: Arc<Stop>,
}

/// Makes the files of a run. Incomplete directories are removed again.
///
/// # Errors
/// Returns a readable reason if the files cannot be made.
pub(super) async fn make(workspaces: Arc<SharedWorkspaces>, order: &Order) -> Result<Made, Unmade> {
    let spec = order.context.workspace.clone().unwrap_or_default();
    let mut made = Made::default();
    let done = match &spec.source {
        Some(Source::Snapshot(digest)) => snapshot(&workspaces, order, digest, &mut made).await,
        Some(Source::Shared(path)) => return Ok(shared(&spec.root, path)?),
        Some(Source::Git(source)) => revision(&workspaces, order, source, &spec.root, &mut made).await,
        None => return Err("this worker is too old for the workspace of this run".to_owned().into()),
    };
    let done = match (done, &spec.prepare) {
        (Ok(()), Some(command)) => tokio::select! {
            done = prepared(&workspaces, order, command, &made) => done,
            () = order.stop.stopped() => Err(Trouble::Stopped.to_string().into()),
        },
        (done, _) => done,
    };
    let done = match done {
        Ok(()) => add_directories(&mut made).await,
        failed => failed,
    };
    match done.and_then(|()| Ok(interpreter::find(&order.context, &mut made.paths)?)) {
        Ok(()) => Ok(Made { baseline: baseline(&workspaces, order, &made).await, ..made }),
        Err(unmade) => {
            remove(&workspaces, made.places).await;
            Err(unmade)
        }
    }
}

/// Call after `prepare`, whose own `mkdir` would fail otherwise.
async fn add_directories(made: &mut Made) -> Result<(), Unmade> {
    let directories = std::mem::take(&mut made.directories);
    let Some(project) = made.places.first().filter(|_| !directories.is_empty()) else { return Ok(()) };
    let dir = project.path.clone();
    blocking(move || tree::make_directories(&directories, &dir)).await.map_err(|error| error.to_string().into())
}

/// Without a baseline the tests can still run. Their client then finds no list of changes, and says so.
async fn baseline(workspaces: &SharedWorkspaces, order: &Order, made: &Made) -> Option<Baseline> {
    let dir = made.places.first().filter(|_| order.context.runner.is_some())?.path.clone();
    let (data, run) = (workspaces.data.clone(), order.context.run);
    let keeps_profiles = order.context.runner.as_ref().is_some_and(raw_profiles::are_wanted);
    let taken = blocking(move || Baseline::take(&data, run, &dir, keeps_profiles)).await;
    taken.inspect_err(|error| tracing::error!("cannot keep the files that tests will write: {error}")).ok()
}

fn shared(root: &Bytes, path: &Bytes) -> Result<Made, String> {
    let dir = Path::new(OsStr::from_bytes(path));
    match std::fs::metadata(dir) {
        Ok(found) if found.is_dir() => {
            Ok(Made { paths: Paths::new([(root.to_vec(), path.to_vec())]), ..Made::default() })
        }
        Ok(_) => Err(format!("{} is not a directory on this worker (--workspace shared:)", dir.display())),
        Err(error) => Err(format!("{} on this worker: {error} (--workspace shared:)", dir.display())),
    }
}

async fn snapshot(
    workspaces: &Arc<SharedWorkspaces>,
    order: &Order,
    digest: &Bytes,
    made: &mut Made,
) -> Result<(), Unmade> {
    let digest = BlobDigest::from_field(digest).ok_or_else(|| "the run names no workspace".to_owned())?;
    let _busy = workspaces.cache.busy();
    let workspace = Arc::new(manifest(workspaces, digest, &order.stop).await?);
    let mut places = Vec::new();
    for tree in 0..workspace.trees.len() {
        let place = one_tree(workspaces, order, &workspace, tree).await?;
        places.push((workspace.trees[tree].root.to_vec(), place.path.as_os_str().as_bytes().to_vec()));
        made.places.push(place);
    }
    made.paths = Paths::new(places);
    made.directories.clone_from(&workspace.trees[0].directories);
    Ok(())
}

async fn revision(
    workspaces: &Arc<SharedWorkspaces>,
    order: &Order,
    source: &GitSource,
    root: &Bytes,
    made: &mut Made,
) -> Result<(), Unmade> {
    let place = begin(workspaces, order, root).await?;
    let filled = tokio::select! {
        done = git::check_out(workspaces, source, &place.unnamed) => done,
        () = order.stop.stopped() => Err(Trouble::Stopped.to_string().into()),
    };
    let completed = filled.and_then(|()| workspaces.places.complete(&place).map_err(|error| error.to_string().into()));
    let path = place.path.as_os_str().as_bytes().to_vec();
    made.places.push(place);
    if !completed? {
        return Err(format!("another file or directory appeared at {}", String::from_utf8_lossy(&path)).into());
    }
    made.paths = Paths::new([(root.to_vec(), path)]);
    Ok(())
}

/// Runs the prepare command in the project's directory and with the run's environment.
async fn prepared(
    workspaces: &SharedWorkspaces,
    order: &Order,
    command: &WorkspacePrepare,
    made: &Made,
) -> Result<(), Unmade> {
    let Some(project) = made.places.first() else { return Ok(()) };
    let mut context = RunContext { env: order.context.env.clone(), ..RunContext::default() };
    made.paths.context(&mut context);
    let means = prepare::Means { env: context.env, mark: order.mark.clone() };
    prepare::prepare(workspaces, command, &project.path, &means).await
}

/// Returns the list of the files, and fetches it if necessary.
async fn manifest(workspaces: &Arc<SharedWorkspaces>, digest: BlobDigest, stop: &Stop) -> Result<Workspace, String> {
    for _ in 0..WORKSPACE_ROUNDS_MAX {
        fetch(workspaces, &BTreeMap::from([(digest, 0)]), stop).await?;
        match workspaces.cache.read(&digest, WORKSPACE_ENCODED_BYTES_MAX) {
            Ok(bytes) => return workspace::decode(&bytes).map_err(|error| error.to_string()),
            Err(Trouble::Absent(_)) => {}
            Err(trouble) => return Err(trouble.to_string()),
        }
    }
    Err(format!("workspace {digest} keeps getting damaged on this worker's disk"))
}

/// Fetches missing files, writes the tree, and gives its directory the final name.
async fn one_tree(
    workspaces: &Arc<SharedWorkspaces>,
    order: &Order,
    workspace: &Arc<Workspace>,
    at: usize,
) -> Result<Place, String> {
    let wanted: BTreeMap<BlobDigest, u64> = workspace::files_of(&workspace.trees[at]).collect();
    // If something else has appeared at the first place, the second attempt gets another one.
    for _ in 0..2 {
        let place = begin(workspaces, order, &workspace.trees[at].root).await?;
        let filled = fill(workspaces, &wanted, workspace, at, &place, &order.stop).await;
        let completed = filled.and_then(|()| workspaces.places.complete(&place).map_err(|error| error.to_string()));
        match completed {
            Ok(true) => return Ok(place),
            Ok(false) => remove(workspaces, vec![place]).await,
            Err(why) => {
                remove(workspaces, vec![place]).await;
                return Err(why);
            }
        }
    }
    Err("another file or directory keeps taking the place of the workspace".to_owned())
}

async fn begin(workspaces: &Arc<SharedWorkspaces>, order: &Order, root: &Bytes) -> Result<Place, String> {
    workspaces.departures.over(root, &order.stop).await;
    let (nth, run) = (workspaces.next.fetch_add(1, Ordering::Relaxed), order.context.run);
    let name = format!("{run}-{:x}-{nth}", workspaces.process);
    let (workspaces, root) = (Arc::clone(workspaces), root.clone());
    blocking(move || {
        workspaces.places.begin(Path::new(OsStr::from_bytes(&root)), &name).map_err(|error| error.to_string())
    })
    .await
}

async fn fill(
    workspaces: &Arc<SharedWorkspaces>,
    wanted: &BTreeMap<BlobDigest, u64>,
    workspace: &Arc<Workspace>,
    at: usize,
    place: &Place,
    stop: &Arc<Stop>,
) -> Result<(), String> {
    let mut said = String::new();
    for _ in 0..WORKSPACE_ROUNDS_MAX {
        let (files, bytes) = fetch(workspaces, wanted, stop).await?;
        tracing::info!(files, bytes, wanted = wanted.len(), "fetched the files of a workspace");
        let (workspaces, workspace, stop, dir) =
            (Arc::clone(workspaces), Arc::clone(workspace), Arc::clone(stop), place.unnamed.clone());
        let written = blocking(move || tree::write(&workspaces.cache, &workspace.trees[at], &dir, &stop)).await;
        match written {
            Ok(()) => return Ok(()),
            Err(trouble @ Trouble::Absent(_)) => said = trouble.to_string(),
            Err(trouble) => return Err(trouble.to_string()),
        }
    }
    Err(format!("the files keep getting damaged on this worker's disk: {said}"))
}

/// Keeps what the tests have changed, and removes the files.
pub(super) async fn finish(workspaces: &Arc<SharedWorkspaces>, made: Made) {
    if let Some(baseline) = made.baseline
        && let Err(error) = blocking(move || baseline.keep_changes()).await
    {
        tracing::error!("cannot keep the files that tests have written: {error}");
    }
    remove(workspaces, made.places).await;
}

/// Removes directories. If one cannot be removed, the next process removes it.
async fn remove(workspaces: &Arc<SharedWorkspaces>, places: Vec<Place>) {
    if places.is_empty() {
        return;
    }
    let workspaces = Arc::clone(workspaces);
    blocking(move || {
        for place in &places {
            if let Err(error) = workspaces.places.remove(place) {
                tracing::error!("cannot remove the files of a run: {error}");
            }
        }
    })
    .await;
}
