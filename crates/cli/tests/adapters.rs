//! Tests adapters from the outside. The models of the projects below `fixtures/adapters` define the result of each
//! test. The examples must pass, and invalid configurations must be refused.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use crate::support::fixture::copy;
use crate::support::model::Model;
use crate::support::{Done, Sandbox};

const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fixtures/adapters");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/adapters");

/// Returns a copy of a project.
fn project(home: &str, name: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    copy(&Path::new(home).join(name), &sandbox.path(""));
    sandbox
}

/// Runs a fixture and compares the results with its model.
#[track_caller]
fn check(name: &str) -> Sandbox {
    let sandbox = project(FIXTURES, name);
    let model = Model::of(&Path::new(FIXTURES).join(name));
    let slots = model.slots.to_string();
    let args = ["run", "--slots", &slots].into_iter().chain(model.options.iter().map(String::as_str));
    let done = sandbox.run_args(args).exits(model.exit);
    let (mut ends, outputs) = ends(&sandbox);
    for (test, may_be) in model.tests.iter().filter(|(_, may_be)| may_be.contains('|')) {
        if ends.get(test).is_some_and(|end| may_be.split('|').any(|one| one == end)) {
            ends.insert(test.clone(), may_be.clone());
        }
    }
    assert_eq!(ends, model.tests, "{}\n{}", done.stdout, done.stderr);
    for (test, texts) in &model.output {
        for text in texts {
            assert!(outputs[test].contains(text), "{text:?} is not in the output of {test}:\n{}", outputs[test]);
        }
    }
    model.says.iter().fold(done, |done, text| done.says(text));
    sandbox
}

/// Returns the result and the output of each test of the last run.
#[track_caller]
fn ends(sandbox: &Sandbox) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
    let (mut ends, mut outputs) = (BTreeMap::new(), BTreeMap::new());
    for task in sandbox.json("tasks last --output json").iter().filter(|line| line["type"] == "task") {
        let last = task["attempts"].as_array().and_then(|all| all.last()).unwrap_or(task);
        let result = task["result"].as_str().unwrap_or("none");
        let more = last["detail"]["expectation"].as_str();
        let more = more.or_else(|| last["detail"]["phase"].as_str());
        let end = more.map_or_else(|| result.to_owned(), |more| format!("{result} {more}"));
        let name = task["name"].as_str().expect("a name").to_owned();
        let output = [&last["output_head"], &last["output_tail"]].map(|part| part.as_str().unwrap_or_default());
        outputs.insert(name.clone(), output.concat());
        assert_eq!(ends.insert(name.clone(), end), None, "{name} is there twice");
    }
    (ends, outputs)
}

macro_rules! fixtures {
    ($($name:ident)*) => {$(
        #[test]
        fn $name() {
            check(stringify!($name));
        }
    )*};
}

fixtures! { tap_each junit_shared hanging hanging_shared fails_at_its_end unreported }

#[test]
fn exit_code() {
    let sandbox = check("exit_code");
    assert!(!sandbox.path("harm").exists(), "an id was taken for a script");
    sandbox.run_args(["logs", "last", "exits has a space"]).exits(0).says("has a space");
}

#[test]
fn tap_shared() {
    let sandbox = check("tap_shared");
    let processes = sandbox.lines("processes");
    assert!(processes.iter().all(|ids| ids.split(' ').count() <= 4), "more than a batch: {processes:?}");
    assert!(processes.iter().any(|ids| ids.split(' ').count() > 1), "one by one: {processes:?}");
    let alone = project(FIXTURES, "tap_shared");
    alone.run("run --isolate process").exits(1);
    assert!(alone.lines("processes").iter().all(|ids| !ids.contains(' ')), "{:?}", alone.lines("processes"));
}

#[test]
fn json_shared() {
    let sandbox = check("json_shared");
    sandbox.run("run --framework rust-like").exits(1).says("rust-like · 3 tests");
    let (ends, outputs) = ends(&sandbox);
    let ended: Vec<&str> = ends.values().map(String::as_str).collect();
    assert_eq!(ended, ["failed call", "skipped", "passed"], "{ends:?}");
    assert!(outputs["rust-like a::fails"].contains("2 is not 3"), "{outputs:?}");
}

