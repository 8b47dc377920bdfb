//! Tests coordinators in several sites.

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

fn start(sandbox: &Sandbox, leader_site: &'static str) -> Nodes {
    Nodes::start_with(sandbox, 3, move |mut command| {
        let site = if command.get_args().any(|word| word == "n2") { "Paris" } else { "oslo" };
        command.args(["--site", site, "--leader-site", leader_site]);
        command
    })
}

fn until_led_from(sandbox: &Sandbox, nodes: &Nodes, site: &str) {
    let rows = || sandbox.json(&nodes.line("nodes --output json"));
    until(|| rows().iter().any(|row| row["role"] == "leader" && row["site"] == site), || format!("{:?}", rows()));
}

#[test]
fn leadership_returns_to_its_site() {
    let sandbox = Sandbox::new();
    let mut nodes = start(&sandbox, "paris");
    until(|| sandbox.read("data-n2/members.json").contains("n0"), || "n2 does not join".into());
    nodes.processes.remove(2).kill();
    until_led_from(&sandbox, &nodes, "oslo");
    nodes.restart(&sandbox, 2);
    until_led_from(&sandbox, &nodes, "paris");
    sandbox.run(&nodes.line("nodes")).exits(0).says("SITE").says("paris");
}

#[test]
fn misspelt_site_is_named() {
    let sandbox = Sandbox::new();
    let nodes = start(&sandbox, "pariss");
    let logs = || nodes.processes.iter().map(|node| node.stderr()).collect::<String>();
    until(|| logs().contains("no voter was started with --site pariss"), logs);
    for (options, cure) in [("--leader-site a", "needs --site"), ("--site a --leader-site a,b", "use one name")] {
        let refused = sandbox.run(&format!("coordinator --node-id x {options}"));
        assert!(refused.code != Some(0) && refused.stderr.contains(cure), "{refused:?}");
    }
}
