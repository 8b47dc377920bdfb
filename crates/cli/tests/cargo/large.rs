//! Workspaces whose programs together have more variables than one run may have. A few programs with long values stand
//! for thousands.

use std::collections::BTreeMap;

use super::Project;
use crate::support::Sandbox;

const TEST: &str = r#"#[test]
fn has_its_variables() {
    assert!(std::env::var("CARGO_PKG_DESCRIPTION").unwrap() == env!("CARGO_PKG_DESCRIPTION"));
    assert!(std::env::var("CARGO_PKG_NAME").unwrap() == env!("CARGO_PKG_NAME"));
}
"#;

/// Each package is given with its number of programs, and has 480 KB of variables.
fn workspace(packages: &[(&str, usize)]) -> Project {
    let project = Project { sandbox: Sandbox::new(), model: BTreeMap::new() };
    project.sandbox.write("Cargo.toml", "[workspace]\nresolver = '2'\nmembers = ['crates/*']\n");
    for (package, programs) in packages {
        let long = |key| format!("{key} = '{}'\n", package.repeat(120_000));
        let values = ["description", "homepage", "repository", "license"].map(long).concat();
        let manifest = format!("[package]\nname = '{package}'\nversion = '0.1.0'\nedition = '2021'\n{values}");
        project.sandbox.write(&format!("crates/{package}/Cargo.toml"), manifest);
        for number in 0..*programs {
            project.sandbox.write(&format!("crates/{package}/tests/t{number}.rs"), TEST);
        }
    }
    project
}

#[test]
fn programs_of_a_large_workspace_get_their_variables() {
    workspace(&[("a", 6), ("b", 1)]).run(&[]).exits(0).says("7 selected = 7 passed");
}

#[test]
fn oversized_workspace_is_refused_with_the_cause() {
    let done = workspace(&[("a", 5), ("b", 5), ("c", 5)]).run(&[]);
    done.exits(2).says("they describe 15 test programs: divide the packages");
}