#[test]
fn fixtures_and_examples_are_tested() {
    let here = include_str!("adapters.rs");
    for home in [FIXTURES, EXAMPLES] {
        for project in std::fs::read_dir(home).expect("there are some") {
            let name = project.expect("readable").file_name().into_string().expect("a plain name");
            assert!(here.split_whitespace().chain(here.split('"')).any(|word| word == name), "{name} is not tested");
        }
    }
}

/// Returns true if a program is installed. Otherwise reports that the test is skipped, or fails on CI.
fn has(program: &str) -> bool {
    let answer = Command::new(program).arg("--version").output();
    if answer.is_ok_and(|answer| answer.status.success()) {
        return true;
    }
    assert!(std::env::var_os("CI").is_none(), "{program} is missing, and CI must not pass without it");
    // Write directly to standard error, because the test harness would hide captured output.
    writeln!(std::io::stderr(), "SKIPPED: no {program} to test with").expect("standard error is there");
    false
}

#[track_caller]
fn example(name: &str, says: &str) -> Sandbox {
    let sandbox = project(EXAMPLES, name);
    sandbox.run("run").exits(0).says(says);
    sandbox
}

#[test]
fn shell_example_selects_by_id_part() {
    let sandbox = example("shell-tap", "3 selected = 2 passed + 1 skipped");
    sandbox.run("run ./tests/fil").exits(0).says("1 selected = 1 passed");
    sandbox.run("run nowhere").exits(4).says("none of 3 ids contains nowhere");
    sandbox.run("run --framework nose").exits(2).says("must be one of cargo, go, pytest, command, shell-tap");
}

#[test]
fn the_example_of_ctest_passes() {
    if has("cmake") && has("ctest") && has("python3") {
        example("ctest", "3 selected = 3 passed");
    }
}

#[test]
fn the_example_of_node_passes() {
    if has("node") {
        example("node", "2 selected = 2 passed");
    }
}

/// Returns a project with this `muster.toml`.
fn configured(toml: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("muster.toml", toml);
    sandbox
}

#[test]
fn exit_code_decides_about_a_retry() {
    let sandbox = configured("[adapters.a]\nlist = 'echo 1; echo 75'\nrun = 'sh end {id}'\nparse = 'exitcode'\n");
    sandbox.write("end", "echo >> ran-$1; exit $1");
    sandbox.run("run --framework a --retries 1 --retry-on exit:75").exits(1);
    assert_eq!([sandbox.read("ran-1"), sandbox.read("ran-75")], ["\n", "\n\n"]);
}

#[test]
fn invalid_config_exits_2_with_place() {
    let adapter = "[adapters.a]\nlist = 'echo x'\nparse = 'exitcode'\n";
    for (toml, says) in [
        ("[adapters.a\n".to_owned(), "muster.toml:1: is not TOML: "),
        ("[profile]\n".to_owned(), "`profile` is not known"),
        (format!("{adapter}run = 'r {{ids}}'\n"), "`adapters.a.run` has {ids} with parse = \"exitcode\""),
        (format!("{adapter}run = 'r'\n"), "`adapters.a.run` has neither {id} nor {ids}"),
        (format!("{adapter}run = 'r {{id}}'\nruns = 3\n"), "`adapters.a.runs` is not known; known keys are batch"),
        ("[adapters.go]\n".to_owned(), "`adapters.go` cannot be an adapter name"),
    ] {
        let done: Done = configured(&toml).run("run").exits(2);
        done.says("muster.toml").says(says);
    }
}

#[test]
fn invalid_listing_exits_5_empty_4() {
    let with = |list: &str| {
        let toml = format!("[adapters.a]\nlist = '{list}'\nrun = 'true {{id}}'\nparse = 'exitcode'\n");
        configured(&toml).run("run --framework a")
    };
    with("echo no such suite >&2; exit 3").exits(5).says("no such suite").says("exit status: 3");
    with("echo x; echo y; echo x").exits(5).says("line 3 of its list: `x` is already in line 1");
    with("true").exits(4).says("lists no tests");
    let listed = "[adapters.a]\nlist = ['no-such-program']\nrun = 'true {id}'\nparse = 'exitcode'\n";
    configured(listed).run("run --framework a").exits(5).says("no-such-program");
    configured("").run("run").exits(4).says("nothing selected");
}

