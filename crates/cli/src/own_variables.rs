//! Cleans up muster's own environment variables, which CI systems and variable files may set carelessly. An empty
//! variable counts as not set, and white space around a value is ignored.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

use muster_input::setting;

use crate::exit_code::Failure;

/// Names of all variables that are settings. Muster sets other variables with similar names for the tests that it runs.
const NAMES: [&str; 28] = [
    "MUSTER_ADVERTISE",
    "MUSTER_ALLOW_HOST",
    "MUSTER_BACKUP_STORE",
    "MUSTER_CLUSTER",
    "MUSTER_CLUSTER_DIR",
    "MUSTER_CONFIG",
    "MUSTER_COORDINATOR",
    "MUSTER_DATA_DIR",
    "MUSTER_ELECTION_TIMEOUT_MAX",
    "MUSTER_ELECTION_TIMEOUT_MIN",
    "MUSTER_ENABLE_REDUNDANCY",
    "MUSTER_HEAD_START",
    "MUSTER_HEARTBEAT_INTERVAL",
    "MUSTER_INSECURE",
    "MUSTER_LEADER_SITE",
    "MUSTER_LISTEN",
    "MUSTER_MEMORY_LIMIT",
    "MUSTER_NODE_ID",
    "MUSTER_PEERS",
    "MUSTER_SECRETS_KEY",
    "MUSTER_SITE",
    "MUSTER_SLOTS",
    "MUSTER_TLS_CA",
    "MUSTER_TLS_CERT",
    "MUSTER_TLS_KEY",
    "MUSTER_TOKENS",
    "MUSTER_TOKEN_FILE",
    "MUSTER_WORKER_TIMEOUT",
];

/// Replaces the value of each variable with the cleaned-up value, before other code reads it.
///
/// # Errors
/// Returns an error that names the variable with an invalid value.
pub(crate) fn tidy() -> Result<(), Failure> {
    for name in NAMES {
        let Some(value) = std::env::var_os(name) else { continue };
        let meant = meant(&value).map_err(|why| Failure::usage(format!("{name}: {why}")))?;
        if meant.as_ref() != Some(&value) {
            set(name, meant.as_deref());
        }
    }
    Ok(())
}

/// Returns the cleaned-up value; `None` if the variable counts as not set.
fn meant(value: &OsStr) -> Result<Option<OsString>, String> {
    let trimmed = OsStr::from_bytes(value.as_bytes().trim_ascii());
    if trimmed.is_empty() {
        return Ok(None);
    }
    // The value is checked as text, although a path need not be valid text.
    setting::text(&trimmed.to_string_lossy())?;
    Ok(Some(trimmed.to_owned()))
}

/// Changes a variable of this process. Call it only before the first thread starts.
pub(crate) fn set(name: &str, value: Option<&OsStr>) {
    #[expect(unsafe_code, clippy::disallowed_methods, reason = "the parser of the command line reads them itself")]
    // SAFETY: this function is called first, while the process has only one thread.
    unsafe {
        match value {
            Some(value) => std::env::set_var(name, value),
            None => std::env::remove_var(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{Command, CommandFactory};

    use super::*;

    #[test]
    fn a_value_is_taken_as_it_is_meant() {
        let meant =
            |value: &str| meant(OsStr::new(value)).map(|value| value.map(|value| value.into_string().expect("text")));
        assert_eq!([meant(""), meant(" \r")], [const { Ok(None) }; 2]);
        assert_eq!([meant("data\r"), meant(" data")], [const { "data" }; 2].map(|data| Ok(Some(data.to_owned()))));
        assert!(meant("\"data\"").is_err_and(|why| why.contains("quotes")));
    }

    #[test]
    fn all_variables_of_options_are_known() {
        fn names(command: &Command, found: &mut BTreeSet<String>) {
            let own = command.get_arguments().filter_map(|argument| argument.get_env()?.to_str());
            found.extend(own.map(str::to_owned));
            command.get_subcommands().for_each(|command| names(command, found));
        }
        let mut found = BTreeSet::new();
        names(&crate::args::Cli::command(), &mut found);
        assert_eq!(found, NAMES.into_iter().map(str::to_owned).collect());
    }
}
