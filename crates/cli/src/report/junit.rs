//! Writes JUnit XML. Each task is a `testcase` with the name that its framework uses. Earlier attempts become
//! `flakyFailure` or `rerunFailure`. Worker, attempts and class become properties. The file is written completely
//! beside its destination and then renamed.

mod case;
mod element;
mod model;
mod program;
mod pytest;
mod style;

use std::io;
use std::path::Path;
use std::time::Duration;

use element::Element;
use model::{Kind, TestCase};
use muster_frameworks::Framework;
use muster_frameworks::pytest::listing::Listing;
use muster_frameworks::pytest::names;
use muster_proto::v1::{CancelReason, RunSummary, TaskRow};
pub(crate) use style::Style;

use super::file::ReportFile;

/// A JUnit file that is being written. It collects rows and writes one file at the end.
pub(crate) struct Junit {
    file: ReportFile,
    name: String,
    properties: Vec<(String, String)>,
    cases: Vec<TestCase>,
    style: Style,
}

impl Junit {
    /// Creates the temporary file beside `path`, and its directory. An invalid path is therefore found before any test
    /// runs.
    ///
    /// # Errors
    /// Fails if the directory cannot be written or `path` does not name a file.
    pub(crate) fn create(path: &Path, run_id: &str) -> io::Result<Self> {
        let (file, name) = (ReportFile::create(path, run_id)?, run_id.to_owned());
        Ok(Self { file, name, properties: Vec::new(), cases: Vec::new(), style: Style::default() })
    }

    /// Sets the style for the rest of the report.
    pub(crate) fn set_style(&mut self, style: Style) {
        if !style.suite_name().is_empty() {
            self.name = names::xml(style.suite_name());
        }
        self.style = style;
    }

    /// Returns the style of the report.
    pub(crate) fn style(&self) -> &Style {
        &self.style
    }

    /// Adds a task of `run`. `item` is the task's name in its framework, empty for a command. `output` is the complete
    /// output of its last unsuccessful attempt, if the row holds only a part of it.
    pub(crate) fn add(&mut self, run: &RunSummary, row: &TaskRow, item: &str, output: Option<&[u8]>) {
        let is_pytest = || run.options.as_ref().is_some_and(|options| options.framework == Framework::Pytest.name());
        let mut case = match item {
            "" => case::test_case(row),
            item if is_pytest() => {
                self.add_suite_properties(row);
                pytest::test_case(row, item, output, &self.style)
            }
            item => program::test_case(row, item, output),
        };
        case::forgive(&mut case, row);
        self.cases.push(case);
    }

    /// Adds each property of the suite only once, although every process that runs tests records it.
    fn add_suite_properties(&mut self, row: &TaskRow) {
        let details = row.attempts.iter().filter_map(|attempt| attempt.report.as_ref()?.detail.as_ref());
        for own in details.flat_map(|detail| &detail.properties) {
            let Some(name) = own.key.strip_prefix(names::OF_SUITE) else { continue };
            let property = (names::xml(name), names::xml(&own.value));
            if !self.properties.contains(&property) {
                self.properties.push(property);
            }
        }
    }

    /// Adds the parts of the suite that were skipped or could not be loaded.
    pub(crate) fn add_not_loaded(&mut self, listing: &Listing) {
        let skipped = listing.items.iter().filter(|item| !item.skipped.is_empty());
        self.cases.extend(skipped.map(|item| pytest::skipped_module(item, &self.style)));
        self.cases.extend(listing.problems.iter().map(|problem| pytest::not_loaded(problem, &self.style)));
    }

    /// Adds an error for a run that could not begin.
    pub(crate) fn add_start_error(&mut self, why: &str) {
        self.cases.push(case::run_error("start", why));
    }

    /// Adds an error for a teardown that belongs to no test. `printed` is what pytest printed at its end.
    pub(crate) fn add_late_teardown(&mut self, printed: &[u8]) {
        self.cases.push(pytest::late_teardown(printed, &self.style));
    }

