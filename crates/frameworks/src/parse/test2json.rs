//! Go's JSON events: what `go tool test2json` and `go test -json` print.
//!
//! Ids are the names of tests. If events name their package, it comes first, as in `example.com/m/a::TestX`. Benchmarks
//! are not tests, so their output belongs to no test.

use serde::Deserialize;

use super::go_tests::{Tests, is_benchmark};
use super::lines::Sink;
use super::text::{id, micros, one_line, without_newline};
use super::{CaseEnd, CaseOutcome, Event, output};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct JsonEvent {
    action: String,
    #[serde(default)]
    package: String,
    #[serde(default)]
    test: String,
    #[serde(default)]
    elapsed: Option<f64>,
    #[serde(default)]
    output: String,
}

/// The sink. If a test prints a line `--- FAIL`, Go takes it for a failure of the test, which continues. So failures
/// are held until their package ends.
#[derive(Default)]
pub(super) struct Test2json {
    tests: Tests,
    failures: Vec<Failure>,
}

/// Event that looks like a failure of a test.
struct Failure {
    package: String,
    /// True if the test had begun.
    begun: bool,
    end: CaseEnd,
}

impl Sink for Test2json {
    fn line(&mut self, line: &[u8], events: &mut Vec<Event>) {
        match serde_json::from_slice::<JsonEvent>(without_newline(line)) {
            Ok(said) => self.take(&said, events),
            Err(_) => events.push(output(None, line)),
        }
    }

    fn head(&mut self, head: &[u8], events: &mut Vec<Event>) {
        events.push(output(None, head));
    }

    fn rest(&mut self, rest: &[u8], events: &mut Vec<Event>) {
        events.push(output(None, rest));
    }

    fn end(&mut self, events: &mut Vec<Event>) {
        events.extend(self.failures.drain(..).map(|failure| Event::Ended(failure.end)));
        events.extend(self.tests.end_reported("").into_iter().map(Event::Ended));
        events.extend(self.tests.death().map(Event::Problem));
    }
}

impl Test2json {
    fn take(&mut self, said: &JsonEvent, events: &mut Vec<Event>) {
        let outcome = match said.action.as_str() {
            "pass" => CaseOutcome::Passed,
            "fail" => CaseOutcome::Failed,
            "skip" => CaseOutcome::Skipped,
            action => return self.go_on(action, said, events),
        };
        if said.test.is_empty() {
            return self.end_package(outcome, &said.package, events);
        }
        let id = said.id();
        let begun = self.tests.is_open(&id);
        let end = self.tests.end(id, outcome, said.elapsed.and_then(micros));
        if outcome == CaseOutcome::Failed {
            // A failed benchmark is reported too, because no other event shows it.
            self.failures.push(Failure { package: said.package.clone(), begun, end });
        } else if !is_benchmark(&said.test) {
            self.failures.retain(|failure| failure.end.id != end.id);
            events.push(Event::Ended(end));
        }
    }

    /// Reports the failures of a package that are real.
    fn fail(&mut self, package: &str, events: &mut Vec<Event>, is_real: impl Fn(&Failure) -> bool) {
        for failure in self.failures.extract_if(.., |failure| failure.package == package) {
            if is_real(&failure) {
                self.tests.note_failed(package);
                events.push(Event::Ended(failure.end));
            }
        }
    }

    fn go_on(&mut self, action: &str, said: &JsonEvent, events: &mut Vec<Event>) {
        let is_test = !said.test.is_empty() && !is_benchmark(&said.test);
        let id = is_test.then(|| said.id());
        match (action, id) {
            ("output" | "build-output", id) => {
                self.tests.output(id.as_deref(), said.output.as_bytes());
                events.push(output(id.as_deref(), said.output.as_bytes()));
            }
            ("run", Some(id)) => {
                // The test runs again, or it begins only now.
                let before =
                    self.failures.extract_if(.., |failure| failure.end.id == id).filter(|failure| failure.begun);
                for failure in before {
                    self.tests.note_failed(&failure.package);
                    events.push(Event::Ended(failure.end));
                }
                self.tests.begin(&id);
                events.push(Event::Started { id });
            }
            ("pause", Some(id)) => events.push(Event::Paused { id }),
            ("cont", Some(id)) => events.push(Event::Continued { id }),
            // Attributes, benchmark results, beginnings of packages, and actions of future versions.
            _ => {}
        }
    }

