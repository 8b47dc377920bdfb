//! Reads whole JUnit XML files from test programs. There is no standard: muster reads what most writers agree on and
//! ignores the rest.

use std::borrow::Cow;
use std::fmt::Write;

use muster_input::decimal::{self, Comma};
use muster_input::text::decode;
use roxmltree::{Document, Node, ParsingOptions};

use super::text::{file, find, id, joined, micros, number};
use super::{CaseEnd, CaseOutcome};
use crate::limits::{JUNIT_BYTES_MAX, JUNIT_NODES_MAX};

/// Beginnings of the ids of entries that name no test.
const UNNAMED: &str = "testcase without a name";
const OF_SUITE: &str = "the testsuite itself";
/// Message of a failure whose own message cannot be read.
const BROKEN: &str = "failed; its entry in the JUnit file is not valid XML";

/// Reason why a file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JunitError {
    /// The file is larger than the limit.
    #[error("the JUnit file has {bytes} bytes, {JUNIT_BYTES_MAX} at most")]
    TooLarge {
        /// Size of the file in bytes.
        bytes: usize,
    },
    /// The file contains more elements and texts than the limit, or more levels than the XML library reads.
    #[error("the JUnit file has more than {JUNIT_NODES_MAX} elements and texts, or more than {} levels", u16::MAX)]
    TooManyNodes,
    /// The file defines its own entities, which could expand without limit.
    #[error("the JUnit file defines entities in <!DOCTYPE>, which are not supported: write it without them")]
    Dtd,
    /// Not XML.
    #[error("the JUnit file is not valid XML: {0}")]
    Malformed(roxmltree::Error),
    /// The file is XML of another kind.
    #[error("this is not a JUnit file: it begins with <{root}>, not with <testsuites> or <testsuite>")]
    NotJunit {
        /// Name of the outermost element.
        root: String,
    },
}

/// Returns all cases of a file, in its order. An id is `classname::name`, or one of the two if the other is missing.
///
/// # Errors
/// [`JunitError`]: nothing of the file is used.
pub fn read(xml: &[u8]) -> Result<Vec<CaseEnd>, JunitError> {
    if xml.len() > JUNIT_BYTES_MAX {
        return Err(JunitError::TooLarge { bytes: xml.len() });
    }
    let text = decode(xml, encoding_of(xml));
    let text = without_doctype(&text);
    let text = readable(&text);
    match cases_of(&text) {
        Err(JunitError::Malformed(error)) => repaired(&text).ok_or(JunitError::Malformed(error)),
        cases => cases,
    }
}

/// Returns true for a failure that names no test, so that it may be of any test.
pub fn is_unnamed_failure(case: &CaseEnd) -> bool {
    case.outcome == CaseOutcome::Failed && [UNNAMED, OF_SUITE].iter().any(|start| case.id.starts_with(start))
}

fn cases_of(text: &str) -> Result<Vec<CaseEnd>, JunitError> {
    let options = ParsingOptions { allow_dtd: false, nodes_limit: JUNIT_NODES_MAX, ..ParsingOptions::default() };
    let document = Document::parse_with_options(text, options).map_err(|error| match error {
        roxmltree::Error::DtdDetected => JunitError::Dtd,
        roxmltree::Error::NodesLimitReached => JunitError::TooManyNodes,
        error => JunitError::Malformed(error),
    })?;
    let root = document.root_element();
    if !is_suite(root) {
        return Err(JunitError::NotJunit { root: root.tag_name().name().chars().take(100).collect() });
    }
    // A failure in the setup or teardown of a suite is outside of all cases.
    let has_failed = |suite: &Node<'_, '_>| suite.children().any(|child| is(child, "failure") || is(child, "error"));
    let is_case = |node: &Node<'_, '_>| is(*node, "testcase") || (is_suite(*node) && has_failed(node));
    let cases = || root.descendants().filter(is_case);
    let comma = Comma::of(cases().filter_map(|node| node.attribute("time")));
    let (mut line, mut counted) = (1, 0);
    let located = |node: Node<'_, '_>| {
        line += text[counted..node.range().start].matches('\n').count();
        counted = node.range().start;
        case(node, line, comma)
    };
    Ok(cases().map(located).collect())
}

