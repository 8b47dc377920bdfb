//! Tests whose panic ends their process, as every panic does with WASI.

use super::Project;

const TESTS: &str = r#"extern "C" fn callback(number: u8) { panic!("no handler {number}") }
#[test] fn first() { callback(1) }
#[test] fn same() { callback(1) }
#[test] fn other() { callback(2) }
#[test] fn hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| { print(panic); std::process::exit(7) }));
    panic!("fatal");
}
#[test] fn silent() { std::process::abort() }
"#;

#[test]
fn crash_after_a_panic_names_the_panic() {
    let project = Project::new("killers");
    project.sandbox.write("tests/one.rs", TESTS);
    for isolation in ["batch", "process"] {
        let done = project.run(&["--isolate", isolation, "--", "--test", "one"]).exits(1).says("5 crashed");
        done.says("CAUSE   2 crashed: killed by SIGABRT").says("│ no handler 1").says("│ no handler 2");
        let ends = project.ends();
        let end = |name: &str| ends.iter().find(|(each, _)| each.ends_with(name)).expect("a result").1;
        for (name, panic, line) in [("first", "no handler 1", 1), ("other", "no handler 2", 1), ("hook", "fatal", 8)] {
            assert!(end(name).message.ends_with(&format!(" after a panic: {panic}")), "{:?}", end(name));
            assert_eq!(end(name).place, format!("tests/one.rs:{line}"));
        }
        assert!(!end("silent").message.contains("panic"), "{:?}", end("silent"));
    }
}
