//! The files of a run's project on this worker. They are made before the run's first task starts. They come from a
//! coordinator or from the cache, and are copied to a directory for this run. They are removed when the run is over.
//!
//! | where | what |
//! |---|---|
//! | [`held`] | what waits for them, and what runs with them; one session's |
//! | [`make`] | the whole way from a run's specification to a directory |
//! | [`fetch`], [`cache`] | files that are not here yet, and those that are |
//! | [`place`], [`tree`] | where the directory is, and what is in it |
//! | [`departures`] | who has not left a place yet |
//! | [`git`] | files of a revision |
//! | [`prepare`] | the command that is run in them first, and what it made |
//! | [`changes`], [`stamps`] | what the tests have written in them |
//! | [`paths`] | the same paths, here |

pub(crate) mod blocking;
pub(crate) mod cache;
mod changes;
mod departures;
mod fetch;
mod git;
mod git_cache;
mod git_process;
pub(crate) mod held;
mod interpreter;
mod make;
mod nearest;
mod paths;
mod place;
pub(crate) mod prepare;
mod stamps;
mod submodules;
mod tree;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use muster_proto::blob::BlobDigest;
use muster_proto::layout::DataDir;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;

use cache::Cache;
use departures::Departures;
use place::Places;

/// The reason why files cannot be written to their destination.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Trouble {
    /// A file is missing in the cache or was damaged.
    #[error("blob {0} is missing")]
    Absent(BlobDigest),
    /// The received data is not the expected data.
    #[error("{0}")]
    Wrong(String),
    /// The files are no longer needed.
    #[error("it is no longer needed")]
    Stopped,
    /// The disk reported an error.
    #[error(transparent)]
    Disk(#[from] io::Error),
}

/// The reason why the files of a run cannot be provided.
#[derive(Clone, Debug, Default)]
pub(crate) struct Unmade {
    pub(crate) why: String,
    /// Output of the command that failed.
    pub(crate) output: Vec<u8>,
}

impl From<String> for Unmade {
    fn from(why: String) -> Self {
        Self { why, output: Vec::new() }
    }
}

/// Signal that the files of a run are no longer needed.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    stopped: AtomicBool,
    told: tokio::sync::Notify,
}

impl Stop {
    /// Signals that the files are no longer needed.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
        self.told.notify_waiters();
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// Waits until the files are no longer needed.
    pub(crate) async fn stopped(&self) {
        loop {
            let told = self.told.notified();
            if self.is_stopped() {
                return;
            }
            told.await;
        }
    }
}

/// Caches, directories and channels shared by all sessions of a worker process.
#[derive(Debug)]
pub(crate) struct SharedWorkspaces {
    data: DataDir,
    cache: Arc<Cache>,
    places: Places,
    departures: Arc<Departures>,
    channels: Vec<Channel>,
    /// Authorization that identifies this worker if its certificate does not.
    bearer: Option<MetadataValue<Ascii>>,
    /// Directory for the results of prepare commands.
    prepared: PathBuf,
    /// Directory for git repositories.
    git: PathBuf,
    git_bytes_max: u64,
    git_alone: tokio::sync::Mutex<()>,
    /// Number that makes names unique among processes.
    process: u64,
    next: AtomicU64,
}

impl SharedWorkspaces {
    /// Reads the existing files, and removes leftovers of an earlier process. Blocks.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub(crate) fn open(
        data: &DataDir,
        cache_bytes: u64,
        channels: Vec<Channel>,
        bearer: Option<MetadataValue<Ascii>>,
    ) -> io::Result<Arc<Self>> {
        let home = data.workspaces();
        if let Err(error) = changes::give_up_pending(data) {
            tracing::error!("cannot note that the changed files of earlier runs are lost: {error}");
        }
        Ok(Arc::new(Self {
            data: data.clone(),
            cache: Arc::new(Cache::open(home.join("cache"), cache_bytes)?),
            places: Places::open(&home)?,
            departures: Arc::default(),
            channels,
            bearer,
            prepared: made(home.join("prepared"))?,
            git: made(home.join("git"))?,
            git_bytes_max: cache_bytes,
            git_alone: tokio::sync::Mutex::default(),
            process: rand::random(),
            next: AtomicU64::new(0),
        }))
    }
}

fn made(dir: PathBuf) -> io::Result<PathBuf> {
    std::fs::create_dir_all(&dir).map(|()| dir.clone()).map_err(|error| cache::named(&dir, error))
}
