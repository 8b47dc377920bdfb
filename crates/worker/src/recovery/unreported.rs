//! Settles the leftovers of earlier sessions in this worker's data directory. Their processes are killed. Their
//! finished results go to the coordinator before the hello. The coordinator accepts only results whose lease is still
//! the current one (rule `fenced`).
//!
//! Nothing is removed before a coordinator has accepted the worker. By then, the log has recorded what it needs and has
//! ended the sessions.

use std::fs;
use std::io;

use muster_proto::Message;
use muster_proto::layout::DataDir;
use muster_proto::v1::LeftOver;

use crate::error::WorkerError;
use crate::limits::LEFT_OVER_BYTES_MAX;
use crate::recovery::spool_reader::{RecoverError, discard_spool, recover_spool};
use crate::session::retention::remove_contents;
use crate::spool::SpoolError;

/// Leftovers of all earlier sessions.
#[derive(Debug, Default)]
pub(crate) struct LeftOvers {
    /// Sessions whose spools are in the data directory.
    sessions: Vec<u64>,
    /// Messages to send before the hello.
    pub(crate) messages: Vec<LeftOver>,
    /// Cluster that this data directory belongs to; empty if none yet.
    cluster: String,
}

impl LeftOvers {
    /// Settles the leftovers of all earlier sessions. Blocks until none of their processes runs.
    ///
    /// # Errors
    /// Returns an error if a process may still run, or if this version cannot read the data.
    pub(crate) fn settle(data: &DataDir) -> Result<Self, WorkerError> {
        let failed = |source| WorkerError::Directory { path: data.spools(), source };
        let cluster = read_cluster(data).map_err(failed)?;
        let mut left = Self { sessions: sessions(data).map_err(failed)?, messages: Vec::new(), cluster };
        for session in left.sessions.clone() {
            left.settle_one(data, session)?;
        }
        Ok(left)
    }

    /// Settles the leftovers of one session in the same way.
    ///
    /// # Errors
    /// Same as [`LeftOvers::settle`].
    pub(crate) fn of_session(data: &DataDir, session: u64) -> Result<Self, WorkerError> {
        let failed = |source| WorkerError::Directory { path: data.root().into(), source };
        let cluster = read_cluster(data).map_err(failed)?;
        let mut left = Self { sessions: vec![session], messages: Vec::new(), cluster };
        left.settle_one(data, session)?;
        Ok(left)
    }

    /// Returns the cluster that this data directory belongs to.
    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    fn settle_one(&mut self, data: &DataDir, session: u64) -> Result<(), WorkerError> {
        let reports = match recover_spool(data, session) {
            Ok(found) => found.reports,
            Err(RecoverError::Spool(error @ SpoolError::Damaged { .. })) => {
                tracing::error!(session, "finished attempts of an earlier session run again: {error}");
                Vec::new()
            }
            Err(error) => return Err(WorkerError::LeftOver(error)),
        };
        self.add(session, reports);
        Ok(())
    }

    /// Adds the reports of a session, divided into messages within the size limit.
    fn add(&mut self, session: u64, reports: Vec<muster_proto::v1::AttemptReport>) {
        let empty = || LeftOver { cluster: self.cluster.clone(), session, reports: Vec::new() };
        let (mut message, mut bytes, mut messages) = (empty(), 0, Vec::new());
        for report in reports {
            bytes += report.encoded_len();
            message.reports.push(report);
            if bytes >= LEFT_OVER_BYTES_MAX {
                messages.push(std::mem::replace(&mut message, empty()));
                bytes = 0;
            }
        }
        messages.extend(Some(message).filter(|message| !message.reports.is_empty()));
        self.messages.append(&mut messages);
    }

