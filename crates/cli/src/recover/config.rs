//! The file of `muster recover`. It lists the coordinators and the command that starts each of them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use muster_input::{Document, FileError, Section};

use crate::args::identity::AccessArgs;
use crate::exit_code::Failure;
use crate::host::cluster::address;
use crate::limits::{CONFIG_FILE_BYTES_MAX, ENDPOINTS_MAX, RECOVER_PER_HOUR_MAX};

const INTERVAL: Duration = Duration::from_secs(10);
const REPAIRS_PER_HOUR: usize = 6;
const START_LIMIT: Duration = Duration::from_secs(60);

/// A coordinator that the file lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Known {
    pub(crate) name: String,
    pub(crate) address: String,
    /// Command that starts the coordinator, as separate words without a shell. Empty if a person starts it.
    pub(crate) start: Vec<String>,
    /// Command that prints the end of the coordinator's log. Empty if there is none.
    pub(crate) log: Vec<String>,
}

const KEYS: [&str; 8] =
    ["interval", "nodes", "repairs-per-hour", "start-limit", "tls-ca", "tls-cert", "tls-key", "token-file"];

fn node_of(entry: &Section<'_>) -> Result<Known, FileError> {
    entry.only(&["name", "address", "start", "log"])?;
    let word = |key: &str| Ok(entry.setting(key)?.unwrap_or_default());
    let command = |key: &str| entry.texts(key).map(Option::unwrap_or_default);
    Ok(Known { name: word("name")?, address: word("address")?, start: command("start")?, log: command("log")? })
}

/// See the module's documentation.
#[derive(Clone, Debug)]
pub(crate) struct Config {
    /// File from which the configuration was read.
    pub(crate) path: PathBuf,
    pub(crate) nodes: Vec<Known>,
    /// Time between two checks of the daemon.
    pub(crate) interval: Duration,
    pub(crate) repairs_per_hour: usize,
    /// Longest wait for a started coordinator to answer.
    pub(crate) start_limit: Duration,
    pub(crate) access: AccessArgs,
}

impl Config {
    /// Reads the file. Flags take precedence over its settings. Paths in the file are relative to the file's directory.
    ///
    /// # Errors
    /// Returns a usage error that names the file and the problem.
    pub(crate) fn read(path: &Path, flags: &AccessArgs) -> Result<Self, Failure> {
        let in_file = |error: FileError| Failure::usage(format!("--config {error}"));
        let wrong = |why: String| Failure::usage(format!("--config {}: {why}", path.display()));
        let document = Document::read(path, CONFIG_FILE_BYTES_MAX).map_err(in_file)?;
        let document = document.ok_or_else(|| wrong("there is no such file".into()))?;
        let file = document.section().map_err(in_file)?;
        file.only(&KEYS).map_err(in_file)?;
        let of = |flag: &Option<PathBuf>, key: &str| match flag {
            Some(flag) => Ok(Some(flag.clone())),
            None => file.file(key).map_err(in_file),
        };
        let access = AccessArgs {
            tls_ca: of(&flags.tls_ca, "tls-ca")?,
            tls_cert: of(&flags.tls_cert, "tls-cert")?,
            tls_key: of(&flags.tls_key, "tls-key")?,
            token_file: of(&flags.token_file, "token-file")?,
        };
        let nodes = file.entries("nodes").and_then(|entries| entries.iter().map(node_of).collect());
        let mut nodes: Vec<Known> = nodes.map_err(in_file)?;
        if nodes.is_empty() || nodes.len() > ENDPOINTS_MAX {
            let count = nodes.len();
            return Err(wrong(format!(
                "it has {count} nodes: must be from 1 to {ENDPOINTS_MAX}, each with name and address"
            )));
        }
        for node in &mut nodes {
            node.address = address(&node.name, &node.address, access.tls_ca.is_some())?;
        }
        let names: BTreeSet<&str> = nodes.iter().flat_map(|node| [node.name.as_str(), &node.address]).collect();
        if names.contains("") || names.len() < 2 * nodes.len() {
            return Err(wrong("every node needs its own name and address".into()));
        }
        let time = |key: &str, otherwise| file.duration(key).map(|time| time.unwrap_or(otherwise)).map_err(in_file);
        let most = i64::try_from(RECOVER_PER_HOUR_MAX).unwrap_or(i64::MAX);
        let repairs_per_hour = file.integer("repairs-per-hour", 0..=most).map_err(in_file)?;
        Ok(Self {
            path: path.to_owned(),
            nodes,
            interval: time("interval", INTERVAL)?,
            repairs_per_hour: repairs_per_hour.unwrap_or(REPAIRS_PER_HOUR),
            start_limit: time("start-limit", START_LIMIT)?,
            access,
        })
    }

    /// Returns the addresses in the form that `--cluster` takes.
    pub(crate) fn addresses(&self) -> String {
        self.nodes.iter().map(|node| node.address.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Returns the coordinator with this name. If its name is unknown, `name` is its address.
    pub(crate) fn node(&self, name: &str) -> Option<&Known> {
        self.nodes.iter().find(|node| node.name == name || node.address == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(name: &str, text: &str) -> Result<Config, Failure> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("writable");
        Config::read(&path, &AccessArgs::default())
    }

    #[test]
    fn json_and_toml_configs_are_equal() {
        let json = r#"{"interval": "1s", "tls-ca": "ca.pem", "nodes": [{"name": "a", "address": "a:1", "start": ["x", "y z"]}]}"#;
        let toml = "interval = \"1s\"\ntls-ca = \"ca.pem\"\n[[nodes]]\nname = \"a\"\naddress = \"a:1\"\nstart = [\"x\", \"y z\"]\n";
        for (name, text) in [("c.json", json), ("c.toml", toml)] {
            let config = read(name, text).expect("valid");
            assert_eq!(
                config.nodes,
                [Known { name: "a".into(), address: "a:1".into(), start: vec!["x".into(), "y z".into()], log: vec![] }]
            );
            assert_eq!((config.interval, config.repairs_per_hour), (Duration::from_secs(1), 6));
            let ca = config.access.tls_ca.expect("it is named");
            assert_eq!(ca.parent(), config.path.parent());
        }
    }

    #[test]
    fn invalid_config_error_gives_reason() {
        let node = |name: &str, address: &str| format!(r#"{{"name": "{name}", "address": "{address}"}}"#);
        let twice = format!(r#"{{"nodes": [{}, {}]}}"#, node("a", "a:1"), node("a", "b:1"));
        let no_address = format!(r#"{{"nodes": [{}]}}"#, node("a", "a"));
        for (text, why) in [
            ("{}", "0 nodes"),
            (r#"{"node": []}"#, "`node` is not known"),
            (&twice, "its own name"),
            (&no_address, "host:port"),
        ] {
            let failure = read("c.json", text).expect_err(why);
            assert!(failure.code == crate::exit_code::USAGE && failure.message.contains(why), "{failure}");
        }
    }
}
