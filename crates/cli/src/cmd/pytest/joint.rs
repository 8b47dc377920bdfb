//! Ends pytest once for all workers of a cluster. Their reports and their coverage are fetched, and a process on this
//! machine gives them to pytest's plugins. So these write whole files here, and check limits against all tests.

use std::fs::File;
use std::io::{Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_client::{Backoff, ClientError, Connector, RetryPolicy};
use muster_proto::Bytes;
use muster_proto::session_end::{BUNDLE_ATTEMPT, BundleHead};
use muster_proto::v1::{EnvVar, OutputRequest, Prepare, RunContext};
use muster_report::ends::request;

use super::child;
use super::loaded::{Loaded, Printed};
use crate::host::{ProjectDir, Session};
use crate::limits::{BUNDLE_BYTES_MAX, BUNDLE_HEAD_BYTES_MAX};

/// Settings of the local pytest process that joins the reports of all workers.
#[derive(Debug)]
pub(crate) struct Joint {
    pub(super) place: ProjectDir,
    pub(super) context: RunContext,
    /// Options whose files this process writes, such as `--html`.
    pub(super) options: Vec<String>,
}

/// The reports and the coverage of one worker, in a temporary file.
pub(super) struct Bundle {
    file: Printed,
    pub(super) head: BundleHead,
}

impl Joint {
    /// Fetches the bundle of a worker. It must cover at least `tests` tests. `number` makes its file name unique.
    ///
    /// # Errors
    /// Returns why there is no complete bundle, for people.
    pub(super) async fn fetch(
        &self,
        session: &Session,
        worker: &str,
        tests: usize,
        number: usize,
    ) -> Result<Bundle, String> {
        let run_id = &self.context.run_id;
        let file =
            Printed::create(&self.place, &format!("{run_id}.{number}")).map_err(|failure| failure.to_string())?;
        let unusable = |error| format!("{}: {error}", file.path().display());
        let mut download = Download { to: File::create(file.path()).map_err(unusable)?, bytes: 0 };
        let asked = OutputRequest { attempt: BUNDLE_ATTEMPT, ..request(run_id, worker) };
        let mut backoff = Backoff::new(RetryPolicy::default());
        loop {
            match download.go_on(session, &asked).await {
                Ok(written) => break written?,
                Err(error) => backoff.recover(session, error).await.map_err(|error| error.to_string())?,
            };
        }
        let mut head = Vec::new();
        File::open(file.path())
            .and_then(|file| file.take(BUNDLE_HEAD_BYTES_MAX).read_to_end(&mut head))
            .map_err(unusable)?;
        let head = BundleHead::read(&head).ok_or("the worker kept no reports, or the cluster runs an older muster")?;
        if head.tests < tests {
            return Err(format!("the worker has reports for only {} of its {tests} tests", head.tests));
        }
        Ok(Bundle { file, head })
    }

    /// Starts the process that gives these bundles to pytest. They must exist until it has ended.
    ///
    /// # Errors
    /// Returns why it cannot be started, for people.
    pub(super) fn start(&self, bundles: &[Bundle]) -> Result<Loaded, String> {
        let run_id = self.context.run_id.clone();
        let printed = Printed::create(&self.place, &run_id).map_err(|failure| failure.to_string())?;
        let paths: Vec<&Path> = bundles.iter().map(|bundle| bundle.file.path()).collect();
        let paths = serde_json::to_string(&paths).map_err(|error| error.to_string())?;
        let mut context = self.context.clone();
        context.env.push(EnvVar { key: "MUSTER_BUNDLES".into(), value: paths.into() });
        let output_path = Bytes::copy_from_slice(printed.path().as_os_str().as_bytes());
        let prepare = Prepare { context: Some(context), output_path, ..Prepare::default() };
        let ended = child::start(&self.place, &prepare, "report").map_err(|failure| failure.to_string())?;
        Ok(Loaded { run_id, printed, ended })
    }
}

/// A file that is being fetched. It continues at the same place after a change of leaders.
struct Download {
    to: File,
    bytes: u64,
}

impl Download {
    /// Reads to the end. The outer error may be retried; the inner one is final.
    async fn go_on(&mut self, session: &Session, asked: &OutputRequest) -> Result<Result<(), String>, ClientError> {
        let mut output = session.connect().await?.output(OutputRequest { offset: self.bytes, ..asked.clone() }).await?;
        while let Some(more) = output.next().await? {
            self.bytes += more.len() as u64;
            if self.bytes > BUNDLE_BYTES_MAX {
                return Ok(Err(format!("they have more than {}", crate::workspace::bytes(BUNDLE_BYTES_MAX))));
            }
            if let Err(error) = self.to.write_all(&more) {
                return Ok(Err(format!("they cannot be stored here: {error}")));
            }
        }
        Ok(Ok(()))
    }
}
