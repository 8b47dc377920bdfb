//! The Test Anything Protocol, versions 12 to 14 (<https://testanything.org/tap-version-14-specification.html>).
//!
//! A test point ends a test, but its details follow. So the point is held until the next point, the plan or the end. A
//! passed point is only held until no output arrives for a moment. A subtest comes before the point of its parent, or
//! after it in braces, and counts as the parent's output.

mod diagnosis;
mod grammar;
mod subtests;

use std::collections::BTreeSet;

use super::lines::Sink;
use super::text::{id, one_line, without_newline};
use super::{CaseEnd, CaseOutcome, Event, Expected, output};
use crate::limits::{CASE_OUTPUT_BYTES_MAX, STREAM_PROBLEMS_MAX, TAP_POINTS_MAX};
use diagnosis::Diagnosis;
use grammar::{Directive, Line, Point};
use subtests::Subtests;

/// The sink.
#[derive(Default)]
pub(super) struct Tap {
    pending: Option<Pending>,
    /// Indented lines, which belong to the next point.
    upcoming: Vec<u8>,
    subtests: Subtests,
    count: Count,
    /// Owner of the output in the rest of a long line.
    rest: Whose,
}

/// Test point for which more details can follow.
struct Pending {
    end: CaseEnd,
    diagnosis: Diagnosis,
    /// True if no other line followed the point, so a diagnosis can begin.
    fresh: bool,
    subtests: Subtests,
    indented: Indented,
}

/// Meaning of the indented lines after a point.
#[derive(Clone, Copy, PartialEq)]
enum Indented {
    /// They are subtests of the next point.
    OfNext,
    /// They are its own subtests, up to a closing brace.
    Subtests,
    /// They describe its failure in free text, as Mocha prints it.
    Text,
}

impl Pending {
    /// Reads a line if it belongs to this point, and returns true in that case.
    fn takes(&mut self, line: &[u8]) -> bool {
        let fresh = std::mem::take(&mut self.fresh);
        if self.diagnosis.takes(line) || fresh && self.diagnosis.begins(line) {
            return true;
        }
        let is_indented = line.first().is_none_or(u8::is_ascii_whitespace);
        let is_text = || Line::of(line) == Line::Indented && Line::of(line.trim_ascii_start()) == Line::Other;
        if fresh && self.indented == Indented::OfNext && self.end.outcome == CaseOutcome::Failed && is_text() {
            self.indented = Indented::Text;
        }
        match self.indented {
            Indented::Subtests if is_indented => self.subtests.read(line),
            Indented::Text if is_indented => self.diagnosis.free_text(line),
            _ => return std::mem::replace(&mut self.indented, Indented::OfNext) == Indented::Subtests && line == b"}",
        }
        true
    }
}

#[derive(Clone, Copy, Default)]
enum Whose {
    #[default]
    Nobody,
    Pending,
    Upcoming,
    /// The rest belongs to a line that has a meaning of its own.
    Dropped,
}

/// Counts that are compared with the plan.
#[derive(Default)]
struct Count {
    planned: Option<u64>,
    points: u64,
    last: u64,
    largest: u64,
    seen: BTreeSet<u64>,
    bailed_out: bool,
    problems: usize,
}

impl Sink for Tap {
    fn line(&mut self, line: &[u8], events: &mut Vec<Event>) {
        self.take(line, events);
    }

    fn head(&mut self, head: &[u8], events: &mut Vec<Event>) {
        self.rest = self.take(head, events);
    }

    fn rest(&mut self, rest: &[u8], events: &mut Vec<Event>) {
        self.output(self.rest, rest, events);
    }

    fn settle(&mut self, events: &mut Vec<Event>) {
        let is_over = |pending: &Pending| {
            let passed = pending.end.outcome != CaseOutcome::Failed;
            passed && !pending.diagnosis.goes_on() && pending.indented == Indented::OfNext
        };
        if self.pending.as_ref().is_some_and(is_over) {
            self.end_pending(events);
        }
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        self.close(events);
        self.count.end(events);
    }
}

impl Tap {
    /// Reads a line and returns the owner of any further output on it.
    fn take(&mut self, line: &[u8], events: &mut Vec<Event>) -> Whose {
        let text = without_newline(line);
        if self.pending.as_mut().is_some_and(|pending| pending.takes(text)) {
            return self.output(Whose::Pending, line, events);
        }
        match Line::of(text) {
            Line::Silent => Whose::Dropped,
            Line::Plan { count, why } => self.plan(count, why, events),
            Line::Point(point) => self.point(point, events),
            Line::Bail(why) => {
                self.close(events);
                self.count.bailed_out = true;
                self.count.problem(one_line(&[b"Bail out! ", why].concat()), events)
            }
            Line::Comment(comment) => self.comment(line, comment, events),
            Line::Indented => {
                self.end_pending(events);
                self.subtests.read(text);
                self.output(Whose::Upcoming, line, events)
            }
            Line::Other if !self.upcoming.is_empty() && text.trim_ascii().is_empty() => {
                self.output(Whose::Upcoming, line, events)
            }
            Line::Other => self.output(Whose::Nobody, line, events),
        }
    }

