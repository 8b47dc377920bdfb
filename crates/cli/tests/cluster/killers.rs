//! Runs a pytest suite in which some tests kill their own process. In the same run, a worker and a leader are killed.

use std::collections::BTreeMap;
use std::fs;

use serde_json::Value;

use super::FOUR;
use super::rig::Cluster;
use crate::support::junit::Junit;
use crate::support::{Sandbox, python, until};

/// Number of files in the suite, and number of tests in each file.
const FILES: usize = 8;
const TESTS: usize = 5;

/// Files whose third test kills its process, and the file whose tests wait.
const KILLERS: [usize; 2] = [1, 6];
const HELD: usize = 3;

fn suite(sandbox: &Sandbox) {
    sandbox.write("pytest.ini", "[pytest]\n");
    for file in 0..FILES {
        let more = match file {
            HELD => "    while not os.path.exists('open'): time.sleep(0.01)\n",
            file if KILLERS.contains(&file) => "    if n == 2: os.kill(os.getpid(), signal.SIGKILL)\n",
            _ => "",
        };
        let text = format!(
            "import os, signal, time, pytest\n\n@pytest.mark.parametrize('n', range({TESTS}))\ndef test_it(n):\n    \
             with open('effects', 'a') as file: file.write(f'{file}-{{n}}\\n')\n{more}"
        );
        sandbox.write(&format!("test_{file}.py"), text);
    }
}

/// Returns the result of each test of a run, with the outcomes of its attempts.
fn results(cluster: &Cluster, run: &str) -> BTreeMap<String, (String, Vec<String>)> {
    let lines = cluster.sandbox.json(&format!("tasks {run} --output json --cluster {}", cluster.addresses));
    let text = |value: &Value| value.as_str().expect("a word").to_owned();
    let tasks = lines.iter().filter(|line| line["type"] == "task").map(|task| {
        let attempts = task["attempts"].as_array().expect("a list").iter();
        (text(&task["name"]), (text(&task["result"]), attempts.map(|attempt| text(&attempt["outcome"])).collect()))
    });
    tasks.collect()
}

#[test]
fn killed_nodes_cost_no_other_tests() {
    let Some(python) = python::python() else { return };
    let sandbox = Sandbox::new();
    suite(&sandbox);
    let cluster = Cluster::in_sandbox(sandbox, FOUR);
    let options = format!("--run-id night --workspace none --python {}", python.display());
    let run = cluster.sandbox.start("run", &format!("run --cluster {} {options}", cluster.addresses));
    let effects = || cluster.effects();
    let waits = || effects().keys().any(|name| name.starts_with(&format!("{HELD}-")));
    until(waits, || format!("{:?}\n{}{}", effects(), run.stdout(), run.stderr()));
    let victim = holder(&cluster);
    cluster.cluster(&format!("kill {victim}")).exits(0);
    let lost = cluster.leader(|_| true);
    cluster.cluster("kill leader").exits(0).says(&lost);
    cluster.leader(|name| name != lost);
    cluster.open();
    let total = FILES * TESTS;
    run.wait().exits(1).says(&format!("{total} selected = {} passed + 2 crashed\n", total - 2)).says("SIGKILL");
    let results = results(&cluster, "night");
    assert_eq!(results.len(), total);
    assert!(results.values().any(|(_, outcomes)| outcomes.contains(&"lost".to_owned())), "{results:?}");
    for (name, (result, outcomes)) in &results {
        let kills = KILLERS.iter().any(|file| name.contains(&format!("test_{file}.py")) && name.ends_with("[2]"));
        let own: Vec<_> =
            outcomes.iter().filter(|outcome| !["lost", "preempted", "returned"].contains(&outcome.as_str())).collect();
        match kills {
            true => assert_eq!((result.as_str(), &own[..]), ("crashed", &[&"crashed".to_owned(); 2][..]), "{name}"),
            false => assert_eq!((result.as_str(), &own[..]), ("passed", &[&"passed".to_owned()][..]), "{name}"),
        }
    }
    // Tests that were only queued on the killed worker had not begun, so they start only once.
    let again = |name: &&String| !KILLERS.iter().any(|file| **name == format!("{file}-2"));
    let effects = effects();
    let twice: Vec<_> = effects.iter().filter(|(_, times)| **times > 1).map(|(name, _)| name).filter(again).collect();
    assert!(twice.len() <= 1, "only what the worker ran: {twice:?}");
}

/// Returns the worker on which a test waits.
fn holder(cluster: &Cluster) -> String {
    let mut found = None;
    let running = || {
        let line = format!("tasks night --state leased --output json --cluster {}", cluster.addresses);
        let lines = cluster.sandbox.json(&line);
        let waits = lines
            .iter()
            .find(|line| line["name"].as_str().is_some_and(|name| name.contains(&format!("test_{HELD}.py"))));
        found = waits.and_then(|line| line["worker"].as_str().map(str::to_owned));
        found.is_some()
    };
    until(running, || {
        format!("{:?}", cluster.sandbox.json(&format!("tasks night --output json --cluster {}", cluster.addresses)))
    });
    found.expect("it was waited for")
}

/// Content of each of two files. The first test waits, and the second one kills its process.
const KILLED: &str = "\
import os, signal, time, pytest

@pytest.fixture(scope='module')
def shared(): return 1

def test_1(shared):
    with open('effects', 'a') as file: file.write(__name__ + '\\n')
    while not os.path.exists('open'): time.sleep(0.01)

class TestMore:
    def test_2(self, shared): os.kill(os.getpid(), signal.SIGKILL)
    @pytest.mark.xdist_group('last')
    def test_3(self): pass
";

#[test]
fn leader_loss_costs_no_extra_tests() {
    let Some(python) = python::python() else { return };
    let sandbox = Sandbox::new();
    sandbox.write("pytest.ini", "[pytest]\n");
    ["test_a.py", "test_b.py"].iter().for_each(|file| drop(sandbox.write(file, KILLED)));
    let cluster = Cluster::in_sandbox(sandbox, FOUR);
    for by in ["none", "file", "class", "mark"] {
        let options = format!("--run-id {by} --group-by {by} --workspace none --python {}", python.display());
        let line = format!("run --cluster {} {options} --junit {by}.xml", cluster.addresses);
        let run = cluster.sandbox.start("run", &line);
        until(|| cluster.effects().len() == 2, || format!("{:?}\n{}{}", cluster.effects(), run.stdout(), run.stderr()));
        let lost = cluster.leader(|_| true);
        cluster.cluster("kill leader").exits(0).says(&lost);
        // The tests kill their processes while there is no leader.
        cluster.open();
        run.wait().exits(1).says("6 selected = 4 passed + 2 crashed").says("SIGKILL");
        let junit = Junit::parse(&cluster.sandbox.read(format!("{by}.xml")));
        assert_eq!((junit.tests, junit.ends.len()), (6, 6), "--group-by {by}: {:?}", junit.ends);
        for (name, (_, outcomes)) in results(&cluster, by) {
            let wanted: &[&str] = if name.ends_with("test_2") { &["crashed", "crashed"] } else { &["passed"] };
            assert_eq!(outcomes, wanted, "{name}, --group-by {by}");
        }
        assert_eq!(cluster.sandbox.lines("effects").len(), 2, "what waited ran once, --group-by {by}");
        ["effects", "open"].iter().for_each(|file| fs::remove_file(cluster.sandbox.path(file)).expect("it is there"));
        cluster.cluster(&format!("start {lost}")).exits(0);
        cluster.until_caught_up(&lost);
    }
}
