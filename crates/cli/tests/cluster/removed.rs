//! Tests that `muster nodes` shows former members.

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

#[test]
fn removed_node_is_shown_also_after_restarts() {
    let sandbox = Sandbox::new();
    let mut nodes = Nodes::start(&sandbox, 3);
    until(|| sandbox.read("data-n0/members.json").contains("n2"), || "n0 notes no members".into());
    nodes.processes.remove(2).kill();
    until(|| sandbox.run(&nodes.line("admin remove-node n2")).code == Some(0), || sandbox.read("foreground.err"));
    sandbox.run(&nodes.line("nodes")).exits(0).says("n2").says("removed");

    nodes.processes.clear();
    let _restarted = [0, 1].map(|n| {
        let place = format!("--node-id n{n} --listen {} --data-dir data-n{n}", nodes.address(n));
        sandbox.start(&format!("n{n}"), &format!("coordinator {place} --enable-redundancy --peers {}", nodes.all()))
    });
    until(|| sandbox.run(&nodes.line("runs")).code == Some(0), || sandbox.read("foreground.err"));
    until(|| sandbox.run(&nodes.line("nodes")).stdout.contains("removed"), || sandbox.read("foreground.out"));
    assert_eq!(sandbox.json(&nodes.line("nodes --output json")).len(), 2, "scripts count these lines");
    let last = sandbox.json(&nodes.line("nodes --removed --output json")).remove(2);
    assert_eq!([&last["type"], &last["id"]], ["removed_node", "n2"]);
}
