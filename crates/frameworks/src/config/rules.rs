//! Applies the rules of `muster.toml` for tests to their tasks, by name: overrides, and the list of quarantined tests.
//! The submitter of a run applies them to all tasks as they become known, and reports the notices.

use std::path::Path;

use muster_input::{Document, FileError};
use muster_proto::v1::TaskSpec;

use super::finder::Finder;
use super::overrides::{self, Override};
use super::quarantine::{self, Listed};
use crate::adapter::CONFIG;
use crate::limits::CONFIG_NOTICES_MAX;

/// Rules of a project for its tests.
#[derive(Clone, Debug, Default)]
pub struct TestRules {
    overrides: Vec<Counted<Override>>,
    overridden: Finder,
    quarantine: Vec<Counted<Listed>>,
    quarantined: Finder,
    today: String,
    /// True if all rules were applied to tasks, and not only the quarantine list.
    applied: bool,
}

/// Entry with the number of tests that it has matched so far.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Counted<T> {
    entry: T,
    tests: u64,
}

impl<T> Counted<T> {
    fn all(entries: Vec<T>) -> Vec<Self> {
        entries.into_iter().map(|entry| Self { entry, tests: 0 }).collect()
    }
}

impl TestRules {
    /// Reads the rules from the file; there are none if it does not exist. `today` is the day of the submission, as
    /// YYYY-MM-DD.
    ///
    /// # Errors
    /// Fails if the file cannot be used. The error says where and why.
    pub fn read(path: &Path, today: &str) -> Result<Self, FileError> {
        super::read(path)?.map_or_else(|| Ok(Self::default()), |file| Self::of(&file, today))
    }

    fn of(file: &Document, today: &str) -> Result<Self, FileError> {
        let file = file.section()?;
        let (overrides, quarantine) = (overrides::of(&file)?, quarantine::of(&file)?);
        Ok(Self {
            overridden: Finder::of(overrides.iter().map(|one| &one.tests)),
            overrides: Counted::all(overrides),
            quarantined: Finder::of(quarantine.iter().map(|one| &one.tests)),
            quarantine: Counted::all(quarantine),
            today: today.to_owned(),
            applied: false,
        })
    }

    /// Returns true if some failures may not count, because of a quarantine or a retry.
    pub fn may_excuse_failures(&self) -> bool {
        self.quarantine.iter().any(|listed| !listed.entry.is_over(&self.today))
            || self.overrides.iter().any(|one| one.entry.gives_retries())
    }

    /// Applies all rules to these tasks.
    pub fn apply(&mut self, tasks: &mut [TaskSpec]) {
        self.applied = true;
        for task in tasks.iter_mut() {
            let mut all = Override::default();
            for found in self.overridden.find(&task.name) {
                let one = &mut self.overrides[found];
                one.tests += 1;
                one.entry.over(&mut all);
            }
            all.onto(task);
        }
        self.quarantine(tasks);
    }

    /// Applies only the current quarantine list. It replaces the one with which these tasks were submitted.
    pub fn quarantine(&mut self, tasks: &mut [TaskSpec]) {
        for task in tasks {
            task.quarantine = None;
            for found in self.quarantined.find(&task.name) {
                let listed = &mut self.quarantine[found];
                listed.tests += 1;
                if !listed.entry.is_over(&self.today) {
                    task.quarantine = Some(Box::new(listed.entry.quarantine.clone()));
                }
            }
        }
    }

