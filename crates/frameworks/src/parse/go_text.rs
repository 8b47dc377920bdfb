//! Reads the output of a Go test binary with `-test.v` or, since Go 1.20, with `-test.v=test2json`. With the latter,
//! [`MARKER`] begins each line that is Go's own. The events are those of Go's `cmd/test2json`. Output belongs to the
//! test that was named last, and the lines that name tests are output too.
//!
//! Without markers, a test that prints no newline at its end hides the line that follows. test2json does not find that
//! line. This reader does, if the line names a running test.
//!
//! A test can print such lines itself, or pass on those of a process that it started, with or without markers. If
//! markers are expected ([`GoText::marked`]), a line counts only if Go can print it at this point. A test has ended
//! only when Go continues with something else, or after a moment beside other tests.

mod frame;

use super::go_tests::{Tests, is_benchmark};
use super::lines::Sink;
use super::{CaseOutcome, Event, output};
use crate::limits::GO_BEHIND_BYTES_MAX;
use frame::{Frame, Report};

/// Byte that begins a line at any position: `^V`.
pub(super) const MARKER: u8 = 0x16;

/// The sink.
#[derive(Default)]
pub(super) struct GoText {
    tests: Tests,
    /// Test that was named last.
    current: Option<String>,
    /// Reports that were read, each of a subtest of the one before. The following output may belong to them.
    reports: Vec<Report>,
    /// True if [`Sink::settle`] was called since the last report.
    waited: bool,
    /// True if markers are used. A line without one is then output.
    marked: bool,
    /// True if markers were expected from the beginning.
    sure: bool,
    /// True after `PASS` or `FAIL`. The following output belongs to no test, unless one continues.
    over: bool,
    /// Output after `PASS` or `FAIL`, held until it is known whether a test continues.
    behind: Vec<u8>,
}

impl Sink for GoText {
    fn line(&mut self, line: &[u8], events: &mut Vec<Event>) {
        let (marked, text) = match line.strip_prefix(&[MARKER]) {
            Some(text) => (true, text),
            None => (false, line),
        };
        if self.sure {
            return match Frame::of(text).filter(|_| marked) {
                Some(frame) if self.is_due(&frame) => self.due(frame, text, events),
                Some(Frame::Final) if text.starts_with(b"FAIL") => self.child_failed(text, events),
                Some(_) => self.plain(text, events),
                None => self.plain(line, events),
            };
        }
        if self.marked && !marked {
            return self.plain(line, events);
        }
        if let Some(frame) = Frame::of(text) {
            self.marked = marked;
            return self.frame(frame, text, events);
        }
        if !marked
            && let Some((at, frame)) = Frame::behind(text)
            && self.is_credible(&frame)
        {
            self.plain(&text[..at], events);
            return self.frame(frame, &text[at..], events);
        }
        self.plain(line, events);
    }

    fn head(&mut self, head: &[u8], events: &mut Vec<Event>) {
        self.plain(head, events);
    }

    fn rest(&mut self, rest: &[u8], events: &mut Vec<Event>) {
        self.told_behind(None, events);
        events.push(output(self.current.as_deref(), rest));
    }

    /// While another test runs, Go's next line may take any time. The first call can come right after the report.
    fn settle(&mut self, events: &mut Vec<Event>) {
        let is_waiting = self.reported().is_some_and(|id| self.tests.is_running_beside(Some(id)));
        if is_waiting && std::mem::replace(&mut self.waited, true) {
            self.flush(0, events);
        }
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        self.flush(0, events);
        self.told_behind(None, events);
        events.extend(self.tests.death().map(Event::Problem));
    }
}

impl GoText {
    /// Creates a reader for programs that mark each of their own lines.
    pub(super) fn marked() -> Self {
        Self { tests: Tests::told_of_reports(), marked: true, sure: true, ..Self::default() }
    }

    /// Returns the top-level test whose report came last. It has ended, unless the test printed that report itself.
    fn reported(&self) -> Option<&str> {
        self.reports.first().map(|report| report.id.as_str()).filter(|id| !id.contains('/'))
    }

    /// Returns true if Go can print this line now. Go begins a test when no other one runs, and ends tests that have
    /// begun.
    fn is_due(&mut self, frame: &Frame) -> bool {
        match frame {
            Frame::Run(id) if id.contains('/') => self.tests.has_parent(id),
            Frame::Run(_) => !self.tests.is_running_beside(self.reported()),
            Frame::Pause(id) | Frame::Continue(id) => self.tests.is_open(id),
            Frame::Name(id) | Frame::Note(id) => id.is_empty() || is_benchmark(id) || self.tests.is_open(id),
            Frame::Report(report) => report.indent > 0 || is_benchmark(&report.id) || self.tests.is_open(&report.id),
            Frame::Final => !self.tests.is_open_beside(self.reported()),
        }
    }

    fn due(&mut self, frame: Frame, line: &[u8], events: &mut Vec<Event>) {
        if self.over && frame == Frame::Final {
            return self.plain(line, events);
        }
        let id = self.reported().filter(|id| !self.tests.has_twin(id) && goes_on(id, &frame)).map(str::to_owned);
        self.told_behind(id.as_deref(), events);
        if let Some(id) = id {
            // The test continues, so it printed the report itself.
            self.reports.clear();
            self.tests.set_reported(&id, None);
        }
        self.over = frame == Frame::Final;
        if self.over {
            self.current = None;
            return self.output(line, events);
        }
        self.frame(frame, line, events);
    }

