//! Finds the cause of a test that a signal has killed. Many different faults end in the same signal.

use std::sync::LazyLock;

use muster_proto::v1::AttemptReport;
use regex::Regex;

use crate::attempt;
use crate::pattern::pattern;

/// SIGILL, SIGTRAP and SIGABRT. Programs raise these on purpose, after they have printed why.
const DELIBERATE: [u32; 3] = [4, 5, 6];
/// Python prints this for every abort, whatever its reason.
const PYTHON_ABORT: &str = "Fatal Python error: Aborted";

/// A runtime's reason for ending its process.
static LAST_WORDS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(fatal (runtime )?error|Fatal Python error|what\(\)|free\(\)): .*|(Assertion|memory allocation) .* failed|SUMMARY: .*",
    )
});
/// The file name and line at which Python has crashed. The directory differs between workers.
static PYTHON_PLACE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"Current thread 0x.*\n  File "(?:.*/)?(.+)", line ([0-9]+) in "#));
/// The stacks and modules that Python lists after a crash.
static PYTHON_DUMP: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"(?m)^(  (File|Binary file) "|(Current thread|Thread) 0x|Extension modules: ).*\n"#));

pub(crate) struct Crash {
    pub(crate) title: String,
    pub(crate) place: Option<String>,
    /// Text that must be equal for crashes of the same cause.
    pub(crate) evidence: String,
}

impl Crash {
    pub(crate) fn of(name: &str, report: &AttemptReport, output: &str) -> Self {
        // A crash has a place only if its message names a panic.
        let panic_place = attempt::place(report);
        let end = match panic_place {
            Some(_) => attempt::end(report),
            None => format!("killed by {}", attempt::signal_name(report.signal)),
        };
        let said = LAST_WORDS.find(output).map(|said| said.as_str());
        let title = said.map_or_else(|| end.clone(), |said| format!("{end}: {said}"));
        let has_reason = panic_place.is_some() || said.is_some_and(|said| said != PYTHON_ABORT);
        // A signal from outside, such as SIGTERM, finds Python at any line.
        let place = panic_place.or_else(|| said.and_then(|_| python_place(output)));
        let mut evidence = place.as_ref().map_or_else(|| title.clone(), |place| format!("{title}\n{place}"));
        // The reason may be in any line.
        if DELIBERATE.contains(&report.signal) && !has_reason {
            evidence.push_str(&PYTHON_DUMP.replace_all(output, "").replace(name, ""));
        }
        Self { title, place, evidence }
    }
}

fn python_place(output: &str) -> Option<String> {
    PYTHON_PLACE.captures(output).map(|frame| format!("{}:{}", &frame[1], &frame[2]))
}
