//! Reads how pytest ended on the workers. Each worker keeps this in a file. The file is read through the current
//! leader, so a change of leaders costs only time.

use std::collections::{BTreeMap, BTreeSet};

use muster_client::{Backoff, ClientError, Connector, RetryPolicy};
use muster_frameworks::Framework;
use muster_proto::session_end::SessionEnd;
use muster_proto::v1::{AttemptReport, Outcome, OutputRequest, RunSummary, RunnersEnded, TaskRow};
use muster_report::ends::{can_be_joined, can_fail, count_for, request, rewrites};
use tokio::time::Instant;

use super::super::outputs;
use super::deaths::{self, Deaths};
use super::joint::Joint;
use super::loaded::{Trouble, trouble};
use super::stored_end;
use crate::exit_code::{FAILED, INCOMPLETE};
use crate::host::{Reader, Session};
use crate::limits::{FINISH_WAIT_MAX, FINISH_WAIT_SILENT};
use crate::report::{Event, Reports, sanitise};
use crate::signals::Interrupts;
use crate::workspace::is_copied;

/// Workers on which pytest has run tests of a run.
#[derive(Debug, Default)]
pub(crate) struct SessionEnds {
    /// Indices of the tests that each worker ran, by its name.
    workers: BTreeMap<String, BTreeSet<u32>>,
    /// Set if pytest ends once more, with the reports of all workers.
    pub(crate) joint: Option<Joint>,
    /// True if coverage is measured, which can fail the run at the end of pytest.
    pub(crate) has_coverage: bool,
    /// True if the run writes expected results anew. Some plugins do that only at the end of pytest.
    pub(crate) rewrites: bool,
    /// Options of the run whose files stay on the workers.
    writes: Option<String>,
    /// True if the workers have copies of the project, from which files are fetched.
    pub(crate) in_copy: bool,
    /// True if they write these files outside their copies.
    is_outside: bool,
    /// True if the workers keep their reports for a join, by this command or another one.
    can_be_joined: bool,
    /// Time since which this process hosts a run that it has taken over, in milliseconds since 1970.
    pub(crate) hosted_since_ms: Option<u64>,
    /// Time at which the last test began in a loaded suite.
    last_start_ms: u64,
    deaths: Deaths,
}

impl SessionEnds {
    /// Creates the value for a run that another command has submitted.
    pub(crate) fn of(run: &RunSummary) -> Self {
        let can_be_joined = can_be_joined(run);
        let in_copy = is_copied(run.options.as_ref());
        Self { can_be_joined, in_copy, has_coverage: can_fail(run), rewrites: rewrites(run), ..Self::default() }
    }

    /// Returns true if the submitting command of this ended run did not get to join the reports of the workers.
    pub(crate) fn lacks_join(run: &RunSummary) -> bool {
        can_be_joined(run) && count_for(run) && run.joined_end.is_none()
    }

    /// Records which worker ran a test.
    pub(crate) fn note(&mut self, run: &RunSummary, row: &TaskRow) {
        let options = run.options.as_ref();
        if options.is_none_or(|options| options.framework != Framework::Pytest.name()) {
            return;
        }
        if let Some(runner) = options.and_then(|options| options.runner.as_ref()).filter(|_| self.workers.is_empty()) {
            let stay = !runner.writes.is_empty() && (runner.writes_in_copy || !self.in_copy);
            self.writes = stay.then(|| sanitise::line(&runner.writes.join(", ")).into_owned());
            self.is_outside = runner.writes_in_copy;
        }
        self.deaths.note(row);
        for attempt in &row.attempts {
            let loaded = attempt.report.as_ref().filter(|report| report.outcome() != Outcome::Env);
            self.last_start_ms = self.last_start_ms.max(loaded.map_or(0, |report| report.started_wall_ms));
            match attempt.report.as_ref().map(AttemptReport::outcome) {
                Some(Outcome::Passed | Outcome::Failed | Outcome::Skipped) => {
                    self.workers.entry(attempt.worker.clone()).or_default().insert(row.index);
                }
                // Without this worker's reports, the joined ones would lack the failure.
                Some(Outcome::Crashed | Outcome::TimedOut) if self.joint.is_some() => {
                    self.workers.entry(attempt.worker.clone()).or_default();
                }
                _ => {}
            }
        }
    }