#[test]
fn rerun_uses_the_current_test_list() {
    let toml = "[adapters.a]\nlist = 'cat list'\nrun = ['sh', '-c', '. ./$1', 'sh', '{id}']\nparse = 'exitcode'\n";
    let sandbox = configured(toml);
    sandbox.write("list", "good\nbad\nworse\n");
    for (name, script) in [("good", "true"), ("bad", "exit 1"), ("worse", "exit 1")] {
        sandbox.write(name, script);
    }
    sandbox.run("run --framework a").exits(1).says("3 selected = 1 passed + 2 failed");
    sandbox.write("bad", "true");
    sandbox.run("rerun last --failed").exits(1).says("2 selected = 1 passed + 1 failed");
    sandbox.write("worse", "true");
    sandbox.write("list", "worse\n");
    sandbox.run("rerun last --failed").exits(0).says("1 selected = 1 passed");
}

#[test]
fn words_after_dashes_reach_command() {
    let toml =
        "[adapters.a]\nlist = 'echo x'\nrun = ['sh', '-c', 'echo \"$*\" > words', 'sh', '{id}']\nparse = 'exitcode'\n";
    let sandbox = configured(toml);
    sandbox.run_args(["run", "--framework", "a", "--", "-v", "two words"]).exits(0);
    assert_eq!(sandbox.lines("words"), ["x -v two words"]);
    let nested = sandbox.path("sub");
    std::fs::create_dir(&nested).expect("writable");
    let mut command = sandbox.muster(["run", "--framework", "a"]);
    command.current_dir(&nested);
    sandbox.start_command("below", command).wait().exits(0);
    assert_eq!(sandbox.lines("words"), ["x"], "it runs beside muster.toml, wherever muster is started");
}

/// Returns a project with 300 tests. Each runs this script, with its number as the argument.
fn numbered(script: &str, run: &str) -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("muster.toml", format!("[adapters.sh]\nlist = 'seq 300'\nparse = 'tap'\n{run}\n"));
    sandbox.write("test.sh", format!("echo 1..1\n{script}\necho ok 1 - $1\n"));
    sandbox
}

/// Both start a process for each test.
const ONE_BY_ONE: [&str; 2] = ["run = 'sh test.sh {id}'", "run = 'sh test.sh {ids}'\nbatch = 1"];

#[test]
fn test_behind_a_slow_one_goes_to_a_free_slot() {
    for run in ONE_BY_ONE {
        let sandbox = numbered("case $1 in 151) cat gate;; 152) echo > gate;; esac", run);
        sandbox.fifo("gate");
        sandbox.run("run --framework sh --slots 2 --timeout 20s").exits(0).says("300 selected = 300 passed");
    }
}

#[test]
fn no_process_starts_after_the_last_failure() {
    for run in ONE_BY_ONE {
        let sandbox = numbered("if [ $1 = 20 ]; then echo not ok 1 - $1; exit 1; fi", run);
        sandbox.run("run --framework sh --slots 1 --fail-fast").exits(1).says("19 passed + 1 failed + 280 cancelled");
    }
}

/// Returns a project with 40 tests that share processes of this script. The file `bad` names the first test that has
/// company, and `has_bad` asks whether it is selected. `cases` writes a JUnit file with `$ids` as passes, and `$more`.
fn shared(parse: &str, script: &str) -> Sandbox {
    let helpers = r#"ids=" $* "
[ $# -gt 1 ] && [ ! -e bad ] && echo $1 > bad
[ -e bad ] && bad=$(cat bad)
has_bad() { case $ids in *" $bad "*) ;; *) return 1;; esac; }
passes() { for id in $ids; do echo "<testcase name='$id'/>"; done; }
cases() { echo "<testsuite>$(passes)$more</testsuite>" > "$MUSTER_RESULTS"; }
"#;
    let results = if parse == "junit" { "results = '{slot}.xml'" } else { "" };
    let sandbox = configured(&format!(
        "[adapters.x]\nlist = 'cat ids'\nrun = ['sh', 'test.sh', '{{ids}}']\nparse = '{parse}'\n{results}\n"
    ));
    sandbox.write("ids", (10..50).map(|id| id.to_string() + "\n").collect::<String>());
    sandbox.write("test.sh", format!("{helpers}{script}\n"));
    sandbox
}

