//! The doc tests of several packages, and their failures.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::Project;
use crate::support::Sandbox;

const EXAMPLE: &str = "/// ```\n/// assert!(true);\n/// ```\npub fn f() {}\n";
const PROSE: &str = "/// ```text\n/// no code\n/// ```\npub fn f() {}\n";

fn workspace(packages: &[(&str, &str)]) -> Project {
    let project = Project { sandbox: Sandbox::new(), model: BTreeMap::new() };
    project.sandbox.write("Cargo.toml", "[workspace]\nresolver = '2'\nmembers = ['crates/*']\n");
    for (name, source) in packages {
        let manifest = format!("[package]\nname = '{name}'\nversion = '0.1.0'\nedition = '2021'\n");
        project.sandbox.write(&format!("crates/{name}/Cargo.toml"), manifest);
        project.sandbox.write(&format!("crates/{name}/src/lib.rs"), source);
    }
    project
}

/// Makes cargo start rustdoc through a script that runs `lines` first.
fn before_rustdoc(project: &Project, lines: &str) {
    let path = project.sandbox.write("own-rustdoc", format!("#!/bin/sh\n{lines}\n"));
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("it is ours");
    project.sandbox.write(".cargo/config.toml", "build.rustdoc = './own-rustdoc'");
}

#[test]
fn packages_without_examples_run_side_by_side() {
    let project = workspace(&[("a", PROSE), ("b", EXAMPLE), ("c", PROSE)]);
    // Opening a pipe waits for its other end.
    let meet = "mkfifo pipe 2>/dev/null; case $CARGO_PKG_NAME in a) : <pipe;; c) : >pipe;; esac; exec rustdoc \"$@\"";
    before_rustdoc(&project, meet);
    project.run(&["--slots", "2", "--timeout", "60s"]).exits(0).says("3 selected = 3 passed");
}

#[test]
fn examples_and_limited_jobs_run_alone() {
    let alone = "mkdir busy || exit 9; rustdoc \"$@\" && rmdir busy";
    for (source, words) in [(EXAMPLE, &["--slots", "2"][..]), (PROSE, &["--slots", "2", "--", "-j1"])] {
        let project = workspace(&[("a", source), ("b", PROSE), ("c", source)]);
        before_rustdoc(&project, alone);
        project.run(words).exits(0).says("3 selected = 3 passed");
    }
}

#[test]
fn rustdoc_starts_as_under_cargo() {
    // Each proxy of rustup raises this number.
    let example = "/// ```\n/// std::fs::write(\"depth\", format!(\"{:?}\", std::env::var(\"RUST_RECURSION_COUNT\"))).unwrap();\n/// ```";
    let project = workspace(&[("a", &format!("{example}\npub fn f() {{}}\n"))]);
    let (muster, mut cargo) = (project.muster(&[]), Command::new("cargo"));
    let variables = muster.get_envs().filter_map(|(name, value)| Some((name, value?)));
    cargo.arg("test").env_clear().envs(variables).current_dir(project.sandbox.path(""));
    let [plain, ours] = [("cargo", cargo), ("muster", muster)].map(|(tool, command)| {
        project.sandbox.start_command(tool, command).wait().exits(0);
        project.sandbox.read("crates/a/depth")
    });
    assert_eq!(plain, ours);
}

#[test]
fn failed_doc_test_has_its_name_and_place() {
    let project = workspace(&[("a", &format!("{EXAMPLE}{}", EXAMPLE.replace("true", "false").replace("f()", "g()")))]);
    project.run(&[]).exits(1);
    let end = &project.ends()["a doc-tests"];
    assert_eq!((&*end.message, &*end.place), ("crates/a/src/lib.rs - g (line 5)", "crates/a/src/lib.rs:5"));
}
