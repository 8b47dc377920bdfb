//! Holds pytest's settings for JUnit files, and the places where its tests are defined.

use std::collections::BTreeMap;
use std::path::Path;

use muster_frameworks::pytest::listing::{JunitOptions, Listing};
use muster_proto::v1::TestDetail;

/// Width of the line above captured output.
const HEADING_CHARS: usize = 80;

/// Style of the file. The default is muster's own style, for a run whose tests this process did not list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Style {
    pub(super) options: JunitOptions,
    /// File and line of each test. Lines start at 1, and 0 means unknown.
    places: BTreeMap<String, (String, u32)>,
}

/// Values of the attributes `file` and `line`.
pub(super) type Place = (Option<String>, Option<u32>);

impl Style {
    /// Returns the style for a suite.
    pub(crate) fn of(listing: &Listing) -> Self {
        let options = listing.header.junit.clone();
        let is_strict = is_xunit1(&options);
        let place = |file: &str| if is_strict { below_root(listing, file) } else { file.to_owned() };
        let items = listing.items.iter().map(|item| (item.item.clone(), (place(&item.file), item.line)));
        Self { places: items.collect(), options }
    }

    /// Returns the name of the suite; empty if pytest did not report it.
    pub(super) fn suite_name(&self) -> &str {
        &self.options.suite_name
    }

    /// Returns the file and line of a test. If the test failed in its own file, the line is that of the failure. If
    /// `junit_family` is `xunit1`, the line is pytest's: that of the definition, counted from 0. With any other
    /// `junit_family`, both are `None`.
    pub(super) fn place(&self, item: &str, detail: Option<&TestDetail>) -> Place {
        let (path, _) = item.split_once("::").unwrap_or((item, ""));
        let (file, line) = self.places.get(item).map_or((path, 0), |(file, line)| (file.as_str(), *line));
        if is_xunit1(&self.options) {
            return (Some(file.to_owned()), line.checked_sub(1));
        }
        if !self.options.family.is_empty() {
            return (None, None);
        }
        // Without a list, the path in the name is relative to pytest's root directory. That directory may be above the
        // one where pytest was started.
        let is_own = |detail: &&TestDetail| {
            !detail.file.is_empty() && (detail.file == file || Path::new(path).ends_with(&detail.file))
        };
        let (file, line) = detail.filter(is_own).map_or((file, line), |detail| (&detail.file, detail.line));
        (Some(file.to_owned()).filter(|file| !file.is_empty()), Some(line).filter(|line| *line > 0))
    }

    /// Returns true if a `testcase` can have this attribute, which a test set.
    pub(super) fn has_attribute(&self, name: &str) -> bool {
        let is_name = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
        is_xunit1(&self.options) && is_name && name != "time"
    }

    /// Returns true if the file must include the output of passed tests.
    pub(crate) fn wants_passing_output(&self) -> bool {
        self.options.log_passing_tests && !matches!(self.options.logging.as_str(), "" | "no")
    }

    /// Returns the texts for `system-out` and `system-err` from the captured log and the two streams. Returns `None` if
    /// muster's own style applies.
    pub(super) fn captured(&self, log: &str, out: &str, err: &str) -> Option<[String; 2]> {
        let part = |name: &str, text: &str| {
            let heading = format!("{:-^HEADING_CHARS$}", format!(" Captured {name} "));
            format!("{heading}\n{text}\n")
        };
        let (log, out, err) = (part("Log", log), part("Out", out), part("Err", err));
        Some(match self.options.logging.as_str() {
            "no" => [String::new(), String::new()],
            "log" => [log, String::new()],
            "system-out" => [out, String::new()],
            "system-err" => [String::new(), err],
            "out-err" => [out, err],
            "all" => [log + &out, err],
            _ => return None,
        })
    }
}

fn is_xunit1(options: &JunitOptions) -> bool {
    matches!(options.family.as_str(), "xunit1" | "legacy")
}

/// Returns the path of a file relative to pytest's root directory, as pytest itself names it. The list names files
/// relative to the directory where pytest was started.
fn below_root(listing: &Listing, file: &str) -> String {
    let whole = Path::new(&listing.header.cwd).join(file);
    whole
        .strip_prefix(&listing.header.rootdir)
        .map_or_else(|_| file.to_owned(), |file| file.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use muster_frameworks::pytest::listing::{Header, Item};

    use super::*;

    fn style(family: &str) -> Style {
        let junit = JunitOptions { family: family.into(), ..Default::default() };
        let header = Header { rootdir: "/p".into(), cwd: "/p/sub".into(), junit, ..Default::default() };
        let item = Item { item: "sub/test_a.py::test".into(), file: "base.py".into(), line: 7, ..Default::default() };
        Style::of(&Listing { header, items: vec![item], ..Default::default() })
    }

    #[test]
    fn place_is_the_tests_own_file() {
        let in_file = |file: &str| TestDetail { file: file.into(), line: 12, ..Default::default() };
        let place = |family: &str, file: &str| {
            let (file, line) = style(family).place("sub/test_a.py::test", Some(&in_file(file)));
            (file.unwrap_or_default(), line)
        };
        assert_eq!(place("", "base.py"), ("base.py".into(), Some(12)));
        assert_eq!(place("", "/usr/lib/subprocess.py"), ("base.py".into(), Some(7)));
        assert_eq!(place("xunit1", "/usr/lib/subprocess.py"), ("sub/base.py".into(), Some(6)));
        assert_eq!(place("xunit2", "base.py"), (String::new(), None));
        let unlisted = Style::default().place("sub/test_a.py::test", Some(&in_file("/usr/lib/subprocess.py")));
        assert_eq!(unlisted, (Some("sub/test_a.py".into()), None));
    }

    #[test]
    fn logging_option_selects_the_output() {
        let logging = |logging: &str| {
            let options = JunitOptions { logging: logging.into(), ..Default::default() };
            Style { options, ..Default::default() }.captured("l", "o", "e")
        };
        assert_eq!(logging(""), None);
        assert_eq!(logging("no"), Some([String::new(), String::new()]));
        let [out, err] = logging("all").expect("it was said");
        let line = "-".repeat(33);
        assert_eq!(out, format!("{line} Captured Log {line}\nl\n{line} Captured Out {line}\no\n"));
        assert_eq!(err, format!("{line} Captured Err {line}\ne\n"));
    }
}