    /// Returns true if the run is not green while an end is unknown.
    pub(crate) fn must_be_known(&self) -> bool {
        self.has_coverage || self.can_be_joined
    }

    /// Warns if processes were killed, and makes a failed end incomplete.
    pub(crate) fn explain(&self, is_local: bool, troubles: &mut Vec<Trouble>, reports: &mut Reports) {
        if is_local && !self.has_coverage {
            self.deaths.excuse_quarantined(troubles, reports);
        }
        // On a cluster, a process without a finished test has lost nothing.
        if !self.deaths.has_any(|worker| is_local || self.workers.contains_key(worker)) {
            return;
        }
        let has_failed = troubles.iter().any(|trouble| trouble.code == FAILED);
        if self.has_coverage || has_failed || is_local && self.deaths.of_all {
            deaths::warn(troubles, reports);
        }
        if self.rewrites {
            let line = "a process of pytest was killed, so some snapshots may not be updated: run the tests again";
            troubles.push(Trouble { code: INCOMPLETE, line: line.to_owned() });
        }
    }

    /// Returns true if a failed end of one worker says nothing about the run.
    fn needs_join(&self) -> bool {
        (self.can_be_joined || self.joint.is_some()) && self.workers.len() > 1
    }

    /// Completes the troubles of ends that were not joined: explains a failed limit, and adds lost files.
    fn without_join(&self, mut troubles: Vec<Trouble>) -> Vec<Trouble> {
        if let Some(last) = troubles.iter_mut().rfind(|one| one.code == FAILED && self.workers.len() > 1) {
            last.line.push_str("; a worker checks a limit against its own tests only");
        }
        troubles.iter_mut().filter(|_| self.needs_join()).for_each(|trouble| trouble.code = INCOMPLETE);
        troubles.extend(self.lost_files());
        troubles
    }

    /// Returns a trouble if the files that the user asked for are lost, or cover only some of the tests.
    fn lost_files(&self) -> Option<Trouble> {
        let options = self.writes.as_ref().filter(|_| self.is_outside || self.workers.len() > 1)?;
        let what = match self.is_outside {
            true => "stay on the workers: choose a path in the project",
            false => "cover one worker's tests each: use --workspace snapshot",
        };
        let line = format!("the files for {options} {what}, or run without --cluster");
        Some(Trouble { code: INCOMPLETE, line })
    }

    /// Waits for the end of pytest on every worker. Reports what pytest printed there, or here if their reports are joined.
    /// Returns the reasons why the run is not green, if any.
    pub(crate) async fn finish(
        &self,
        session: &Session,
        interrupts: &Interrupts,
        reports: &mut Reports,
        run_id: &str,
    ) -> Vec<Trouble> {
        let until = Instant::now() + FINISH_WAIT_MAX;
        let mut ends = Vec::new();
        for worker in self.workers.keys() {
            // If no test was left to run, nothing has loaded the suite again.
            ends.push(match self.hosted_since_ms.is_some_and(|since_ms| self.last_start_ms < since_ms) {
                true => Err("it was killed with the process that hosted the run".to_owned()),
                false => limited(wait(session, reports, run_id, worker), interrupts, until).await,
            });
        }
        let mut troubles = Vec::new();
        if let Some(joint) = self.joint.as_ref().filter(|_| !ends.is_empty()) {
            match self.join(joint, &ends, session, interrupts, reports).await {
                Ok(troubles) => return troubles.into_iter().chain(self.lost_files()).collect(),
                Err(why) => troubles.extend(not_joined(joint, &why, reports)),
            }
        }
        if self.can_be_joined && self.needs_join() {
            reports.tell(Event::Say("waiting for the submitting command to join the reports of the workers"));
            match limited(stored_end::wait(session, run_id), interrupts, until).await {
                Ok(end) => return stored_end::tell(&end, reports).into_iter().chain(self.lost_files()).collect(),
                Err(why) => advise_to_repeat(&why, run_id, reports),
            }
        }
        for (worker, end) in self.workers.keys().zip(ends) {
            let name = sanitise::line(worker);
            match end {
                Ok(end) => troubles.extend(tell(&end, &name, self.must_be_known(), reports)),
                Err(why) => {
                    let line = format!("cannot tell how pytest ended on {name}: {why}");
                    reports.tell(Event::Say(&format!("WARNING {line}")));
                    if self.must_be_known() {
                        let line = format!("{line}; its end can fail the run (coverage): run the tests again");
                        troubles.push(Trouble { code: INCOMPLETE, line });
                    }
                }
            }
        }
        self.without_join(troubles)
    }