/// Removes a document type that defines nothing.
fn without_doctype(text: &str) -> Cow<'_, str> {
    let whole = |(before, rest): (&str, &str)| {
        let (inside, after) = rest.split_once('>').filter(|_| !before.contains("<test"))?;
        (!inside.contains('[')).then(|| Cow::Owned(format!("{before}{after}")))
    };
    text.split_once("<!DOCTYPE").and_then(whole).unwrap_or(Cow::Borrowed(text))
}

/// Reads the cases of a broken file, one by one. This happens if the writer did not escape a message or was killed. For
/// a case that cannot be read, only its name and whether it failed are used. Returns `None` if there is no case.
fn repaired(text: &str) -> Option<Vec<CaseEnd>> {
    const BEGIN: &str = "<testcase";
    const END: &str = "</testcase>";
    // Output of the suite may contain such words, too.
    let has_failure =
        |text: &str| text.split("<system-").take(1).any(|text| text.contains("<failure") || text.contains("<error"));
    let (before, rest) = text.split_once(BEGIN)?;
    // Without a test suite, this is XML of another kind.
    before.contains("<testsuite").then_some(())?;
    let mut suite_failed = has_failure(before);
    let read = |entry: &str| {
        let own_tag_end =
            || entry.find("/>").filter(|at| first_child(&entry[..*at]).is_none()).map(|at| at + "/>".len());
        let Some(end) = entry.rfind(END).map(|at| at + END.len()).or_else(own_tag_end) else {
            // The entry was cut off, perhaps just before its failure.
            return Some(by_name(entry)).filter(|case| case.outcome == CaseOutcome::Failed);
        };
        suite_failed |= has_failure(&entry[end..]);
        let entry = &entry[..end];
        let alone = cases_of(&format!("<testsuite>{BEGIN}{entry}</testsuite>"));
        Some(alone.ok().and_then(|mut cases| cases.pop()).unwrap_or_else(|| by_name(entry)))
    };
    let mut cases: Vec<_> = rest.split(BEGIN).filter_map(read).collect();
    cases.extend(
        suite_failed
            .then(|| CaseEnd { message: BROKEN.into(), ..CaseEnd::new(OF_SUITE.to_owned(), CaseOutcome::Failed) }),
    );
    Some(cases)
}

/// Returns the position of the first element inside a broken entry.
fn first_child(entry: &str) -> Option<usize> {
    ["<failure", "<error", "<skipped", "<propert", "<system-"].iter().filter_map(|tag| entry.find(tag)).min()
}

/// Reads a broken entry by the names of its attributes, without parsing it as XML.
fn by_name(entry: &str) -> CaseEnd {
    let own_tag = &entry[..first_child(entry).unwrap_or(entry.len())];
    let value = |name: &str| {
        let (_, rest) = own_tag.split_once(&format!(" {name}="))?;
        let quote = rest.chars().next()?;
        rest[quote.len_utf8()..].split(quote).next()
    };
    let id = match (value("classname").unwrap_or_default(), value("name").unwrap_or_default()) {
        ("", "") => UNNAMED.to_owned(),
        ("", name) => id(name.as_bytes()),
        (class, name) => id(format!("{class}::{name}").as_bytes()),
    };
    let outcome = outcome(|name| entry.contains(&format!("<{name}")), value("status"));
    let mut end = CaseEnd::new(id, outcome);
    if outcome == CaseOutcome::Failed {
        end.message = BROKEN.into();
        end.output = entry.as_bytes().to_vec();
    }
    end
}

