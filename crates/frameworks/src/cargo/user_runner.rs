//! Finds the user's own runner, with which cargo would start test programs. It is set as `target.TRIPLE.runner`, or for
//! all targets that match a `cfg(...)`. muster replaces this runner while it records how programs are started, and
//! later starts the programs with it.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::str::FromStr;

use cargo_platform::{Cfg, CfgExpr};

use super::CargoError;
use super::capture::Start;
use super::config::{Config, Setting, values_of};
use crate::limits::{LIST_ANSWER_MAX, LIST_BYTES_MAX};
use crate::process;

/// Options of rustdoc: the program that starts the tests, and an argument for that program.
pub(super) const RUNTOOL: &str = "--test-runtool";
pub(super) const RUNTOOL_ARG: &str = "--test-runtool-arg";

/// Cargo's word for the triple of this machine.
const HOST: &str = "host-tuple";

/// The words before the path of a program, by its target.
#[derive(Debug, Default)]
pub(super) struct Runners {
    pub(super) host: Vec<String>,
    pub(super) others: BTreeMap<String, Vec<String>>,
}

impl Runners {
    pub(super) fn of(&self, start: &Start) -> &[String] {
        // Cargo builds for a requested target in a directory of that name, but procedural macros for the host.
        let names = match &start.program {
            Some(program) => program.rsplit('/').collect(),
            None => values_of("--target", &start.args),
        };
        names.into_iter().find_map(|name| self.others.get(triple_of(name))).unwrap_or(&self.host)
    }
}

/// The targets of one command of cargo.
pub(super) struct Targets<'a> {
    config: &'a Config<'a>,
    /// As in `cargo +nightly`.
    toolchain: Option<&'a str>,
    requested: Vec<String>,
}

impl<'a> Targets<'a> {
    pub(super) fn new(config: &'a Config<'a>, toolchain: Option<&'a str>, args: &[String]) -> Self {
        let mut requested: Vec<String> = values_of("--target", args).into_iter().map(str::to_owned).collect();
        if requested.is_empty() {
            requested = merged(config.all(&["build", "target"]));
        }
        requested.retain(|target| target != HOST);
        Self { config, toolchain, requested }
    }

    /// Returns the triples for which cargo may build: those that this machine may have, and the requested ones.
    pub(super) fn triples(&self) -> BTreeSet<String> {
        let arch = std::env::consts::ARCH;
        let own = ["gnu", "musl", "gnueabihf", "musleabihf"].iter().map(|abi| format!("{arch}-unknown-linux-{abi}"));
        own.chain(self.requested.iter().map(|target| triple_of(target).to_owned())).collect()
    }

    /// # Errors
    /// Fails if rustc does not describe a target.
    pub(super) fn runners(&self) -> Result<Runners, CargoError> {
        let is_named = self.triples().iter().any(|triple| self.config.get(&runner_key(triple)).is_some());
        if !is_named && self.conditional("runner").is_empty() {
            return Ok(Runners::default());
        }
        let version = self.ask_rustc(&["-vV".to_owned()])?;
        let host = version.lines().find_map(|line| line.strip_prefix("host: "));
        let host = self.runner(host.ok_or_else(|| self.failed("it names no host".to_owned()))?)?;
        let others = self.requested.iter().map(|target| Ok((triple_of(target).to_owned(), self.runner(target)?)));
        Ok(Runners { host, others: others.collect::<Result<_, CargoError>>()? })
    }

    /// A runner for the target's name has priority over one for a condition.
    fn runner(&self, target: &str) -> Result<Vec<String>, CargoError> {
        let conditional = self.conditional("runner");
        let mut runner = self.config.get(&runner_key(triple_of(target)));
        if runner.is_none() && !conditional.is_empty() {
            let holds = self.cfg_values(target)?;
            runner = conditional.into_iter().find(|(condition, _)| condition.matches(&holds)).map(|(_, runner)| runner);
        }
        Ok(runner.as_ref().map(Setting::command).unwrap_or_default())
    }

    /// Returns the values of `target.'cfg(...)'.KEY`. Cargo itself reports conditions that it cannot read.
    fn conditional(&self, key: &str) -> Vec<(CfgExpr, Setting<'_>)> {
        let read = |table: &str| {
            let condition = CfgExpr::from_str(table.strip_circumfix("cfg(", ')')?).ok()?;
            Some((condition, self.config.get(&["target", table, key])?))
        };
        self.config.target_tables().into_iter().filter_map(read).collect()
    }

    /// Returns the `cfg` values of a target. Flags may depend on them and change them, so cargo asks twice.
    fn cfg_values(&self, target: &str) -> Result<Vec<Cfg>, CargoError> {
        let ask = |flags: &[String]| -> Result<Vec<Cfg>, CargoError> {
            let text = self.ask_rustc(&[&["--print", "cfg", "--target", target].map(str::to_owned), flags].concat())?;
            Ok(text.lines().filter_map(|line| Cfg::from_str(line).ok()).collect())
        };
        let first = self.rustflags(target, None);
        let holds = ask(&first)?;
        let second = self.rustflags(target, Some(&holds));
        if second == first { Ok(holds) } else { ask(&second) }
    }