/// Runs such a project, in which exactly one test must fail. Returns its id.
#[track_caller]
fn only_failure(sandbox: &Sandbox) -> String {
    sandbox.run("run --framework x --slots 1 --infra-retries 0").exits(1).says(" passed + 1 failed\n");
    let failed = ends(sandbox).0.into_iter().filter(|(_, end)| end != "passed");
    failed.map(|(name, _)| name.trim_start_matches("x ").to_owned()).collect()
}

/// Mocha writes no results at all then, and Jest leaves that file out.
#[test]
fn file_that_cannot_be_loaded_fails_alone() {
    for script in ["has_bad && exit 1; cases", "has_bad && { ids=${ids#* $bad }; cases; exit 1; }; cases"] {
        let sandbox = shared("junit", script);
        assert_eq!([only_failure(&sandbox)], *sandbox.lines("bad"), "{script}");
    }
}

/// Node and `rspec` show a failed hook only in their exit code. Vitest adds a case for an unhandled error.
#[test]
fn failure_without_a_test_is_traced_to_its_cause() {
    let unhandled = "has_bad && more='<testcase name=\"unhandled\"><failure/></testcase>'; cases; ! has_bad";
    for script in ["cases; ! has_bad", unhandled] {
        let sandbox = shared("junit", script);
        assert_eq!([only_failure(&sandbox)], *sandbox.lines("bad"), "{script}");
    }
}

#[test]
fn crash_that_needs_company_fails_the_run() {
    for (parse, script, end) in [
        (
            "tap",
            "echo 1..$#; echo ok - $1; [ $# -gt 1 ] && has_bad && exit 7; shift; for id; do echo ok - $id; done",
            "exit code 7",
        ),
        (
            "tap",
            "echo 1..$#; printf 'ok - %s\\n' $ids; ulimit -c 0; [ $# -gt 1 ] && has_bad && kill -ABRT $$; :",
            "signal 6",
        ),
        ("junit", "[ $# -gt 1 ] && has_bad && exit 7; cases", "exit code 7"),
    ] {
        let sandbox = shared(parse, script);
        only_failure(&sandbox);
        sandbox.run("tasks last --output json").says(&format!("ended with {end} while it ran beside other tests"));
    }
}

#[test]
fn killed_batch_fails_no_test() {
    for kill in ["kill -9 $$", "exit 137"] {
        let sandbox = shared("junit", &format!("[ $# -gt 1 ] && has_bad && {kill}; cases"));
        sandbox.run("run --framework x --slots 1").exits(0).says("40 selected = 40 passed");
        assert!(sandbox.path("bad").exists());
    }
}

