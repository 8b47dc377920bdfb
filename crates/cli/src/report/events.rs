//! The events that reports receive, and the set of reports of one command.

use std::io;
use std::time::Duration;

use muster_proto::v1::{Note, Progress, RunSummary, TaskRow};

use crate::limits::JUNIT_PRINTED_BYTES_MAX;

/// Event that a report receives.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event<'a> {
    /// A framework loads its suite.
    Collecting {
        /// Number of tests that the framework has listed so far.
        tests: usize,
        /// Time that the collection has taken so far.
        elapsed: Duration,
    },
    /// Headline for people: the tasks that were found, and what runs them.
    Headline(&'a str),
    /// The run exists. This event always comes before the run's rows, and again after a reconnect.
    Opened(&'a RunSummary),
    /// A result was recorded. Each task has only one such event.
    Row {
        /// The task.
        row: &'a TaskRow,
        /// Complete output of the last unsuccessful attempt, if the row holds only a part of it.
        output: Option<&'a [u8]>,
    },
    /// Currently running tasks.
    Progress(&'a Progress),
    /// Something happened to the infrastructure or to an attempt.
    Note(&'a Note),
    /// Something about this process that the user should know. For example, it has joined a run, continues to host, or
    /// was interrupted.
    Say(&'a str),
    /// Text that a framework printed at its own end: the summary of warnings, coverage.
    Printed(&'a [u8]),
    /// The run has its verdict. This event is always the last one.
    Ended(&'a RunSummary),
    /// Some time has passed.
    Tick,
}

/// One consumer of a run's events.
pub(crate) trait Report {
    /// Handles one event.
    ///
    /// # Errors
    /// Fails if the event cannot be written. The report is then dropped.
    fn event(&mut self, event: Event<'_>) -> io::Result<()>;
}

struct Sink {
    /// Name of the report, as in "NAME cannot be written".
    name: String,
    report: Box<dyn Report + Send>,
}

/// All reports of a command.
#[derive(Default)]
pub(crate) struct Reports {
    sinks: Vec<Sink>,
    broken: Vec<String>,
    printed: Vec<u8>,
}

impl Reports {
    /// Adds a report. Error messages call it `name`.
    pub(crate) fn add(&mut self, name: impl Into<String>, report: impl Report + Send + 'static) {
        self.sinks.push(Sink { name: name.into(), report: Box::new(report) });
    }

    /// Sends an event to every report. A report that fails is dropped. If its reader has exited, this happens silently.
    /// Otherwise the error is kept for [`Reports::broken`] and sent to the other reports.
    pub(crate) fn tell(&mut self, event: Event<'_>) {
        if let Event::Printed(bytes) = event {
            self.printed.extend(bytes.iter().take(JUNIT_PRINTED_BYTES_MAX - self.printed.len()));
        }
        let mut broken = Vec::new();
        self.sinks.retain_mut(|sink| match sink.report.event(event) {
            Ok(()) => true,
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => false,
            Err(error) => {
                broken.push(format!("cannot write {}: {error}; the run continues without it", sink.name));
                false
            }
        });
        for line in broken {
            self.tell(Event::Say(&line));
            self.broken.push(line);
        }
    }

    /// Returns the beginning of what pytest has printed at its end.
    pub(crate) fn printed(&self) -> &[u8] {
        &self.printed
    }

    /// Returns messages about the reports that could not be written; empty if there are none.
    pub(crate) fn broken(&self) -> &[String] {
        &self.broken
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use super::*;

    /// Fails at the `fail_at`-th event with `kind`, and keeps the events before it.
    struct Probe {
        seen: Arc<Mutex<Vec<String>>>,
        fail_at: usize,
        kind: io::ErrorKind,
    }

    impl Report for Probe {
        fn event(&mut self, event: Event<'_>) -> io::Result<()> {
            let mut seen = self.seen.lock().expect("no panics while locked");
            if seen.len() == self.fail_at {
                return Err(self.kind.into());
            }
            seen.push(match event {
                Event::Say(text) => text.to_owned(),
                other => format!("{other:?}"),
            });
            Ok(())
        }
    }

    fn tell_twice(kind: io::ErrorKind) -> (Vec<String>, Vec<String>) {
        let [bad, good] = [(); 2].map(|()| Arc::new(Mutex::new(Vec::new())));
        let mut reports = Reports::default();
        reports.add("bad.json", Probe { seen: bad, fail_at: 1, kind });
        reports.add("good.json", Probe { seen: good.clone(), fail_at: usize::MAX, kind });
        for text in ["one", "two", "three"] {
            reports.tell(Event::Say(text));
        }
        let seen = good.lock().expect("no panics while locked").clone();
        (seen, reports.broken().to_vec())
    }

    #[test]
    fn unwritable_report_stops_no_other() {
        let (seen, broken) = tell_twice(io::ErrorKind::StorageFull);
        assert_eq!(broken.len(), 1);
        assert!(broken[0].contains("cannot write bad.json"));
        assert_eq!(seen, ["one", "two", broken[0].as_str(), "three"]);
    }

    #[test]
    fn closed_event_reader_is_no_error() {
        let (seen, broken) = tell_twice(io::ErrorKind::BrokenPipe);
        assert_eq!(seen, ["one", "two", "three"]);
        assert!(broken.is_empty());
    }
}
