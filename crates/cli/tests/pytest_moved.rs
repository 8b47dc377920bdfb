//! Tests of pytest suites whose copy on a worker has another path than the project, which the worker can also see.

use std::process::Command;

use crate::support::nodes::Nodes;
use crate::support::{Done, Sandbox};

/// Runs `src/app`, which is installed in editable mode, on one worker.
fn run(test: &str, options: &str) -> Option<Done> {
    let python = crate::support::python::python()?;
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w1", "--slots 2");
    sandbox.write("project/pytest.ini", "[pytest]\n");
    sandbox.write("project/src/app/__init__.py", "PRICE = 1\n");
    sandbox.write("project/src/app/test_a.py", test);
    sandbox.write("project/tests/test_a.py", test);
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
        done.says("1 selected = 1 passed").exits(0);
    }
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
