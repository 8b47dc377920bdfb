//! Coverage of Rust programs on a cluster, as cargo-llvm-cov and grcov ask for it.

use std::fs;

use super::Project;
use crate::support::nodes::Nodes;

/// The test notes its process id outside the project, so that its profile can be told from that of the listing.
const TESTS: &str = "#[test] fn a() { std::fs::write(std::env::var(\"PID\").unwrap(), std::process::id().to_string()).unwrap();\n\
    std::fs::write(\"other.txt\", \"x\").unwrap() }";

#[test]
fn raw_profiles_come_back_from_workers() {
    let (project, cluster) = (Project::new("killers"), crate::support::Sandbox::new());
    project.sandbox.write("tests/one.rs", TESTS);
    let nodes = Nodes::start(&cluster, 1);
    let _worker = nodes.worker(&cluster, "w1", "--slots 1");
    let run = |id: &str, pattern: &str, flags: &str| {
        let mut command = project.muster(&["--cluster", &nodes.all(), "--run-id", id, "--", "--test", "one"]);
        command.env("RUSTFLAGS", flags).env("PID", cluster.path("pid"));
        command.env("LLVM_PROFILE_FILE", project.sandbox.path(pattern));
        project.sandbox.start_command(id, command).wait().exits(0)
    };
    run("a", "target/%p.profraw", "-Cinstrument-coverage").does_not_say("WARNING").says("tests changed 1 file");
    let profile = project.sandbox.path(format!("target/{}.from-a-w1.profraw", cluster.read("pid")));
    assert!(fs::read(&profile).expect("it has come back").starts_with(b"\x81rforpl\xff"));
    assert!(!project.sandbox.path("other.txt").exists(), "nobody has asked for it");

    let attach = |more: &str| project.sandbox.run(&nodes.line(&format!("attach a{more}")));
    attach("").exits(0);
    fs::remove_file(&profile).expect("it is there");
    attach("").exits(3).says("the files for LLVM_PROFILE_FILE are still on the workers");
    attach(" --fetch target").exits(0);
    assert!(profile.exists());

    run("b", "target/all.profraw", "-Cinstrument-coverage").says("all.profraw stays on the workers");
    run("c", "target/%p.profraw", "").says("WARNING no coverage came back");
}