    /// Ends pytest here with the reports of all workers. A worker's own end counts, too, except for the limit of coverage.
    async fn join(
        &self,
        joint: &Joint,
        ends: &[Result<SessionEnd, String>],
        session: &Session,
        interrupts: &Interrupts,
        reports: &mut Reports,
    ) -> Result<Vec<Trouble>, String> {
        let (mut bundles, mut failed, until) = (Vec::new(), Vec::new(), Instant::now() + FINISH_WAIT_MAX);
        for ((worker, tests), end) in self.workers.iter().zip(ends) {
            let name = sanitise::line(worker);
            let missing = |why: &String| format!("the reports of {name} are missing: {why}");
            let end = end.as_ref().map_err(missing)?;
            if end.signal != 0 {
                return Err(format!("the reports of {name} are missing: pytest was killed there"));
            }
            let fetched = limited(joint.fetch(session, worker, tests.len(), bundles.len()), interrupts, until).await;
            let bundle = fetched.map_err(|why| missing(&why))?;
            let is_good = end.exit_code == 0 || end.exit_code == i32::from(FAILED) && bundle.head.below_limit;
            failed.extend((!is_good).then_some((end, name)));
            bundles.push(bundle);
        }
        let loaded = joint.start(&bundles)?;
        let mut troubles: Vec<_> =
            failed.iter().filter_map(|(end, name)| tell(end, name, self.must_be_known(), reports)).collect();
        let (trouble, printed) = loaded.finish(session, interrupts, reports).await;
        troubles.extend(trouble);
        if let Some(end) = stored_end::of(&troubles, &printed)
            && let Err(why) = limited(stored_end::store(session, &joint.context.run_id, end), interrupts, until).await
        {
            reports.tell(Event::Say(&format!("WARNING `attach` and `report` will not know how pytest ended: {why}")));
        }
        Ok(troubles)
    }

    /// Reports the end of pytest for a run that has already ended.
    pub(crate) async fn show(&self, reader: &mut Reader, reports: &mut Reports, run: &RunSummary) -> Vec<Trouble> {
        if let Some(end) = &run.joined_end {
            return stored_end::tell(end, reports).into_iter().chain(self.lost_files()).collect();
        }
        let (run_id, mut troubles) = (&run.run_id, Vec::new());
        if self.needs_join() {
            advise_to_repeat(stored_end::MISSING, run_id, reports);
        }
        for worker in self.workers.keys() {
            let name = sanitise::line(worker).into_owned();
            let read = outputs::read(reader, request(run_id, worker)).await;
            match read.as_deref().and_then(SessionEnd::read) {
                Some(end) => troubles.extend(tell(&end, &name, self.must_be_known(), reports)),
                None => {
                    let line = format!("there is no record of how pytest ended on {name}");
                    reports.tell(Event::Say(&format!("WARNING {line}")));
                    troubles.extend(self.must_be_known().then_some(Trouble { code: INCOMPLETE, line }));
                }
            }
        }
        self.without_join(troubles)
    }
}

