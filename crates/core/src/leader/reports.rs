//! Cuts the reports of workers to the limits of the wire before they go into the log.

use muster_proto::Message;
use muster_proto::limits::{
    DETAIL_FILE_BYTES_MAX, MESSAGE_TEXT_BYTES_MAX, METRIC_NAME_BYTES_MAX, METRICS_MAX, OUTPUT_HEAD_BYTES_MAX,
    OUTPUT_TAIL_BYTES_MAX, PROPERTIES_BYTES_MAX, PROPERTIES_MAX,
};
use muster_proto::v1::{AttemptReport, FinishAttempts, TestDetail};

use super::limits::ENTRY_BYTES_MAX;

/// Shortens reports to their limits, and puts them into commands that fit into an entry.
pub fn finish_attempts(session: u64, mut reports: Vec<AttemptReport>) -> Vec<FinishAttempts> {
    hold_to_limits(&mut reports);
    let mut commands = Vec::new();
    let (mut command, mut bytes) = (FinishAttempts { session, reports: Vec::new() }, 0);
    for report in reports {
        bytes += report.encoded_len();
        command.reports.push(report);
        if bytes >= ENTRY_BYTES_MAX / 2 {
            commands.push(std::mem::replace(&mut command, FinishAttempts { session, reports: Vec::new() }));
            bytes = 0;
        }
    }
    if !command.reports.is_empty() {
        commands.push(command);
    }
    commands
}

/// Shortens report fields that exceed their limits, so that a worker does not lose its results because of them. Returns
/// the number of shortened reports.
pub(super) fn hold_to_limits(reports: &mut [AttemptReport]) -> usize {
    reports.iter_mut().filter_map(|report| cut(report).then_some(())).count()
}

fn cut(report: &mut AttemptReport) -> bool {
    let mut cut = false;
    if report.output_head.len() > OUTPUT_HEAD_BYTES_MAX {
        report.output_head.truncate(OUTPUT_HEAD_BYTES_MAX);
        cut = true;
    }
    if report.output_tail.len() > OUTPUT_TAIL_BYTES_MAX {
        let from = report.output_tail.len() - OUTPUT_TAIL_BYTES_MAX;
        report.output_tail = report.output_tail.slice(from..);
        cut = true;
    }
    if report.metrics.len() > METRICS_MAX {
        report.metrics.truncate(METRICS_MAX);
        cut = true;
    }
    cut |= cut_text(&mut report.message, MESSAGE_TEXT_BYTES_MAX);
    for metric in &mut report.metrics {
        cut |= cut_text(&mut metric.name, METRIC_NAME_BYTES_MAX);
        cut |= cut_text(&mut metric.unit, METRIC_NAME_BYTES_MAX);
    }
    cut | report.detail.as_mut().is_some_and(cut_detail)
}

/// Shortens the details of a test. Each property is kept whole or removed.
fn cut_detail(detail: &mut TestDetail) -> bool {
    let before = detail.properties.len();
    let mut bytes = 0;
    detail.properties.truncate(PROPERTIES_MAX);
    detail.properties.retain(|property| {
        let more = property.key.len() + property.value.len();
        let fits = bytes + more <= PROPERTIES_BYTES_MAX;
        bytes += if fits { more } else { 0 };
        fits
    });
    let mut cut = detail.properties.len() < before;
    cut |= cut_text(&mut detail.file, DETAIL_FILE_BYTES_MAX);
    cut | cut_text(&mut detail.phase, DETAIL_FILE_BYTES_MAX)
}

fn cut_text(text: &mut String, bytes_max: usize) -> bool {
    if text.len() <= bytes_max {
        return false;
    }
    text.truncate(text.floor_char_boundary(bytes_max));
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_proto::v1::{KeyValue, Metric};

    #[test]
    fn reports_are_split_without_loss() {
        let output_tail = muster_proto::Bytes::from(vec![b'x'; muster_proto::limits::OUTPUT_TAIL_BYTES_MAX]);
        let report = |token| AttemptReport { token, output_tail: output_tail.clone(), ..Default::default() };
        let commands = finish_attempts(3, (0..1_000).map(report).collect());
        assert!(commands.len() > 3);
        assert!(commands.iter().all(|command| command.session == 3 && command.encoded_len() < ENTRY_BYTES_MAX));
        let tokens: Vec<_> = commands.iter().flat_map(|command| &command.reports).map(|report| report.token).collect();
        assert_eq!(tokens, (0..1_000).collect::<Vec<_>>());
        assert_eq!(finish_attempts(3, Vec::new()), []);
    }

    #[test]
    fn report_within_limits_is_unchanged() {
        let report = AttemptReport {
            output_head: vec![1; OUTPUT_HEAD_BYTES_MAX].into(),
            message: "m".repeat(MESSAGE_TEXT_BYTES_MAX),
            ..Default::default()
        };
        let mut reports = [report.clone()];
        assert_eq!(hold_to_limits(&mut reports), 0);
        assert_eq!(reports, [report]);
    }

    #[test]
    fn oversized_test_detail_is_cut() {
        let property = |bytes| KeyValue { key: "k".into(), value: "v".repeat(bytes) };
        let many = TestDetail { properties: vec![property(1); PROPERTIES_MAX + 1], ..Default::default() };
        let long = TestDetail {
            file: "é".repeat(DETAIL_FILE_BYTES_MAX),
            properties: vec![property(5), property(PROPERTIES_BYTES_MAX), property(7)],
            line: 9,
            ..Default::default()
        };
        let fine = TestDetail { properties: vec![property(PROPERTIES_BYTES_MAX - 1)], ..Default::default() };
        let of = |detail: &TestDetail| AttemptReport { detail: Some(detail.clone()), ..Default::default() };
        let mut reports = [of(&many), of(&long), of(&fine)];
        assert_eq!(hold_to_limits(&mut reports), 2);
        let detail = |at: usize| reports[at].detail.as_ref().expect("kept");
        assert_eq!(detail(0).properties.len(), PROPERTIES_MAX);
        assert_eq!(detail(1).properties, [property(5), property(7)], "each is whole");
        assert!(detail(1).file.len() <= DETAIL_FILE_BYTES_MAX && detail(1).line == 9);
        assert_eq!(detail(2), &fine);
    }

    #[test]
    fn oversized_report_keeps_output_end() {
        let mut tail = vec![b'a'; OUTPUT_TAIL_BYTES_MAX];
        tail.extend_from_slice(b"end");
        let mut reports = [AttemptReport {
            output_tail: tail.into(),
            message: "é".repeat(MESSAGE_TEXT_BYTES_MAX),
            metrics: vec![Metric { name: "x".repeat(1 << 10), ..Default::default() }; 1_000],
            ..Default::default()
        }];
        assert_eq!(hold_to_limits(&mut reports), 1);
        assert!(reports[0].output_tail.ends_with(b"end"));
        assert_eq!(reports[0].output_tail.len(), OUTPUT_TAIL_BYTES_MAX);
        assert!(reports[0].message.len() <= MESSAGE_TEXT_BYTES_MAX && reports[0].message.ends_with('é'));
        assert!(reports[0].encoded_len() < 64 << 10);
    }
}
