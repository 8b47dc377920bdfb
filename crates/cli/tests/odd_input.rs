//! Values, paths and result files in the forms that scripts and other tools leave.

use crate::support::Sandbox;

fn with_job() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.write("jobs.txt", "true\n");
    sandbox
}

#[test]
fn numbers_may_have_margins() {
    with_job().run_args(["run", "--cmds", "jobs.txt", "--retries", " 1", "--slots=3\r"]).exits(0).says("3 slots");
}

#[test]
fn junit_on_stdout_overwrites_nothing() {
    let done = with_job().run("run --cmds jobs.txt --junit /dev/stdout").exits(0);
    done.says("commands · 1 from jobs.txt").says("<?xml").says("</testsuites>").says("1 selected = 1 passed");
}

#[test]
fn junit_goes_into_a_pipe() {
    let sandbox = with_job();
    let pipe = sandbox.fifo("pipe");
    let reader = std::thread::spawn(|| std::fs::read_to_string(pipe).expect("a pipe"));
    sandbox.run("run --cmds jobs.txt --junit pipe").exits(0);
    assert!(reader.join().expect("it has read").contains("</testsuites>"));
}

#[test]
fn junit_in_shared_memory_is_a_file() {
    let dir = tempfile::tempdir_in("/dev/shm").expect("Linux has it");
    let path = dir.path().join("r.xml");
    with_job().run(&format!("run --cmds jobs.txt --junit {}", path.display())).exits(0);
    assert!(path.is_file());
}

#[test]
fn unnamed_junit_failure_counts() {
    let sandbox = Sandbox::new();
    for id in ["{id}", "{ids}"] {
        let run = format!("cp r.xml {{results}}; : {id}");
        sandbox.write(
            "muster.toml",
            format!("[adapters.x]\nlist = \"printf 'a\\\\rb\\\\r'\"\nrun = '{run}'\nparse = 'junit'\n"),
        );
        for odd in ["<testcase><failure/></testcase>", "<error message='teardown'/>"] {
            sandbox.write("r.xml", format!("<testsuite><testcase name='a'/><testcase name='b'/>{odd}</testsuite>"));
            sandbox.run("run --framework x").exits(1).says("2 selected");
        }
    }
}

#[test]
fn misplaced_secrets_are_not_shown() {
    let (sandbox, secret) = (with_job(), "5ec2e7".repeat(11));
    sandbox.write("token", format!("muster_{secret}\n"));
    for line in [
        format!("run --workspace git:http://u:{secret}@127.0.0.1:1/r.git"),
        format!("run --workspace http://{secret}:x@127.0.0.1:1/r.git@main"),
        format!("runs --tls-key LS0tLS1CRUdJTi{secret}"),
        format!("token --tokens tokens.json revoke muster_{secret}"),
        "recover --config token".to_owned(),
    ] {
        sandbox.run(&line).exits(2).does_not_say("5ec2e7");
    }
}

#[test]
fn max_fail_is_named_as_the_reason() {
    let sandbox = Sandbox::new();
    sandbox.fifo("gate");
    sandbox.fifo("held");
    sandbox.write("jobs.txt", "false\nread x < gate; false\nread x < held\n");
    let run = sandbox.start("run", "run --cmds jobs.txt --shell --slots 3 --max-fail 2");
    run.until_stdout(|text| text.contains("FAIL"));
    sandbox.release("gate");
    run.until_stdout(|text| text.contains("cancelling: too many failures"));
    sandbox.release("held");
    run.wait().exits(1);
}

#[test]
fn process_substitution_gets_a_warning() {
    let run = |word| with_job().run_args(["run", "--each", "*.txt", "--", "true", "{}", word]).exits(0);
    run("--data=/dev/fd/63").says("cannot open /dev/fd/63").says("use a file");
    run("/proc/self/fd/11").says("cannot open /proc/self/fd/11");
    run("/dev/fd/2").does_not_say("cannot open");
}
