//! A cluster with coordinators and workers on separate simulated machines, for tests that break something between them.
//! Coordinators cannot see the processes of a worker.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::process::{Command, Stdio};

use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::disks::Disk;
use super::net::{Net, PORT, Rule};
use crate::support::{Done, MUSTER, Running, Sandbox, published, until};

/// Machine on which users run their commands.
pub(crate) const DESK: &str = "desk";
/// Id of the run that the tests check.
pub(crate) const RUN: &str = "night";
/// Options that keep coordinators from counting as lost while the test machine is busy. If they have disks of their
/// own, all of these are files on the machine's one disk.
pub(crate) const PATIENT: &str = "--heartbeat-interval 100 --election-timeout-min 500 --election-timeout-max 1000";
/// Short worker timeout, so that a lease expires during a test. It is still thirty heartbeats of the coordinators long.
pub(crate) const SHORT_LEASES: &str = "--worker-timeout 6s";

/// A cluster whose processes and machines all end when this value is dropped.
pub(crate) struct Lab {
    // The fields are in the order in which they must be dropped.
    processes: RefCell<BTreeMap<String, Running>>,
    pub(crate) net: Net,
    /// Disks of the coordinators, in the same order. Empty if the coordinators have no disks of their own.
    pub(crate) disks: Vec<Disk>,
    pub(crate) sandbox: Sandbox,
    /// Names of the coordinators.
    pub(crate) nodes: Vec<String>,
    options: String,
}

/// Start of the message that a newly elected leader prints, before the term.
const LEADS: &str = "this node leads in term ";

impl Lab {
    /// Starts `nodes` coordinators with these options, and one worker with one slot for each name. Returns `None` if no
    /// machines can be created.
    pub(crate) fn up(nodes: usize, options: &str, workers: &[&str]) -> Option<Self> {
        Some(Self::new(nodes, options, workers)?.started(workers))
    }

    /// Works like [`Lab::up`], but gives each coordinator its own disk. Returns `None` if no disks can be created.
    pub(crate) fn on_disks(nodes: usize, options: &str, workers: &[&str]) -> Option<Self> {
        let mut lab = Self::new(nodes, options, workers)?;
        let disks: Option<Vec<_>> = lab.nodes.iter().map(|node| Disk::new(&lab.sandbox, node)).collect();
        lab.disks = disks?;
        Some(lab.started(workers))
    }

    fn new(nodes: usize, options: &str, workers: &[&str]) -> Option<Self> {
        let nodes: Vec<String> = (1..=nodes).map(|n| format!("n{n}")).collect();
        let workers: Vec<String> = workers.iter().map(|name| (*name).to_owned()).collect();
        let names: Vec<String> = nodes.iter().chain(&workers).cloned().chain([DESK.to_owned()]).collect();
        let net = Net::new(&names, &workers)?;
        let (processes, disks, sandbox) = (RefCell::new(BTreeMap::new()), Vec::new(), Sandbox::new());
        Some(Self { processes, net, disks, sandbox, nodes, options: options.to_owned() })
    }

    fn started(self, workers: &[&str]) -> Self {
        self.nodes.iter().for_each(|node| self.start(node));
        self.leader(|_| true);
        workers.iter().for_each(|worker| self.start(worker));
        self.until_workers();
        self
    }

    /// Returns the address on which a coordinator listens.
    pub(crate) fn address(&self, node: &str) -> String {
        format!("{}:{PORT}", self.net.ip(node))
    }

    /// Returns the addresses of all coordinators, separated by commas.
    pub(crate) fn everybody(&self) -> String {
        self.nodes.iter().map(|node| self.address(node)).collect::<Vec<_>>().join(",")
    }

