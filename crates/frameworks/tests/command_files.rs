//! Tests for command files: what is read from them, and how each kind of invalid file is refused.

use std::io::Write;
use std::path::PathBuf;

use muster_frameworks::command::from_cmds_file;
use muster_frameworks::limits::LINE_BYTES_MAX;
use muster_frameworks::{LineProblem, ListError};
use muster_proto::v1::TaskSpec;

struct Scratch(tempfile::TempDir);

impl Scratch {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory for the test"))
    }

    fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, content).expect("written");
        path
    }
}

fn plain(content: impl AsRef<[u8]>) -> Result<Vec<TaskSpec>, ListError> {
    from_cmds_file(&Scratch::new().file("jobs.txt", content), false)
}

fn json(content: &str) -> Result<Vec<TaskSpec>, ListError> {
    from_cmds_file(&Scratch::new().file("jobs.jsonl", content), false)
}

fn argv(task: &TaskSpec) -> Vec<String> {
    let argv = &task.command.as_ref().expect("a command").argv;
    argv.iter().map(|arg| String::from_utf8_lossy(arg).into_owned()).collect()
}

fn names(tasks: &[TaskSpec]) -> Vec<&str> {
    tasks.iter().map(|task| task.name.as_str()).collect()
}

fn problem(result: Result<Vec<TaskSpec>, ListError>) -> (usize, LineProblem) {
    match result {
        Err(ListError::Line { line, problem, .. }) => (line, problem),
        other => panic!("expected a refused line, got {other:?}"),
    }
}

#[test]
fn only_non_comment_lines_are_tasks() {
    let tasks = plain("\u{feff}true\r\n\n  # a comment\n\techo 'a b' c\n").expect("listed");
    assert_eq!(names(&tasks), ["true", "echo 'a b' c"]);
    assert_eq!(argv(&tasks[1]), ["echo", "a b", "c"]);
}

#[test]
fn a_name_stands_before_a_tab() {
    let tasks = plain("first one\techo 1\nnext\techo 2").expect("listed");
    assert_eq!(names(&tasks), ["first one", "next"]);
    assert_eq!(argv(&tasks[0]), ["echo", "1"]);
    let tasks = plain("one\t# no command follows\nprintf 'a\tb'").expect("listed");
    assert_eq!(tasks.iter().map(argv).collect::<Vec<_>>(), [vec!["one"], vec!["printf", "a\tb"]]);
}

#[test]
fn equal_lines_get_unused_numbers() {
    let tasks = plain("true\ntrue\ntrue #2\tfalse\ntrue").expect("listed");
    assert_eq!(names(&tasks), ["true", "true #3", "true #2", "true #4"]);
}

#[test]
fn duplicate_chosen_names_are_refused() {
    let (line, problem) = problem(plain("a\ttrue\n\nb\ttrue\na\tfalse"));
    assert_eq!((line, problem), (4, LineProblem::DuplicateName { name: "a".into(), first: 1 }));
}

#[test]
fn non_utf8_arguments_reach_program() {
    let tasks = plain(b"echo \xff\xfe \x1b[31m").expect("listed");
    assert_eq!(tasks[0].command.as_ref().expect("a command").argv[1].as_ref(), b"\xff\xfe");
    assert_eq!(names(&tasks), ["echo \\xff\\xfe \\x1b[31m"]);
}

#[test]
fn shell_syntax_needs_shell_option() {
    let scratch = Scratch::new();
    let path = scratch.file("jobs.txt", "true\nseq 3 | wc -l\n");
    let refused = from_cmds_file(&path, false).expect_err("a pipe").to_string();
    assert!(refused.contains("jobs.txt:2: column 7: '|'") && refused.contains("--shell"), "{refused}");
    let tasks = from_cmds_file(&path, true).expect("listed");
    assert_eq!(argv(&tasks[1]), ["/bin/sh", "-c", "seq 3 | wc -l"]);
}

#[test]
fn ten_megabyte_line_is_refused() {
    let mut content = b"true\n# fine\n".to_vec();
    content.resize(10 << 20, b'x');
    assert_eq!(problem(plain(&content)), (3, LineProblem::TooLong { max: LINE_BYTES_MAX }));
}

#[test]
fn oversized_task_is_refused() {
    let content = format!("true\necho {}", "x".repeat(300 << 10));
    assert!(matches!(problem(plain(content)), (2, LineProblem::SpecTooLarge { .. })));
}

#[test]
fn nul_bytes_are_refused() {
    assert_eq!(problem(plain(b"true\necho a\0b")), (2, LineProblem::Nul { column: 7 }));
}

#[test]
fn empty_file_is_a_separate_error() {
    for content in ["", "\n\n", "# only this\n   \n"] {
        assert!(matches!(plain(content), Err(ListError::Empty { .. })), "{content:?}");
    }
}

