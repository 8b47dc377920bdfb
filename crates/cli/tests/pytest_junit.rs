//! The JUnit file of a pytest suite follows pytest's own options for it.

use std::collections::BTreeMap;

use crate::support::Sandbox;
use crate::support::suite::Suite;

const TESTS: &str = "\
import logging, subprocess, sys
import pytest

@pytest.fixture(scope='session', autouse=True)
def build(record_testsuite_property):
    record_testsuite_property('build', 17)

def test_prints(record_property):
    record_property('own', 1)
    print('to out')
    print('to err', file=sys.stderr)
    logging.warning('logged')

@pytest.mark.xfail(reason='bug 17')
def test_is_known_to_fail(record_xml_attribute):
    record_xml_attribute('assertions', 'REQ-1')
    assert False

def test_gives_up():
    pytest.xfail('not yet')

def test_fails_in_a_library():
    subprocess.run(['false'], check=True)
";

/// Returns attributes of the suite and its tests, properties and outputs, without values that differ from run to run.
fn contents(text: &str) -> BTreeMap<String, String> {
    let document = roxmltree::Document::parse(text).unwrap_or_else(|error| panic!("{error}: {text}"));
    let mut found = BTreeMap::new();
    for node in document.descendants().filter(|node| node.is_element()) {
        let case = node.ancestors().find(|node| node.has_tag_name("testcase"));
        let of = case.and_then(|case| case.attribute("name")).unwrap_or("suite");
        match node.tag_name().name() {
            "testsuite" => drop(found.insert("name".into(), node.attribute("name").unwrap_or_default().into())),
            "testcase" => {
                for name in ["classname", "file", "line", "assertions"] {
                    found.extend(node.attribute(name).map(|value| (format!("{of} {name}"), value.to_owned())));
                }
            }
            "skipped" => {
                drop(found.insert(format!("{of} reason"), node.attribute("message").unwrap_or_default().into()))
            }
            "property" => {
                let [name, value] = ["name", "value"].map(|name| node.attribute(name).unwrap_or_default().to_owned());
                if !name.starts_with("muster.") {
                    found.insert(format!("{of} property {name}"), value);
                }
            }
            name @ ("system-out" | "system-err") => {
                found.insert(format!("{of} {name}"), node.text().unwrap_or_default().trim().to_owned());
            }
            _ => {}
        }
    }
    found
}

#[test]
fn junit_settings_are_followed() {
    let Some(suite) = Suite::new(&[("tests/test_shop.py", TESTS)]) else { return };
    for (settings, options) in [
        ("junit_suite_name = shop\njunit_family = xunit1\njunit_logging = all", "--junit-prefix=linux"),
        ("junit_family = xunit2\njunit_logging = system-out\njunit_log_passing_tests = false", "--junit-prefix=a.b"),
        ("junit_logging = all", "--show-capture=no"),
    ] {
        suite.sandbox.write("pytest.ini", format!("[pytest]\n{settings}\n"));
        assert_eq!(suite.pytest(&["--junitxml=theirs.xml", options]), Some(1));
        suite.muster(&["--slots", "1", "--", "--junitxml=made/ours.xml", options]).exits(1);
        let [ours, theirs] = ["made/ours.xml", "theirs.xml"].map(|name| contents(&suite.sandbox.read(name)));
        assert_eq!(ours, theirs, "{settings}");
    }
}

#[test]
fn collection_error_is_a_junit_error() {
    let files = [("test_a.py", "def test_a(): pass\n"), ("test_b.py", "import no_such_module\n")];
    let Some(suite) = Suite::new(&files) else { return };
    assert_eq!(suite.pytest(&["--junitxml=theirs.xml"]), Some(2));
    suite.muster(&["--", "--junitxml=ours.xml"]).exits(2);
    assert_eq!(suite.junit("ours.xml"), suite.junit("theirs.xml"));
    assert!(suite.sandbox.read("ours.xml").contains("no_such_module"));
}

#[test]
fn suite_that_cannot_begin_replaces_the_old_file() {
    let hook = "import pytest\ndef pytest_collection_modifyitems(): ";
    for (conftest, code, errors) in [
        ("import no_database".to_owned(), 5, 1),
        (format!("{hook}raise KeyError('no_database')"), 5, 1),
        (format!("{hook}pytest.exit('no_database', 0)"), 0, 0),
    ] {
        let files = [("test_a.py", "def test_a(): pass\n"), ("conftest.py", &conftest), ("junit.xml", "old")];
        let Some(suite) = Suite::new(&files) else { return };
        suite.muster(&["--junit=junit.xml"]).exits(code);
        let text = suite.sandbox.read("junit.xml");
        assert!(text.contains(&format!("errors=\"{errors}\"")), "{conftest}: {text}");
        assert_eq!(text.contains("no_database"), errors > 0, "{text}");
    }
}

#[test]
fn only_a_usage_error_keeps_the_old_file() {
    let sandbox = Sandbox::new();
    sandbox.write("junit.xml", "old");
    sandbox.run("run --junit=junit.xml --framework command").exits(2);
    assert_eq!(sandbox.read("junit.xml"), "old");
    sandbox.run("run --junit=junit.xml").exits(4);
    assert!(sandbox.read("junit.xml").contains("tests=\"0\""));
    sandbox.write("commands", "true");
    sandbox.run("run --junit=junit.xml --cmds commands --run-id r --cluster 127.0.0.1:1").exits(6);
    assert!(sandbox.read("junit.xml").contains("errors=\"1\""));
}
