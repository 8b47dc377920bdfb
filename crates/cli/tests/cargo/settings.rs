//! Cargo's settings count wherever they are made. Each case is compared with `cargo test`.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use super::Project;
use crate::support::Sandbox;

const CODE: &str = r#"
/// ```
/// p::note("../doc");
/// ```
pub fn note(file: &str) { std::fs::write(file, std::env::var("VIA").unwrap_or("none".into())).unwrap() }

#[test]
fn unit() { note("../unit") }
"#;

/// Each case has a configuration file, options, and the wrappers that the unit test and the doc test must see.
fn check(cases: &[(&str, &[&str], &str)]) {
    let project = Project { sandbox: Sandbox::new(), model: BTreeMap::new() };
    let sandbox = &project.sandbox;
    let here = |text: &str| text.replace("LINUX", &format!("{ARCH}-unknown-linux"));
    sandbox.write("p/Cargo.toml", "[package]\nname = 'p'\nversion = '0.1.0'\nedition = '2021'\n[workspace]\n");
    sandbox.write("p/src/lib.rs", CODE);
    sandbox.write(".cargo/ci.toml", here("target.LINUX-gnu.runner = './wrap'"));
    for (name, line) in [("wrap", "VIA=wrap exec"), ("own-rustdoc", "VIA=own exec rustdoc")] {
        let script = sandbox.write(name, format!("#!/bin/sh\n{line} \"$@\"\n"));
        fs::set_permissions(script, fs::Permissions::from_mode(0o755)).expect("ours");
    }
    for (config, options, wanted) in cases {
        sandbox.write(".cargo/config.toml", here(config));
        let (muster, mut cargo) = (project.muster(&["--"]), Command::new("cargo"));
        let variables = muster.get_envs().filter_map(|(name, value)| Some((name, value?)));
        cargo.arg("test").env_clear().envs(variables).current_dir(sandbox.path(""));
        for (tool, mut command) in [("cargo", cargo), ("muster", muster)] {
            let notes = ["unit", "doc"].map(|name| sandbox.write(name, "not run"));
            command.args(["--manifest-path", "p/Cargo.toml"]).args(options.iter().map(|option| here(option)));
            sandbox.start_command(tool, command).wait().exits(0);
            assert_eq!(notes.map(|note| sandbox.read(note)).join(" "), *wanted, "{tool} {options:?}\n{config}");
        }
    }
}

#[test]
fn runner_of_another_target_is_not_used() {
    let firmware = "build.target = 'thumbv7em-none-eabi'\ntarget.thumbv7em-none-eabi.runner = './wrap'";
    check(&[
        ("target.LINUX-musl.runner = './wrap'", &[], "none none"),
        (firmware, &["--target", "LINUX-gnu"], "none none"),
    ]);
}

#[test]
fn runner_counts_from_every_source() {
    check(&[
        ("", &["--config", "target.'cfg(all())'.runner='./wrap'"], "wrap wrap"),
        ("", &["--config=target.LINUX-gnu.runner=['env', 'VIA=array']"], "array array"),
        ("target.LINUX-gnu.runner = 'false'", &["--config", ".cargo/ci.toml"], "wrap wrap"),
        ("include = ['ci.toml']", &["--target", "host-tuple"], "wrap wrap"),
        ("build.rustflags = ['--cfg', 'x']\ntarget.'cfg(x)'.runner = './wrap'", &[], "wrap wrap"),
        ("target.'cfg(unix)'.rustflags = '--cfg x'\ntarget.'cfg(x)'.runner = './wrap'", &[], "wrap wrap"),
    ]);
}

#[test]
fn configured_rustdoc_runs_the_doc_tests() {
    check(&[("build.rustdoc = './own-rustdoc'", &[], "none own")]);
}