#[test]
fn unreadable_files_are_named() {
    let scratch = Scratch::new();
    assert!(matches!(from_cmds_file(scratch.0.path(), false), Err(ListError::IsDirectory { .. })));
    let missing = from_cmds_file(&scratch.0.path().join("gone.txt"), false).expect_err("missing").to_string();
    assert!(missing.contains("gone.txt") && missing.contains("No such file"), "{missing}");
}

#[test]
fn a_fifo_is_read_like_a_file() {
    let scratch = Scratch::new();
    let path = scratch.0.path().join("fifo");
    let made = std::process::Command::new("mkfifo").arg(&path).status().expect("mkfifo");
    assert!(made.success());
    let writer = std::thread::spawn({
        let path = path.clone();
        move || std::fs::File::options().write(true).open(path)?.write_all(b"true\nfalse\n")
    });
    assert_eq!(names(&from_cmds_file(&path, false).expect("listed")), ["true", "false"]);
    writer.join().expect("no panic").expect("written");
}

#[test]
fn fifty_thousand_lines_become_tasks() {
    let content: String = (0..50_000).map(|n| format!("echo {n}\n")).collect();
    assert_eq!(plain(content).expect("listed").len(), 50_000);
}

#[test]
fn json_lines_set_all_task_fields() {
    let tasks = json(
        r#"{"name":"build","argv":["make","-j2"],"cwd":"/src","env":{"A":"1"},"timeout":"90s","priority":-3,"locks":["port 80","db"]}

           {"shell":"a | b","after":["build"],"needs":{"os":"linux"},"resources":{"gpu":1},"timeout":1.5,"exclusive":true}"#,
    )
    .expect("listed");
    let (build, test) = (&tasks[0], &tasks[1]);
    let command = build.command.as_ref().expect("a command");
    assert_eq!(argv(build), ["make", "-j2"]);
    assert_eq!(
        (command.cwd.as_ref(), command.env[0].key.as_ref(), command.env[0].value.as_ref()),
        (&b"/src"[..], &b"A"[..], &b"1"[..])
    );
    assert_eq!((build.timeout_ms, build.priority), (90_000, -3));
    assert_eq!(argv(test), ["/bin/sh", "-c", "a | b"]);
    assert_eq!((test.name.as_str(), test.timeout_ms, &test.after[..]), ("a | b", 1_500, &[0][..]));
    assert_eq!((test.needs[0].key.as_str(), test.resources[0].amount), ("os", 1));
    assert_eq!(build.locks, ["db", "port 80"]);
    assert!(test.locks.is_empty() && test.exclusive && !build.exclusive);
}

#[test]
fn json_tasks_follow_dependencies() {
    let tasks = json(
        r#"{"name":"c","argv":["c"],"after":["b","a","b"]}
           {"name":"x","argv":["x"]}
           {"name":"b","argv":["b"],"after":["a"]}
           {"name":"a","argv":["a"]}"#,
    )
    .expect("listed");
    assert_eq!(names(&tasks), ["a", "b", "c", "x"]);
    assert_eq!(tasks[2].after, [0, 1]);
}