    /// Returns notices for people when all tasks are known: expired entries, and entries that match no task.
    pub fn notices(&self) -> Vec<String> {
        let over = self.quarantine.iter().filter(|listed| listed.entry.is_over(&self.today)).map(is_over);
        let idle = self.quarantine.iter().filter(|listed| listed.tests == 0 && !listed.entry.is_over(&self.today));
        let idle = idle.map(|Counted { entry: Listed { number, tests, quarantine }, .. }| {
            let (tests, owner) = (tests.shown(), &quarantine.owner);
            format!("WARNING entry {number} of [[quarantine]] in {CONFIG} ({tests}; owner {owner}) matches no test of this run")
        });
        let unused = self.overrides.iter().filter(|one| one.tests == 0).map(|Counted { entry, .. }| {
            let (number, tests) = (entry.number, entry.tests.shown());
            format!("WARNING entry {number} of [[override]] in {CONFIG} ({tests}) matches no test of this run")
        });
        let overridden: Vec<_> = if self.applied { unused.collect() } else { Vec::new() };
        bounded(over.collect()).chain(bounded(idle.collect())).chain(bounded(overridden)).collect()
    }
}

fn is_over(Counted { entry: Listed { number, tests, quarantine }, tests: count }: &Counted<Listed>) -> String {
    let (tests, owner, until) = (tests.shown(), &quarantine.owner, &quarantine.until);
    let count = match count {
        1 => "1 test of this run counts again".to_owned(),
        count => format!("{count} tests of this run count again"),
    };
    format!(
        "WARNING entry {number} of [[quarantine]] in {CONFIG} ({tests}; owner {owner}) expired after {until}: {count}"
    )
}

/// Returns the first lines, and the number of the remaining ones.
fn bounded(mut lines: Vec<String>) -> impl Iterator<Item = String> {
    let more = lines.len().saturating_sub(CONFIG_NOTICES_MAX);
    lines.truncate(CONFIG_NOTICES_MAX);
    lines.into_iter().chain((more > 0).then(|| format!("WARNING the same for {more} more entries")))
}

#[cfg(test)]
mod tests {
    use muster_proto::v1::{KeyValue, RetryElsewhere, RetryRules};

    use super::super::causes;
    use super::*;

    fn rules(text: &str) -> Result<TestRules, String> {
        let path = Path::new("/p/muster.toml");
        super::super::parse(path, text)
            .and_then(|file| TestRules::of(&file, "2026-06-15"))
            .map_err(|error| error.to_string())
    }

    fn tasks(names: &[&str]) -> Vec<TaskSpec> {
        names.iter().map(|name| TaskSpec { name: (*name).into(), ..TaskSpec::default() }).collect()
    }

    fn entry(tests: &str, owner: &str, until: &str) -> String {
        format!("[[quarantine]]\ntests = {tests}\nowner = \"{owner}\"\nuntil = {until}\n")
    }

    #[test]
    fn quarantine_includes_its_last_day() {
        let text = [
            entry("\"net/*\"", "ann", "\"2026-06-15\""),
            entry("[\"net/b\", \"x\"]", "bob", "2026-12-31"),
            entry("\"old\"", "cid", "2026-06-14T23:59:59Z"),
        ];
        let mut rules = rules(&(text.concat() + "reason = \"r\"\n")).expect("right");
        let mut tasks = tasks(&["net/a", "net/b", "x", "old", "other"]);
        tasks[4].quarantine = Some(Box::default());
        rules.apply(&mut tasks);
        let owners: Vec<_> = tasks.iter().map(|task| task.quarantine.as_ref().map(|q| q.owner.as_str())).collect();
        assert_eq!(owners, [Some("ann"), Some("bob"), Some("bob"), None, None], "what a task had before is forgotten");
        assert_eq!(tasks[1].quarantine.as_ref().map(|q| q.until.as_str()), Some("2026-12-31"));
        assert_eq!(
            rules.notices(),
            [
                "WARNING entry 3 of [[quarantine]] in muster.toml (old; owner cid) expired after 2026-06-14: 1 test of this run \
              counts again"
            ]
        );
    }

    #[test]
    fn unused_entry_reports_are_limited() {
        let one = rules(&entry("[\"a\", \"b\"]", "ann", "\"2027-01-01\"")).expect("right");
        let line =
            "WARNING entry 1 of [[quarantine]] in muster.toml (a and 1 more; owner ann) matches no test of this run";
        assert_eq!(one.notices(), [line]);
        let many = rules(&entry("\"a\"", "ann", "\"2027-01-01\"").repeat(CONFIG_NOTICES_MAX + 3)).expect("right");
        assert_eq!(many.notices().len(), CONFIG_NOTICES_MAX + 1);
        assert_eq!(many.notices()[CONFIG_NOTICES_MAX], "WARNING the same for 3 more entries");
    }