    fn rustflags(&self, target: &str, holds: Option<&[Cfg]>) -> Vec<String> {
        if let Some(encoded) = (self.config.variable)("CARGO_ENCODED_RUSTFLAGS") {
            return encoded.split_terminator('\x1f').map(str::to_owned).collect();
        }
        if let Some(flags) = self.config.in_variable("RUSTFLAGS") {
            return flags.words();
        }
        let mut flags = merged(self.config.all(&["target", triple_of(target), "rustflags"]));
        for (condition, more) in self.conditional("rustflags") {
            if holds.is_some_and(|holds| condition.matches(holds)) {
                flags.extend(more.words());
            }
        }
        if flags.is_empty() { merged(self.config.all(&["build", "rustflags"])) } else { flags }
    }

    fn ask_rustc(&self, args: &[String]) -> Result<String, CargoError> {
        let mut command = Command::new(self.config.tool("rustc"));
        command.args(args).current_dir(self.config.cwd).envs(self.toolchain.map(|name| ("RUSTUP_TOOLCHAIN", name)));
        let answer = process::ask(&mut command, LIST_ANSWER_MAX, LIST_BYTES_MAX);
        let answer = answer.map_err(|error| self.failed(error.to_string()))?;
        if !answer.status.success() {
            return Err(self.failed(String::from_utf8_lossy(&answer.stderr).trim().to_owned()));
        }
        Ok(String::from_utf8_lossy(&answer.stdout).into_owned())
    }

    fn failed(&self, why: String) -> CargoError {
        CargoError::Conditions { rustc: self.config.tool("rustc"), why }
    }
}

pub(super) fn runner_key(triple: &str) -> [&str; 3] {
    ["target", triple, "runner"]
}

/// A target may be a file such as `specs/kernel.json`.
fn triple_of(target: &str) -> &str {
    target.strip_suffix(".json").and_then(|path| path.rsplit('/').next()).unwrap_or(target)
}

/// Cargo joins the arrays of all sources, but takes only one string.
fn merged(mut settings: Vec<Setting<'_>>) -> Vec<String> {
    if settings.iter().all(|setting| setting.value.is_str()) {
        settings.truncate(1);
    }
    settings.iter().rev().flat_map(Setting::words).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    fn with(config: &str, variables: &[(&str, &str)], args: &str, test: impl Fn(&Targets<'_>, &Path)) {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let cwd = dir.path().join("a/b");
        fs::create_dir_all(cwd.join("../.cargo")).expect("writable");
        fs::create_dir_all(&cwd).expect("writable");
        fs::write(dir.path().join("a/.cargo/config.toml"), config).expect("writable");
        let variable =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        let args: Vec<String> = args.split_whitespace().map(str::to_owned).collect();
        test(&Targets::new(&Config::read(&cwd, &args, &variable), None, &args), &dir.path().join("a"));
    }

    fn runner(targets: &Targets<'_>, dir: &str) -> Vec<String> {
        let start = Start { program: Some(format!("/w/{dir}/debug/deps/p-1")), ..Start::default() };
        targets.runners().expect("rustc answers").of(&start).to_vec()
    }

    #[test]
    fn each_target_has_its_own_runner() {
        let config = "[target.one]\nrunner = \"./run -x\"\n[target.other]\nrunner = \"y\"\n";
        with(config, &[], "--target one --target=specs/other.json", |targets, base| {
            let program = base.join("./run").to_string_lossy().into_owned();
            assert_eq!(runner(targets, "target/one"), [program, "-x".into()]);
            assert_eq!(runner(targets, "target/other"), ["y"]);
            assert!(runner(targets, "target").is_empty());
        });
        with(config, &[("CARGO_TARGET_ONE_RUNNER", "../run -L /")], "--target one", |targets, base| {
            let program = base.join("b/../run").to_string_lossy().into_owned();
            assert_eq!(runner(targets, "target/one"), [&program, "-L", "/"], "programs start elsewhere");
        });
    }

    #[test]
    fn runner_for_a_matching_cfg_is_used() {
        let config = "[target.'cfg(windows)']\nrunner = \"no\"\n[target.'cfg(all(unix, target_os = \"linux\"))']\nrunner = \"yes\"\n";
        with(config, &[], "", |targets, _| assert_eq!(runner(targets, "target"), ["yes"]));
        let named = format!("{config}[target.{}-unknown-linux-gnu]\nrunner = \"named\"\n", std::env::consts::ARCH);
        with(&named, &[], "", |targets, _| assert_eq!(runner(targets, "target"), ["named"]));
        with(config, &[("RUSTC", "/nowhere/rustc")], "", |targets, _| {
            let error = targets.runners().expect_err("nobody answers").to_string();
            assert!(error.contains("/nowhere/rustc"), "{error}");
        });
    }

    #[test]
    fn triples_include_host_and_targets() {
        let variable = [("CARGO_BUILD_TARGET", "d")];
        for (variables, args, requested) in
            [(&[][..], "", "c"), (&variable, "", "d"), (&variable, "--target a --target=b", "ab")]
        {
            with("[build]\ntarget = \"c\"\n", variables, args, |targets, _| {
                let triples = targets.triples();
                assert!(triples.contains(&format!("{}-unknown-linux-gnu", std::env::consts::ARCH)));
                assert_eq!(triples.into_iter().filter(|triple| triple.len() == 1).collect::<String>(), requested);
            });
        }
    }
}
