//! Ways to start pytest: scripts around Python, and plugins that are loaded by hand.

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::Done;
use crate::support::suite::Suite;

const TWO_TESTS: (&str, &str) = ("test_a.py", "def test_a(): pass\ndef test_b(worker_id): pass\n");

/// Runs the suite through a script with this command.
fn wrapped(suite: &Suite, command: &str, args: &str) -> Done {
    let command = command.replace("python", suite.python.to_str().expect("text"));
    let script = suite.sandbox.write("wrap", format!("#!/bin/sh\n{command} \"$@\"\n"));
    fs::set_permissions(script, fs::Permissions::from_mode(0o755)).expect("ours");
    suite.sandbox.run(&format!("run --python ./wrap --slots 2 {args}"))
}

#[test]
fn wrapper_gives_its_options_and_variables() {
    let tests = "import os\ndef test_a(): assert os.environ['DB']\ndef test_b(): str(b'')\ndef test_c(): import here\n";
    let Some(suite) = Suite::new(&[("tests/test_a.py", tests), ("here.py", "")]) else { return };
    for (command, args) in [("DB=x exec python -bb -I", ""), ("DB=x python -bb -I", "--no-fork")] {
        wrapped(&suite, command, args).says("1 passed + 2 failed").says("BytesWarning").says("No module named 'here'");
    }
}

#[test]
fn wrapper_that_drops_variables_is_named() {
    let Some(suite) = Suite::new(&[TWO_TESTS]) else { return };
    wrapped(&suite, "env -i python", "").exits(5).says("must pass environment variables on");
}

#[test]
fn wrapper_may_have_its_own_process_ids() {
    let Some(suite) = Suite::new(&[TWO_TESTS]) else { return };
    let sandbox = "unshare --pid --fork --mount-proc";
    if !Command::new("sh").args(["-c", &format!("{sandbox} true")]).status().expect("sh").success() {
        return writeln!(std::io::stderr(), "SKIPPED: this user cannot make namespaces")
            .expect("standard error is there");
    }
    wrapped(&suite, &format!("{sandbox} python"), "").exits(0).says("2 selected = 2 passed");
}

#[test]
fn xdist_may_be_loaded_by_its_module() {
    for (conftest, args) in [("", "-- -p xdist.plugin -n 2"), ("pytest_plugins = ['xdist.plugin']", "-- -n 2")] {
        let Some(suite) = Suite::new(&[TWO_TESTS, ("conftest.py", conftest)]) else { return };
        wrapped(&suite, "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 python", args).exits(0).says("2 selected = 2 passed");
    }
}

#[test]
fn own_options_may_be_named_like_those_of_xdist() {
    let conftest =
        "def pytest_addoption(parser):\n    parser.addoption('--dist')\n    parser.addoption('--send', dest='tx')\n";
    let test =
        "def test_a(pytestconfig): assert (pytestconfig.option.dist, pytestconfig.option.tx) == ('debian', 'on')";
    let Some(suite) = Suite::new(&[TWO_TESTS, ("test_b.py", test), ("conftest.py", conftest)]) else { return };
    suite.muster(&["--", "-p", "no:xdist", "--dist=debian", "--send=on", "-n", "2"]).exits(0).says("3 passed");
}