    /// Ends the tests that test2json left open. If a package failed but none of its tests did, it reports a problem,
    /// because the events of tests do not show the failure.
    fn end_package(&mut self, outcome: CaseOutcome, package: &str, events: &mut Vec<Event>) {
        self.fail(package, events, |failure| failure.begun || outcome == CaseOutcome::Failed);
        let prefix = if package.is_empty() { String::new() } else { format!("{package}::") };
        for end in self.tests.end_reported(&prefix) {
            if end.outcome == CaseOutcome::Failed {
                self.tests.note_failed(package);
            }
            events.push(Event::Ended(end));
        }
        if outcome == CaseOutcome::Failed && self.tests.is_without_failure(package) {
            let whose = if package.is_empty() { "the test program" } else { package };
            let why = self.tests.death().map(|death| format!(": {death}")).unwrap_or_default();
            let text = format!("{whose} failed although none of its tests did{why}");
            events.push(Event::Problem(one_line(text.as_bytes())));
        }
    }
}

impl JsonEvent {
    fn id(&self) -> String {
        match self.package.as_str() {
            "" => id(self.test.as_bytes()),
            package => id(format!("{package}::{}", self.test).as_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Format;
    use super::super::anything::{ended, events, printed};
    use super::*;

    fn read(text: &str) -> Vec<Event> {
        events(Format::Test2json, text.as_bytes())
    }

    /// Output of Go 1.19's `go tool test2json -t`, without the times of day.
    const PARALLEL: &str = r#"{"Action":"run","Test":"TestPar"}
{"Action":"output","Test":"TestPar","Output":"=== RUN   TestPar\n"}
{"Action":"output","Test":"TestPar","Output":"=== PAUSE TestPar\n"}
{"Action":"pause","Test":"TestPar"}
{"Action":"run","Test":"TestSkip"}
{"Action":"output","Test":"TestSkip","Output":"=== RUN   TestSkip\n"}
{"Action":"output","Test":"TestSkip","Output":"    a_test.go:5: not here\n"}
{"Action":"output","Test":"TestSkip","Output":"--- SKIP: TestSkip (0.00s)\n"}
{"Action":"skip","Test":"TestSkip","Elapsed":0}
{"Action":"cont","Test":"TestPar"}
{"Action":"output","Test":"TestPar","Output":"=== CONT  TestPar\n"}
{"Action":"output","Test":"TestPar","Output":"    a_test.go:7: log par\n"}
{"Action":"output","Test":"TestPar","Output":"--- FAIL: TestPar (0.01s)\n"}
{"Action":"fail","Test":"TestPar","Elapsed":0.01}
{"Action":"output","Output":"FAIL\n"}
{"Action":"fail","Elapsed":0.2}
"#;

    #[test]
    fn tests_begin_wait_go_on_and_end() {
        let events = read(PARALLEL);
        let id = || String::from("TestPar");
        assert_eq!(events[0], Event::Started { id: id() });
        assert!(events.contains(&Event::Paused { id: id() }) && events.contains(&Event::Continued { id: id() }));
        let [skip, fail] = &ended(&events)[..] else { panic!("{events:?}") };
        assert_eq!((skip.outcome, skip.message.as_str(), skip.line), (CaseOutcome::Skipped, "not here", 5));
        assert_eq!((fail.message.as_str(), fail.file.as_str(), fail.wall_us), ("log par", "a_test.go", Some(10_000)));
        assert_eq!(printed(&events, None), "FAIL\n");
        assert_eq!(printed(&events, Some("TestSkip")).lines().count(), 3);
    }

    /// The input is output of Go 1.19. The test printed lines that look like the ends of three tests, and passed.
    #[test]
    fn printed_failure_in_pass_is_ignored() {
        let line =
            |action: &str, test: &str| format!("{{\"Action\":\"{action}\",\"Package\":\"m\",\"Test\":\"{test}\"}}\n");
        let own =
            [("run", "A"), ("fail", "A/x"), ("fail", "A"), ("fail", "B"), ("pass", "A"), ("run", "B"), ("pass", "B")];
        let own: String = own.iter().map(|(action, test)| line(action, test)).collect();
        let passed = [("m::A", CaseOutcome::Passed), ("m::B", CaseOutcome::Passed)];
        let outcomes = |text: &str| {
            let ends = ended(&read(text));
            ends.iter().map(|end| (end.id.clone(), end.outcome)).collect::<Vec<_>>()
        };
        let package = |action: &str| format!("{{\"Action\":\"{action}\",\"Package\":\"m\"}}\n");
        assert_eq!(outcomes(&(own + &package("pass"))), passed.map(|(id, outcome)| (id.to_owned(), outcome)));
        let twice: String = ["run", "fail", "run", "pass"].map(|action| line(action, "A")).concat() + &package("fail");
        let both = [CaseOutcome::Failed, CaseOutcome::Passed].map(|outcome| ("m::A".to_owned(), outcome));
        assert_eq!(outcomes(&twice), both, "as with -count=2");
    }

    #[test]
    fn package_failure_alone_is_a_problem() {
        let events = read(concat!(
            r#"{"Action":"run","Package":"m/c","Test":"TestExit"}"#,
            "\n",
            r#"{"Action":"output","Package":"m/c","Output":"panic: test timed out after 1s\n"}"#,
            "\n",
            r#"{"Action":"fail","Package":"m/c","Elapsed":0.002}"#,
            "\n",
        ));
        assert_eq!(events[0], Event::Started { id: "m/c::TestExit".into() });
        let text = "m/c failed although none of its tests did: panic: test timed out after 1s";
        assert_eq!(events[2..], [Event::Problem(text.into())]);
    }

    /// The input is output of Go 1.19's test2json. It does not end a test in which the program died.
    #[test]
    fn panicked_test_ends_without_event() {
        let text = concat!(
            r#"{"Action":"run","Test":"TestPanic"}"#,
            "\n",
            r#"{"Action":"output","Test":"TestPanic","Output":"--- PASS: TestOther (0.00s)\n"}"#,
            "\n",
            r#"{"Action":"output","Test":"TestPanic","Output":"--- FAIL: TestPanic (0.00s)\n"}"#,
            "\n",
            r#"{"Action":"output","Test":"TestPanic","Output":"panic: no [recovered]\n"}"#,
            "\n",
        );
        let package = "{\"Action\":\"fail\"}\n";
        for text in [text.to_owned(), text.to_owned() + package] {
            let events = read(&text);
            let Some(Event::Ended(end)) = events.last() else { panic!("{events:?}") };
            assert_eq!((end.outcome, end.message.as_str()), (CaseOutcome::Failed, "panic: no"));
        }
    }

    #[test]
    fn non_events_are_output_of_no_test() {
        let text = "# m/c [build failed]\n{\"Action\":3}\n[]\n";
        assert_eq!(read(text), [output(None, text.as_bytes())]);
    }

    #[test]
    fn only_failed_benchmarks_reported() {
        let events = read(concat!(
            r#"{"Action":"run","Test":"BenchmarkX"}"#,
            "\n",
            r#"{"Action":"output","Test":"BenchmarkX","Output":"BenchmarkX\n"}"#,
            "\n",
            r#"{"Action":"bench","Test":"BenchmarkX"}"#,
            "\n",
            r#"{"Action":"fail","Test":"BenchmarkY"}"#,
            "\n",
        ));
        assert_eq!(events[0], output(None, b"BenchmarkX\n"));
        assert_eq!((events.len(), ended(&events)[0].id.as_str()), (2, "BenchmarkY"));
    }
}
