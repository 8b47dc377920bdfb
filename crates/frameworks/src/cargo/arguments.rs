//! Arguments behind `--`: those for cargo, and behind another `--` those for the test harness.

use std::ffi::{OsStr, OsString};

use super::config::values_of;
use super::harness_words::Words;
use crate::refused::{Refused, refuse};

/// Both halves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arguments {
    /// Name after `+`, as in `cargo +nightly test`.
    pub toolchain: Option<String>,
    /// Arguments for `cargo test`.
    pub cargo: Vec<OsString>,
    /// Arguments for the harness, which select the tests.
    pub harness: Vec<OsString>,
    /// True for `--message-format short`.
    pub short_messages: bool,
}

/// Options of `cargo test` that muster sets itself or cannot accept.
const CARGO_REFUSED: [Refused; 2] = [
    ("--no-run", "muster runs what it builds; to build only, use cargo test --no-run"),
    ("--test-threads", "it is an option of the test harness: put it after another --"),
];
/// Options that keep the harness from running tests, or from reporting to muster how they end.
const HARNESS_REFUSED: [Refused; 5] = [
    ("--list", "use cargo test -- --list"),
    ("--help", "use cargo test -- --help"),
    ("-h", "use cargo test -- --help"),
    ("--logfile", "muster reads the harness's log itself; --events and --junit write results to files"),
    ("--bench", "muster runs benchmarks as tests; to measure, use cargo bench"),
];

impl Arguments {
    /// Reads the arguments behind `--`.
    ///
    /// # Errors
    /// Returns a message for an option that muster cannot pass on.
    pub fn read(words: &[OsString]) -> Result<Self, String> {
        let toolchain = words.first().and_then(|word| word.to_str()?.strip_prefix('+')).map(str::to_owned);
        let mut halves = words[usize::from(toolchain.is_some())..].splitn(2, |word| word == "--");
        let cargo = halves.next().unwrap_or_default().to_vec();
        let harness = halves.next().unwrap_or_default().to_vec();
        for word in &cargo {
            refuse(&option_of(word), &CARGO_REFUSED)?;
        }
        // muster always passes this option, and cargo accepts it only once.
        let mut cargo = cargo.into_iter().filter(|word| word != "--no-fail-fast").collect();
        let short_messages = take_message_format(&mut cargo)?;
        let mut value_follows = false;
        for word in harness.iter().take_while(|word| *word != "--") {
            if !std::mem::take(&mut value_follows) {
                refuse(&option_of(word), &HARNESS_REFUSED)?;
                value_follows = super::harness_words::takes_value(&word.to_string_lossy());
            }
        }
        Ok(Self { toolchain, cargo, harness, short_messages })
    }

    /// Returns true if the harness is asked to show the output of passing tests.
    pub fn shows_output(&self) -> bool {
        let harness: Vec<String> = self.harness.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        Words::read(&harness).shows_output
    }
}

/// Returns the value of `--manifest-path`, or of its short form `-m`.
pub fn manifest_in(words: &[OsString]) -> Option<String> {
    let cargo = words.iter().take_while(|word| *word != "--").map(|word| word.to_string_lossy().into_owned());
    let cargo: Vec<String> = cargo.collect();
    let joined = || cargo.iter().find_map(|word| word.strip_prefix("-m"));
    let value = ["--manifest-path", "-m"].into_iter().find_map(|option| values_of(option, &cargo).pop());
    value.or_else(joined).map(str::to_owned)
}

/// Removes `--message-format`, which muster sets itself. Returns true if its value is `short`.
fn take_message_format(cargo: &mut Vec<OsString>) -> Result<bool, String> {
    let Some(at) = cargo.iter().position(|word| option_of(word) == "--message-format") else { return Ok(false) };
    let word = cargo.remove(at).to_string_lossy().into_owned();
    let next = || (at < cargo.len()).then(|| cargo.remove(at).to_string_lossy().into_owned());
    match word.split_once('=').map(|(_, value)| value.to_owned()).or_else(next).as_deref() {
        Some(value @ ("short" | "human")) => Ok(value == "short"),
        _ => Err("with muster, --message-format takes short or human: muster reads cargo's JSON itself".to_owned()),
    }
}

/// Returns an option without its value.
fn option_of(word: &OsStr) -> String {
    let text = word.to_string_lossy();
    text.split_once('=').map_or(&*text, |(option, _)| option).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Result<Arguments, String> {
        Arguments::read(&line.split_whitespace().map(OsString::from).collect::<Vec<_>>())
    }

    #[test]
    fn both_halves_are_passed_on() {
        let read = read("-p a --lib x -- --skip --list y --ignored --test-threads 1").expect("fine");
        assert_eq!(read.cargo, ["-p", "a", "--lib", "x"]);
        assert_eq!(read.harness, ["--skip", "--list", "y", "--ignored", "--test-threads", "1"]);
    }

    #[test]
    fn common_ci_options_are_accepted() {
        let read = read("--no-fail-fast --locked -- --nocapture --show-output -q --color=always").expect("fine");
        assert_eq!(read.cargo, ["--locked"]);
        assert_eq!((read.harness.len(), read.shows_output()), (4, true));
    }

    #[test]
    fn manifest_is_found_in_each_form() {
        let found = |line: &str| manifest_in(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for line in ["--manifest-path a", "--lib --manifest-path=a", "-m a", "-m=a", "--lib -ma"] {
            assert_eq!(found(line).as_deref(), Some("a"), "{line}");
        }
        assert_eq!(found("--lib -- -m a"), None);
    }

    #[test]
    fn message_format_for_people_is_accepted() {
        for (line, short) in [("--message-format short --lib", true), ("--lib --message-format=human", false)] {
            let read = read(line).expect("fine");
            assert_eq!((read.cargo, read.short_messages), (vec!["--lib".into()], short));
        }
        read("--message-format json").expect_err("refused");
        read("--message-format").expect_err("refused");
    }

    #[test]
    fn refused_option_has_an_alternative() {
        for (line, word) in
            [("--no-run", "cargo test"), ("--test-threads=1", "another --"), ("-- --logfile x", "--junit")]
        {
            let error = read(line).expect_err("refused");
            assert!(error.contains(word), "{error}");
        }
    }
}