    fn command(&self, machine: &str, program: &str) -> Command {
        let mut command = self.net.on(machine, &self.sandbox.path(""));
        command.arg(program).env_clear().stdin(Stdio::null());
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default()).env("HOME", self.sandbox.path(""));
        command
    }

    /// Starts a muster command on a machine.
    pub(crate) fn begin_at(&self, machine: &str, name: &str, line: &str) -> Running {
        let mut command = self.command(machine, MUSTER);
        command.args(line.split_whitespace());
        self.sandbox.start_command(name, command)
    }

    /// Starts a Python program on the desk. Its arguments are these words and the addresses of the coordinators.
    pub(crate) fn crowd(&self, program: &str, words: &[&str]) -> Running {
        let mut command = self.command(DESK, "python3");
        command.args(["-c", program]).args(words).arg(self.everybody());
        self.sandbox.start_command("crowd", command)
    }

    /// Starts a command for the cluster on the desk.
    pub(crate) fn begin(&self, name: &str, line: &str) -> Running {
        self.begin_at(DESK, name, &format!("{line} --cluster {}", self.everybody()))
    }

    /// Runs a command for the cluster on the desk and waits for its end.
    pub(crate) fn ask(&self, line: &str) -> Done {
        self.begin("asked", line).wait()
    }

    /// Starts a command on the desk that knows only one coordinator.
    pub(crate) fn begin_by(&self, node: &str, name: &str, line: &str) -> Running {
        self.begin_at(DESK, name, &format!("{line} --cluster {}", self.address(node)))
    }

    pub(crate) fn rows(&self, line: &str) -> Vec<Value> {
        let done = self.ask(&format!("{line} --output json"));
        assert_eq!(done.code, Some(0), "{done:?}");
        done.stdout.lines().map(|line| serde_json::from_str(line).expect("one object a line")).collect()
    }

    /// Starts a coordinator or a worker with its existing data.
    pub(crate) fn start(&self, name: &str) {
        let line = match self.nodes.iter().any(|node| node == name) {
            true => {
                let others = self.nodes.iter().filter(|node| *node != name).map(|node| self.address(node));
                let (listen, others) = (self.address(name), others.collect::<Vec<_>>().join(","));
                let peers = if others.is_empty() { others } else { format!("--enable-redundancy --peers {others}") };
                let options = &self.options;
                format!(
                    "coordinator --node-id {name} --listen {listen} --insecure --data-dir data/{name} {peers} {options}"
                )
            }
            false => {
                let everybody = self.everybody();
                format!(
                    "worker --coordinator {everybody} --name {name} --slots 1 --label host={name} --data-dir data/{name}"
                )
            }
        };
        let before = self.processes.borrow_mut().insert(name.to_owned(), self.begin_at(name, name, &line));
        assert!(before.is_none(), "{name} runs already");
    }

    /// Kills a process with SIGKILL and waits for its end.
    pub(crate) fn kill(&self, name: &str) {
        self.signal(name, Signal::KILL);
        self.take(name).wait();
    }

    /// Removes a process from the lab, so that the caller can wait for it.
    pub(crate) fn take(&self, name: &str) -> Running {
        self.processes.borrow_mut().remove(name).unwrap_or_else(|| panic!("{name} does not run"))
    }

    pub(crate) fn signal(&self, name: &str, signal: Signal) {
        let started = &self.processes.borrow()[name];
        if !self.net.is_apart(name) {
            return started.signal(signal);
        }
        let pid = only_child(started.pid()).unwrap_or_else(|| panic!("{name} has ended: {}", started.stderr()));
        kill_process(pid, signal).expect("it lives");
        // `nsenter` stops together with its child and must also be told to continue.
        if signal == Signal::CONT {
            started.signal(signal);
        }
    }

    /// Returns true if a process is alive, running or suspended.
    pub(crate) fn lives(&self, name: &str) -> bool {
        self.processes.borrow().get(name).is_some_and(|process| is_alive(&process.pid().to_string()))
    }

    /// Returns all output of a process so far.
    pub(crate) fn said(&self, name: &str) -> String {
        self.processes.borrow().get(name).map(|process| process.stdout() + &process.stderr()).unwrap_or_default()
    }

    /// Returns the newest term in which a node reported to lead, and that node. Reads the output of the nodes, so it
    /// needs no connection.
    pub(crate) fn led(&self) -> Option<(u64, String)> {
        self.nodes.iter().filter_map(|node| Some((term_led(&self.said(node))?, node.clone()))).max()
    }

    /// Waits until the newest leader, according to its own output, matches. Returns its name.
    pub(crate) fn leader(&self, fits: impl Fn(&str) -> bool) -> String {
        let mut leader = None;
        let found = || {
            leader = self.led().map(|(_, node)| node).filter(|node| fits(node));
            leader.is_some()
        };
        until(found, || self.all_said());
        leader.expect("it was waited for")
    }

    /// Returns the number of elections that a coordinator has won.
    pub(crate) fn elections(&self) -> usize {
        let led = |node: &String| self.said(node).lines().filter(|line| line.starts_with(LEADS)).count();
        self.nodes.iter().map(led).sum()
    }

    pub(crate) fn all_said(&self) -> String {
        let processes = self.processes.borrow();
        let said = processes.iter().map(|(name, process)| {
            let text = process.stdout() + &process.stderr();
            let last: Vec<_> = text.lines().rev().take(40).collect();
            format!("==== {name}\n{}", last.into_iter().rev().collect::<Vec<_>>().join("\n"))
        });
        said.collect::<Vec<_>>().join("\n")
    }

    /// Returns all coordinators except `node`.
    pub(crate) fn others(&self, node: &str) -> Vec<String> {
        self.nodes.iter().filter(|other| *other != node).cloned().collect()
    }

    /// Returns the names of all started workers.
    pub(crate) fn workers(&self) -> Vec<String> {
        self.processes.borrow().keys().filter(|name| !self.nodes.contains(name)).cloned().collect()
    }

    /// Waits until the cluster knows all workers.
    fn until_workers(&self) {
        let wanted: BTreeSet<String> = self.workers().into_iter().collect();
        let known = || self.rows("workers").iter().map(|row| text(&row["name"])).collect::<BTreeSet<_>>() == wanted;
        until(known, || format!("{wanted:?}: {:?}\n{}", self.ask("workers"), self.all_said()));
    }

    /// Checks that a worker works, with a task that only this worker can run.
    pub(crate) fn works(&self, worker: &str) {
        self.sandbox.write("own.txt", "own\ttrue\n");
        self.ask(&format!("run --cmds own.txt --needs host={worker}")).exits(0).says("1 selected = 1 passed");
    }

    /// Writes a list of commands, each of which appends its name to `effects` when it starts. Commands from `held` on
    /// also append it to `waiting` and wait until they may continue. Each command holds a lock while any of its
    /// processes is alive. If an earlier start still holds the lock, the command appends its name to `overlaps`.
    pub(crate) fn jobs(&self, count: usize, held: usize) {
        let line = |n: usize| {
            let name = name(n);
            let wait = match n < held {
                true => "sleep 0.02".to_owned(),
                false => {
                    format!("echo {name} >> waiting; until test -e open && ! grep -qx {name} open; do sleep 0.05; done")
                }
            };
            let mark = format!("exec 9>>lock-{name}; flock -n 9 || echo {name} >> overlaps");
            format!("{name}\tsh -c '{mark}; echo {name} >> effects; {wait}'\n")
        };
        self.sandbox.write("jobs.txt", (0..count).map(line).collect::<String>());
    }

    pub(crate) fn start_run(&self) -> Running {
        self.start_run_of("run --cmds jobs.txt")
    }

    /// Starts the run with another `muster` command line.
    pub(crate) fn start_run_of(&self, line: &str) -> Running {
        self.begin("run", &format!("{line} --run-id {RUN} --output json"))
    }

    /// Lets the waiting tasks continue.
    pub(crate) fn open(&self) {
        self.open_but(&[]);
    }

    /// Lets the waiting tasks continue, except those with these names.
    pub(crate) fn open_but(&self, names: &[String]) {
        published::open_but(&self.sandbox, names);
    }

    /// Returns true if any process of a started task is alive, on any machine.
    pub(crate) fn executes(&self, task: &str) -> bool {
        let lock = self.sandbox.path(format!("lock-{}", task.replace('/', "-")));
        let lock = File::open(lock).expect("it was started");
        flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err()
    }

    /// Returns the number of starts of each task.
    pub(crate) fn starts(&self) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for line in self.sandbox.lines("effects") {
            *counts.entry(line).or_insert(0) += 1;
        }
        counts
    }

    /// Waits until `count` of the waiting tasks have started.
    pub(crate) fn until_held(&self, count: usize, run: &Running) {
        let wait = || self.sandbox.lines("waiting").len() == count;
        until(wait, || format!("{:?}\n{}{}\n{}", self.starts(), run.stdout(), run.stderr(), self.all_said()));
    }

    /// Returns the task that waits on a worker.
    pub(crate) fn held_by(&self, worker: &str) -> String {
        let mut held = None;
        let there = || {
            let waiting = self.sandbox.lines("waiting");
            let leased = self.rows(&format!("tasks {RUN} --state leased --worker {worker}"));
            let mut names = leased.iter().filter(|row| row["type"] == "task").map(|row| text(&row["name"]));
            held = names.find(|name| waiting.contains(name));
            held.is_some()
        };
        until(there, || format!("{worker}: {:?}", self.ask(&format!("tasks {RUN}"))));
        held.expect("it was waited for")
    }

    /// Waits until a task has been started a second time.
    pub(crate) fn until_started_again(&self, task: &str) {
        let again = || self.starts()[task] == 2;
        until(again, || format!("{task}: {:?}\n{:?}\n{}", self.starts(), self.ask("workers"), self.all_said()));
    }

    /// Waits until all coordinators answer and are at the same log entry. Checks that they have the same state there.
    #[track_caller]
    pub(crate) fn until_equal(&self) {
        let mut rows = Vec::new();
        let equal = || {
            rows = self.rows("nodes --checksum");
            let at: BTreeSet<_> = rows.iter().map(|row| row["checksum_applied"].as_u64()).collect();
            rows.len() == self.nodes.len() && at.len() == 1 && !at.contains(&None)
        };
        until(equal, || format!("{:?}\n{}", self.ask("nodes --checksum"), self.all_said()));
        let states: BTreeSet<_> = rows.iter().map(|row| text(&row["checksum"])).collect();
        assert_eq!(states.len(), 1, "the states differ: {rows:?}");
    }

    /// Returns rules that cut these machines off from all others, in both directions.
    pub(crate) fn isolate(&self, names: &[String]) -> Vec<Rule> {
        let all = self.nodes.iter().cloned().chain(self.workers()).chain([DESK.to_owned()]);
        let cut = |one: &String| {
            let others = all.clone().filter(move |other| other != one);
            others.map(|other| Rule::Cut(one.clone(), other)).collect::<Vec<_>>()
        };
        names.iter().flat_map(cut).collect()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        if std::thread::panicking() {
            writeln!(std::io::stderr(), "{}", self.all_said()).expect("standard error is there");
        }
        // Stopped processes must continue before the lab can wait for them.
        for process in self.processes.borrow().values() {
            process.signal(Signal::CONT);
        }
    }
}

/// Returns the name of a task.
pub(crate) fn name(task: usize) -> String {
    format!("task-{task}")
}

/// Returns the last term in which a node reported to lead. Returns `None` if it has since reported another leader or
/// none.
fn term_led(said: &str) -> Option<u64> {
    let last = said.lines().rev().find(|line| line.contains(" in term ") && line.contains(" lead"))?;
    let term = last.strip_prefix(LEADS)?;
    term.parse().ok()
}

/// Returns the only child of a process that just waits for this child.
fn only_child(pid: u32) -> Option<Pid> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).ok()?;
    Pid::from_raw(children.trim().parse().ok()?)
}

/// Returns true if a process with this id exists and has not ended.
fn is_alive(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    !stat.is_empty() && !stat.contains(") Z ")
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}")).to_owned()
}
