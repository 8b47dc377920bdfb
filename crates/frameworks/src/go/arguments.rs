//! Package patterns and flags for `go test`, in any order, as the user gives them after `--`.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::exec;
use super::pattern::{alternatives, split};
use super::settings::{self, flag_of};
use crate::refused::{Refused, refuse};

/// Arguments that the user gave for `go test`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    /// Packages; empty means `./...`.
    pub packages: Vec<String>,
    /// Flags, with their values.
    pub flags: Vec<String>,
    /// Arguments for the test programs: `-args` or `--`, and all words after it.
    pub own: Vec<String>,
    /// Value of `-run`.
    pub run: Option<String>,
    /// Value of `-skip`.
    pub skip: Option<String>,
    /// Value of `-coverprofile`, which is not among [`Self::flags`].
    pub profile: Option<String>,
    /// True if a flag asks for coverage.
    pub covers: bool,
    /// Words before the path of each program, as from `-exec`. That flag is not among [`Self::flags`].
    pub(super) wrapper: Vec<String>,
    /// Value of `-C`, which is not among [`Self::flags`].
    pub(super) dir: Option<String>,
    /// Value of `-outputdir`.
    pub output_dir: Option<String>,
    /// True if tests keep their files: `-artifacts`.
    pub(super) artifacts: bool,
    /// True if the output of all tests is shown, also of those that pass: `-v`.
    pub verbose: bool,
    /// True for `-json`, which is not among [`Self::flags`].
    pub json: bool,
    /// True if `-bench` selects benchmarks. Each package is then one task.
    pub bench: bool,
    /// True if Go itself gets `-failfast`, and not only the programs.
    pub fail_fast: bool,
    /// Number of packages that run at once: `-p`.
    pub at_once: Option<u32>,
    /// The flags among [`WRITES`] that were given.
    pub(super) writes: Vec<&'static str>,
}

const BUILDS: &str = "muster runs what it builds; to build only, use go test";
const SEEDS: &str = "muster runs the seeds of fuzz tests; to find new ones, use go test";
/// Flags that muster sets itself or cannot accept, and why.
const REFUSED: [Refused; 13] = [
    ("-c", BUILDS),
    ("-o", BUILDS),
    ("-n", BUILDS),
    ("-i", BUILDS),
    ("-list", "muster lists the tests itself; to select tests, use -run"),
    ("-fuzz", SEEDS),
    ("-fuzztime", SEEDS),
    ("-fuzzminimizetime", SEEDS),
    ("-fuzzcachedir", SEEDS),
    ("-fuzzworker", SEEDS),
    ("-gocoverdir", "go test sets it itself; to change it for the programs, use -args -test.gocoverdir=DIR"),
    ("-testlogfile", "go test sets it itself to cache results, and muster runs every test"),
    ("-h", "for the options of go test, run go help test"),
];
/// Flags that make programs write files on the machine where they run, beside the profile of coverage.
const WRITES: [&str; 5] = ["cpuprofile", "memprofile", "blockprofile", "mutexprofile", "trace"];
/// Flags that do not take the next argument as their value.
const WITHOUT_VALUE: [&str; 19] = [
    "artifacts",
    "json",
    "a",
    "benchmem",
    "v",
    "cover",
    "failfast",
    "x",
    "race",
    "msan",
    "asan",
    "work",
    "short",
    "trimpath",
    "linkshared",
    "modcacherw",
    "fullpath",
    "paniconexit0",
    "buildvcs",
];

/// Flags whose value may begin with a dash.
const WITH_ANY_VALUE: [&str; 6] = ["asmflags", "gccgoflags", "gcflags", "ldflags", "run", "skip"];

/// Flag that removes the time limit for all tests of a package together. Its unit tells it from a user's `-timeout=0`.
pub const NO_TIMEOUT: &str = "-timeout=0us";
/// Argument that a program gets for either of them. The runner then limits hangs that `--timeout` does not cover.
pub(super) const ZERO_TIMEOUT: &str = "-test.timeout=0s";

/// Returns true if these words or `GOFLAGS` limit the time for all tests of a package.
pub fn has_timeout(words: &[OsString]) -> bool {
    let flags = words.iter().map_while(|word| word.to_str().filter(|word| flag_of(word) != Some("args")));
    flags.filter_map(flag_of).any(|flag| flag.split('=').next() == Some("timeout"))
        || settings::flag_value("timeout").is_some()
}

