//! Specifies how to start the process that loads the suite.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

use muster_proto::Bytes;
use muster_proto::session_end::{BUNDLE_VARIABLE, CAN_FAIL_VARIABLE, REWRITES_VARIABLE};
use muster_proto::v1::{EnvVar, RunSummary, RunnerSpec};

use super::plugin::PLUGIN;

/// Argument that the worker replaces by the path of the installed plugin.
pub const PLUGIN_ARGUMENT: &str = "{plugin}";

/// Hash seed for all processes of a run, so that parameters from a set have the same order in each. The plugin
/// recognises it by its value and removes it from the environment.
const HASH_SEED: (&str, &str) = ("PYTHONHASHSEED", "1597334677");

/// Variables for the plugin, with the values of [`Suite::here`] and [`Suite::failures_max`].
const ONLY_WORKER: &str = "MUSTER_ONLY_WORKER";
const FAILURES_MAX: &str = "MUSTER_FAILURES_MAX";
/// Variable that makes the process that loads the suite also run all of it.
const ONE_PROCESS: &str = "MUSTER_ONE_PROCESS";
/// Variable that makes each runner load the suite itself.
const NO_FORK: &str = "MUSTER_NO_FORK";
/// Variable for [`expect_default_slots`].
const DEFAULT_SLOTS: &str = "MUSTER_DEFAULT_SLOTS";
/// Variable for [`Suite::independent`].
const INDEPENDENT: &str = "MUSTER_INDEPENDENT";
/// Variable for [`expect_shape`].
const LIST_SHAPE: &str = "MUSTER_LIST_SHAPE";

/// Tests to run, as the user has specified them.
#[derive(Clone, Debug, Default)]
pub struct Suite {
    /// Files, directories and node ids that the user selected.
    pub paths: Vec<OsString>,
    /// `-k`.
    pub keywords: Option<String>,
    /// `-m`.
    pub marks: Option<String>,
    /// Arguments after `--`.
    pub arguments: Vec<OsString>,
    /// True if the user's environment has a seed for Python's hashes.
    pub hash_seed: bool,
    /// True if only the worker on this machine receives the tests.
    pub here: bool,
    /// True if the user says that no test depends on another.
    pub independent: bool,
    /// Number of failures after which the session ends by itself; 0 means that pytest's own options decide. `None` if
    /// failed tests may be retried or quarantined.
    pub failures_max: Option<u32>,
}

/// Creates the specification `PYTHON {plugin} PATHS OPTIONS`. Paths come first, so that no option takes one as its
/// value.
pub fn runner_spec(python: &Path, suite: &Suite, fork: bool) -> RunnerSpec {
    let bytes = |text: &std::ffi::OsStr| Bytes::copy_from_slice(text.as_bytes());
    let mut argv = vec![bytes(python.as_os_str()), Bytes::from_static(PLUGIN_ARGUMENT.as_bytes())];
    argv.extend(suite.paths.iter().map(|path| bytes(path)));
    for (option, value) in [("-k", &suite.keywords), ("-m", &suite.marks)] {
        if let Some(value) = value {
            argv.extend([Bytes::from_static(option.as_bytes()), Bytes::copy_from_slice(value.as_bytes())]);
        }
    }
    argv.extend(suite.arguments.iter().map(|argument| bytes(argument)));
    let mut env = Vec::new();
    let mut add = |key: &str, value: String| env.push(EnvVar { key: key.to_owned().into(), value: value.into() });
    if !suite.hash_seed {
        add(HASH_SEED.0, HASH_SEED.1.to_owned());
    }
    if suite.here {
        add(ONLY_WORKER, "1".to_owned());
    }
    if let Some(most) = suite.failures_max {
        add(FAILURES_MAX, most.to_string());
    }
    if suite.independent {
        add(INDEPENDENT, "1".to_owned());
    }
    if !fork {
        add(NO_FORK, "1".to_owned());
    }
    RunnerSpec { plugin: PLUGIN.to_owned(), argv, env, fork, ..RunnerSpec::default() }
}

/// Makes the process that loads the suite run all of it, for any number of slots.
pub fn run_in_one_process(spec: &mut RunnerSpec) {
    spec.env.push(EnvVar { key: ONE_PROCESS.into(), value: "1".into() });
}

