//! Reads a program's own arguments for running its tests: those that `go test` gives it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use muster_frameworks::go::arguments::{first_argument, program_flags};
use muster_frameworks::runner_protocol::Program;

/// Arguments of the program that matter here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TestFlags {
    /// Number of times that each test runs in a process: `-count`, for each value of `-cpu`.
    pub(super) rounds: usize,
    /// Names that two tests have.
    twins: BTreeSet<String>,
    /// True if no more tests may begin after a failure.
    pub(super) fail_fast: bool,
    /// Time limit for all tests of a process; `None` = without limit, and zero = replaced by muster's `--timeout`.
    pub(super) timeout: Option<Duration>,
    /// True if all output of tests is kept.
    pub(super) verbose: bool,
    /// True if Go marks its own lines: the user asked for that, or an older muster listed the program.
    pub(super) marked: bool,
    /// File that collects the coverage of all packages.
    pub(super) profile: Option<PathBuf>,
}

impl TestFlags {
    pub(super) fn of(program: &Program) -> Self {
        let mut asked = Self { twins: program.twins.iter().cloned().collect(), ..Self::default() };
        let (mut count, mut cpus, mut verbose) = (1, 1, 0);
        for flag in program_flags(&program.argv[first_argument(&program.argv)..]) {
            let Some((name, value)) = flag.strip_prefix("-test.").and_then(|flag| flag.split_once('=')) else {
                continue;
            };
            match name {
                "count" => count = value.parse().unwrap_or(1),
                "cpu" => cpus = value.split(',').filter(|cpu| !cpu.trim().is_empty()).count().max(1),
                "failfast" => asked.fail_fast = value == "true",
                "timeout" => asked.timeout = duration(value),
                "coverprofile" => asked.profile = (!value.is_empty()).then(|| value.into()),
                "v" => (asked.marked, verbose) = (asked.marked || value == "test2json", verbose + 1),
                _ => {}
            }
        }
        // muster itself passes this flag once.
        asked.verbose = verbose > 1;
        asked.rounds = cpus.saturating_mul(count).max(1);
        asked
    }

    /// Returns the number of times that a test of this name runs. Examples run once.
    pub(super) fn rounds_of(&self, name: &str) -> usize {
        let rounds = if name.starts_with("Example") { 1 } else { self.rounds };
        rounds.saturating_mul(1 + usize::from(self.twins.contains(name)))
    }
}

/// Parses a duration as Go writes it: `1h2m3.5s`, `100ms`.
fn duration(text: &str) -> Option<Duration> {
    const UNITS: [(&str, f64); 7] =
        [("ns", 1e-9), ("us", 1e-6), ("µs", 1e-6), ("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3_600.0)];
    let (mut rest, mut seconds) = (text, 0.0);
    while !rest.is_empty() && rest != "0" {
        let digits = rest.find(|char: char| !char.is_ascii_digit() && char != '.')?;
        let (number, behind) = rest.split_at(digits);
        let (unit, factor) = UNITS.iter().find(|(unit, _)| {
            let next = behind.strip_prefix(unit).map(|next| next.chars().next());
            next.is_some_and(|next| next.is_none_or(|next| next.is_ascii_digit() || next == '.'))
        })?;
        seconds += number.parse::<f64>().ok()? * factor;
        rest = &behind[unit.len()..];
    }
    Duration::try_from_secs_f64(seconds).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(line: &str) -> TestFlags {
        let argv = line.split(' ').map(str::to_owned).collect();
        TestFlags::of(&Program { argv, ..Program::default() })
    }

    #[test]
    fn arguments_of_go_test_are_read() {
        let all = asked("/b -test.v=test2json -test.count=3 -test.cpu=1,2 -test.timeout=1m30s -test.failfast=true x");
        assert_eq!((all.rounds, all.rounds_of("ExampleA"), all.fail_fast, all.marked), (6, 1, true, true));
        assert_eq!((all.timeout, all.verbose), (Some(Duration::from_secs(90)), false));
        assert!(asked("/b -test.v=true -test.v=true").verbose && !asked("/b -test.v=true x -test.v=true").verbose);
        assert_eq!(asked("/b -update -db pg -test.count=2 -- -test.count=3").rounds, 2);
        assert_eq!(asked("/b -test.coverprofile=/c").profile, Some("/c".into()));
    }

    #[test]
    fn durations_in_go_format_are_read() {
        let read = ["0", "10m0s", "1h0m0.5s", "1500ms", "2µs", "1", "x"].map(duration);
        let wanted = [0, 600_000_000, 3_600_500_000, 1_500_000, 2].map(|us| Some(Duration::from_micros(us)));
        assert_eq!((&read[..5], &read[5..]), (&wanted[..], &[None, None][..]));
    }
}
