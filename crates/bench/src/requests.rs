//! Requests that the benchmarks send.

use anyhow::Context;
use muster_client::{Client, ClientError};
use muster_proto::v1::{AddTasks, CommandSpec, OpenRun, RunOptions, TaskSpec};

/// Encoded size of one task, in bytes.
pub(crate) const TASK_BYTES: usize = 200;

/// Number of tasks in a run before a client opens another run.
pub(crate) const RUN_TASKS: u32 = 50_000;

/// Number of tasks in one request while a cluster is filled.
const FILL_TASKS: u32 = 500;

/// Number of runs that hold these tasks.
const FILL_RUNS: u32 = 8;

/// Client that repeats a request.
pub(crate) trait Requester: Send + 'static {
    /// Sends one request. Returns false if it was refused.
    fn request(&mut self) -> impl Future<Output = anyhow::Result<bool>> + Send;

    /// Cleans up after the last request, so that nothing continues to run.
    fn finish(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send {
        async { Ok(()) }
    }

    /// Prepares the next request. The measured time does not include this.
    fn prepare(&mut self) -> impl Future<Output = anyhow::Result<()>> + Send {
        async { Ok(()) }
    }
}

/// Opens a run that is never sealed, so that its tasks stay.
pub(crate) async fn open(client: &Client, run_id: &str) -> anyhow::Result<()> {
    try_open(client, run_id).await.context("a run cannot be opened")
}

/// Like [`open`], but returns the client's error.
pub(crate) async fn try_open(client: &Client, run_id: &str) -> Result<(), ClientError> {
    let open = OpenRun {
        run_id: run_id.to_owned(),
        client: "bench".into(),
        project: "bench".into(),
        options: Some(RunOptions::default()),
    };
    client.open(open).await.map(drop)
}

/// Adds `tasks` tasks, rounded up to whole requests. They go to the runs `NAME-0` and following at once.
pub(crate) async fn fill(client: &Client, name: &str, tasks: u32) -> anyhow::Result<()> {
    let runs = (0..FILL_RUNS).map(|run| async move {
        let run_id = format!("{name}-{run}");
        open(client, &run_id).await?;
        for seq in 0..(tasks.div_ceil(FILL_TASKS) + run) / FILL_RUNS {
            client.add(chunk(&run_id, seq, FILL_TASKS)).await?;
        }
        anyhow::Ok(())
    });
    futures::future::try_join_all(runs).await.map(drop)
}

/// Creates a request that adds `tasks` tasks, with the sequence number `seq`.
pub(crate) fn chunk(run_id: &str, seq: u32, tasks: u32) -> AddTasks {
    AddTasks { run_id: run_id.to_owned(), seq, tasks: (seq * tasks..(seq + 1) * tasks).map(task).collect() }
}

/// Creates a task of [`TASK_BYTES`] bytes.
fn task(number: u32) -> TaskSpec {
    let name = format!("task-{number:010}");
    let argv = vec!["true".into(), vec![b'x'; TASK_BYTES - name.len() - 20].into()];
    TaskSpec { name, command: Some(CommandSpec { argv, ..Default::default() }), ..Default::default() }
}
