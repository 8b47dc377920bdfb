//! Answers queries with pure functions over the state and the archives. The gRPC handlers use them, and so do programs
//! that read a data directory without a running coordinator.
//!
//! The state alone cannot answer a query about an archived run, and no file may be read while the state is locked. Such
//! a function therefore returns an [`Answer`], and [`Answer::resolve`] reads the files later.

pub mod output;
pub mod results;
pub(crate) mod rows;
pub mod runs;
pub mod tasks;
pub mod why;
pub mod workers;

use muster_core::State;
use muster_core::state::Run;
use muster_proto::v1::RunSummary;

use crate::archive::{ArchiveError, ArchiveReader, ArchivedRun};

pub use output::{OutputFile, output_file};
pub use results::{ResultsPage, results_page};
pub use runs::{get_run, list_runs};
pub use tasks::list_tasks;
pub use why::why_task;
pub use workers::list_workers;

/// Reason why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueryError {
    /// The run, task or attempt does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The query is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The requested data existed and is lost.
    #[error("{0}")]
    Lost(String),
    /// The archive of the run cannot be read.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

impl From<QueryError> for tonic::Status {
    fn from(error: QueryError) -> Self {
        let text = error.to_string();
        match error {
            QueryError::NotFound(_) => Self::not_found(text),
            QueryError::Invalid(_) => Self::invalid_argument(text),
            QueryError::Lost(_) | QueryError::Archive(ArchiveError::Damaged { .. }) => Self::data_loss(text),
            QueryError::Archive(ArchiveError::Unreadable(_) | ArchiveError::TasksDropped) => Self::data_loss(text),
            QueryError::Archive(ArchiveError::Unreachable(_)) => Self::unavailable(text),
            QueryError::Archive(ArchiveError::TooNew { .. }) => Self::failed_precondition(text),
        }
    }
}

type Reading<T> = Box<dyn FnOnce(&dyn ArchiveReader) -> Result<T, QueryError> + Send>;

/// Answer, or what remains to be read once the state is no longer locked.
pub enum Answer<T> {
    /// Complete.
    Ready(T),
    /// The run is archived: the rest is read from its archive.
    Archived(Reading<T>),
}

impl<T> Answer<T> {
    pub(crate) fn archived(reading: impl FnOnce(&dyn ArchiveReader) -> Result<T, QueryError> + Send + 'static) -> Self {
        Self::Archived(Box::new(reading))
    }

    /// Completes the answer. May read files.
    ///
    /// # Errors
    /// See [`QueryError`].
    pub fn resolve(self, archive: &dyn ArchiveReader) -> Result<T, QueryError> {
        match self {
            Self::Ready(answer) => Ok(answer),
            Self::Archived(reading) => reading(archive),
        }
    }
}

/// Returns the run with this id.
pub(crate) fn run<'a>(state: &'a State, id: &str) -> Result<&'a Run, QueryError> {
    state.run_by_id(id).ok_or_else(|| no_run(id))
}

pub(crate) fn no_run(id: &str) -> QueryError {
    QueryError::NotFound(format!("there is no run {id:?}"))
}

/// Returns the archive with the tasks of a run, or `None` if the tasks are in the state.
pub(crate) fn archived(run: &Run) -> Option<ArchivedRun> {
    run.archived().map(|digest| ArchivedRun::new(run.key(), digest))
}

/// Removes the environment, the workspace and the runner's programs from a summary. They can be large and can contain
/// secrets.
pub(crate) fn brief(mut summary: RunSummary) -> RunSummary {
    let Some(options) = &mut summary.options else { return summary };
    options.env = Vec::new();
    options.workspace = None;
    if let Some(runner) = &mut options.runner {
        runner.env = Vec::new();
        runner.programs = Vec::new();
    }
    summary
}
