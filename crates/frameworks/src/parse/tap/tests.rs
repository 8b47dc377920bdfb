//! Tests with whole TAP streams.

use super::super::Format;
use super::super::anything::{ended, events, printed};
use super::*;
use crate::limits::TEXT_LINE_BYTES_MAX;

fn read(text: &str) -> Vec<Event> {
    events(Format::Tap, text.as_bytes())
}

fn problems(text: &str) -> Vec<String> {
    let problem = |event| if let Event::Problem(text) = event { Some(text) } else { None };
    read(text).into_iter().filter_map(problem).collect()
}

/// Output of Perl's Test::More, including its standard error.
const PERL: &str = r"ok 1 - first
not ok 2 - second
#   Failed test 'second'
#   at a.t line 3.
#          got: '1'
#     expected: '2'
ok 3
not ok 4 - todo one # TODO later
#   Failed (TODO) test 'todo one'
#   at a.t line 5.
ok 5 - todo two # TODO later
ok 6 # skip no network
# Subtest: nested thing
    1..2
    ok 1 - inner
    not ok 2 - inner bad
    #   Failed test 'inner bad'
    #   at a.t line 7.
    # Looks like you failed 1 test of 2.
not ok 7 - nested thing
#   Failed test 'nested thing'
#   at a.t line 7.
loose line
ok 8 - with \# hash
1..8
# Looks like you failed 2 tests of 8.
";

#[test]
fn what_perl_prints_is_read() {
    let events = read(PERL);
    let ends = ended(&events);
    let ids: Vec<_> = ends.iter().map(|end| end.id.as_str()).collect();
    assert_eq!(ids, ["first", "second", "test 3", "todo one", "todo two", "test 6", "nested thing", "with # hash"]);
    assert_eq!((ends[1].message.as_str(), ends[1].file.as_str(), ends[1].line), ("got: '1'; expected: '2'", "a.t", 3));
    assert!(ends[1].outcome == CaseOutcome::Failed && ends[1].output.ends_with(b"expected: '2'\n"));
    assert_eq!((ends[3].outcome, ends[3].expectation), (CaseOutcome::Passed, Some(Expected::XFailed)));
    assert_eq!((ends[4].outcome, ends[4].expectation), (CaseOutcome::Passed, Some(Expected::XPassed)));
    assert_eq!((ends[5].outcome, ends[5].message.as_str()), (CaseOutcome::Skipped, "no network"));
    let nested = String::from_utf8_lossy(&ends[6].output);
    assert!(nested.starts_with("# Subtest: nested thing\n    1..2\n") && nested.ends_with("#   at a.t line 7.\n"));
    assert_eq!(printed(&events, None), "loose line\n# Looks like you failed 2 tests of 8.\n");
    assert_eq!(problems(PERL), [""; 0]);
}

/// Shortened output of node 20.
const NODE: &str = r"TAP version 13
# hi
# Subtest: adds
ok 1 - adds
  ---
  duration_ms: 4.406764
  ...
# Subtest: fails \# really
not ok 2 - fails \# really
  ---
  duration_ms: 1.581695
  location: '/tap/b.test.js:2:25'
  error: |-
    Expected values to be strictly equal:

    1 !== 2

  code: 'ERR_ASSERTION'
  ...
# Subtest: parent
    # Subtest: kid
    ok 1 - kid
      ---
      duration_ms: 1.399485
      ...
    1..1
ok 3 - parent
  ---
  duration_ms: 2.266064
  ...
1..3
# pass 2
";

#[test]
fn what_node_prints_is_read() {
    let events = read(NODE);
    let [adds, fails, parent] = &ended(&events)[..] else { panic!("{events:?}") };
    assert_eq!((adds.wall_us, adds.message.as_str()), (Some(4406), ""));
    assert_eq!((fails.id.as_str(), fails.file.as_str(), fails.line), ("fails # really", "/tap/b.test.js", 2));
    assert_eq!(fails.message, "Expected values to be strictly equal: 1 !== 2");
    assert!(fails.output.starts_with(b"# Subtest: fails") && fails.output.ends_with(b"  ...\n"));
    assert!(parent.output.starts_with(b"# Subtest: parent\n    # Subtest: kid\n    ok 1 - kid\n"));
    assert_eq!(printed(&events, None), "# hi\n# pass 2\n");
}