/// Tells the suite about the last run of the same command. If it cannot be forked, it weighs that time against loading
/// again.
pub fn describe_last_run(spec: &mut RunnerSpec, run: &RunSummary) {
    let told = [
        ("MUSTER_LAST_RUN", run.run_id.clone()),
        ("MUSTER_LAST_TESTS", run.ledger.unwrap_or_default().selected.to_string()),
        ("MUSTER_TEST_MS", (run.task_time_us / 1_000).to_string()),
    ];
    spec.env.extend(told.map(|(key, value)| EnvVar { key: key.into(), value: value.into() }));
}

/// Lets a small suite begin in one runner, for up to this time.
pub fn allow_head_start(spec: &mut RunnerSpec, time: Duration) {
    spec.env.push(EnvVar { key: "MUSTER_HEAD_START_MS".into(), value: time.as_millis().to_string().into() });
}

/// Notes whether nobody has chosen the number of slots. Then pytest-xdist's `-n` does.
pub fn expect_default_slots(spec: &mut RunnerSpec, is_default: bool) {
    set_flag(spec, DEFAULT_SLOTS, is_default);
}

/// Notes whether the suite must run as on one slot, although the host has more.
pub fn expect_one_slot(spec: &mut RunnerSpec, is_wanted: bool) {
    set_flag(spec, "MUSTER_ONE_SLOT", is_wanted);
}

/// Returns what [`expect_default_slots`] has noted.
pub fn has_default_slots(spec: &RunnerSpec) -> bool {
    spec.env.iter().any(|variable| variable.key == DEFAULT_SLOTS)
}

/// Returns [`Suite::here`].
pub fn is_here(spec: &RunnerSpec) -> bool {
    spec.env.iter().any(|variable| variable.key == ONLY_WORKER)
}

/// Returns [`Suite::independent`].
pub fn is_independent(spec: &RunnerSpec) -> bool {
    spec.env.iter().any(|variable| variable.key == INDEPENDENT)
}

/// Lets workers find a test by its position, if their own list has this shape. An empty shape forbids that.
pub fn expect_shape(spec: &mut RunnerSpec, shape: &str) {
    spec.env.retain(|variable| variable.key != LIST_SHAPE);
    spec.env.extend((!shape.is_empty()).then(|| EnvVar { key: LIST_SHAPE.into(), value: shape.to_owned().into() }));
}

/// Decides whether each worker leaves a bundle of its reports and its coverage.
pub fn expect_bundles(spec: &mut RunnerSpec, wanted: bool) {
    set_flag(spec, BUNDLE_VARIABLE, wanted);
}

/// Notes what depends on the end of pytest, for later commands that do not load the suite.
pub fn expect_at_end(spec: &mut RunnerSpec, can_fail: bool, rewrites: bool) {
    set_flag(spec, CAN_FAIL_VARIABLE, can_fail);
    set_flag(spec, REWRITES_VARIABLE, rewrites);
}

fn set_flag(spec: &mut RunnerSpec, name: &'static str, is_set: bool) {
    spec.env.retain(|variable| variable.key != name);
    spec.env.extend(is_set.then(|| EnvVar { key: name.into(), value: "1".into() }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugin_then_paths_then_options() {
        let suite = Suite {
            paths: vec!["tests".into()],
            keywords: Some("not slow".into()),
            marks: Some("unit".into()),
            arguments: vec!["--cov".into()],
            hash_seed: false,
            ..Suite::default()
        };
        let spec = runner_spec(Path::new("/v/bin/python"), &suite, true);
        let argv: Vec<&[u8]> = spec.argv.iter().map(|argument| &argument[..]).collect();
        let expected: [&[u8]; 8] =
            [b"/v/bin/python", b"{plugin}", b"tests", b"-k", b"not slow", b"-m", b"unit", b"--cov"];
        assert_eq!((argv.as_slice(), spec.fork, spec.plugin.as_str()), (&expected[..], true, "pytest"));
    }

    #[test]
    fn hash_seed_of_the_user_is_kept() {
        let env = |hash_seed| runner_spec(Path::new("/p"), &Suite { hash_seed, ..Suite::default() }, true).env;
        assert_eq!((env(true).len(), env(false).len()), (0, 1));
    }
}