/// Returns the flag with which tests write their golden files anew, such as `-update`. Each project names its own.
pub fn rewriting(words: &[OsString]) -> Option<&str> {
    const WORDS: [&str; 6] = ["update", "regen", "regenerate", "rewrite", "overwrite", "bless"];
    words.iter().filter_map(|word| word.to_str()).find(|word| {
        let flag = flag_of(word).unwrap_or_default();
        let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
        is_on(value) && name.split(['-', '_', '.']).any(|part| WORDS.contains(&part))
    })
}

/// End of the message of a test that was skipped because an earlier one has failed.
pub const SKIPPED_BY_FAIL_FAST: &str = " failed, and -failfast is set";

/// Returns true for `-failfast` in any of its spellings.
pub fn is_fail_fast(word: &str) -> bool {
    let flag = flag_of(word).unwrap_or_default();
    flag == "failfast" || flag.strip_prefix("failfast=").is_some_and(|value| is_on(Some(value)))
}

/// Returns the flags among the arguments of a test program. They end at the first other word that is not the value of one
/// of the tests' own flags, as `pg` is in `-db pg`.
pub fn program_flags(args: &[String]) -> impl Iterator<Item = &str> {
    let mut words = args.iter().map(String::as_str).peekable();
    std::iter::from_fn(move || {
        let flag = words.next_if(|word| flag_of(word).is_some())?;
        words.next_if(|next| !(next.starts_with('-') || flag.starts_with("-test.") || flag.contains('=')));
        Some(flag)
    })
}

/// Returns the position of the first argument in the command of a test program. muster begins the arguments with `-test.v`.
pub fn first_argument(argv: &[String]) -> usize {
    argv.iter().position(|word| word.starts_with("-test.v=")).unwrap_or(1).min(argv.len())
}

/// Turns `-test.run X` into `-test.run=X`. Go does that itself, except after `-args`.
pub(super) fn with_joined_values(args: Vec<String>) -> Vec<String> {
    let (mut joined, mut words) = (Vec::new(), args.into_iter());
    while let Some(word) = words.next() {
        let name = word.strip_prefix("-test.").filter(|name| !name.contains('=') && !WITHOUT_VALUE.contains(name));
        let value = name.and_then(|_| words.next());
        joined.push(value.map_or_else(|| word.clone(), |value| format!("{word}={value}")));
    }
    joined
}

impl Arguments {
    /// Reads the arguments after `--`.
    ///
    /// # Errors
    /// Returns a message for an argument that muster cannot pass on.
    pub fn read(words: &[OsString]) -> Result<Self, String> {
        let (mut read, mut exec) = (Self::of_settings()?, None);
        let text = |word: &OsString| {
            word.clone().into_string().map_err(|word| format!("{} is not UTF-8, which Go requires", word.display()))
        };
        let words: Vec<String> = words.iter().map(text).collect::<Result<_, _>>()?;
        let mut words = words.into_iter().peekable();
        while let Some(word) = words.next() {
            if word == "--" || flag_of(&word) == Some("args") {
                read.own = std::iter::once(word).chain(words).collect();
                break;
            }
            let Some(flag) = flag_of(&word) else {
                read.packages.push(word);
                continue;
            };
            let (name, mut value) = match flag.split_once('=') {
                Some((name, value)) => (name.to_owned(), Some(value.to_owned())),
                None => (flag.to_owned(), None),
            };
            refuse(&format!("-{name}"), &REFUSED)?;
            let mut given = vec![word];
            if value.is_none() && !WITHOUT_VALUE.contains(&name.as_str()) {
                // A flag of the tests themselves, such as `-update`, may have no value.
                value = words.next_if(|next| !next.starts_with('-') || WITH_ANY_VALUE.contains(&name.as_str()));
                given.extend(value.clone());
            }
            match name.as_str() {
                "exec" => exec = Some(value.clone().ok_or("-exec needs a command, such as sudo")?),
                "C" => read.dir = Some(value.clone().ok_or("-C needs a directory")?),
                "coverprofile" | "json" => {}
                _ => read.flags.append(&mut given),
            }
            read.note(&name, value)?;
        }
        if read.json {
            // Programs then keep the output of all tests.
            read.flags.push("-v".to_owned());
        }
        if read.bench {
            if read.profile.is_some() {
                return Err("-bench cannot be used with -coverprofile: run the benchmarks by themselves".to_owned());
            }
            // As in Go, so that they do not disturb each other.
            read.at_once = Some(1);
        }
        read.wrapper = exec::wrapper(exec.as_deref())?;
        Ok(read)
    }

