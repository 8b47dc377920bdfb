//! The process that keeps the suite loaded during the run. When all tests have ended, pytest does its final work there,
//! such as the summary of warnings and coverage.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use muster_proto::session_end::{DIED_IN_TEST, FORGIVEN, TEARDOWN_FAILED};
use muster_proto::v1::RunnersEnded;
use muster_report::ends::LATE_TEARDOWN;
use tokio::sync::oneshot;

use crate::exit_code::{FAILED, Failure, INCOMPLETE, OK};
use crate::host::files::remove_of_the_gone;
use crate::host::{ProjectDir, Session};
use crate::limits::{FINISH_OUTPUT_BYTES_MAX, FINISH_WAIT_MAX, FINISH_WAIT_SILENT};
use crate::report::{Event, Reports, attempt};
use crate::signals::Interrupts;

/// The file with the output of a process. It is removed at the end.
pub(super) struct Printed {
    path: PathBuf,
    /// Number of bytes at the beginning that need not be shown any more.
    seen: u64,
}

impl Printed {
    /// Makes an empty file.
    pub(super) fn create(place: &ProjectDir, run_id: &str) -> Result<Self, Failure> {
        let dir = place.data.tmp();
        remove_of_the_gone(&dir, |name| name.strip_suffix(".pytest")?.rsplit_once('.')?.1.parse().ok());
        let path = dir.join(format!("{run_id}.{}.pytest", std::process::id()));
        let made = std::fs::create_dir_all(&dir).and_then(|()| File::create(&path).map(drop));
        made.map_err(|error| place.unusable(&error))?;
        Ok(Self { path, seen: 0 })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Marks the current content of the file as seen.
    pub(super) fn skip(&mut self) {
        self.seen = std::fs::metadata(&self.path).map_or(self.seen, |meta| meta.len());
    }

    /// Returns the content added since then. If it is longer than `bytes_max`, returns only its end.
    pub(super) fn rest(&self, bytes_max: u64) -> io::Result<Vec<u8>> {
        self.rest_before(u64::MAX, bytes_max)
    }

    /// Same as [`Self::rest`], but ignores the file from the offset `end` on.
    pub(super) fn rest_before(&self, end: u64, bytes_max: u64) -> io::Result<Vec<u8>> {
        let mut file = File::open(&self.path)?;
        let length = file.metadata()?.len().min(end);
        let begin = self.seen.max(length.saturating_sub(bytes_max));
        file.seek(SeekFrom::Start(begin))?;
        let mut bytes = Vec::new();
        file.take(length.saturating_sub(begin)).read_to_end(&mut bytes)?;
        if begin > self.seen {
            let cut = bytes.iter().position(|byte| *byte == b'\n').map_or(0, |at| at + 1);
            bytes.drain(..cut);
            let left_out = format!("[… {} bytes left out]\n", begin - self.seen + cut as u64);
            bytes.splice(..0, left_out.into_bytes());
        }
        Ok(bytes)
    }
}

impl Drop for Printed {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.path) {
            tracing::warn!(%error, path = %self.path.display(), "cannot remove a temporary file");
        }
    }
}

/// A process that has loaded the suite. The worker of this process started it.
pub(crate) struct Loaded {
    pub(super) run_id: String,
    pub(super) printed: Printed,
    pub(super) ended: oneshot::Receiver<RunnersEnded>,
}

/// Reason why the exit code of a run differs from that of its tests.
pub(crate) struct Trouble {
    pub(crate) code: u8,
    pub(crate) line: String,
}

impl Loaded {
    /// Waits for a session that has nothing to run, and so ends by itself. Returns true if its exit code is 0, which
    /// only a plugin can cause.
    pub(super) async fn accepts_no_tests(
        self,
        session: &Session,
        interrupts: &Interrupts,
        reports: &mut Reports,
    ) -> bool {
        let ended = wait(self.ended, interrupts, reports).await;
        session.end_runners(&self.run_id).await;
        ended.is_ok_and(|ended| trouble(&ended).is_none())
    }

