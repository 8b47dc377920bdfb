//! Runs under a parallel GNU make before 4.4, whose jobserver is a pair of inherited descriptors.

use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;

use rustix::io::{FdFlags, fcntl_setfd};

use super::Project;

const COMPILES: &str = r#"#[test] fn compiles() {
    let arguments = ["--crate-type=lib", "--emit=metadata", "--out-dir=target", "src/lib.rs"];
    let rustc = std::process::Command::new("rustc").args(arguments).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&rustc.stderr), "");
    assert_eq!(std::env::var("MAKEFLAGS").unwrap(), "k -j3");
}"#;

#[test]
fn compiler_in_a_test_misses_no_jobserver() {
    let project = Project::new("killers");
    project.sandbox.write("src/lib.rs", "");
    project.sandbox.write("tests/one.rs", COMPILES);
    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(b"++").expect("room for two tokens");
    let mut command = project.muster(&["--", "--test", "one"]);
    command.env("MAKEFLAGS", format!("k -j3 --jobserver-auth={},{}", reader.as_raw_fd(), writer.as_raw_fd()));
    #[expect(unsafe_code, reason = "only this child may inherit the pipe")]
    // SAFETY: the closure makes two system calls.
    unsafe {
        command.pre_exec(move || {
            fcntl_setfd(&reader, FdFlags::empty())?;
            Ok(fcntl_setfd(&writer, FdFlags::empty())?)
        });
    }
    project.sandbox.start_command("run", command).wait().exits(0).says("1 passed").does_not_say("jobserver");
}
