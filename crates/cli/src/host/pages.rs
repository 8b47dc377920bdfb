//! Finds the source of a project's web pages. `muster open` never hosts, so it stands in the way of no run.

use std::time::SystemTime;

use futures::FutureExt;
use futures::future::BoxFuture;
use muster_coordinator::local_pages::{Backend, FindBackend};
use tokio::sync::Mutex;

use super::files::HostFile;
use super::find::Search;
use super::offline::Offline;
use super::place::ProjectDir;
use crate::exit_code::Failure;

/// Sizes and times of the log's files.
type Stamp = Vec<(u64, Option<SystemTime>)>;

/// The pages of one project.
pub(crate) struct ProjectPages {
    place: ProjectDir,
    stored: Mutex<Option<(Stamp, Backend)>>,
}

impl ProjectPages {
    pub(crate) fn new(place: &ProjectDir) -> Self {
        Self { place: place.clone(), stored: Mutex::default() }
    }

    async fn backend(&self) -> Result<Backend, Failure> {
        let (mut stored, mut search) = (self.stored.lock().await, Search::new(&self.place));
        loop {
            if let Some(host) = HostFile::read(&self.place)
                && let Ok(channel) = muster_client::connect_unix(&host.socket).await
            {
                return Ok(Backend::Host(channel));
            }
            let stamp = self.stamp();
            if let Some((_, backend)) = stored.as_ref().filter(|(before, _)| *before == stamp) {
                return Ok(backend.clone());
            }
            if let Some(data) = Offline::open(&self.place)? {
                return Ok(stored
                    .insert((stamp, Backend::stored(data.into_state(), self.place.data.clone())))
                    .1
                    .clone());
            }
            search.wait(crate::out::complain).await?;
        }
    }

    fn stamp(&self) -> Stamp {
        let files = ignore::WalkBuilder::new(self.place.data.raft()).standard_filters(false).build();
        files.filter_map(|file| file.ok()?.metadata().ok()).map(|file| (file.len(), file.modified().ok())).collect()
    }
}

impl FindBackend for ProjectPages {
    fn find(&self) -> BoxFuture<'_, Result<Backend, String>> {
        self.backend().map(|found| found.map_err(|failure| failure.message)).boxed()
    }
}