    /// Ends the process cleanly, and reports what it printed meanwhile. Returns that output, too.
    pub(crate) async fn finish(
        self,
        session: &Session,
        interrupts: &Interrupts,
        reports: &mut Reports,
    ) -> (Option<Trouble>, Vec<u8>) {
        let Self { run_id, printed, ended } = self;
        session.end_runners(&run_id).await;
        let ended = wait(ended, interrupts, reports).await;
        let bytes = printed.rest(FINISH_OUTPUT_BYTES_MAX).unwrap_or_else(|error| {
            reports.tell(Event::Say(&format!("WARNING cannot read what pytest printed at its end: {error}")));
            Vec::new()
        });
        if !bytes.trim_ascii().is_empty() {
            reports.tell(Event::Printed(&bytes));
        }
        (ended.map_or_else(|line| Some(Trouble { code: INCOMPLETE, line }), |ended| trouble(&ended)), bytes)
    }
}

async fn wait(
    mut ended: oneshot::Receiver<RunnersEnded>,
    interrupts: &Interrupts,
    reports: &mut Reports,
) -> Result<RunnersEnded, String> {
    let gone = |_| "cannot tell how pytest ended: its final reports may be missing".to_owned();
    if let Ok(ended) = tokio::time::timeout(FINISH_WAIT_SILENT, &mut ended).await {
        return ended.map_err(gone);
    }
    reports.tell(Event::Say("waiting for pytest to finish: reports, coverage (Ctrl-C stops waiting)"));
    tokio::select! {
        ended = &mut ended => ended.map_err(gone),
        () = interrupts.leave() => Err("stopped waiting for pytest to finish: its final reports may be missing".into()),
        () = tokio::time::sleep(FINISH_WAIT_MAX) => {
            Err(format!("pytest is still running {} s after its last test", FINISH_WAIT_MAX.as_secs()))
        }
    }
}

/// Line of the trouble if pytest ran the tests in its own process, and died during the last one.
pub(super) const DIED_WITH_TEST: &str = "pytest died during its last test: its final reports may be missing";

pub(super) fn trouble(ended: &RunnersEnded) -> Option<Trouble> {
    match (ended.exit_code, ended.signal) {
        (0, 0) => None,
        (FORGIVEN, 0) => {
            Some(Trouble { code: OK, line: "tests failed, but a plugin set pytest's exit code to 0".into() })
        }
        (TEARDOWN_FAILED, 0) => Some(Trouble { code: FAILED, line: LATE_TEARDOWN.to_owned() }),
        (DIED_IN_TEST, _) => Some(Trouble { code: INCOMPLETE, line: DIED_WITH_TEST.to_owned() }),
        (_, signal @ 1..) => {
            let name = attempt::signal_name(signal);
            Some(Trouble {
                code: INCOMPLETE,
                line: format!("pytest was killed by {name}: its final reports may be missing"),
            })
        }
        (code @ 1.., _) => {
            let why = "see its output above the results (a limit such as --cov-fail-under, or a plugin)";
            Some(Trouble {
                code: FAILED,
                line: format!("pytest failed after its last test, with exit code {code}: {why}"),
            })
        }
        _ => {
            let line = "cannot tell how pytest ended: its final reports may be missing".to_owned();
            Some(Trouble { code: INCOMPLETE, line })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rest_returns_end_of_unseen_output() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let place = ProjectDir::find(Some(dir.path())).expect("there is a working directory");
        let mut printed = Printed::create(&place, "r").expect("writable");
        let write = |text: &str| {
            use std::io::Write;
            let mut file =
                File::options().append(true).open(place.data.tmp().join(format!("r.{}.pytest", std::process::id())));
            file.as_mut().expect("it is there").write_all(text.as_bytes()).expect("writable");
        };
        write("while collecting\n");
        assert_eq!(printed.rest(100).expect("readable"), b"while collecting\n");
        printed.skip();
        assert_eq!(printed.rest(100).expect("readable"), b"");
        write("first line\nlast line\n");
        assert_eq!(printed.rest(100).expect("readable"), b"first line\nlast line\n");
        assert_eq!(
            String::from_utf8(printed.rest(12).expect("readable")).expect("text"),
            "[… 11 bytes left out]\nlast line\n"
        );
        let path = printed.path().to_owned();
        drop(printed);
        assert!(!path.exists());
    }

    #[test]
    fn an_end_that_failed_is_never_green() {
        let ended = |exit_code, signal| RunnersEnded { exit_code, signal, ..Default::default() };
        let code = |exit_code, signal| trouble(&ended(exit_code, signal)).map(|trouble| trouble.code);
        assert_eq!((code(0, 0), code(1, 0), code(-1, 9), code(-1, 0)), (None, Some(1), Some(3), Some(3)));
    }
}