    /// Removes the leftovers after a cluster has accepted the worker and received them. Data of another cluster is
    /// removed too, because its runs and sessions have the same numbers.
    pub(crate) fn welcomed(&mut self, data: &DataDir, cluster: &str) -> io::Result<()> {
        let reports: usize = self.messages.iter().map(|message| message.reports.len()).sum();
        if !self.cluster.is_empty() && self.cluster != cluster {
            tracing::warn!(
                "this worker belonged to another cluster: its outputs and {reports} finished attempts are dropped"
            );
            remove_contents(&data.outputs())?;
            remove_contents(&data.all_metrics())?;
        } else if reports > 0 {
            tracing::info!("{reports} finished attempts of earlier sessions were handed over");
        }
        for session in std::mem::take(&mut self.sessions) {
            discard_spool(data, session)?;
        }
        self.messages.clear();
        if self.cluster != cluster {
            fs::write(data.cluster(), cluster)?;
            cluster.clone_into(&mut self.cluster);
        }
        Ok(())
    }
}

fn read_cluster(data: &DataDir) -> io::Result<String> {
    match fs::read_to_string(data.cluster()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
        read => read,
    }
}

/// Returns the numbers of the sessions that have a spool, oldest first.
fn sessions(data: &DataDir) -> io::Result<Vec<u64>> {
    let entries = match fs::read_dir(data.spools()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(".spool"));
        found.extend(number.and_then(|number| number.parse::<u64>().ok()));
    }
    found.sort_unstable();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{KeeperExited, TaskRef};

    use super::*;
    use crate::spool::{Header, SpoolWriter};

    /// Returns a data directory for a worker of cluster "c". It has the spool of session 4, in which tokens 7 and 8
    /// have ended.
    fn with_spool() -> (tempfile::TempDir, DataDir) {
        let dir = tempfile::tempdir().expect("a directory");
        let data = DataDir::new(dir.path());
        fs::create_dir_all(data.spools()).expect("made");
        fs::create_dir_all(data.session_metrics(4)).expect("made");
        fs::create_dir_all(data.run_output(1)).expect("made");
        fs::write(data.cluster(), "c").expect("written");
        let header = Header { pid: u32::MAX, start_ticks: 1, cookie: 0xfeed_0004 };
        let mut spool = SpoolWriter::open(&data.spool(4), header).expect("opened");
        let ended = |token| KeeperExited { token, task: Some(TaskRef::at(1, 2)), ..Default::default() };
        spool.append(&[ended(7), ended(8)]).expect("written");
        (dir, data)
    }

    #[test]
    fn leftovers_are_sent_until_welcome() {
        let (_dir, data) = with_spool();
        drop(LeftOvers::settle(&data).expect("settled"));
        let mut left = LeftOvers::settle(&data).expect("a worker that was not welcome finds it again");
        let said = left.messages.iter().map(|message| (message.cluster.as_str(), message.session));
        assert_eq!(said.collect::<Vec<_>>(), [("c", 4)]);
        let tokens: Vec<_> = left.messages[0].reports.iter().map(|report| report.token).collect();
        assert_eq!(tokens, [7, 8]);
        left.welcomed(&data, "c").expect("removed");
        assert!(left.messages.is_empty() && !data.spool(4).exists() && !data.session_metrics(4).exists());
        assert!(data.run_output(1).exists(), "outputs may still be read");
    }

    #[test]
    fn other_clusters_data_is_removed() {
        let (_dir, data) = with_spool();
        let mut left = LeftOvers::settle(&data).expect("settled");
        left.welcomed(&data, "other").expect("removed");
        assert!(!data.run_output(1).exists() && !data.spool(4).exists());
        assert_eq!(fs::read_to_string(data.cluster()).expect("written"), "other");
    }

    #[test]
    fn many_reports_are_split_to_fit() {
        let output_tail = muster_proto::Bytes::from(vec![0; 4 << 10]);
        let report =
            |token| muster_proto::v1::AttemptReport { token, output_tail: output_tail.clone(), ..Default::default() };
        let mut left = LeftOvers::default();
        left.add(4, (0..1_000).map(report).collect());
        assert!(left.messages.len() > 2);
        assert!(left.messages.iter().all(|message| message.encoded_len() < muster_proto::limits::MESSAGE_BYTES_MAX));
        let tokens = left.messages.iter().flat_map(|message| &message.reports).map(|report| report.token);
        assert!(tokens.eq(0..1_000));
    }
}
