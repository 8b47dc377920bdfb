//! Checks over `cargo metadata` that crates use each other only as the arrows of `ARCHITECTURE.md` allow.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

/// Crates, each with the workspace crates that it may depend on.
const ARROWS: &[(&str, &[&str])] = &[
    ("proto", &[]),
    ("core", &["proto"]),
    ("raft", &["core", "proto"]),
    ("backup", &["raft", "core", "proto", "input"]),
    ("input", &[]),
    ("identity", &["input"]),
    ("machine", &[]),
    ("report", &["proto", "core"]),
    ("coordinator", &["backup", "raft", "core", "proto", "identity", "machine", "report"]),
    ("frameworks", &["proto", "input", "machine"]),
    ("runner", &["frameworks"]),
    ("worker", &["core", "proto", "input", "frameworks", "machine"]),
    ("client", &["proto", "identity"]),
    ("bench", &["proto", "core", "client"]),
    (
        "cli",
        &[
            "backup",
            "bench",
            "proto",
            "input",
            "core",
            "raft",
            "coordinator",
            "worker",
            "frameworks",
            "runner",
            "report",
            "client",
            "identity",
        ],
    ),
    ("sim", &["proto", "core"]),
    ("tidy", &[]),
];

/// External crates that only one crate of this workspace may use.
const WRAPPED: &[(&str, &str)] = &[("openraft", "raft"), ("raft-log", "raft")];

/// Crates that a deterministic crate must not depend on, directly or through others.
const NOT_DETERMINISTIC: &[&str] = &["tokio", "futures", "rand", "mio", "tonic", "rustix", "nix", "chrono"];

/// Returns the dependencies of each workspace crate by name, for building and running it (not for its tests).
fn dependencies() -> BTreeMap<String, BTreeSet<String>> {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let output = Command::new(cargo)
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(root)
        .output();
    let output = output.expect("cargo runs");
    assert!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).expect("metadata is JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    let of = |package: &serde_json::Value| {
        let all = package["dependencies"].as_array().expect("dependencies");
        let normal = all.iter().filter(|dependency| dependency["kind"].is_null());
        normal.map(|dependency| dependency["name"].as_str().expect("name").to_owned()).collect()
    };
    packages.iter().map(|package| (package["name"].as_str().expect("name").to_owned(), of(package))).collect()
}

#[test]
fn crates_depend_only_along_arrows() {
    let all = dependencies();
    let ours: BTreeSet<_> = all.keys().cloned().collect();
    let mut listed: BTreeSet<_> = ARROWS.iter().map(|(name, _)| format!("muster-{name}")).collect();
    // A patch must have the name of the library that it replaces.
    listed.insert("base2histogram".to_owned());
    assert_eq!(ours, listed, "every crate has its line in ARROWS");
    for (name, may) in ARROWS {
        let may: BTreeSet<_> = may.iter().map(|other| format!("muster-{other}")).collect();
        let uses = all[&format!("muster-{name}")].iter().filter(|other| other.starts_with("muster-"));
        let wrong: Vec<_> = uses.filter(|other| !may.contains(*other)).collect();
        assert!(wrong.is_empty(), "muster-{name} may not depend on {wrong:?}");
    }
}

#[test]
fn wrapped_library_has_one_user_crate() {
    for (library, owner) in WRAPPED {
        for (name, uses) in dependencies() {
            assert!(!uses.contains(*library) || name == format!("muster-{owner}"), "{name} names {library}");
        }
    }
}

#[test]
fn core_and_proto_are_deterministic() {
    let all = dependencies();
    for name in ["muster-proto", "muster-core"] {
        let wrong: Vec<_> = NOT_DETERMINISTIC.iter().filter(|library| all[name].contains(**library)).collect();
        assert!(wrong.is_empty(), "{name} depends on {wrong:?}");
    }
}

#[test]
fn deterministic_crates_share_clippy() {
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates");
    let read = |name: &str| std::fs::read_to_string(format!("{root}/{name}/clippy.toml")).expect("has a clippy.toml");
    assert_eq!(read("core"), read("proto"));
    assert!(read("core").contains("std::time::SystemTime::now"));
}
