//! `[[override]]`: settings for some tests that replace those of the run. `docs/muster-toml.md` is the reference.
//!
//! Later entries win, key by key. Settings and needs that a command list gives to a task itself are kept. A new key
//! needs its name in [`KEYS`], a field of [`Override`], and a line each in [`read_entry`], [`Override::over`] and
//! [`Override::onto`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use muster_input::{FileError, Section};
use muster_proto::v1::{KeyValue, Resource, RetryCauses, RetryElsewhere, RetryRules, TaskSpec};

use super::causes;
use super::patterns::Patterns;
use crate::limits::RETRIES_MAX;
use crate::needs::{self, Need};

const KEYS: [&str; 13] = [
    "crash_retries",
    "exclusive",
    "infra_retries",
    "locks",
    "needs",
    "never_on",
    "priority",
    "resources",
    "retries",
    "retry_elsewhere",
    "retry_on",
    "tests",
    "timeout",
];

/// One `[[override]]` entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Override {
    /// Number of the entry in the file, from 1.
    pub number: usize,
    /// Tests to which the override applies.
    pub tests: Patterns,
    retry: RetryRules,
    timeout: Option<Duration>,
    priority: Option<i32>,
    needs: BTreeMap<String, String>,
    resources: BTreeMap<String, u64>,
    locks: BTreeSet<String>,
    exclusive: Option<bool>,
}

impl Override {
    pub(super) fn gives_retries(&self) -> bool {
        self.retry.retries.is_some_and(|retries| retries > 0)
    }

    /// Merges this entry into the entries before it, and replaces their values.
    pub(super) fn over(&self, before: &mut Self) {
        fn put<T: Clone>(before: &mut Option<T>, now: &Option<T>) {
            if now.is_some() {
                before.clone_from(now);
            }
        }
        put(&mut before.retry.retries, &self.retry.retries);
        put(&mut before.retry.crash_retries, &self.retry.crash_retries);
        put(&mut before.retry.infra_retries, &self.retry.infra_retries);
        put(&mut before.retry.retry_on, &self.retry.retry_on);
        put(&mut before.retry.never_on, &self.retry.never_on);
        put(&mut before.retry.elsewhere, &self.retry.elsewhere);
        put(&mut before.timeout, &self.timeout);
        put(&mut before.priority, &self.priority);
        put(&mut before.exclusive, &self.exclusive);
        before.locks.extend(self.locks.clone());
        before.needs.extend(self.needs.clone());
        before.resources.extend(self.resources.clone());
    }

    /// Applies the settings to a task, except those that the task sets itself.
    pub(super) fn onto(&self, task: &mut TaskSpec) {
        if self.retry != RetryRules::default() {
            task.retry_rules = Some(Box::new(self.retry.clone()));
        }
        if let Some(timeout) = self.timeout.filter(|_| task.timeout_ms == 0) {
            task.timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        }
        if task.priority == 0 {
            task.priority = self.priority.unwrap_or(0);
        }
        let locks = self.locks.iter().filter(|lock| !task.locks.contains(lock)).cloned().collect::<Vec<_>>();
        task.locks.extend(locks);
        task.exclusive |= self.exclusive.unwrap_or(false);
        if task.exclusive || !task.locks.is_empty() {
            // A test that shares a process with others cannot wait for its own lock.
            task.group = 0;
        }
        for (key, value) in &self.needs {
            if !task.needs.iter().any(|need| need.key == *key) {
                task.needs.push(KeyValue { key: key.clone(), value: value.clone() });
            }
        }
        for (name, amount) in &self.resources {
            if !task.resources.iter().any(|resource| resource.name == *name) {
                task.resources.push(Resource { name: name.clone(), amount: *amount });
            }
        }
    }
}

/// Reads the list from a file.
pub(super) fn of(file: &Section<'_>) -> Result<Vec<Override>, FileError> {
    (1..).zip(file.entries("override")?).map(|(number, entry)| read_entry(number, &entry)).collect()
}

fn read_entry(number: usize, entry: &Section<'_>) -> Result<Override, FileError> {
    entry.only(&KEYS)?;
    let (mut labels, mut amounts) = (BTreeMap::new(), BTreeMap::new());
    for need in needs::of_section(entry)? {
        match need {
            Need::Label(key, value) => drop(labels.insert(key, value)),
            Need::Amount(name, amount) => drop(amounts.insert(name, amount)),
        }
    }
    let one = Override {
        number,
        tests: super::patterns::of_entry(entry)?,
        retry: RetryRules {
            retries: budget(entry, "retries")?,
            crash_retries: budget(entry, "crash_retries")?,
            infra_retries: budget(entry, "infra_retries")?,
            retry_on: causes_of(entry, "retry_on")?,
            never_on: causes_of(entry, "never_on")?,
            elsewhere: elsewhere(entry)?.map(i32::from),
        },
        timeout: entry.duration("timeout")?,
        priority: entry.integer("priority", i64::from(i32::MIN)..=i64::from(i32::MAX))?,
        needs: labels,
        resources: amounts,
        locks: entry.names("locks")?.unwrap_or_default().into_iter().collect(),
        exclusive: entry.boolean("exclusive")?,
    };
    let empty = Override { number, tests: one.tests.clone(), ..Override::default() };
    if one == empty { Err(entry.wrong_key("tests", "is the only key: add a setting to override")) } else { Ok(one) }
}

fn budget(entry: &Section<'_>, key: &str) -> Result<Option<u32>, FileError> {
    entry.integer(key, 0..=i64::from(RETRIES_MAX))
}

fn causes_of(entry: &Section<'_>, key: &str) -> Result<Option<RetryCauses>, FileError> {
    let Some(words) = entry.names(key)? else { return Ok(None) };
    causes::parse(words.iter().map(String::as_str)).map(Some).map_err(|problem| entry.wrong_key(key, &problem))
}

fn elsewhere(entry: &Section<'_>) -> Result<Option<RetryElsewhere>, FileError> {
    match entry.text("retry_elsewhere")?.as_deref() {
        None => Ok(None),
        Some("prefer") => Ok(Some(RetryElsewhere::Prefer)),
        Some("require") => Ok(Some(RetryElsewhere::Require)),
        Some(_) => Err(entry.wrong("retry_elsewhere", "is neither \"prefer\" nor \"require\"")),
    }
}