    /// Returns the defaults that `GOFLAGS` gives.
    fn of_settings() -> Result<Self, String> {
        let mut read = Self::default();
        for flag in settings::flags().iter().filter_map(|word| flag_of(word)) {
            let (name, value) = flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value)));
            // A setting must not change the format of muster's own output.
            if name != "json" {
                read.note(name, value.map(str::to_owned)).map_err(|why| format!("GOFLAGS: {why}"))?;
            }
        }
        Ok(read)
    }

    fn note(&mut self, name: &str, value: Option<String>) -> Result<(), String> {
        self.covers |=
            matches!(name, "covermode" | "coverpkg" | "coverprofile") || name == "cover" && is_on(value.as_deref());
        match name {
            "run" => self.run = value,
            "skip" => self.skip = value,
            "v" => self.verbose = is_on(value.as_deref()),
            "failfast" => self.fail_fast = is_on(value.as_deref()),
            "json" => self.json = is_on(value.as_deref()),
            "bench" => self.bench = value.is_some_and(|pattern| !pattern.is_empty()),
            "p" => {
                let at_once = value.as_deref().and_then(|value| value.parse().ok()).filter(|at_once| *at_once > 0);
                self.at_once = Some(at_once.ok_or("-p must be a number of packages, at least 1")?);
            }
            "count" if value.as_deref() == Some("0") => {
                return Err("-count=0 runs no test; go vet ./... builds and checks them".to_owned());
            }
            "coverprofile" => self.profile = value.filter(|path| !path.is_empty()),
            "artifacts" => self.artifacts = is_on(value.as_deref()),
            "outputdir" => self.output_dir = value,
            _ => {}
        }
        self.writes.extend(WRITES.iter().find(|flag| **flag == name));
        Ok(())
    }

    /// Returns the directory in which Go works, if `go test` is started in `cwd`.
    pub fn dir_in(&self, cwd: &Path) -> PathBuf {
        let Some(dir) = self.dir.as_ref().map(|dir| cwd.join(dir)) else { return cwd.to_owned() };
        dir.canonicalize().unwrap_or(dir)
    }

    /// Returns the file that `-coverprofile` names, if `go test` is started in `cwd`.
    pub fn profile_in(&self, cwd: &Path) -> Option<PathBuf> {
        Some(self.dir_in(cwd).join(self.output_dir.as_deref().unwrap_or_default()).join(self.profile.as_ref()?))
    }

    /// Returns the directory that `-artifacts` fills, if `go test` is started in `cwd`.
    pub fn artifacts_in(&self, cwd: &Path) -> Option<PathBuf> {
        let parent = || self.dir_in(cwd).join(self.output_dir.as_deref().unwrap_or_default());
        self.artifacts.then(|| parent().join("_artifacts"))
    }

    /// Refuses flags that cannot be obeyed if the tests run on other machines.
    ///
    /// # Errors
    /// Returns a message that names the flag.
    pub fn refuse_on_cluster(&self) -> Result<(), String> {
        if self.artifacts && self.output_dir.is_some() {
            // Go does not create that directory, and a worker's copy of the project may lack it.
            return Err("on a cluster, -artifacts cannot be used with -outputdir: leave out -outputdir".to_owned());
        }
        match self.writes.first() {
            Some(flag) => Err(format!(
                "-{flag} cannot be used on a cluster, where the workers would write the file: run without --cluster"
            )),
            None => Ok(()),
        }
    }

    /// Returns the value of `-test.list` for a program: the names of the selected tests, without subtests.
    pub(super) fn listed(&self) -> String {
        match &self.run {
            None => ".".to_owned(),
            Some(run) => {
                let firsts: Vec<&str> = alternatives(run).into_iter().map(|one| split(one).0).collect();
                any_of(&firsts)
            }
        }
    }

    /// Returns such patterns for `-skip`, and for each whether it skips whole tests. The first one that matches decides,
    /// as in Go.
    pub(super) fn skipped(&self) -> Vec<(String, bool)> {
        let all = self.skip.as_deref().map(alternatives).unwrap_or_default();
        let mut all: Vec<(&str, bool)> =
            all.into_iter().map(split).map(|(first, subtests)| (first, subtests.is_none())).collect();
        all.truncate(all.iter().rposition(|(_, is_whole)| *is_whole).map_or(0, |last| last + 1));
        let joined =
            |alike: &[(&str, bool)]| (any_of(&Vec::from_iter(alike.iter().map(|(first, _)| *first))), alike[0].1);
        all.chunk_by(|one, next| one.1 == next.1).map(joined).collect()
    }

    /// Returns the selection that Go has given to a program. It includes flags from `GOFLAGS`.
    pub(super) fn of_program(args: &[String]) -> Self {
        let last =
            |name: &str| program_flags(args).filter_map(|word| word.strip_prefix(name)).last().map(str::to_owned);
        let given = |name: &str| last(name).filter(|pattern| !pattern.is_empty());
        Self { run: given("-test.run="), skip: given("-test.skip="), ..Self::default() }
    }
}