    /// Writes the file and moves it to its place.
    ///
    /// # Errors
    /// Fails if the file cannot be written. An older file then remains unchanged.
    pub(crate) fn finish(self, run: &RunSummary) -> io::Result<()> {
        let Self { file, name, mut properties, mut cases, .. } = self;
        if run.partial && run.cancel_reason() == CancelReason::Unspecified {
            // Readers of the file ignore the verdict, and would show a green run.
            cases.push(case::run_error(
                "incomplete",
                "some tests could not be built or listed: see the output of muster run",
            ));
        }
        let own = [("run", run.run_id.as_str()), ("project", &run.project), ("verdict", run.verdict().word())];
        properties.extend(own.map(|(name, value)| (format!("muster.{name}"), value.to_owned())));
        let framework = run.options.as_ref().map_or("muster", |options| options.framework.as_str());
        let time = Duration::from_millis(run.ended_wall_ms.saturating_sub(run.opened_wall_ms));
        let count = |kind| cases.iter().filter(|case| case.status.kind == kind).count().to_string();
        let begin = |tag, name| {
            Element::new(tag)
                .with("name", name)
                .with("tests", cases.len().to_string())
                .with("skipped", count(Kind::Skipped))
        };
        let (failures, errors) = (count(Kind::Failure), count(Kind::Error));
        let root = begin("testsuites", framework).with("failures", &failures).with("errors", &errors).with_time(time);
        let suite = begin("testsuite", &name).with("errors", errors).with("failures", failures).with_time(time);
        let children = model::properties(properties).into_iter().chain(cases.into_iter().map(TestCase::into_element));
        file.finish(|out| element::write_document(out, &[root, suite], children))
    }
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{AttemptReport, Ledger, Outcome, Quarantine, TaskResult};
    use proptest::prelude::*;

    use super::*;
    use crate::report::human::tests::{ended_run, failed_row, row_with};

    /// Returns a test that was executed once. Its report contains this message and this output.
    pub(super) fn executed(result: TaskResult, outcome: Outcome, message: &str, output: &[u8]) -> TaskRow {
        let mut row = row_with(0, "ignored", result, &[(1, -1)]);
        let report = report_of(&mut row);
        report.set_outcome(outcome);
        report.message = message.into();
        report.output_bytes = output.len() as u64;
        report.output_head = output.to_vec().into();
        row
    }

    /// Returns the report of the first attempt.
    pub(super) fn report_of(row: &mut TaskRow) -> &mut AttemptReport {
        row.attempts[0].report.as_mut().expect("made with one")
    }

    /// Returns the JUnit file for these rows. Each row has the name from its framework and its complete output.
    pub(super) fn written_of(framework: &str, rows: &[(TaskRow, &str, Option<&[u8]>)]) -> String {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("junit.xml");
        let mut junit = Junit::create(&path, "k3m9p2xyz").expect("a writable directory");
        let commands = framework.is_empty();
        let mut run = ended_run(Ledger { selected: 1, failed: u64::from(commands), ..Default::default() });
        if !commands {
            run.options.get_or_insert_default().framework = framework.into();
        }
        rows.iter().for_each(|(row, item, output)| junit.add(&run, row, item, *output));
        junit.finish(&run).expect("a writable directory");
        let left: Vec<_> = std::fs::read_dir(dir.path()).expect("readable").collect();
        assert_eq!(left.len(), 1, "the temporary file is gone: {left:?}");
        std::fs::read_to_string(path).expect("it is there and UTF-8")
    }

    /// Returns the JUnit file for commands.
    fn written(rows: &[TaskRow]) -> String {
        let rows: Vec<_> = rows.iter().map(|row| (row.clone(), "", None)).collect();
        written_of("", &rows)
    }