#[test]
fn dependency_cycle_is_refused() {
    let circle = json(
        r#"{"name":"a","argv":["a"],"after":["b"]}
           {"name":"b","argv":["b"],"after":["a"]}"#,
    );
    let text = circle.expect_err("a circle").to_string();
    assert!(text.contains("a after b after a"), "{text}");
    assert!(json(r#"{"name":"a","argv":["a"],"after":["a"]}"#).is_err(), "a task that waits for itself");
}

#[test]
fn invalid_json_error_has_line_number() {
    let cases = [
        (r#"{"argv":["a"],"nmae":"x"}"#, "`nmae` is not known"),
        (r#"{"argv":["a"],"shell":"a"}"#, "both argv and shell"),
        (r#"{"name":"x"}"#, "neither argv nor shell"),
        (r#"{"argv":[]}"#, "`argv` is empty"),
        (r#"{"argv":["a"],"timeout":"soon"}"#, "timeout"),
        (r#"{"argv":["a"],"timeout":0}"#, "must be above zero"),
        (r#"{"argv":["a"],"timeout":-1}"#, "timeout"),
        (r#"{"argv":["a"],"after":["nobody"]}"#, "no task is named 'nobody'"),
        (r#"{"argv":["a\u0000"]}"#, "NUL"),
        (r#"{"argv":["a"],"env":{"A=B":"c"}}"#, "is not a valid variable name"),
        (r#"["a"]"#, "is not a task: write"),
        ("true", "is not a task: write"),
        (r#"{"argv":["a"],"priority":"high"}"#, "`priority = \"high\"` is not a whole number"),
        (r#"{"argv":["a"]"#, "is not JSON"),
    ];
    for (line, expected) in cases {
        let text = json(&format!("{{\"argv\":[\"ok\"]}}\n{line}\n")).expect_err(line).to_string();
        assert!(text.contains("jobs.jsonl:2: ") && text.contains(expected), "{line}: {text}");
    }
}

#[test]
fn any_encoding_and_line_end_is_read() {
    let text = "one\techo caf\u{e9}\n# no\ntrue\n";
    let expected = plain(text).expect("listed");
    let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for saved in [
        text.replace('\n', "\r\n").into_bytes(),
        text.replace('\n', "\r").into_bytes(),
        text.split_inclusive('\n').map(|line| format!("\u{feff}{line}")).collect::<String>().into_bytes(),
        utf16,
    ] {
        assert_eq!(plain(saved).expect("listed"), expected);
    }
}

#[test]
fn backslash_continues_a_command() {
    let tasks = plain("echo a \\\n  b\n# no \\\ntrue \\\\\nfalse").expect("listed");
    assert_eq!(tasks.iter().map(argv).collect::<Vec<_>>(), [vec!["echo", "a", "b"], vec!["true", "\\"], vec!["false"]]);
    assert_eq!(problem(plain("true\necho \\\n$x")).0, 2, "the line in which it began");
}

#[test]
fn json_is_never_run_as_commands() {
    let list = r#"["touch a", {"argv": ["true"]}]"#;
    for (name, text) in [
        ("jobs.json", list.to_owned()),
        ("jobs.txt", list.replace(',', ",\n")),
        ("jobs.JSONL", "{\n\"shell\":\n\"touch a\"}\n{\"argv\": \"true\"}".into()),
    ] {
        let tasks = from_cmds_file(&Scratch::new().file(name, text), false).expect(name);
        assert_eq!(names(&tasks), ["touch a", "true"], "{name}");
    }
    let text = plain("{\"shell\": \"true\",}").expect_err("a comma too many").to_string();
    assert!(text.contains("jobs.txt:1: is not JSON"), "{text}");
    assert_eq!(names(&plain("[ -e a ]\n").expect("a command")), ["[ -e a ]"]);
}

/// Covers values as tools write them after a conversion.
#[test]
fn converted_json_values_are_accepted() {
    let of = |values: &str| {
        json(&format!("{{\"name\":\"b\",\"argv\":[\"b\"]}}\n{{\"argv\":[\"a\"],{values}}}")).expect(values)
    };
    for (one, other) in [
        (r#""priority":"5","exclusive":"FALSE""#, r#""priority":5"#),
        (r#""timeout":null,"cwd":"","env":null"#, r#""priority":0"#),
        (r#""env":{"PORT":8080,"DEBUG":true}"#, r#""env":{"PORT":"8080","DEBUG":"true"}"#),
        (r#""locks":"db","after":"b""#, r#""locks":["db"],"after":["b"]"#),
        (r#""needs":{"cpu":1,"os":"linux"}"#, r#""needs":{"os":"linux"},"resources":{"cpu":1}"#),
        (r#""timeout":"90""#, r#""timeout":"1m 30s""#),
    ] {
        assert_eq!(of(one), of(other), "{one}");
    }
    assert_eq!(argv(&json(r#"{"argv":["test",8080,"-eq",8e3]}"#).expect("listed")[0]), ["test", "8080", "-eq", "8e3"]);
}

#[test]
fn tab_inside_a_command_is_no_name() {
    for line in ["false\t> /dev/null", "false\t2>&1", "false &&\techo hi", "false\t| cat", "ls\t-l"] {
        let tasks = from_cmds_file(&Scratch::new().file("jobs.txt", line), true).expect("listed");
        assert_eq!(argv(&tasks[0])[2], line);
    }
}

#[test]
fn mixed_line_ends_lose_no_command() {
    let tasks = plain("# it's old\recho a\rfalse\nprintf 'a\rb'\n").expect("listed");
    assert_eq!(tasks.iter().map(argv).collect::<Vec<_>>(), [&["echo", "a"][..], &["false"], &["printf", "a\rb"]]);
}

#[test]
fn almost_json_is_not_run() {
    for text in ["# jobs\n{\"argv\":[\"true\"]}", "[\"true\",]"] {
        match from_cmds_file(&Scratch::new().file("jobs.txt", text), true) {
            Ok(tasks) => assert_eq!(names(&tasks), ["true"]),
            refused => assert!(matches!(problem(refused).1, LineProblem::Json(_))),
        }
    }
}

#[test]
fn odd_names_and_groups_still_work() {
    let text = "# jobs\n{ \"true\"; }\ntakes T&\ttrue\nquiet\t</dev/null cat";
    let tasks = from_cmds_file(&Scratch::new().file("jobs.txt", text), true).expect("listed");
    assert_eq!(names(&tasks), ["{ \"true\"; }", "takes T&", "quiet"]);
}
