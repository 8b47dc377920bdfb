//! Lays the attempts of a run out over time. Slot numbers are not stored, so attempts fill the first free lane of their
//! worker.

use std::collections::BTreeMap;

use muster_proto::v1::{Outcome, TaskRow};
use serde::Serialize;
use utoipa::ToSchema;

use crate::attempt;
use crate::limits::{TIMELINE_LANES_MAX, TIMELINE_PARTS};

/// Use of a slot: by attempts that `passed` or `failed`, or the reason for a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SegmentKind {
    /// Attempts that did not end badly.
    Passed,
    /// Attempts of which at least one ended badly.
    Failed,
    /// The worker had not begun its first task yet.
    Startup,
    /// Tasks were left, but none ran here.
    Waiting,
    /// Only retries were left.
    Retry,
    /// The worker was lost.
    Lost,
    /// No task was left to begin.
    Drained,
    /// The run continues, and no later attempt has ended here yet.
    Open,
}

/// A stretch of time in one slot, in milliseconds since the start of the timeline.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
pub struct Segment {
    kind: SegmentKind,
    from_ms: u64,
    to_ms: u64,
    /// Number of attempts in it.
    attempts: u32,
    /// Index of its task. Of several, one that failed, or else the first.
    task: Option<u32>,
}

/// One slot.
#[derive(Debug, Serialize, ToSchema)]
pub struct Lane {
    worker: String,
    segments: Vec<Segment>,
}

/// The ended attempts of a run, by the clocks of the workers.
#[derive(Debug, Serialize, ToSchema)]
pub struct Timeline {
    length_ms: u64,
    lanes: Vec<Lane>,
    /// Number of slots that are left out.
    more_lanes: usize,
    /// All workers that began an attempt.
    pub workers: Vec<String>,
}

/// Attempts of a run, by worker.
#[derive(Default)]
pub struct Attempts {
    workers: BTreeMap<String, WorkerAttempts>,
    last_first_start_ms: u64,
    last_start_ms: u64,
}

#[derive(Default)]
struct WorkerAttempts {
    spans: Vec<Segment>,
    was_lost: bool,
}

impl Attempts {
    /// Adds the attempts of a task.
    pub fn add(&mut self, row: &TaskRow) {
        for (earlier, attempt) in row.attempts.iter().enumerate() {
            let Some(report) = &attempt.report else { continue };
            let worker = self.workers.entry(attempt.worker.clone()).or_default();
            worker.was_lost |= report.outcome() == Outcome::Lost;
            let from_ms = report.started_wall_ms;
            if from_ms == 0 {
                continue;
            }
            let kind = if attempt::is_bad(attempt) { SegmentKind::Failed } else { SegmentKind::Passed };
            let to_ms = from_ms.saturating_add(report.wall_us / 1_000);
            worker.spans.push(Segment { kind, from_ms, to_ms, attempts: 1, task: Some(row.index) });
            self.last_start_ms = self.last_start_ms.max(from_ms);
            if earlier == 0 {
                self.last_first_start_ms = self.last_first_start_ms.max(from_ms);
            }
        }
    }

    /// Returns the timeline of a run. `ended_ms` is 0 while the run continues.
    pub fn timeline(mut self, opened_ms: u64, ended_ms: u64) -> Timeline {
        let spans = || self.workers.values().flat_map(|worker| &worker.spans);
        let start = spans().map(|span| span.from_ms).fold(opened_ms, u64::min);
        let end = spans().map(|span| span.to_ms).fold(ended_ms.max(start), u64::max);
        let part = ((end - start) / TIMELINE_PARTS).max(2);
        let mut timeline = Timeline { length_ms: end - start, lanes: Vec::new(), more_lanes: 0, workers: Vec::new() };
        for (name, mut worker) in std::mem::take(&mut self.workers) {
            worker.spans.sort_unstable_by_key(|span| (span.from_ms, span.to_ms));
            let Some(first) = worker.spans.first().map(|span| span.from_ms) else { continue };
            timeline.workers.push(name.clone());
            let last = worker.spans.iter().map(|span| span.to_ms).max().unwrap_or(first);
            let lost_at = if worker.was_lost && last <= self.last_start_ms { last } else { end };
            for lane in lanes(&worker.spans, part) {
                if timeline.lanes.len() == TIMELINE_LANES_MAX {
                    timeline.more_lanes += 1;
                    continue;
                }
                let known = lane.last().filter(|_| ended_ms == 0).map_or(lost_at, |span| span.to_ms);
                let reasons = [
                    (first, SegmentKind::Startup),
                    (self.last_first_start_ms.min(known), SegmentKind::Waiting),
                    (self.last_start_ms.min(known), SegmentKind::Retry),
                    (known, SegmentKind::Drained),
                    (end, if ended_ms == 0 { SegmentKind::Open } else { SegmentKind::Lost }),
                ];
                timeline.lanes.push(Lane { worker: name.clone(), segments: with_gaps(&lane, start, end, &reasons) });
            }
        }
        timeline
    }
}

