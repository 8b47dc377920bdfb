//! Reads cargo's messages about what it has built: lines of JSON, as `--message-format json` gives them.

use std::collections::BTreeMap;

use serde::Deserialize;

/// File extension of the metadata of a library. The library also contains it, except with nightly Rust.
pub(super) const METADATA_END: &str = ".rmeta";
/// File extensions of libraries that other crates are compiled with.
const LIBRARY_ENDS: [&str; 3] = [".rlib", ".so", METADATA_END];

/// One test program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Artifact {
    /// Name of the package that contains it.
    pub package: String,
    /// Path of the package's `Cargo.toml`.
    pub manifest: String,
    /// Kind of the target: `lib`, `bin`, `test`, `example`, `bench`, `proc-macro`, ...
    pub kind: String,
    /// Name of the target.
    pub target: String,
}

impl Artifact {
    /// Returns the name of a program in the form of nextest: the package for a library, `PACKAGE::TARGET` for a test,
    /// and `PACKAGE::KIND/TARGET` for others.
    pub fn program_name(&self) -> String {
        let Self { package, kind, target, .. } = self;
        match kind.as_str() {
            "test" => format!("{package}::{target}"),
            "bin" | "example" | "bench" => format!("{package}::{kind}/{target}"),
            _ => package.clone(),
        }
    }
}

#[derive(Deserialize)]
struct Message {
    reason: String,
    package_id: Option<String>,
    manifest_path: Option<String>,
    target: Option<Target>,
    profile: Option<Profile>,
    executable: Option<String>,
    #[serde(default)]
    filenames: Vec<String>,
}

#[derive(Deserialize)]
struct Profile {
    /// True if the target was built to run as a test, with any harness.
    test: bool,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
    name: String,
}

/// Reads one line and returns the path of a test program with its description. Returns `None` for messages about other
/// things, such as binaries that tests only start, and for lines that are not messages.
pub fn read(line: &str) -> Option<(String, Artifact)> {
    let message: Message = serde_json::from_str(line).ok()?;
    if message.reason != "compiler-artifact" || !message.profile?.test {
        return None;
    }
    let (manifest, target) = (message.manifest_path?, message.target?);
    let package = package_of(&message.package_id?, &manifest);
    let kind = target.kind.into_iter().next().unwrap_or_default();
    Some((message.executable?, Artifact { package, manifest, kind, target: target.name }))
}

/// Returns the program that was built according to this line, for any purpose.
pub fn built(line: &str) -> Option<String> {
    let message: Message = serde_json::from_str(line).ok()?;
    message.executable.filter(|_| message.reason == "compiler-artifact")
}

/// Returns the libraries that programs may load while they run, if this line is about any.
pub fn loadable(line: &str) -> Vec<String> {
    let is_loadable = |target: &Target| target.kind.iter().any(|kind| kind.ends_with("dylib"));
    let message = serde_json::from_str(line).ok().filter(|message: &Message| message.target.iter().any(is_loadable));
    message.into_iter().flat_map(|message| message.filenames).filter(|name| name.ends_with(".so")).collect()
}

/// Returns the libraries that were built according to this line. Documentation tests need them.
pub fn libraries(line: &str) -> Vec<String> {
    let message = serde_json::from_str(line).ok().filter(|message: &Message| message.reason == "compiler-artifact");
    let is_library = |name: &String| LIBRARY_ENDS.iter().any(|end| name.ends_with(end));
    message.into_iter().flat_map(|message| message.filenames).filter(is_library).collect()
}

/// Returns the name in a package id: `path+file:///a/b#name@1.0.0`, `path+file:///a/name#1.0.0`, and, before cargo
/// 1.77, `name 1.0.0 (path+file:///a/b)`.
fn package_of(id: &str, manifest: &str) -> String {
    if let Some((name, _)) = id.split_once(' ') {
        return name.to_owned();
    }
    let fragment = id.rsplit_once('#').map_or("", |(_, fragment)| fragment);
    match fragment.split_once('@') {
        Some((name, _)) => name.to_owned(),
        None if fragment.starts_with(|char: char| char.is_ascii_digit()) => {
            let directory = id.rsplit_once('#').map_or(manifest, |(path, _)| path);
            directory.rsplit('/').next().unwrap_or_default().to_owned()
        }
        None => fragment.to_owned(),
    }
}

/// Test programs by their paths.
pub type Artifacts = BTreeMap<String, Artifact>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_package_and_target() {
        let line = r#"{"reason":"compiler-artifact","package_id":"path+file:///w/bytes#1.12.2","manifest_path":"/w/bytes/Cargo.toml",
            "target":{"kind":["test"],"crate_types":["bin"],"name":"test_buf","src_path":"/w/bytes/tests/test_buf.rs"},
            "profile":{"test":true},"features":[],"filenames":["/t/test_buf-1"],"executable":"/t/test_buf-1","fresh":true}"#;
        let (path, artifact) = read(line).expect("a program");
        assert_eq!((path.as_str(), artifact.program_name().as_str()), ("/t/test_buf-1", "bytes::test_buf"));
        assert_eq!(read(&line.replace("compiler-artifact", "other")), None);
        assert_eq!(read(&line.replace("\"test\":true", "\"test\":false")), None, "nothing that cargo test runs");
        assert_eq!(read("running 3 tests"), None);
        assert_eq!(built(&line.replace("\"test\":true", "\"test\":false")).as_deref(), Some("/t/test_buf-1"));
        assert_eq!(built("running 3 tests"), None);
        let library = line.replace(r#"["/t/test_buf-1"]"#, r#"["/t/libbytes-1.rlib","/t/libbytes-1.rmeta"]"#);
        assert_eq!(libraries(&library), ["/t/libbytes-1.rlib", "/t/libbytes-1.rmeta"]);
        assert!(libraries(line).is_empty());
        let shared = library.replace(".rmeta", ".so");
        assert_eq!(loadable(&shared.replace(r#"["test"]"#, r#"["cdylib","rlib"]"#)), ["/t/libbytes-1.so"]);
        assert!(loadable(&shared.replace(r#"["test"]"#, r#"["proc-macro"]"#)).is_empty());
    }

    #[test]
    fn package_name_is_in_every_id_form() {
        assert_eq!(package_of("path+file:///w/x#real@0.1.0", ""), "real");
        assert_eq!(package_of("path+file:///w/real#0.1.0", ""), "real");
        assert_eq!(package_of("real 0.1.0 (path+file:///w/x)", ""), "real");
        assert_eq!(package_of("registry+https://x#real@0.1.0", ""), "real");
    }

    #[test]
    fn equal_targets_have_distinct_names() {
        let named = |kind: &str| {
            let text = |text: &str| text.to_owned();
            Artifact { package: text("p"), manifest: text(""), kind: text(kind), target: text("t") }.program_name()
        };
        assert_eq!(
            ["lib", "test", "bin", "example", "bench"].map(named),
            ["p", "p::t", "p::bin/t", "p::example/t", "p::bench/t"]
        );
    }
}
