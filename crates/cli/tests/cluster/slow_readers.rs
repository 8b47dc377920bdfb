//! Clients that stop reading their output must not delay other clients.

use std::os::fd::AsFd;
use std::process::{Child, Stdio};

use super::rig::Cluster;
use crate::support::until;

/// Command whose output is larger than all buffers on its way.
const OUTPUT: &str = "sh -c 'yes muster | head -c 40000000'";
/// Nearly the capacity of a pipe, because only complete lines are written.
const PIPE_BYTES: u64 = 65_000;

struct Paused(Vec<Child>);

impl Drop for Paused {
    fn drop(&mut self) {
        for child in &mut self.0 {
            // The process may already have exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

#[test]
fn paused_pagers_hold_up_nobody() {
    let cluster = Cluster::up("--workers 1 --slots 1");
    cluster.sandbox.write("long.txt", OUTPUT);
    let at = format!("--cluster {}", cluster.address(&cluster.follower()));
    cluster.sandbox.run(&format!("run --cmds long.txt --run-id long --workspace none {at}")).exits(0);
    let pager = || {
        let mut command = cluster.sandbox.muster(format!("logs long 0 {at}").split(' '));
        command.stdout(Stdio::piped()).spawn().expect("it starts")
    };
    let pagers = Paused((0..6).map(|_| pager()).collect());
    for pager in &pagers.0 {
        let pipe = pager.stdout.as_ref().expect("it has a pipe");
        let held = || rustix::io::ioctl_fionread(pipe.as_fd()).expect("it is a pipe");
        until(|| held() >= PIPE_BYTES, || "the pager reads nothing".into());
    }
    cluster.sandbox.write("short.txt", "true\n".repeat(20));
    cluster
        .sandbox
        .run(&format!("run --cmds short.txt --workspace none {at}"))
        .exits(0)
        .says("20 selected = 20 passed");
}
