//! The runner's state, and its reports of tests to the keeper.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;
use std::path::PathBuf;

use muster_frameworks::runner_protocol::{Item, RunnerMessage, TestResult};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::company::Company;
use crate::link::Link;
use crate::printed::Printed;
use crate::unrunnable::not_here;

/// Variables for this process that tests must not see.
pub(crate) const OWN_VARIABLES: [&str; 6] = [
    "MUSTER_RUNNER_SOCKET",
    "MUSTER_RUNNER_KEY",
    "MUSTER_RUNNER_ROLE",
    "MUSTER_RUNNER_ID",
    "MUSTER_RUNNER_STDIO",
    "MUSTER_RUNNER_DIR",
];

/// Connection, files and settings that the dialects use.
pub(crate) struct Runner {
    pub(crate) link: Link,
    pub(crate) printed: Printed,
    /// Directory for the runner's own files.
    pub(crate) dir: PathBuf,
    pub(crate) id: u64,
    /// Number of slots of the worker.
    pub(crate) slots: usize,
    /// Set while a batch runs with companions.
    pub(crate) company: Option<Company>,
}

impl Runner {
    /// Reports that none of these tests can be executed on this machine.
    pub(crate) fn none_is_here(&mut self, items: &[Item], why: &str) -> io::Result<()> {
        for item in items {
            self.begins(item.token)?;
            self.ended(not_here(item, why))?;
        }
        Ok(())
    }

    /// Returns the tests by name. If two have the same name, their results could not be told apart. Then one of them is
    /// reported as not executable.
    pub(crate) fn by_name(&mut self, items: Vec<Item>) -> io::Result<BTreeMap<String, Item>> {
        let (mut named, mut twins) = (BTreeMap::new(), Vec::new());
        for item in items {
            match named.entry(item.name().to_owned()) {
                Entry::Vacant(place) => drop(place.insert(item)),
                Entry::Occupied(_) => twins.push(item),
            }
        }
        self.none_is_here(&twins, "another test of its batch has the same name")?;
        Ok(named)
    }

    /// Reports that a test begins.
    pub(crate) fn begins(&mut self, token: u64) -> io::Result<()> {
        self.link.say(&if self.company.is_some() { Company::begins(token) } else { RunnerMessage::Start { token } })
    }

    /// Reports the result of a test. The output of the process during the test is not included. The dialect adds the
    /// relevant part to the test's output.
    pub(crate) fn ended(&mut self, mut result: TestResult) -> io::Result<()> {
        (result.stdio_bytes, result.stdio_other) = (Some(self.printed.told()), true);
        // The keeper would count the time that the test waited in its batch.
        result.wall_us.get_or_insert(0);
        let (message, released) = match &mut self.company {
            Some(company) => company.ended(result),
            None => (RunnerMessage::Result(Box::new(result)), None),
        };
        if let Some(released) = released {
            self.link.say(&RunnerMessage::Result(Box::new(released)))?;
        }
        self.link.say(&message)
    }

    /// Keeps the keeper from stopping a check whose tests the runner limits itself.
    pub(crate) fn renew_time_of_check(&mut self) -> io::Result<()> {
        if self.company.is_some() {
            self.link.say(&RunnerMessage::Companion {})?;
        }
        self.flush()
    }

    /// Reports that a program has died, and waits until its leftovers have ended. Returns the tests to repeat.
    pub(crate) fn program_died(&mut self) -> io::Result<Vec<Item>> {
        self.link.ask(&RunnerMessage::Died {})?;
        Ok(self.company.as_mut().map(Company::after_death).unwrap_or_default())
    }

    /// Returns true if the keeper has sent an unrequested message. With it, the keeper ends what runs.
    pub(crate) fn is_told(&self) -> io::Result<bool> {
        let mut fds = [PollFd::from_borrowed_fd(self.link.fd(), PollFlags::IN)];
        Ok(self.link.has_unread() || poll(&mut fds, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }))? > 0)
    }

    pub(crate) fn link(&self) -> &Link {
        &self.link
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.link.flush()
    }
}

/// Returns a runner for tests, its directory, and the keeper's end of its connection.
#[cfg(test)]
pub(crate) fn with_keeper() -> (Runner, tempfile::TempDir, std::os::unix::net::UnixStream) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (ours, keepers) = std::os::unix::net::UnixStream::pair().expect("a connection");
    let path = dir.path().join("printed");
    std::fs::write(&path, "").expect("writable");
    let printed = Printed::open(&path).expect("it is there");
    let runner = Runner { link: Link::of(ours), printed, dir: dir.path().to_owned(), id: 1, slots: 2, company: None };
    (runner, dir, keepers)
}