    #[test]
    fn task_beats_the_latest_override() {
        let text = "
            [[override]]
            tests = '*'
            retries = 2
            timeout = '1500ms'
            needs = { os = 'linux', disk = 'fast' }
            [[override]]
            tests = ['net/*', 'other']
            retries = 0
            infra_retries = 5
            retry_on = ['timeout', 'exit:75']
            never_on = 'crash'
            priority = -3
            resources = { memory_mib = 2000 }
            [[override]]
            tests = 'net/b'
            needs.disk = 'slow'
            [[override]]
            tests = 'gone'
            crash_retries = 0
            retry_elsewhere = 'require'
            [[override]]
            tests = 'x'
            retry_elsewhere = 'require'
        ";
        let mut rules = rules(text).expect("right");
        let mut tasks = tasks(&["net/a", "net/b", "x"]);
        tasks[1].timeout_ms = 7;
        tasks[1].needs = vec![KeyValue { key: "os".into(), value: "bsd".into() }];
        rules.apply(&mut tasks);
        let retry = tasks[0].retry_rules.clone().expect("rules");
        assert_eq!((retry.retries, retry.crash_retries, retry.infra_retries), (Some(0), None, Some(5)));
        let shown = [&retry.retry_on, &retry.never_on].map(|causes| causes::shown(causes.as_ref()));
        assert_eq!(shown, ["timeout, exit:75", "crash"]);
        assert_eq!((tasks[0].timeout_ms, tasks[0].priority, tasks[0].resources[0].amount), (1_500, -3, 2_000));
        let needs =
            |at: usize| tasks[at].needs.iter().map(|need| format!("{}={}", need.key, need.value)).collect::<Vec<_>>();
        assert_eq!(
            (needs(0), needs(1)),
            (vec!["disk=fast".to_owned(), "os=linux".into()], vec!["os=bsd".into(), "disk=slow".into()])
        );
        assert_eq!(tasks[1].timeout_ms, 7);
        assert_eq!(tasks[2].retry_rules.as_ref().and_then(|rules| rules.retries), Some(2));
        let elsewhere = |at: usize| tasks[at].retry_rules.as_deref().map(RetryRules::elsewhere);
        assert_eq!((elsewhere(1), elsewhere(2)), (Some(RetryElsewhere::Unspecified), Some(RetryElsewhere::Require)));
        let line = "WARNING entry 4 of [[override]] in muster.toml (gone) matches no test of this run";
        assert_eq!(rules.notices(), [line]);
        let once = tasks.clone();
        rules.apply(&mut tasks);
        assert_eq!(tasks, once, "putting it on again changes nothing");
    }

    #[test]
    fn tests_with_locks_leave_their_group() {
        let text = "
            [[override]]
            tests = ['db/*', 'both']
            locks = ['database']
            [[override]]
            tests = ['alone', 'both']
            exclusive = true
            locks = 'port 80'
        ";
        let mut rules = rules(text).expect("right");
        let mut tasks = tasks(&["db/a", "both", "alone", "x"]);
        tasks.iter_mut().for_each(|task| task.group = 7);
        tasks[0].locks = vec!["own".into()];
        rules.apply(&mut tasks);
        rules.apply(&mut tasks);
        let wants = tasks.iter().map(|task| (task.locks.join(","), task.exclusive, task.group));
        let expected =
            [("own,database", false, 0), ("database,port 80", true, 0), ("port 80", true, 0), ("", false, 7)];
        assert_eq!(wants.collect::<Vec<_>>(), expected.map(|(locks, alone, group)| (locks.to_owned(), alone, group)));
    }