    /// Reads `FAIL` while tests are left. It comes from a child process, and so does a failure right before it.
    fn child_failed(&mut self, line: &[u8], events: &mut Vec<Event>) {
        if let Some(report) = self.reports.first().filter(|report| report.outcome == Some(CaseOutcome::Failed)) {
            self.tests.set_reported(&report.id, None);
            self.reports.clear();
        }
        self.plain(line, events);
    }

    /// Passes on the held output, now that its test is known.
    fn told_behind(&mut self, id: Option<&str>, events: &mut Vec<Event>) {
        if !self.behind.is_empty() {
            events.push(output(id, &std::mem::take(&mut self.behind)));
        }
    }

    /// Returns true if a report after other output on its line can be about this test now.
    fn is_credible(&mut self, frame: &Frame) -> bool {
        match frame {
            Frame::Run(id) => self.tests.has_parent(id) || !self.tests.is_any_running(),
            Frame::Pause(id) | Frame::Continue(id) | Frame::Name(id) | Frame::Note(id) => self.tests.is_open(id),
            Frame::Report(report) => report.indent == 0 && report.wall_us.is_some() && self.tests.is_open(&report.id),
            Frame::Final => false,
        }
    }

    fn frame(&mut self, frame: Frame, line: &[u8], events: &mut Vec<Event>) {
        if let Frame::Report(report) = frame {
            return self.report(report, line, events);
        }
        self.flush(0, events);
        match frame {
            Frame::Run(id) => {
                self.name(&id);
                if self.current.is_some() {
                    self.tests.begin(&id);
                    events.push(Event::Started { id });
                }
                self.output(line, events);
            }
            Frame::Pause(id) => {
                self.name(&id);
                self.output(line, events);
                self.tests.set_paused(&id, true);
                events.extend(self.current.clone().map(|id| Event::Paused { id }));
            }
            Frame::Continue(id) => {
                self.name(&id);
                self.tests.set_paused(&id, false);
                events.extend(self.current.clone().map(|id| Event::Continued { id }));
                self.output(line, events);
            }
            Frame::Name(id) => {
                self.name(&id);
                // test2json drops this line. Stored output needs it to tell the messages of subtests apart.
                if self.sure && self.current.is_some() {
                    self.output(line, events);
                }
            }
            Frame::Note(id) => {
                self.name(&id);
                self.output(line, events);
            }
            Frame::Final | Frame::Report(_) => self.output(line, events),
        }
    }

    /// Assigns the following output to this test.
    fn name(&mut self, id: &str) {
        self.current = (!id.is_empty() && !is_benchmark(id)).then(|| id.to_owned());
    }

    fn report(&mut self, report: Report, line: &[u8], events: &mut Vec<Event>) {
        if report.indent > self.reports.len() {
            // The report belongs to no test that ended, so it is ordinary output.
            return self.output(line, events);
        }
        self.flush(report.indent, events);
        self.name(&report.id);
        self.tests.set_reported(&report.id, report.outcome);
        self.reports.push(report);
        self.waited = false;
        self.output(line, events);
    }

    /// Ends the tests whose reports have at least this indentation, subtests first.
    fn flush(&mut self, indent: usize, events: &mut Vec<Event>) {
        self.current = None;
        while self.reports.len() > indent {
            let Some(Report { outcome, id, wall_us, .. }) = self.reports.pop() else { return };
            match outcome {
                // A failed benchmark is reported too.
                Some(outcome) if outcome == CaseOutcome::Failed || !is_benchmark(&id) => {
                    events.push(Event::Ended(self.tests.end(id, outcome, wall_us)));
                }
                _ => {}
            }
        }
    }

    /// Reads output. After reports, its indentation determines the test to which it belongs.
    fn plain(&mut self, text: &[u8], events: &mut Vec<Event>) {
        if self.over {
            // The test may continue, so its messages are kept.
            self.reported().map(str::to_owned).into_iter().for_each(|id| self.tests.log(&id, text));
            if self.behind.len() + text.len() > GO_BEHIND_BYTES_MAX {
                self.told_behind(None, events);
            }
            return self.behind.extend_from_slice(text);
        }
        let spaces = text.iter().position(|byte| *byte != b' ').unwrap_or(text.len());
        let level = spaces / b"    ".len();
        if let Some(report) = level.checked_sub(1).and_then(|level| self.reports.get(level)) {
            let id = report.id.clone();
            self.name(&id);
        }
        self.output(text, events);
    }

    fn output(&mut self, text: &[u8], events: &mut Vec<Event>) {
        self.tests.output(self.current.as_deref(), text);
        events.push(output(self.current.as_deref(), text));
    }
}

/// Returns true if Go can print this line about its tests.
pub(super) fn is_frame(line: &[u8]) -> bool {
    Frame::of(line).is_some()
}

/// Returns true if this line shows that a test continues after it was reported.
fn goes_on(id: &str, frame: &Frame) -> bool {
    let is_inside = |name: &str| name.strip_prefix(id).is_some_and(|rest| rest.starts_with('/'));
    match frame {
        Frame::Run(name) => is_inside(name),
        Frame::Pause(name) | Frame::Continue(name) | Frame::Name(name) | Frame::Note(name) => {
            name == id || is_inside(name)
        }
        Frame::Report(report) => report.indent == 0 && (report.id == id || is_inside(&report.id)),
        Frame::Final => false,
    }
}

#[cfg(test)]
mod tests;
