//! The audit trail and the log of a coordinator with tokens.

use super::{Cluster, by_token, page, sandbox, tls, token};
use crate::support::{Sandbox, until};

/// Waits for a line with these texts in the trail of any node.
fn until_audited(sandbox: &Sandbox, texts: &[&str]) {
    let rows = || {
        ["n1", "n2", "n3"]
            .map(|node| sandbox.run(&format!("audit {node} --data-dir {node} --output json")).stdout)
            .concat()
    };
    until(
        || rows().lines().any(|row| texts.iter().all(|text| row.contains(text))),
        || format!("{texts:?}: {}", rows()),
    );
}

#[test]
fn audit_has_workers_uploads_and_refusals() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    for (name, role) in [("robot", "worker"), ("ci", "submit"), ("ada", "submit")] {
        token(&sandbox, name, role);
    }
    let worker = |dir: &str, access| format!("worker --cluster {} --name w1 --data-dir {dir} {access}", cluster.all());
    let _certified = sandbox.start("w1", &worker("w1", tls("w1")));
    until_audited(&sandbox, &["Workers/Session", "certificate of worker/w1", "\"done\""]);
    let _refused = sandbox.start("w2", &worker("w2", by_token("robot")));
    until_audited(&sandbox, &["Workers/Session", "robot", "\"w1\"", "certificate"]);

    sandbox.write("project/muster.toml", "");
    sandbox.write("project/jobs.txt", "true\n");
    let line = format!("run --cmds jobs.txt --workspace snapshot --run-id night --cluster {}", cluster.all());
    super::in_project(&sandbox, &format!("{line} --tls-ca ../certs/ca.pem --token-file ../ci.token")).exits(0);
    until_audited(&sandbox, &["Blobs/Put", "ci", "project files"]);
    cluster.ask(&sandbox, 0, "tasks night", &by_token("ada")).exits(2);
    until_audited(&sandbox, &["Runs/", "ada", "night", "belongs to another tenant"]);
    assert!(page(&sandbox, &cluster.addresses[0], "/api/v1/runs/night", "ada").starts_with("HTTP/1.1 404"));
    until_audited(&sandbox, &["/api/v1/runs/night", "ada", "belongs to another tenant"]);
}

#[test]
fn log_names_changed_tokens() {
    let sandbox = sandbox();
    let cluster = Cluster::start(&sandbox);
    let logs = || cluster.nodes.iter().map(|node| node.stderr()).collect::<String>();
    cluster.ask(&sandbox, 0, "token create --role read --name eye --out eye.token", &by_token("boss")).exits(0);
    token(&sandbox, "ci", "submit");
    cluster.ask(&sandbox, 0, "token revoke eye", &by_token("boss")).exits(0);
    for text in ["\"eye\" was created", "\"eye\" was revoked", "have changed added=[\"ci\"]", "--secrets-key"] {
        until(|| logs().contains(text), logs);
    }
    assert!(!logs().contains(sandbox.read("eye.token").trim()));
}
