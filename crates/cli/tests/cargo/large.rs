//! A workspace whose programs together have more variables than one run may have.

use std::collections::BTreeMap;

use super::Project;
use crate::support::Sandbox;

const TEST: &str = r#"#[test]
fn has_its_variables() {
    assert!(std::env::var("CARGO_PKG_DESCRIPTION").unwrap() == env!("CARGO_PKG_DESCRIPTION"));
    assert!(std::env::var("CARGO_PKG_NAME").unwrap() == env!("CARGO_PKG_NAME"));
}
"#;

#[test]
fn programs_of_a_large_workspace_get_their_variables() {
    let project = Project { sandbox: Sandbox::new(), model: BTreeMap::new() };
    project.sandbox.write("Cargo.toml", "[workspace]\nresolver = '2'\nmembers = ['a', 'b']\n");
    // A few programs with long values stand for thousands.
    for (package, programs) in [("a", 6), ("b", 1)] {
        let long = |key| format!("{key} = '{}'\n", package.repeat(120_000));
        let values = ["description", "homepage", "repository", "license"].map(long).concat();
        let manifest = format!("[package]\nname = '{package}'\nversion = '0.1.0'\nedition = '2021'\n{values}");
        project.sandbox.write(format!("{package}/Cargo.toml").as_str(), manifest);
        for number in 0..programs {
            project.sandbox.write(format!("{package}/tests/t{number}.rs").as_str(), TEST);
        }
    }
    project.run(&[]).exits(0).says("7 selected = 7 passed");
}