/// Spreads sorted attempts over lanes, and merges those that are shorter than `part` and close together.
fn lanes(spans: &[Segment], part: u64) -> Vec<Vec<Segment>> {
    let mut lanes: Vec<Vec<Segment>> = Vec::new();
    for span in spans {
        // Times are rounded to milliseconds, so neighbours can seem to overlap by one.
        let is_free =
            |lane: &&mut Vec<Segment>| lane.last().is_some_and(|last| last.to_ms.saturating_sub(1) <= span.from_ms);
        let Some(lane) = lanes.iter_mut().find(is_free) else {
            lanes.push(vec![*span]);
            continue;
        };
        match lane.last_mut().filter(|last| span.to_ms - last.from_ms < part) {
            Some(last) => {
                (last.to_ms, last.attempts) = (last.to_ms.max(span.to_ms), last.attempts + 1);
                if span.kind == SegmentKind::Failed {
                    (last.kind, last.task) = (span.kind, span.task);
                }
            }
            None => lane.push(*span),
        }
    }
    lanes
}

/// Fills the gaps of a lane. Each reason holds until its time.
fn with_gaps(lane: &[Segment], start: u64, end: u64, reasons: &[(u64, SegmentKind)]) -> Vec<Segment> {
    let (mut segments, mut at) = (Vec::new(), start);
    for next in lane.iter().map(Some).chain([None]) {
        for &(until, kind) in reasons {
            let to_ms = until.min(next.map_or(end, |next| next.from_ms));
            // A gap of one millisecond may come from rounding.
            if to_ms.saturating_sub(at) > 1 {
                segments.push(Segment { kind, from_ms: at, to_ms, attempts: 0, task: None });
                at = to_ms;
            }
        }
        segments.extend(next);
        at = next.map_or(end, |next| next.to_ms);
    }
    let shifted = |old: Segment| Segment { from_ms: old.from_ms - start, to_ms: old.to_ms - start, ..old };
    segments.into_iter().map(shifted).collect()
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{Attempt, AttemptReport};

    use super::SegmentKind::*;
    use super::*;

    fn task(attempts: &[(&str, u64, u64, Outcome)]) -> TaskRow {
        let attempt = |&(worker, started_wall_ms, ms, outcome): &(&str, u64, u64, Outcome)| {
            let report =
                AttemptReport { started_wall_ms, wall_us: ms * 1_000, outcome: outcome.into(), ..Default::default() };
            Attempt { worker: worker.into(), report: Some(report), ..Default::default() }
        };
        TaskRow { attempts: attempts.iter().map(attempt).collect(), ..Default::default() }
    }

    #[test]
    fn gaps_have_their_reasons() {
        let mut attempts = Attempts::default();
        attempts.add(&task(&[("a", 200, 100, Outcome::Passed)]));
        attempts.add(&task(&[("a", 400, 100, Outcome::Failed)]));
        attempts.add(&task(&[("b", 200, 100, Outcome::Passed)]));
        attempts.add(&task(&[("b", 0, 0, Outcome::Lost), ("a", 700, 100, Outcome::Passed)]));
        let lanes = attempts.timeline(100, 900).lanes;
        let kinds = |lane: &Lane| lane.segments.iter().map(|segment| segment.kind).collect::<Vec<_>>();
        assert_eq!(kinds(&lanes[0]), [Startup, Passed, Waiting, Failed, Retry, Passed, Drained]);
        assert_eq!(kinds(&lanes[1]), [Startup, Passed, Lost]);
    }

    #[test]
    fn merging_keeps_counts_and_failures() {
        let mut attempts = Attempts::default();
        for at in 0..50_000 {
            attempts.add(&task(&[("a", 1 + at / 2 * 5, 5, if at == 777 { Outcome::Failed } else { Outcome::Passed })]));
        }
        let lanes = attempts.timeline(1, 125_001).lanes;
        let segments: Vec<_> = lanes.iter().flat_map(|lane| &lane.segments).collect();
        assert_eq!((lanes.len(), segments.iter().map(|segment| segment.attempts).sum::<u32>()), (2, 50_000));
        assert_eq!(segments.iter().filter(|segment| segment.kind == Failed).count(), 1);
        assert!(segments.len() < 3 * TIMELINE_PARTS as usize);
    }
}
