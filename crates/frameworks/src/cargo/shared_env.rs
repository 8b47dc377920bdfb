//! Makes the description of a large workspace smaller. Cargo gives each program dozens of variables, and most of them
//! have the same value for all programs. The runner can pass those on.

use std::collections::BTreeMap;

use muster_proto::Message;
use muster_proto::v1::{EnvVar, RunnerSpec, TestProgram};

use crate::limits::PROGRAMS_PLAIN_BYTES_MAX;

/// Moves variables that all programs have to the runner, if the programs are large. Programs keep other values.
pub fn share_variables(runner: &mut RunnerSpec) {
    if runner.encoded_len() <= PROGRAMS_PLAIN_BYTES_MAX {
        return;
    }
    let shared = commonest_values(&runner.programs);
    for program in &mut runner.programs {
        program.env.retain(|variable| shared.get(&variable.key) != Some(&variable.value));
    }
    runner.env.extend(shared.into_iter().map(|(key, value)| EnvVar { key: key.into(), value: value.into() }));
}

/// Returns the commonest value of each variable that the runner may have, and that all programs have.
fn commonest_values(programs: &[TestProgram]) -> BTreeMap<String, String> {
    let mut counts: BTreeMap<&str, BTreeMap<&str, usize>> = BTreeMap::new();
    for variable in programs.iter().flat_map(|program| &program.env).filter(|variable| is_cargos(&variable.key)) {
        *counts.entry(&variable.key).or_default().entry(&variable.value).or_default() += 1;
    }
    let of_all = counts.into_iter().filter(|(_, values)| values.values().sum::<usize>() == programs.len());
    let commonest = |(key, values): (&str, BTreeMap<&str, usize>)| {
        let (value, _) = values.into_iter().max_by_key(|(_, count)| *count)?;
        Some((key.to_owned(), value.to_owned()))
    };
    of_all.filter_map(commonest).collect()
}

/// Returns true for variables that cargo and rustup set. Those of the user, such as `LD_PRELOAD`, could change the runner.
fn is_cargos(name: &str) -> bool {
    ["PATH", "LD_LIBRARY_PATH"].contains(&name)
        || ["CARGO", "RUSTUP_", "SSL_CERT_"].iter().any(|it| name.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::programs::variable;

    fn runner(programs: usize) -> RunnerSpec {
        let program = |number: usize| {
            let mut env = vec![
                variable("LD_LIBRARY_PATH", if number == 1 { "/host".into() } else { "/lib:".repeat(200) }),
                variable("CARGO_PKG_NAME", format!("p{}", number / 2)),
                variable("LD_PRELOAD", "own.so"),
            ];
            env.extend((number > 0).then(|| variable("CARGO_BIN_EXE_tool", "/tool")));
            TestProgram { env, ..TestProgram::default() }
        };
        RunnerSpec { programs: (0..programs).map(program).collect(), ..RunnerSpec::default() }
    }

    fn environments(runner: &RunnerSpec) -> Vec<BTreeMap<&[u8], &[u8]>> {
        let shared = || runner.env.iter().map(|it| (&it.key[..], &it.value[..]));
        let own = runner.programs.iter().map(|one| one.env.iter().map(|it| (it.key.as_bytes(), it.value.as_bytes())));
        own.map(|own| shared().chain(own).collect()).collect()
    }

    #[test]
    fn each_program_keeps_its_environment() {
        let (before, mut after) = (runner(1_000), runner(1_000));
        share_variables(&mut after);
        assert_eq!(environments(&after), environments(&before));
        assert_eq!(Vec::from_iter(after.env.iter().map(|it| &it.key)), ["CARGO_PKG_NAME", "LD_LIBRARY_PATH"]);
        assert!(after.encoded_len() * 10 < before.encoded_len());
    }

    #[test]
    fn small_workspace_stays_as_it_is() {
        let mut small = runner(10);
        share_variables(&mut small);
        assert_eq!(small, runner(10));
    }
}