    fn comment(&mut self, line: &[u8], comment: &[u8], events: &mut Vec<Event>) -> Whose {
        if comment.trim_ascii_start().starts_with(b"Subtest") {
            self.end_pending(events);
            return self.output(Whose::Upcoming, line, events);
        }
        match &mut self.pending {
            Some(pending) => {
                pending.diagnosis.comment(comment);
                self.output(Whose::Pending, line, events)
            }
            None if self.upcoming.is_empty() => self.output(Whose::Nobody, line, events),
            None => self.output(Whose::Upcoming, line, events),
        }
    }

    fn plan(&mut self, count: u64, why: &[u8], events: &mut Vec<Event>) -> Whose {
        self.close(events);
        if let Some(planned) = self.count.planned {
            return self.count.problem(format!("a second plan: 1..{count} after 1..{planned}"), events);
        }
        self.count.planned = Some(count);
        if count == 0 {
            events.push(Event::SkippedAll(one_line(why)));
        }
        Whose::Dropped
    }

    fn point(&mut self, point: Point<'_>, events: &mut Vec<Event>) -> Whose {
        self.end_pending(events);
        let number = self.count.point(point.number, events);
        let name = if point.description.is_empty() { format!("test {number}") } else { id(&point.description) };
        let mut end = CaseEnd::new(name, if point.ok { CaseOutcome::Passed } else { CaseOutcome::Failed });
        end.wall_us = point.wall_us;
        match point.directive {
            // A test that did not run cannot have failed.
            Some(Directive::Skip(why)) => {
                (end.outcome, end.message) = (CaseOutcome::Skipped, one_line(why));
            }
            Some(Directive::Todo(why)) => {
                end.expectation = Some(if point.ok { Expected::XPassed } else { Expected::XFailed });
                (end.outcome, end.message) = (CaseOutcome::Passed, one_line(why));
            }
            Some(Directive::Time(_)) | None => {}
        }
        end.output = std::mem::take(&mut self.upcoming);
        let indented = if point.opens { Indented::Subtests } else { Indented::OfNext };
        let subtests = std::mem::take(&mut self.subtests);
        self.pending = Some(Pending { end, diagnosis: Diagnosis::default(), fresh: true, subtests, indented });
        Whose::Dropped
    }

    /// Holds output or passes it on. Held output is passed on at a fixed size, however the bytes arrived.
    fn output(&mut self, whose: Whose, mut bytes: &[u8], events: &mut Vec<Event>) -> Whose {
        let (id, held) = match (whose, &mut self.pending) {
            (Whose::Dropped, _) => return whose,
            (Whose::Upcoming, _) => (None, &mut self.upcoming),
            (Whose::Pending, Some(pending)) => (Some(pending.end.id.as_str()), &mut pending.end.output),
            (Whose::Nobody | Whose::Pending, _) => {
                events.push(output(None, bytes));
                return whose;
            }
        };
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(CASE_OUTPUT_BYTES_MAX.saturating_sub(held.len())));
            held.extend_from_slice(now);
            if held.len() >= CASE_OUTPUT_BYTES_MAX {
                events.push(Event::Output { id: id.map(str::to_owned), bytes: std::mem::take(held) });
            }
            bytes = later;
        }
        whose
    }

    fn end_pending(&mut self, events: &mut Vec<Event>) {
        let Some(Pending { mut end, mut diagnosis, subtests, .. }) = self.pending.take() else { return };
        end.wall_us = end.wall_us.or(diagnosis.wall_us);
        if end.outcome == CaseOutcome::Failed {
            (end.message, (end.file, end.line)) = (diagnosis.message(), diagnosis.place());
            if let Some(failure) = subtests.failure().filter(|_| subtests::is_summary(&end.message)) {
                end.message = failure.message;
                if !failure.place.0.is_empty() {
                    (end.file, end.line) = failure.place;
                }
            } else if end.message.is_empty() {
                end.message = "not ok".into();
            }
        }
        events.push(Event::Ended(end));
    }

    /// Ends the held point and passes on output for which no point can follow.
    fn close(&mut self, events: &mut Vec<Event>) {
        self.end_pending(events);
        self.subtests = Subtests::default();
        if !self.upcoming.is_empty() {
            events.push(Event::Output { id: None, bytes: std::mem::take(&mut self.upcoming) });
        }
    }
}

impl Count {
    /// Returns the number of a point. A point without a number follows the last one.
    fn point(&mut self, number: Option<u64>, events: &mut Vec<Event>) -> u64 {
        let number = number.unwrap_or_else(|| self.last.saturating_add(1));
        (self.last, self.points, self.largest) = (number, self.points + 1, self.largest.max(number));
        if self.seen.len() < TAP_POINTS_MAX && !self.seen.insert(number) {
            self.problem(format!("test number {number} was reported twice"), events);
        }
        number
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        let text = match self.planned {
            // After `Bail out!`, missing tests are not a problem.
            _ if self.bailed_out => return,
            None if self.points == 0 => "no plan and no tests: this is not TAP, or the program ended early".into(),
            None => format!("no plan: {} tests ended, and the program may have ended early", self.points),
            Some(planned) if planned != self.points => {
                format!("{planned} tests were planned and {} ended", self.points)
            }
            Some(planned) if self.largest > planned => {
                format!("test number {} is outside the plan 1..{planned}", self.largest)
            }
            Some(_) => return,
        };
        self.problem(text, events);
    }

    fn problem(&mut self, text: String, events: &mut Vec<Event>) -> Whose {
        if self.problems < STREAM_PROBLEMS_MAX {
            self.problems += 1;
            events.push(Event::Problem(text));
        }
        Whose::Dropped
    }
}

#[cfg(test)]
mod tests;