    #[test]
    fn override_errors_name_entry_and_key() {
        for (key, says) in [
            ("", "`tests` is the only key"),
            (
                "retrys = 3",
                "`retrys` is not known; known keys are crash_retries, exclusive, infra_retries, locks, needs, never_on",
            ),
            ("retries = 101", "`retries = 101` must be from 0 to 100"),
            ("retries = 'many'", "`retries = \"many\"` is not a whole number"),
            ("retry_on = ['flaky']", "`retry_on` has `flaky`: use test, crash, timeout, infra"),
            ("retry_on = []", "`retry_on` is empty"),
            ("retry_elsewhere = 'never'", "`retry_elsewhere = \"never\"` is neither \"prefer\" nor \"require\""),
            ("timeout = 'soon'", "`timeout` 'soon' is not a duration: write"),
            ("timeout = '0s'", "`timeout` must be above zero"),
            ("priority = 3000000000", "`priority = 3000000000` must be from"),
            ("needs = { cpu = 0 }", "`needs.cpu = 0` is not valid"),
            ("needs = 'os'", "`needs = \"os\"` is not a table"),
            ("locks = []", "`locks` is empty"),
            ("exclusive = 1", "`exclusive = 1` must be true or false"),
            ("resources = { gpu = 0 }", "`resources.gpu = 0` is not a whole number above 0"),
        ] {
            let error = rules(&format!("[[override]]\ntests = 'a'\n{key}\n")).expect_err(key);
            let line = if key.is_empty() { 2 } else { 3 };
            let begin = format!("/p/muster.toml:{line}: entry 1 of [[override]]: ");
            assert!(error.starts_with(&begin) && error.contains(says), "{error}");
        }
    }

    #[test]
    fn values_count_as_tools_write_them() {
        let entry = |lines: &str| rules(&format!("[[override]]\ntests = 'a'\n{lines}\n"));
        for (one, other) in [
            ("timeout = 90", "timeout = '1m 30s'"),
            ("timeout = '1.5'", "timeout = '1500ms'"),
            ("retries = '3'", "retries = 3"),
            ("exclusive = 'TRUE'", "exclusive = true"),
            ("needs = { os = 'linux', cpu = 2 }", "needs = { os = 'linux' }\nresources = { cpu = 2 }"),
            ("locks = 'db'", "locks = ['db']"),
        ] {
            let read = |text| entry(text).map(|rules| (rules.overrides, rules.quarantine)).expect(text);
            assert_eq!(read(one), read(other), "{one}");
        }
    }

    #[test]
    fn quarantine_errors_name_the_key() {
        let right = entry("\"a\"", "ann", "\"2027-01-01\"");
        for (text, says) in [
            (
                format!("{right}[[quarantine]]\ntests = \"a\"\nuntil = \"2027-01-01\""),
                "entry 2 of [[quarantine]]: `owner` is missing",
            ),
            (
                format!("{right}ticket = 3"),
                "entry 1 of [[quarantine]]: `ticket` is not known; known keys are owner, reason, tests, until",
            ),
            (entry("\"a\"", "ann", "\"2027-02-30\""), "`until = \"2027-02-30\"` is not a date"),
            (
                entry("\"a\"", "ann", "\"tomorrow\""),
                "muster.toml:4: entry 1 of [[quarantine]]: `until = \"tomorrow\"` is not a date",
            ),
            (entry("\"a\"", "ann", "2027"), "`until = 2027` is not a date"),
            (entry("[]", "ann", "\"2027-01-01\""), "`tests` is empty"),
            (entry("[{}]", "ann", "\"2027-01-01\""), "`tests = [...]` is not a string or a list of strings"),
            (entry("\"a\"", "", "\"2027-01-01\""), "`owner` is empty"),
            (entry("\"a\"", &"x".repeat(600), "\"2027-01-01\""), "...\"` is longer than"),
            ("[quarantine]\ntests = \"a\"".into(), "not a list of tables: write [[quarantine]]"),
        ] {
            let error = rules(&text).expect_err(&text);
            assert!(error.starts_with("/p/muster.toml:") && error.contains(says), "{error}");
        }
    }
}