    #[test]
    fn junit_link_is_kept_and_followed() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (link, file) = (dir.path().join("link.xml"), dir.path().join("real/junit.xml"));
        std::os::unix::fs::symlink("real/junit.xml", &link).expect("writable");
        let run = ended_run(Ledger::default());
        Junit::create(&link, "r").and_then(|junit| junit.finish(&run)).expect("writable");
        assert!(link.is_symlink() && std::fs::read_to_string(file).expect("written").contains("<testsuite"));
    }

    #[test]
    fn junit_has_attempts_and_properties() {
        let mut skipped = row_with(4, "skipped", TaskResult::Skipped, &[]);
        skipped.reason = "no gpu".into();
        let mut infra = row_with(5, "infra", TaskResult::Infra, &[]);
        infra.reason = "lost 4 times".into();
        let text = written(&[
            row_with(0, "passes", TaskResult::Passed, &[(1, 0)]),
            failed_row(1, "fails", 3, b"no\n"),
            row_with(2, "flaky", TaskResult::Flaky, &[(1, 1), (2, 0)]),
            row_with(3, "never", TaskResult::Failed, &[(1, 1), (2, 4)]),
            skipped,
            infra,
        ]);
        insta::assert_snapshot!(text);
    }

    #[test]
    fn quarantined_failure_is_skipped() {
        let quarantine = Quarantine { owner: "ann".into(), until: "2026-12-31".into(), reason: "ports".into() };
        let known = |row: TaskRow| TaskRow { quarantined: true, quarantine: Some(quarantine.clone()), ..row };
        let text = written(&[
            known(failed_row(0, "fails", 3, b"no\n")),
            known(row_with(1, "flaky", TaskResult::Flaky, &[(1, 1), (2, 0)])),
            known(row_with(2, "infra", TaskResult::Infra, &[])),
        ]);
        let document = roxmltree::Document::parse(&text).expect("well-formed XML");
        let cases: Vec<_> = document.descendants().filter(|node| node.has_tag_name("testcase")).collect();
        let child = |at: usize, tag: &str| cases[at].children().find(|node| node.has_tag_name(tag));
        let skipped = child(0, "skipped").expect("no failure");
        let message = "quarantined by ann until 2026-12-31 (ports): failed, exit code 3";
        assert_eq!((skipped.attribute("type"), skipped.attribute("message")), (Some("quarantined"), Some(message)));
        assert!(child(0, "failure").is_none() && child(0, "system-out").is_some());
        assert!(child(1, "flakyFailure").is_some() && child(2, "error").is_some(), "{text}");
        assert_eq!(text.matches("\"muster.quarantined\" value=\"ann, until 2026-12-31\"").count(), 3);
    }

    #[test]
    fn unfinished_report_keeps_old_file() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(dir.path().join("file"), "").expect("writable");
        assert!(Junit::create(&dir.path().join("file/junit.xml"), "r").is_err());
        std::fs::remove_file(dir.path().join("file")).expect("writable");
        assert!(Junit::create(dir.path(), "r").is_err());
        let path = dir.path().join("junit.xml");
        std::fs::write(&path, "old").expect("writable");
        drop(Junit::create(&path, "r").expect("writable"));
        assert_eq!(std::fs::read_to_string(&path).expect("still there"), "old");
        assert_eq!(std::fs::read_dir(dir.path()).expect("readable").count(), 1);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn any_name_and_output_is_valid_xml(
            name in "(\\PC|[\\x00-\\x1f]|\u{ffff}|\u{fffe}|\u{9b}|]]>|&lt;|.){0,20}",
            output in proptest::collection::vec(any::<u8>(), 0..64),
        ) {
            let mut row = failed_row(1, &name, 1, b"");
            row.reason = name.clone();
            let report = row.attempts[0].report.as_mut().expect("made with one");
            report.message = name;
            report.output_bytes = 1_000;
            report.output_tail = output.clone().into();
            report.output_head = output.into();
            let text = written(&[row]);
            let parsed = roxmltree::Document::parse(&text).expect("well-formed XML");
            prop_assert_eq!(parsed.descendants().filter(|node| node.has_tag_name("testcase")).count(), 1);
        }
    }
}