fn is_on(value: Option<&str>) -> bool {
    !matches!(value, Some("false" | "False" | "FALSE" | "f" | "F" | "0"))
}

fn any_of(patterns: &[&str]) -> String {
    match patterns {
        [one] => (*one).to_owned(),
        all => all.iter().map(|one| format!("(?:{one})")).collect::<Vec<_>>().join("|"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Arguments, String> {
        Arguments::read(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn flags_and_packages_are_told_apart() {
        let read = read("./a/... -race -tags x,y --short -run=A/b -skip C ./b -args -v x").expect("fine");
        assert_eq!(read.packages, ["./a/...", "./b"]);
        assert_eq!(read.flags, ["-race", "-tags", "x,y", "--short", "-run=A/b", "-skip", "C"]);
        assert_eq!(read.own, ["-args", "-v", "x"], "those are the program's");
        assert_eq!((read.listed(), read.skipped()), ("A".into(), vec![("C".into(), true)]));
    }

    #[test]
    fn flag_of_the_tests_needs_no_value() {
        let read = read("-update -run A -db pg -ldflags -s -golden -v ./a -- x").expect("fine");
        assert_eq!(read.flags, ["-update", "-run", "A", "-db", "pg", "-ldflags", "-s", "-golden", "-v"]);
        assert_eq!((read.run.as_deref(), read.verbose), (Some("A"), true));
        assert_eq!((read.packages, read.own), (vec!["./a".to_owned()], vec!["--".to_owned(), "x".to_owned()]));
    }

    #[test]
    fn refused_flags_suggest_alternatives() {
        for (line, word) in [
            ("-count=0", "go vet"),
            ("-test.bench . -coverprofile c", "by themselves"),
            ("-c", "builds"),
            ("-p 0", "1"),
            ("-exec", "sudo"),
            ("-exec 'a", "quote"),
        ] {
            assert!(read(line).expect_err("refused").contains(word), "{line}");
        }
    }

    #[test]
    fn timeout_is_read_only_from_go_flags() {
        let has = |line: &str| has_timeout(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>());
        assert!(has("-v -timeout 5s") && has("--timeout=5s") && !has("-v") && !has("-args -timeout 5s"));
    }

    #[test]
    fn flags_are_passed_on_and_recorded() {
        let read = read("-v -count=1 -p 1 -timeout 30s -cover -coverprofile c.out -failfast ./a").expect("fine");
        assert_eq!(read.flags, ["-v", "-count=1", "-p", "1", "-timeout", "30s", "-cover", "-failfast"]);
        assert_eq!((read.verbose, read.at_once, read.profile.as_deref()), (true, Some(1), Some("c.out")));
        assert_eq!(read.refuse_on_cluster(), Ok(()));
        assert!(super::tests::read("-trace t.out").expect("fine").refuse_on_cluster().is_err());
        assert!(super::tests::read("-artifacts -outputdir out").expect("fine").refuse_on_cluster().is_err());
        assert!(!super::tests::read("-v=false").expect("fine").verbose);
    }

    #[test]
    fn listing_patterns_omit_subtests() {
        assert_eq!(read("-run A|B").expect("fine").listed(), "(?:A)|(?:B)");
        assert_eq!(read("").expect("fine").listed(), ".");
        assert_eq!(read("-skip A/x|B").expect("fine").skipped(), [("A".into(), false), ("B".into(), true)]);
        assert_eq!(read("-skip A/x").expect("fine").skipped(), []);
    }
}