/// Returns the encoding in `<?xml version="1.0" encoding="ISO-8859-1"?>`.
fn encoding_of(xml: &[u8]) -> Option<&[u8]> {
    let declaration = xml.trim_ascii_start().strip_prefix(b"<?xml")?;
    let declaration = &declaration[..find(declaration, b"?>")?];
    let value = declaration[find(declaration, b"encoding")? + b"encoding".len()..].trim_ascii_start();
    let value = value.strip_prefix(b"=")?.trim_ascii_start();
    let (quote, value) = value.split_first().filter(|(quote, _)| matches!(quote, b'"' | b'\''))?;
    value.split(|byte| byte == quote).next()
}

/// Returns true if the node is an element with this name, in any namespace.
fn is(node: Node<'_, '_>, name: &str) -> bool {
    node.is_element() && node.tag_name().name() == name
}

fn is_suite(node: Node<'_, '_>) -> bool {
    is(node, "testsuite") || is(node, "testsuites")
}

/// Returns the outcome of a case, from its elements and from the status that GoogleTest and CTest write.
fn outcome(has_element: impl Fn(&str) -> bool, status: Option<&str>) -> CaseOutcome {
    let status_is =
        |words: &[&str]| status.is_some_and(|status| words.iter().any(|word| status.eq_ignore_ascii_case(word)));
    if has_element("failure") || has_element("error") || status_is(&["fail", "failed", "failure", "error"]) {
        CaseOutcome::Failed
    } else if has_element("skipped") || status_is(&["notrun", "disabled", "skipped"]) {
        CaseOutcome::Skipped
    } else {
        CaseOutcome::Passed
    }
}

fn case(node: Node<'_, '_>, line: usize, comma: Comma) -> CaseEnd {
    let [class, name] = ["classname", "name"].map(|name| node.attribute(name).unwrap_or_default());
    let id = match (class, name) {
        _ if is_suite(node) => format!("{OF_SUITE} in line {line}"),
        ("", "") => format!("{UNNAMED} in line {line}"),
        ("", name) | (name, "") => id(name.as_bytes()),
        (class, name) => id(format!("{class}::{name}").as_bytes()),
    };
    let reason = |names: &[&str]| node.children().find(|child| names.iter().any(|name| is(*child, name)));
    let outcome = outcome(|name| reason(&[name]).is_some(), node.attribute("status"));
    let reason = reason(&["failure", "error"]).or_else(|| reason(&["skipped"]));
    let mut end = CaseEnd::new(id, outcome);
    end.message = match (outcome, reason) {
        (CaseOutcome::Passed, _) => String::new(),
        (CaseOutcome::Failed, None) => "failed".into(),
        (outcome, reason) => message(outcome, reason, name),
    };
    let attribute = |name: &str| node.attribute(name).or_else(|| reason?.attribute(name));
    end.file = file(attribute("file").unwrap_or_default().as_bytes());
    let line = attribute("line").or_else(|| attribute("lineno")).unwrap_or_default();
    end.line = number(line.as_bytes()).unwrap_or(0);
    end.wall_us = node.attribute("time").and_then(|time| micros(decimal::parse(time, comma)?));
    end.output = output(node);
    end
}

/// Returns the message, or a replacement if there is none.
fn message(outcome: CaseOutcome, reason: Option<Node<'_, '_>>, name: &str) -> String {
    let Some(reason) = reason else { return String::new() };
    let said = joined(reason.attribute("message").unwrap_or_default().lines().map(str::as_bytes));
    if outcome == CaseOutcome::Skipped && said == "true" {
        // Node writes this for a skip without a reason.
        return String::new();
    }
    if !said.is_empty() {
        return said;
    }
    let text = text(reason);
    // PHPUnit begins with the name of the test.
    let is_name = |line: &str| line.strip_suffix(name).is_some_and(|class| class.ends_with("::"));
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !is_name(line));
    match lines.next().or_else(|| reason.attribute("type")) {
        Some(first) => {
            let second = lines.next().filter(|_| first.ends_with(':'));
            joined(std::iter::once(first).chain(second).map(str::as_bytes))
        }
        None if outcome == CaseOutcome::Failed => "failed".into(),
        None => String::new(),
    }
}