/// Waits for `work` until a time, or until the user does not want to wait any more.
async fn limited<T>(
    work: impl Future<Output = Result<T, String>>,
    interrupts: &Interrupts,
    until: Instant,
) -> Result<T, String> {
    tokio::select! {
        done = work => done,
        () = interrupts.leave() => Err("the wait was interrupted".to_owned()),
        () = tokio::time::sleep_until(until) => Err(format!("it takes more than {} s", FINISH_WAIT_MAX.as_secs())),
    }
}

fn advise_to_repeat(why: &str, run_id: &str, reports: &mut Reports) {
    let line = format!("WARNING {why}; to join them, repeat `muster run` with --run-id {run_id}");
    reports.tell(Event::Say(&line));
}

/// Warns that the reports could not be joined. Returns a trouble if the user has asked for files.
fn not_joined(joint: &Joint, why: &str, reports: &mut Reports) -> Option<Trouble> {
    reports.tell(Event::Say(&format!("WARNING cannot join the reports of the workers: {why}")));
    let options = sanitise::line(&joint.options.join(", ")).into_owned();
    let line = format!("the files for {options} were not written for all tests: {why}");
    (!options.is_empty()).then_some(Trouble { code: INCOMPLETE, line })
}

/// Reports what pytest printed at its end. Returns the reason why the run is not green, if any. On a lost worker pytest
/// was killed, which counts only if the end can fail the run.
fn tell(end: &SessionEnd, worker: &str, must_be_known: bool, reports: &mut Reports) -> Option<Trouble> {
    if !end.printed.trim_ascii().is_empty() {
        reports.tell(Event::Say(&format!("pytest's end on {worker}:")));
        reports.tell(Event::Printed(&end.printed));
    }
    let ended = RunnersEnded { exit_code: end.exit_code, signal: end.signal, ..Default::default() };
    let trouble = trouble(&ended)?;
    let line = format!("{worker}: {}", trouble.line);
    if trouble.code == INCOMPLETE && !must_be_known {
        reports.tell(Event::Say(&format!("WARNING {line}")));
        return None;
    }
    Some(Trouble { line, ..trouble })
}

/// Waits for the end of pytest on one worker.
async fn wait(session: &Session, reports: &mut Reports, run_id: &str, worker: &str) -> Result<SessionEnd, String> {
    let reading = read(session, run_id, worker);
    tokio::pin!(reading);
    if let Ok(end) = tokio::time::timeout(FINISH_WAIT_SILENT, &mut reading).await {
        return end;
    }
    let line =
        format!("waiting for pytest to finish on {}: reports, coverage (Ctrl-C stops waiting)", sanitise::line(worker));
    reports.tell(Event::Say(&line));
    reading.await
}

async fn read(session: &Session, run_id: &str, worker: &str) -> Result<SessionEnd, String> {
    let (mut bytes, mut backoff) = (Vec::new(), Backoff::new(RetryPolicy::default()));
    let hosted = session.hosts_now();
    loop {
        session.client().await.map_err(|failure| failure.to_string())?;
        if session.hosts_now() && !hosted {
            return Err("the host process of the run has exited".to_owned());
        }
        let error = match read_more(session, run_id, worker, &mut bytes).await {
            Ok(end) => return Ok(end),
            Err(error) => error,
        };
        backoff.recover(session, error).await.map_err(|error| error.to_string())?;
    }
}

/// Reads the output that follows `bytes`. The stream itself does not end, but the last line of the output marks it as
/// complete.
async fn read_more(
    session: &Session,
    run_id: &str,
    worker: &str,
    bytes: &mut Vec<u8>,
) -> Result<SessionEnd, ClientError> {
    let request = OutputRequest { offset: bytes.len() as u64, follow: true, ..request(run_id, worker) };
    let mut output = session.connect().await?.output(request).await?;
    loop {
        match output.next().await? {
            Some(more) => bytes.extend_from_slice(&more),
            None => return Ok(SessionEnd { printed: std::mem::take(bytes), exit_code: -1, signal: 0 }),
        }
        if let Some(end) = SessionEnd::read(bytes) {
            return Ok(end);
        }
    }
}
