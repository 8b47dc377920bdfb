//! Output of single Go tests, and the reasons that are found in it.

use super::*;

fn failed(output: &[&str]) -> (String, String, u32) {
    let mut tests = Tests::default();
    tests.begin("TestX");
    for line in output {
        tests.output(Some("TestX"), line.as_bytes());
    }
    let end = tests.end("TestX".into(), CaseOutcome::Failed, None);
    (end.message, end.file, end.line)
}

fn wanted(message: &str, file: &str, line: u32) -> (String, String, u32) {
    (message.into(), file.into(), line)
}

#[test]
fn what_is_logged_last_is_the_reason() {
    let output = ["=== RUN   TestX\n", "no newline    a_test.go:4: got 1\n", "        want 2\n", "        or 3\n"];
    assert_eq!(failed(&output), wanted("got 1; want 2; or 3", "a_test.go", 4));
    let steps = ["    a_test.go:3: connected\n", "    a_test.go:4: no answer\n"];
    assert_eq!(failed(&steps), wanted("no answer", "a_test.go", 4));
    let testify = ["    a_test.go:10: \n", "        \tError:      \tNot equal:\n", "        \t       \texpected: 1\n"];
    assert_eq!(failed(&testify), wanted("Error: Not equal: expected: 1", "a_test.go", 10));
    assert_eq!(failed(&["x.go:3: y\n", "  see a.go:4: z\n", "    .go:5: z\n"]), wanted("failed", "", 0));
}

#[test]
fn testify_gives_error_and_messages() {
    let row = |label: &str, text: &str| format!("        \t{label:12}\t{text}\n");
    let mut lines = vec!["    a_test.go:10: \n".to_owned(), row("Error Trace:", "/p/a_test.go:10")];
    lines.extend(vec![row("", "\t\t\t/p/helper.go:3"); CASE_MESSAGE_LINES_MAX]);
    lines.extend([row("Error:", "Not equal: "), row("", "expected: 1"), row("", "actual  : 2"), row("", "")]);
    lines.extend([row("", "Diff:"), row("", "-1"), row("Test:", "TestX"), row("Messages:", "the sum")]);
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    assert_eq!(failed(&lines), wanted("Not equal: expected: 1; actual : 2; the sum", "a_test.go", 10));
    let later = [&lines[..3], &["    a_test.go:11: got\n", "        Diff:\n"]].concat();
    assert_eq!(failed(&later), wanted("got; Diff:", "a_test.go", 11));
}

#[test]
fn libraries_give_their_reason() {
    let gomock =
        ["    a_test.go:9: missing call(s) to M.F()\n", "    a_test.go:9: aborting test due to missing call(s)\n"];
    assert_eq!(failed(&gomock), wanted("missing call(s) to M.F()", "a_test.go", 9));
    let script = ["    testscript.go:429: WORK=/w\n", "        FAIL: t/b.txt:3: no match\n", "        > stop\n"];
    assert_eq!(failed(&script), wanted("no match", "t/b.txt", 3));
    let ginkgo = ["    a_test.go:3: begins\n", "Summarizing 1 Failure:\n", "  [FAIL] Cart\n", "  /m/a_test.go:6\n"];
    assert_eq!(failed(&ginkgo), wanted("Cart failed", "/m/a_test.go", 6));
}

#[test]
fn panic_is_preferred_to_log_messages() {
    let output = [
        "    b_test.go:4: before\n",
        "--- FAIL: TestX (0.00s)\n",
        "panic: assignment to entry in nil map [recovered]\n",
        "\tpanic: assignment to entry in nil map\n",
        "testing.tRunner.func1()\n",
        "\t/usr/lib/go-1.19/src/testing/testing.go:1399 +0x39f\n",
        "\t/m/b/b_test.go:5 +0xa5\n",
        "\t/m/b/c_test.go:6 +0xa5\n",
    ];
    assert_eq!(failed(&output), wanted("panic: assignment to entry in nil map", "/m/b/b_test.go", 5));
}

#[test]
fn an_example_says_what_it_printed() {
    let output = ["--- FAIL: TestX (0.00s)\n", "got:\n", "hello\n", "want:\n", "bye\n"];
    assert_eq!(failed(&output), wanted("got: hello; want: bye", "", 0));
}

#[test]
fn parent_says_a_subtest_failed() {
    let mut tests = Tests::default();
    tests.begin("TestX");
    tests.begin("TestX/a/b");
    tests.output(Some("TestX"), b"    a_test.go:3: begins\n");
    tests.end("TestX/a/b".into(), CaseOutcome::Failed, None);
    assert_eq!(tests.end("TestX".into(), CaseOutcome::Failed, None).message, "a subtest failed");
}

#[test]
fn last_of_many_paused_tests_has_its_reason() {
    let mut tests = Tests::default();
    for number in 0..20_000 {
        tests.begin(&format!("Test{number}"));
        tests.set_paused(&format!("Test{number}"), true);
    }
    assert!(!tests.is_any_running() && tests.is_open_beside(Some("Test0")));
    tests.set_paused("Test19999", false);
    assert!(tests.is_running_beside(None) && !tests.is_running_beside(Some("Test19999")));
    tests.output(Some("Test19999"), b"    a_test.go:3: wrong\n");
    assert_eq!(tests.end("Test19999".into(), CaseOutcome::Failed, None).message, "wrong");
    assert!(!tests.is_any_running());
}

#[test]
fn program_death_needs_running_tests() {
    let mut tests = Tests::default();
    tests.begin("TestX");
    tests.output(Some("TestX"), b"panic: test timed out after 1s\n");
    assert_eq!(tests.death().as_deref(), Some("panic: test timed out after 1s"));
    tests.output(None, b"fatal error: x\n");
    tests.end("TestX".into(), CaseOutcome::Passed, None);
    assert_eq!(tests.death(), None);
}