/// Returns the output of the case and the reason for its end, in the file's order.
fn output(node: Node<'_, '_>) -> Vec<u8> {
    const OUTPUT: [&str; 4] = ["failure", "error", "system-out", "system-err"];
    let mut output = String::new();
    for child in node.children().filter(|child| OUTPUT.iter().any(|name| is(*child, name))) {
        let text = text(child);
        output.push_str(&text);
        if !text.is_empty() && !text.ends_with('\n') {
            output.push('\n');
        }
    }
    output.into_bytes()
}

/// Returns all text in an element. Comments and CDATA sections can split it into several parts.
fn text(node: Node<'_, '_>) -> String {
    node.descendants().filter(Node::is_text).filter_map(|node| node.text()).collect()
}

/// Replaces control characters. XML cannot contain them, but writers copy them from the output of tests. Characters
/// that are written as numbers are replaced too.
fn readable(text: &str) -> Cow<'_, str> {
    const REPLACEMENT: char = '\u{fffd}';
    let is_bad = |char: char| {
        (char.is_ascii_control() && !matches!(char, '\t' | '\n' | '\r' | '\x7f'))
            || matches!(char, '\u{fffe}' | '\u{ffff}')
    };
    if !text.contains(is_bad) && !text.contains("&#") {
        return Cow::Borrowed(text);
    }
    let mut clean = String::with_capacity(text.len());
    let mut parts = text.split("&#");
    for (index, part) in std::iter::once(parts.next().unwrap_or_default()).chain(parts).enumerate() {
        let mut part = part;
        if index > 0 {
            match reference(part) {
                Some((code, rest)) if char::from_u32(code).is_none_or(is_bad) => {
                    clean.push(REPLACEMENT);
                    part = rest;
                }
                _ => clean.push_str("&#"),
            }
        }
        for char in part.chars() {
            write!(clean, "{}", if is_bad(char) { REPLACEMENT } else { char }).expect("writing to a string");
        }
    }
    Cow::Owned(clean)
}

