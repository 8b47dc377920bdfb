//! Arguments of a test program, as Rust's harness reads them.

/// Options whose value may be the next word.
const WITH_VALUE: [&str; 7] = ["--skip", "--test-threads", "--shuffle-seed", "--format", "--color", "--logfile", "-Z"];
/// Options that only change what the harness prints. Only muster reads that output.
const DISPLAY: [&str; 4] = ["-q", "--quiet", "--format", "--color"];
/// Option that would leave tests without a result.
const FAIL_FAST: &str = "--fail-fast";
/// Options that select ignored tests. A program also needs them when it runs a single test.
const IGNORED: [&str; 2] = ["--ignored", "--include-ignored"];
/// Options that let tests print directly.
const NO_CAPTURE: [&str; 2] = ["--nocapture", "--no-capture"];
const SHOW_OUTPUT: &str = "--show-output";
const THREADS: &str = "--test-threads";

/// Returns true if the next word is the value of this one.
pub(super) fn takes_value(word: &str) -> bool {
    WITH_VALUE.contains(&word)
}

/// Splits the arguments before a `--`. The harness takes all words after it for filters, so options must come first.
pub(super) fn split_options(args: &[String]) -> (&[String], &[String]) {
    args.split_at(args.iter().position(|word| word == "--").unwrap_or(args.len()))
}

/// Returns the arguments without those that change the harness's own output, which muster reads, or end it early.
pub(super) fn kept(args: &[String]) -> Vec<String> {
    let (args, last) = split_options(args);
    let (mut kept, mut args) = (Vec::new(), args.iter());
    while let Some(word) = args.next() {
        let next = if takes_value(word) { args.next() } else { None };
        let option = word.split_once('=').map_or(word.as_str(), |(option, _)| option);
        if !DISPLAY.contains(&option) && option != FAIL_FAST {
            kept.extend(std::iter::once(word).chain(next).cloned());
        }
    }
    [&kept, last].concat()
}

/// Arguments of a program, sorted by purpose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Words {
    /// Arguments that select tests: parts of names, `--exact`, `--skip PART`.
    pub selecting: Vec<String>,
    /// `--ignored` or `--include-ignored`, if given.
    pub ignored: Vec<String>,
    /// The value of `--test-threads`.
    pub threads: Option<String>,
    /// True if the output of passing tests is wanted.
    pub shows_output: bool,
    /// True if the harness must not capture the output of tests.
    pub no_capture: bool,
    /// Other arguments for running the tests.
    pub others: Vec<String>,
    /// A `--` and the words after it: filters for the harness, or arguments that the tests read themselves.
    pub last: Vec<String>,
}

impl Words {
    /// Reads the arguments with which a program was started. Arguments that only change the harness's own output are
    /// left out.
    pub fn read(args: &[String]) -> Self {
        let (args, last) = split_options(args);
        let (mut words, mut args) = (Self { last: last.to_vec(), ..Self::default() }, args.iter());
        while let Some(word) = args.next() {
            let (option, own) =
                word.split_once('=').map_or((word.as_str(), None), |(option, value)| (option, Some(value)));
            let next = if takes_value(word) { args.next() } else { None };
            let whole = || std::iter::once(word).chain(next).cloned();
            match option {
                THREADS => words.threads = own.or_else(|| next.map(String::as_str)).map(str::to_owned),
                _ if DISPLAY.contains(&option) => {}
                SHOW_OUTPUT => words.shows_output = true,
                _ if NO_CAPTURE.contains(&option) => (words.shows_output, words.no_capture) = (true, true),
                _ if IGNORED.contains(&option) => words.ignored.push(word.clone()),
                "--skip" | "--exact" => words.selecting.extend(whole()),
                _ if word.starts_with('-') => words.others.extend(whole()),
                _ => words.selecting.push(word.clone()),
            }
        }
        words
    }

    /// Returns [`Self::last`] for a call that names its tests: without the filters before the tests' own options.
    pub fn last_without_filters(&self) -> Vec<String> {
        let own: Vec<_> = self.last.iter().skip(1).skip_while(|word| !word.starts_with('-')).collect();
        self.last.first().filter(|_| !own.is_empty()).into_iter().chain(own).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str) -> Words {
        Words::read(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn harness_words_are_sorted_by_use() {
        let words = read("x --skip --ignored --exact --ignored -q --color always --report-time -Z unstable-options");
        assert_eq!(words.selecting, ["x", "--skip", "--ignored", "--exact"]);
        assert_eq!(words.ignored, ["--ignored"]);
        assert_eq!(words.others, ["--report-time", "-Z", "unstable-options"]);
        assert_eq!((words.threads, words.shows_output), (None, false));
    }

    #[test]
    fn what_only_shows_is_left_out() {
        let args = ["-q", "x", "--format", "terse", "--color=never", "--skip", "-q"].map(str::to_owned);
        assert_eq!(kept(&args), ["x", "--skip", "-q"]);
    }

    #[test]
    fn fail_fast_is_left_out() {
        assert_eq!(kept(&["--fail-fast", "x"].map(str::to_owned)), ["x"]);
    }

    #[test]
    fn threads_are_read_in_both_forms() {
        assert_eq!(read("--test-threads=3").threads.as_deref(), Some("3"));
        let words = read("--test-threads 1 --nocapture");
        assert_eq!((words.threads.as_deref(), words.shows_output), (Some("1"), true));
        assert_eq!((words.selecting.len(), words.others.len()), (0, 0));
    }
}