#[test]
fn test_ends_when_next_point_arrives() {
    let mut reader = Format::Tap.reader();
    let mut events = Vec::new();
    reader.read(b"1..2\nnot ok 1 a\n# why\n", &mut events);
    assert_eq!(events, []);
    reader.read(b"ok 2 b\n", &mut events);
    assert!(matches!(&events[..], [Event::Ended(end)] if end.id == "a" && end.message == "why"));
}

#[test]
fn skipped_program_reports_its_reason() {
    assert_eq!(read("1..0 # SKIP not on this\n"), [Event::SkippedAll("not on this".into())]);
    assert_eq!(problems("1..0\nok 1\n"), ["0 tests were planned and 1 ended"]);
}

#[test]
fn unfulfilled_plan_is_a_problem() {
    assert_eq!(problems("1..3\nok 1\nok 2\n"), ["3 tests were planned and 2 ended"]);
    assert_eq!(problems("ok 1\nok 2\n1..1\n"), ["1 tests were planned and 2 ended"]);
    assert_eq!(problems("1..2\nok 1\nok 3\n"), ["test number 3 is outside the plan 1..2"]);
    assert_eq!(problems("ok 1\n"), ["no plan: 1 tests ended, and the program may have ended early"]);
    assert_eq!(problems("hello\n").len(), 1);
    assert_eq!(problems("1..1\nok 1\n1..1\n"), ["a second plan: 1..1 after 1..1"]);
    assert_eq!(problems("1..2\nok\nok\n"), [""; 0]);
}

#[test]
fn duplicate_number_reports_limited() {
    assert_eq!(problems("1..2\nok 1 a\nok 1 b\n"), ["test number 1 was reported twice"]);
    assert_eq!(problems(&"ok 1\n".repeat(500)).len(), STREAM_PROBLEMS_MAX);
}

#[test]
fn bail_out_hides_the_plan_mismatch() {
    let events = read("1..9\nok 1 a\nBail out!  no\x1b disk\nmore\n");
    assert!(matches!(&events[0], Event::Ended(end) if end.id == "a"));
    assert_eq!(events[1..], [Event::Problem("Bail out! no\\x1b disk".into()), output(None, b"more\n")]);
}

#[test]
fn subtest_without_point_has_no_test() {
    assert_eq!(printed(&read("ok 1\n    lonely\n1..1\n"), None), "    lonely\n");
}

#[test]
fn large_output_is_passed_on_early() {
    let comments = "# 0123456789\n".repeat(CASE_OUTPUT_BYTES_MAX / 10);
    let events = read(&format!("not ok 1 a\n{comments}1..1\n"));
    let [Event::Output { id, bytes }, Event::Ended(end)] = &events[..] else { panic!("{}", events.len()) };
    assert_eq!((id.as_deref(), bytes.len() + end.output.len()), (Some("a"), comments.len()));
    assert!(end.output.len() < CASE_OUTPUT_BYTES_MAX && end.message.starts_with("0123456789; "));
}

#[test]
fn long_non_output_lines_are_cut() {
    let long = "x".repeat(TEXT_LINE_BYTES_MAX * 3);
    let events = read(&format!("ok 1 {long}\n{long}\nok 2 b\n# {long}\n1..2\n"));
    let ends = ended(&events);
    assert_eq!((ends.len(), ends[1].id.as_str()), (2, "b"));
    assert_eq!(printed(&events, None), format!("{long}\n"));
    assert_eq!(printed(&events, Some("b")).len() + ends[1].output.len(), long.len() + 3);
}

#[test]
fn lines_can_end_as_on_windows() {
    let events = read("1..1\r\nok 1 - a # SKIP b\r\n");
    assert!(matches!(&ended(&events)[..], [end] if end.id == "a" && end.message == "b"));
}