/// Parses `x1b;...` or `27;...` and returns the number and the rest.
fn reference(text: &str) -> Option<(u32, &str)> {
    const DIGITS_MAX: usize = 10;
    let end = find(&text.as_bytes()[..text.len().min(DIGITS_MAX)], b";")?;
    let (digits, rest) = (&text[..end], &text[end + 1..]);
    let code = match digits.strip_prefix('x') {
        Some(hex) => u32::from_str_radix(hex, 16).ok()?,
        None => digits.parse().ok()?,
    };
    Some((code, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Combined output of pytest, surefire and GoogleTest.
    const FILE: &str = r#"<?xml version="1.0" encoding="utf-8"?>
<testsuites><testsuite name="pytest" errors="0" time="0.1">
<properties><property name="testcase" value="x"/></properties>
<testcase classname="tests.test_a" name="test_ok[1]" file="tests/test_a.py" line="3" time="0.002"/>
<testsuite name="inner">
<testcase classname="A" name="fails" time="1,234.5">
<failure message="assert 1 == 2&#10;  + where" type="AssertionError">def x():
&gt; assert 1 == 2
E</failure><system-out><![CDATA[printed ]]><![CDATA[]] &gt;]]></system-out>
<system-err>err&#x1b;[0m</system-err></testcase>
<testcase name="broken"><error>

  at X.java:3
  at Y</error></testcase>
</testsuite>
<testcase classname="A" name="skipped"><skipped type="pytest.skip" message="no gpu"/></testcase>
<testcase classname="G" name="DISABLED_x" status="notrun" result="suppressed" time="-1"/>
<testcase classname="S" name="flaky"><flakyFailure message="first"/><system-out/></testcase>
</testsuite></testsuites>"#;

    #[test]
    fn all_cases_are_read_in_their_order() {
        let cases = read(FILE.as_bytes()).expect("a file");
        let said: Vec<_> = cases.iter().map(|end| (end.id.as_str(), end.outcome, end.message.as_str())).collect();
        let wanted = [
            ("tests.test_a::test_ok[1]", CaseOutcome::Passed, ""),
            ("A::fails", CaseOutcome::Failed, "assert 1 == 2; + where"),
            ("broken", CaseOutcome::Failed, "at X.java:3"),
            ("A::skipped", CaseOutcome::Skipped, "no gpu"),
            ("G::DISABLED_x", CaseOutcome::Skipped, ""),
            ("S::flaky", CaseOutcome::Passed, ""),
        ];
        assert_eq!(said, wanted);
        assert_eq!((cases[0].file.as_str(), cases[0].line, cases[0].wall_us), ("tests/test_a.py", 3, Some(2_000)));
        assert_eq!((cases[1].wall_us, cases[4].wall_us), (Some(1_234_500_000), None));
        let output = String::from_utf8_lossy(&cases[1].output);
        assert_eq!(output, "def x():\n> assert 1 == 2\nE\nprinted ]] &gt;\nerr\u{fffd}[0m\n");
    }

    #[test]
    fn message_has_the_reason() {
        for (inside, message) in [
            ("<failure>Cart::adds\n2 is not 1.\n\nCart.php:2</failure>", "2 is not 1."),
            ("<failure>Values differ:\n\n1 !== 2\n at a.js</failure>", "Values differ: 1 !== 2"),
            ("<skipped message='true'/>", ""),
        ] {
            let xml = format!("<testsuite><testcase name='adds'>{inside}</testcase></testsuite>");
            assert_eq!(read(xml.as_bytes()).expect("a file")[0].message, message);
        }
    }

    #[test]
    fn invalid_xml_characters_replaced() {
        let xml = b"\xef\xbb\xbf<testsuite><testcase name='a\xff'><system-out>\x1b[1m&#27;&#0;&#x41;</system-out>\
            </testcase></testsuite>";
        let cases = read(xml).expect("a file");
        assert_eq!(String::from_utf8_lossy(&cases[0].output), "\u{fffd}[1m\u{fffd}\u{fffd}A\n");
    }

    #[test]
    fn unnamed_case_keeps_its_failure() {
        let xml =
            b"<testsuite><testcase name='a'/>\n<testcase><failure/></testcase><testcase classname='B'/></testsuite>";
        let cases = read(xml).expect("a file");
        let said: Vec<_> = cases.iter().map(|end| (end.id.as_str(), end.outcome)).collect();
        let nameless = "testcase without a name in line 2";
        assert_eq!(said, [("a", CaseOutcome::Passed), (nameless, CaseOutcome::Failed), ("B", CaseOutcome::Passed)]);
    }

    #[test]
    fn a_broken_entry_costs_itself_only() {
        let file = "<?xml version='1.0'?><testsuites><testsuite name='a & b'><testcase name='one'/>
            <testcase name='two & more'><system-out>1 < 2</system-out></testcase>
            <testcase classname='C' name='three'><failure message='1 < 2 & so on'/></testcase>
            <testcase name='four'><skipped/></testcase><testcase name='cut'><failure";
        let cases = read(file.as_bytes()).expect("most of a file");
        let said: Vec<_> = cases.iter().map(|end| (end.id.as_str(), end.outcome)).collect();
        let [passed, failed, skipped] = [CaseOutcome::Passed, CaseOutcome::Failed, CaseOutcome::Skipped];
        assert_eq!(
            said,
            [("one", passed), ("two & more", passed), ("C::three", failed), ("four", skipped), ("cut", failed)]
        );
    }

    #[test]
    fn encoding_does_not_change_results() {
        let xml = |encoding: &str| {
            format!("<?xml version='1.0' encoding='{encoding}' ?><testsuite><testcase name='caf\u{e9}'/></testsuite>")
        };
        let latin: Vec<u8> = xml("ISO-8859-1").chars().map(|char| u8::try_from(char).expect("Latin-1")).collect();
        let utf16: Vec<u8> = format!("\u{feff}{}", xml("UTF-16")).encode_utf16().flat_map(u16::to_be_bytes).collect();
        for saved in [xml("utf-8").into_bytes(), xml("utf-16").into_bytes(), latin, utf16] {
            assert_eq!(read(&saved).expect("a file")[0].id, "caf\u{e9}");
        }
    }

    #[test]
    fn times_may_have_a_decimal_comma() {
        let times = |times: [&str; 2]| {
            let cases = times.map(|time| format!("<testcase name='a' time='{time}'/>")).concat();
            let cases = read(format!("<testsuite>{cases}</testsuite>").as_bytes()).expect("a file");
            cases.iter().map(|end| end.wall_us.expect("a time")).collect::<Vec<_>>()
        };
        assert_eq!(times(["0,125", "1,234"]), [125_000, 1_234_000]);
        assert_eq!(times(["0.125", "1,234"]), [125_000, 1_234_000_000]);
    }

    #[test]
    fn doctype_with_entities_is_refused() {
        let xml = b"<!DOCTYPE testsuite SYSTEM 'junit.dtd'>\n<testsuite><testcase name='a'/></testsuite>";
        assert_eq!(read(xml).map(|cases| cases.len()).ok(), Some(1));
        let xml = b"<!DOCTYPE t [<!ENTITY a 'x'>]><testsuite><testcase name='&a;'/></testsuite>";
        assert!(matches!(read(xml), Err(JunitError::Dtd)));
    }

    #[test]
    fn invalid_junit_refused_with_reason() {
        assert!(matches!(read(b""), Err(JunitError::Malformed(_))));
        assert_eq!(read(b"<testsuite><testcase name='a'>").map(|cases| cases.len()).ok(), Some(0), "cut off");
        let text = read(b"<html/>").expect_err("no suite").to_string();
        assert!(text.contains("begins with <html>"), "{text}");
        assert!(matches!(read(&vec![b' '; JUNIT_BYTES_MAX + 1]), Err(JunitError::TooLarge { .. })));
        let many = "<a/>".repeat(JUNIT_NODES_MAX as usize + 1);
        assert!(matches!(read(format!("<testsuite>{many}</testsuite>").as_bytes()), Err(JunitError::TooManyNodes)));
    }

    #[test]
    fn deep_nesting_overflows_no_stack() {
        let xml =
            |depth| format!("{}<testcase name='a'/>{}", "<testsuite>".repeat(depth), "</testsuite>".repeat(depth));
        assert_eq!(read(xml(65_000).as_bytes()).map(|cases| cases.len()).ok(), Some(1));
        assert!(read(xml(200_000).as_bytes()).is_err_and(|error| error.to_string().ends_with("65535 levels")));
    }

    #[test]
    fn odd_entries_keep_their_outcome() {
        use CaseOutcome::{Failed, Passed, Skipped};
        for (inside, expected) in [
            ("<testcase name='a'><properties><property name='k'/></properties><failure>cut", &[Failed][..]),
            ("<testcase name='a'><properties><property name='k'/>", &[]),
            ("<testcase name='a'/><error message='x & y'/>", &[Passed, Failed]),
            ("<testcase name='a'><system-out>& status='error'</system-out></testcase>", &[Passed]),
            ("<testcase name='a' status='FAILED'/></testsuite>", &[Failed]),
            ("<testcase name='a'/><error message='teardown'/></testsuite>", &[Failed, Passed]),
            ("<testcase name='a'><skipped message='a & b'/></testcase></testsuite>", &[Skipped]),
        ] {
            let cases = read(format!("<testsuite>{inside}").as_bytes()).expect("a file");
            assert_eq!(cases.iter().map(|case| case.outcome).collect::<Vec<_>>(), expected, "{inside}");
        }
    }
}
