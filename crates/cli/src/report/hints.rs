//! Creates the commands that a report suggests, ready to be pasted into a shell.

use super::sanitise;
use crate::args::identity::AccessArgs;

/// Creates commands about one run.
#[derive(Clone, Debug)]
pub(crate) struct Hints {
    run_id: String,
    /// Options such as ` --data-dir X` that the user gave and must repeat.
    suffix: String,
    /// URL of a coordinator, if the run is on a cluster.
    site: Option<String>,
}

impl Hints {
    /// Creates hints for a run, with the `--data-dir` and `--cluster` that were given as arguments.
    pub(crate) fn new(run_id: impl Into<String>, data_dir: Option<&std::path::Path>, cluster: Option<&str>) -> Self {
        let mut suffix =
            data_dir.map_or_else(String::new, |dir| format!(" --data-dir {}", quote(&dir.to_string_lossy())));
        suffix.extend(cluster.map(|cluster| format!(" --cluster {}", quote(cluster))));
        Self { run_id: run_id.into(), suffix, site: None }
    }

    /// Adds the options for access to the coordinators.
    pub(crate) fn with_access(mut self, access: &AccessArgs) -> Self {
        self.suffix.push_str(&access_flags(access));
        self
    }

    /// Adds the URL of a coordinator.
    pub(crate) fn with_site(self, site: String) -> Self {
        Self { site: Some(site), ..self }
    }

    /// Returns the address of the run's web page, if the run is on a cluster.
    pub(crate) fn page(&self) -> Option<String> {
        self.site.as_ref().map(|site| format!("{site}/#/runs/{}", self.run_id))
    }

    /// Returns the command that shows the run in a browser.
    pub(crate) fn open(&self) -> String {
        format!("muster open {}{}", self.run_id, self.suffix)
    }

    /// Returns `muster tasks` or `muster rerun` for the failures with one cause.
    pub(crate) fn of_cause(&self, command: &str, cause: &str) -> String {
        format!("muster {command} {} --cause {cause}{}", self.run_id, self.suffix)
    }

    /// Returns the run's id.
    pub(crate) fn run_id(&self) -> &str {
        &self.run_id
    }

    /// Returns the command that shows the complete output of a task.
    pub(crate) fn logs(&self, index: u32) -> String {
        format!("muster logs {} {index}{}", self.run_id, self.suffix)
    }

    /// Returns the command that repeats the tasks that did not pass.
    pub(crate) fn rerun(&self) -> String {
        format!("muster rerun {} --failed{}", self.run_id, self.suffix)
    }

    /// Returns the command that continues to follow the run.
    pub(crate) fn attach(&self) -> String {
        format!("muster attach {}{}", self.run_id, self.suffix)
    }
}

/// Returns the options for access to the coordinators, each with a space before it.
pub(crate) fn access_flags(access: &AccessArgs) -> String {
    let files = [
        ("--tls-ca", &access.tls_ca),
        ("--tls-cert", &access.tls_cert),
        ("--tls-key", &access.tls_key),
        ("--token-file", &access.token_file),
    ];
    let flag = |(option, file): (&str, &Option<std::path::PathBuf>)| {
        file.as_ref().map(|file| format!(" {option} {}", quote(&file.to_string_lossy())))
    };
    files.into_iter().filter_map(flag).collect()
}

/// Quotes a word for a POSIX shell if necessary. Characters that cannot be shown become visible escapes.
pub(crate) fn quote(word: &str) -> String {
    let safe = |c: char| c.is_ascii_alphanumeric() || "/._-+=:,@%^".contains(c);
    if !word.is_empty() && word.chars().all(safe) {
        return word.to_owned();
    }
    format!("'{}'", sanitise::line(word).replace('\'', "'\\''"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn hints_repeat_only_given_data_dir() {
        let plain = Hints::new("k3m9", None, None);
        assert_eq!(plain.rerun(), "muster rerun k3m9 --failed");
        let told = Hints::new("k3m9", Some(Path::new("/tmp/it's here")), None);
        assert_eq!(told.logs(7), "muster logs k3m9 7 --data-dir '/tmp/it'\\''s here'");
        assert_eq!(told.attach(), "muster attach k3m9 --data-dir '/tmp/it'\\''s here'");
    }

    #[test]
    fn hints_repeat_cluster_options() {
        let access =
            AccessArgs { tls_ca: Some("ca.pem".into()), token_file: Some("my token".into()), ..AccessArgs::default() };
        let told = Hints::new("k3m9", None, Some("https://a:1")).with_access(&access);
        assert_eq!(told.attach(), "muster attach k3m9 --cluster https://a:1 --tls-ca ca.pem --token-file 'my token'");
    }

    #[test]
    fn only_unsafe_shell_words_are_quoted() {
        assert_eq!(quote("a/b-c.txt"), "a/b-c.txt");
        assert_eq!(quote(""), "''");
        assert_eq!(quote("a b"), "'a b'");
        assert_eq!(quote("$x"), "'$x'");
    }
}