/// Vitest names the file as the class, `rspec` writes `./` before it, and Jest lists absolute paths.
#[test]
fn ids_may_be_classes_or_paths_in_another_spelling() {
    let script = r#"for id; do case $id in
./t/a.js) more="$more<testcase classname='t/a.js' name='one'/>";;
b.rb) more="$more<testcase name='two' file='./b.rb'/>";;
/*) more="$more<testcase name='three' file='c.js'/>";;
x.D) more="$more<testcase classname='x.D' name='four'><failure/></testcase>";;
esac; done; ids=; cases"#;
    let sandbox = shared("junit", script);
    let absolute = sandbox.path("").canonicalize().expect("it exists").join("c.js");
    sandbox.write("ids", format!("./t/a.js\nb.rb\n{}\nx.D\n", absolute.display()));
    assert_eq!(only_failure(&sandbox), "x.D");
}

#[test]
fn only_the_hanging_test_of_a_batch_times_out() {
    let sandbox = shared("junit", "has_bad && exec sleep 1000; cases");
    sandbox.run("run --framework x --slots 1 --timeout 2s --grace 0s").exits(1).says("39 passed + 1 timed_out\n");
    assert_eq!(ends(&sandbox).0[&format!("x {}", sandbox.lines("bad")[0])], "timed_out");
}

/// Each test takes under half of the limit, and four of them take more than it.
#[test]
fn time_limit_is_not_for_the_sum_of_a_batch() {
    let slow = "[ $# -gt 3 ] && mkdir slow 2>/dev/null && for id in 1 2 3 4; do sleep 0.6; echo ok - $1; shift; done";
    let sandbox = shared("tap", &format!("echo 1..$#; {slow}; for id; do echo ok - $id; done; echo $ids >> ended"));
    sandbox.run("run --framework x --slots 1 --timeout 2s").exits(0).says("40 selected = 40 passed");
    assert!(sandbox.path("slow").exists());
    assert_eq!(sandbox.lines("ended").join(" ").split(' ').count(), 40, "a process was stopped");
}

/// The sleep is the framework's start. Parts of a fixed share would need about 20 processes.
#[test]
fn slow_start_is_not_repeated_for_small_batches() {
    let script = "echo $# >> processes; sleep 0.3; echo 1..$#; printf 'ok - %s # time=1ms\\n' $ids";
    let sandbox = shared("tap", script);
    sandbox.write("ids", (0..100).map(|id| id.to_string() + "\n").collect::<String>());
    sandbox.run("run --framework x --slots 2").exits(0).says("100 selected = 100 passed");
    assert!(sandbox.lines("processes").len() <= 12, "{:?}", sandbox.lines("processes"));
}

#[test]
fn suspect_shows_the_output_that_explains_its_failure() {
    for (fails, shown, hidden) in [("has_bad", "alone", "shared"), ("has_bad && [ $# -gt 1 ]", "shared", "alone")] {
        let says = "[ $# = 1 ] && echo failed alone || echo failed shared";
        let sandbox = shared("junit", &format!("cases; if {fails}; then {says}; exit 1; fi"));
        let failed = only_failure(&sandbox);
        let output = &ends(&sandbox).1[&format!("x {failed}")];
        assert!(
            output.contains(&format!("failed {shown}")) && !output.contains(&format!("failed {hidden}")),
            "{output}"
        );
    }
}

#[test]
fn hang_that_needs_company_fails_the_run() {
    for (parse, reports) in [("junit", "cases"), ("tap", "echo 1..$#; printf 'ok - %s\\n' $ids")] {
        let sandbox = shared(parse, &format!("[ $# -gt 1 ] && has_bad && exec sleep 1000; {reports}"));
        let done = sandbox.run("run --framework x --slots 1 --timeout 4s --grace 0s").exits(1);
        done.says("39 passed + 1 failed\n").says("exceeded the time limit while it ran beside other tests");
    }
}

/// A results file shows no progress, so the process is stopped.
#[test]
fn slow_batch_is_not_taken_for_a_hang() {
    let slow = "[ $# -gt 1 ] && has_bad && echo $1 $2 > slow; for id; do grep -qsw $id slow && sleep 1.2; done";
    let sandbox = shared("junit", &format!("{slow}; cases"));
    sandbox
        .run("run --framework x --slots 1 --timeout 2s --grace 0s")
        .exits(0)
        .says("40 selected = 40 passed")
        .says("attempts were interrupted");
}

#[test]
fn interrupted_batch_counts_its_time_once() {
    for end in ["exec sleep 1000", "sleep 1 && kill -9 $$"] {
        let sandbox = shared("junit", &format!("[ $# -gt 3 ] && mkdir once && {end}; cases"));
        sandbox.run("run --framework x --slots 1 --timeout 2s --grace 0s").says("attempts were interrupted");
        let run = sandbox.last_run();
        let number = |key: &str| run[key].as_u64().expect("a number");
        assert!(number("task_time_us") / 1_000 <= number("ended_ms") - number("opened_ms"), "{end}: {run}");
    }
}
