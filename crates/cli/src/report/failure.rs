//! Shows all details of a task that did not simply pass, once, as soon as its result is recorded.

use muster_proto::v1::{Attempt, AttemptReport, Quarantine, TaskResult, TaskRow};

use super::hints::Hints;
use super::sanitise::{self, Colours};
use super::{attempt, duration};
use crate::limits::NAME_COLUMNS_MAX;
use crate::style::Style;

/// Returns the description of a task as several lines with line ends. `output` is the complete output of the shown
/// attempt, if it is known.
pub(crate) fn block(row: &TaskRow, output: Option<&[u8]>, hints: &Hints, style: Style) -> String {
    let mut text = title(row, style);
    if !row.reason.is_empty() {
        text.push_str(&format!("        {}\n", sanitise::line(&row.reason)));
    }
    let Some((last, earlier)) = attempt::bad_attempts(row) else { return text };
    for earlier in earlier {
        text.push_str(&format!("        {}\n", attempt::summary(earlier)));
    }
    let report = last.report.clone().unwrap_or_default();
    text.push_str(&format!("        {}\n", last_line(last, &report, row)));
    let kept = output.map_or_else(|| Excerpt::of(&report), |head| Excerpt { head, tail: &[], left_out: 0 });
    text.push_str(&show_output(row.index, &report, &kept, hints, style));
    text
}

pub(super) fn title(row: &TaskRow, style: Style) -> String {
    let word = row.result().word().to_uppercase().replace('_', " ");
    let counts = row.result() != TaskResult::Flaky && !(row.quarantined && row.result().is_failure());
    let painted = if counts { style.red(&word) } else { style.yellow(&word) };
    let gap = " ".repeat(8usize.saturating_sub(word.len()).max(1));
    let name = sanitise::line(&row.name);
    let name = console::truncate_str(&name, NAME_COLUMNS_MAX, "…");
    format!("{painted}{gap}{}{}\n", style.bold(&name), quarantined(row))
}

/// Returns the quarantine of a task as ` (quarantined by ann until 2026-12-31)`.
fn quarantined(row: &TaskRow) -> String {
    match &row.quarantine {
        Some(Quarantine { owner, until, .. }) => {
            format!(" (quarantined by {} until {})", sanitise::line(owner), sanitise::line(until))
        }
        None => String::new(),
    }
}

fn last_line(last: &Attempt, report: &AttemptReport, row: &TaskRow) -> String {
    let mut facts: Vec<String> = attempt::place(report).into_iter().collect();
    facts.extend([attempt::end(report), duration::show_us(report.wall_us)]);
    if row.attempts.len() > 1 {
        // A lease that was given back has a number, but is not among the attempts.
        facts.push(format!("attempt {} of {}", last.number, row.attempts.last().unwrap_or(last).number));
    }
    facts.push(format!("task {}", row.index));
    if !last.worker.is_empty() {
        facts.push(format!("worker {}", sanitise::line(&last.worker)));
    }
    facts.join(" · ")
}

/// Returns the beginning and end of the output, and the command that shows the rest.
fn show_output(index: u32, report: &AttemptReport, kept: &Excerpt<'_>, hints: &Hints, style: Style) -> String {
    let colours = if style.colour { Colours::Keep } else { Colours::Drop };
    let bar = style.dim("│");
    let mut text = String::new();
    let mut put = |line: &str| text.push_str(&format!("  {bar} {line}\n"));
    if kept.left_out > 0 {
        sanitise::lines(kept.head, colours).for_each(|line| put(&line));
        let gap = format!("[… {} bytes left out · {}]", kept.left_out, hints.logs(index));
        put(&style.dim(&gap));
        sanitise::lines(kept.tail, colours).for_each(|line| put(&line));
    } else {
        // The two parts may meet in the middle of a line.
        sanitise::lines(&[kept.head, kept.tail].concat(), colours).for_each(|line| put(&line));
    }
    if report.output_lost {
        put(&style.red("[the complete output could not be kept: output lost]"));
    }
    text
}

/// Beginning and end of an output. They are cut at line ends if a part between them is left out.
struct Excerpt<'a> {
    head: &'a [u8],
    tail: &'a [u8],
    left_out: u64,
}

