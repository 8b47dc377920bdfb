//! Tests of pytest suites whose copy on a worker has another path than the project, which the worker can also see.

use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox};

/// Runs `src/app`, which is installed in editable mode, on one worker.
fn run(test: &str, options: &str) -> Option<Done> {
    run_with(test, options, &[])
}

fn run_with(test: &str, options: &str, files: &[(&str, &str)]) -> Option<Done> {
    let python = crate::support::python::python()?;
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 2");
    sandbox.write("project/pytest.ini", "[pytest]\n");
    sandbox.write("project/src/app/__init__.py", "PRICE = 1\n");
    sandbox.write("project/src/app/test_a.py", test);
    sandbox.write("project/tests/test_a.py", test);
    for (name, text) in files {
        sandbox.write(&format!("project/{name}"), text);
    }
    let install = "\
import pathlib, pytest, sys, venv
venv.create(sys.argv[1], symlinks=True)
site = next(pathlib.Path(sys.argv[1]).glob('lib/*/site-packages'))
(site / 'app.pth').write_text(f'{sys.argv[2]}\\n{pathlib.Path(pytest.__file__).parents[1]}\\n')
";
    let places = [sandbox.path("venv"), sandbox.path("project/src")];
    assert!(Command::new(python).args(["-c", install]).args(&places).status().expect("Python starts").success());
    let line = format!("run --cluster {} --python {}/bin/python {options}", nodes.all(), places[0].display());
    let mut command = sandbox.muster(line.split(' '));
    command.current_dir(sandbox.path("project"));
    Some(sandbox.start_command("run", command).wait())
}

const IMPORTS_THE_COPY: &str = "\
import os, app
def test_a():
    assert '/workspaces/trees/' in app.__file__ and app.PRICE == 1
    assert not [name for name in os.environ if name.startswith('MUSTER_') and 'ROOT' in name]
";

#[test]
fn editable_install_is_imported_from_the_copy() {
    for options in ["tests -- --cov=src/app --cov-fail-under=10", "-- --pyargs app", "--collect worker -- --pyargs app"]
    {
        let Some(done) = run(IMPORTS_THE_COPY, options) else { return };
        done.says("1 selected = 1 passed").exits(0).does_not_say(IMPORTED_ORIGINAL);
    }
}

const IMPORTED_ORIGINAL: &str = "a worker imported your project itself, because its copy lacks src/app/de.mo.";

#[test]
fn file_that_keeps_the_original_in_use_is_named() {
    let files = [(".gitignore", "*.mo\n"), ("src/app/de.mo", "")];
    for options in ["tests", "tests -- --cov=src/app", "tests -- --stepwise"] {
        let Some(done) = run_with("def test_a(): import app\n", options, &files) else { return };
        done.exits(0).says(IMPORTED_ORIGINAL);
    }
    let Some(done) = run_with("def test_a(): pass\n", "tests", &files) else { return };
    done.exits(0).does_not_say(IMPORTED_ORIGINAL);
}

#[test]
fn names_with_the_path_of_the_project_are_found() {
    let test =
        "import pytest\n@pytest.mark.parametrize('path', [__file__])\ndef test_a(path): assert open(path).read()\n";
    for options in ["tests", "--collect worker tests"] {
        let Some(done) = run(test, options) else { return };
        done.says("1 selected = 1 passed").exits(0);
    }
}