#[test]
fn silence_ends_only_passed_points() {
    let settled = |text: &str| {
        let (mut reader, mut events) = (crate::parse::Format::Tap.reader(), Vec::new());
        reader.read(text.as_bytes(), &mut events);
        reader.settle(&mut events);
        ended(&events).len()
    };
    assert_eq!(settled("1..2\nok 1 - a\n"), 1);
    assert_eq!(settled("1..2\nok 1 - a\n  ---\n  x: y\n"), 0);
    assert_eq!(settled("1..2\nnot ok 1 - a\n"), 0);
}

#[test]
fn older_spellings_are_read() {
    assert_eq!(ended(&read("1..1\nnot ok 1 # skipped rows\n"))[0].outcome, CaseOutcome::Failed);
    assert_eq!(read("1..2\rok 1 # Skipped: no db\rnot ok 2\r"), read("1..2\nok 1 # SKIP no db\nnot ok 2\n"));
}

/// Returns message and place of each point.
fn reasons(text: &str) -> Vec<String> {
    let events = read(text);
    ended(&events).iter().map(|end| format!("{} @{}:{}", end.message, end.file, end.line)).collect()
}

#[test]
fn failed_subtest_explains_its_parent() {
    assert_eq!(reasons(PERL)[6], "inner bad: Failed test 'inner bad' @a.t:7");
    let node = |own: &str| {
        let yaml = |indent: &str, line: u32, error: &str| {
            ["---".into(), format!("location: '/a.js:{line}:1'"), format!("error: '{error}'"), "...".into()]
                .map(|text: String| format!("{indent}  {text}\n"))
                .concat()
        };
        let [leaf, inner, outer] = [yaml("        ", 3, "boom"), yaml("    ", 2, "1 subtest failed"), yaml("", 1, own)];
        format!(
            "        not ok 1 - later # TODO\n        not ok 2 - bad\n{leaf}        1..2\n    not ok 1 - inner\n{inner}\
             not ok 1 - outer\n{outer}not ok 2 - next\n1..2\n"
        )
    };
    assert_eq!(reasons(&node("1 subtest failed")), ["bad: boom @/a.js:3", "not ok @:0"]);
    assert_eq!(reasons(&node("no database"))[0], "no database @/a.js:1");
}

/// The layout of Vitest 5.
const BRACES: &str = r#"1..3
not ok 1 - a.js # time=14.33ms {
    1..1
    not ok 1 - cart # time=11.80ms {
        1..2
        ok 1 - good # time=3.99ms
        not ok 2 - bad # time=6.14ms
            ---
            error:
                name: "Error"
                message: "boom"
            at: "/a.js:2:21"
            ...
    }
}
ok 2 - b.js # SKIP {
    1..1
    ok 1 - off # SKIP
}
ok 3 - parses {
"#;

#[test]
fn subtests_in_braces_follow_their_parent() {
    assert_eq!(reasons(BRACES), ["bad: boom @/a.js:2", " @:0", " @:0"]);
    let events = read(BRACES);
    let ends = ended(&events);
    assert!(ends[0].output.ends_with(b"...\n    }\n}\n"));
    assert_eq!(String::from_utf8_lossy(&ends[1].output), "    1..1\n    ok 1 - off # SKIP\n}\n");
    assert_eq!((ends[2].id.as_str(), ends[2].output.len(), problems(BRACES).len()), ("parses {", 0, 0));
}

/// The layout of Mocha 12.
#[test]
fn text_below_a_failure_is_its_message() {
    let text = "not ok 1 bad\n  differ:\n  \n  1 !== 2\n  AssertionError: differ:\n  1 !== 2\n      at f (file:///a.js:2:33)\n\
                \x20     at g (b.js:5:1)\n# a summary\nok 2 good\n1..2\n";
    assert_eq!(reasons(text), ["differ: 1 !== 2 @/a.js:2", " @:0"]);
    assert!(ended(&read(text))[1].output.is_empty());
}