impl<'a> Excerpt<'a> {
    fn of(report: &'a AttemptReport) -> Self {
        let (head, tail): (&[u8], &[u8]) = (&report.output_head, &report.output_tail);
        let total = usize::try_from(report.output_bytes).unwrap_or(usize::MAX);
        if head.len() + tail.len() >= total {
            let known = total >= head.len() && total >= tail.len();
            let twice = if known { head.len() + tail.len() - total } else { 0 };
            return Self { head, tail: &tail[twice..], left_out: 0 };
        }
        let head = head.iter().rposition(|byte| *byte == b'\n').map_or(head, |at| &head[..=at]);
        let tail = tail.iter().position(|byte| *byte == b'\n').map_or(tail, |at| &tail[at + 1..]);
        Self { head, tail, left_out: (total - head.len() - tail.len()) as u64 }
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::TestDetail;

    use super::*;
    use crate::report::human::tests::{failed_row, row_with};

    const PLAIN: Style = Style { colour: false };

    fn show(row: &TaskRow) -> String {
        block(row, None, &Hints::new("k3m9p2xyz", None, None), PLAIN)
    }

    #[test]
    fn short_failure_output_shown_in_full() {
        let row = failed_row(17, "sh -c 'echo no; exit 3'", 3, b"no\n");
        insta::assert_snapshot!(show(&row));
    }

    #[test]
    fn attempt_is_never_beyond_the_last() {
        let mut row = failed_row(17, "t", 3, b"no\n");
        row.attempts = [2, 3].map(|number| Attempt { number, ..row.attempts[0].clone() }).into();
        assert!(show(&row).contains("attempt 3 of 3"), "{}", show(&row));
    }

    #[test]
    fn quarantined_test_names_its_owner() {
        let mut row = failed_row(17, "tests/net/a", 3, b"no\n");
        row.quarantined = true;
        row.quarantine =
            Some(Quarantine { owner: "ann\u{1b}".into(), until: "2026-12-31".into(), ..Default::default() });
        let text = show(&row);
        assert!(text.starts_with("FAILED  tests/net/a (quarantined by ann\\x1b until 2026-12-31)\n"), "{text}");
    }

    #[test]
    fn long_output_is_cut_at_line_ends() {
        let mut row = failed_row(17, "noisy", 1, b"first\nsecond\npart of th");
        let report = row.attempts[0].report.as_mut().expect("made with one");
        report.output_tail = b"rest of it\nlast\n"[..].into();
        report.output_bytes = 1_000_000;
        insta::assert_snapshot!(show(&row));
    }

    #[test]
    fn framework_failure_shows_its_place() {
        let mut row = failed_row(17, "tests/test_a.py::test_b", -1, b"first\n");
        let report = row.attempts[0].report.as_mut().expect("made with one");
        report.output_bytes = 1_000_000;
        report.message = "assert 1 == 2".into();
        report.detail =
            Some(TestDetail { phase: "teardown".into(), file: "tests/a.py".into(), line: 3, ..Default::default() });
        let text = block(&row, Some(b"all\nof it\n"), &Hints::new("k3m9p2xyz", None, None), PLAIN);
        insta::assert_snapshot!(text);
    }

    #[test]
    fn flaky_task_shows_failed_attempt() {
        let mut row = row_with(3, "sometimes", TaskResult::Flaky, &[(1, 1), (2, 0)]);
        row.attempts[0].report.as_mut().expect("made with one").output_head = b"timing\n"[..].into();
        row.attempts[0].report.as_mut().expect("made with one").output_bytes = 7;
        insta::assert_snapshot!(show(&row));
    }

    #[test]
    fn last_failing_attempt_is_shown() {
        let row = row_with(3, "never", TaskResult::Failed, &[(1, 1), (2, 4)]);
        insta::assert_snapshot!(show(&row));
    }

    #[test]
    fn infra_result_shows_its_reason() {
        let mut row = TaskRow { index: 4, name: "x".into(), reason: "lost 4 times".into(), ..Default::default() };
        row.set_result(TaskResult::Infra);
        assert_eq!(show(&row), "INFRA   x\n        lost 4 times\n");
    }

    #[test]
    fn failure_text_is_terminal_safe() {
        let row = failed_row(1, "evil\x1b[2J\u{202e}\nname", 1, b"\x1b]0;title\x07\x1b[31mred\xff\n");
        let text = show(&row);
        assert!(!text.chars().any(|c| sanitise::is_unsafe(c) && c != '\n'), "{text:?}");
        assert!(text.contains("evil\\x1b[2J\\u{202e}\\nname") && text.contains("red\\xff"), "{text}");
    }

    #[test]
    fn overlapping_output_is_shown_once() {
        let mut row = failed_row(1, "x", 1, b"one\ntwo\n");
        let report = row.attempts[0].report.as_mut().expect("made with one");
        report.output_tail = b"two\nthree\n"[..].into();
        report.output_bytes = 14;
        let text = show(&row);
        assert_eq!(text.matches("two").count(), 1, "{text}");
        assert!(text.contains("three"));
        let report = row.attempts[0].report.as_mut().expect("made with one");
        (report.output_head, report.output_tail, report.output_bytes) = (b"one\ntw"[..].into(), b"o\n"[..].into(), 8);
        assert!(show(&row).contains("│ two\n"), "a line is whole where they meet");
    }
}
