//! Tests the audit trail of real coordinators.

use crate::support::nodes::Nodes;
use crate::support::{Sandbox, until};

#[test]
fn audit_names_each_step_and_the_local_user() {
    let sandbox = Sandbox::new();
    let nodes = Nodes::start(&sandbox, 1);
    let _worker = nodes.worker(&sandbox, "w", "--slots 1");
    sandbox.write("jobs.txt", "true\n");
    sandbox.run(&nodes.line("run --cmds jobs.txt --run-id night")).exits(0);
    let rows = || sandbox.json("audit n0 --data-dir data-n0 --output json");
    until(|| rows().len() >= 4, || format!("{:?}", rows()));
    let user = format!("local user {}", rustix::process::geteuid().as_raw());
    let calls = [("Workers/Session", "w"), ("Runs/Open", "night"), ("Runs/AddStream", "night"), ("Runs/Seal", "night")];
    for (row, (call, about)) in rows().iter().zip(calls) {
        assert_eq!([&row["call"], &row["who"], &row["about"], &row["answer"]], [call, &user, about, "done"]);
    }
}
