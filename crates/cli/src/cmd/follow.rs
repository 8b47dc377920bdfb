//! Follows a run to its end, whichever process hosts it. If this process hosts, it then continues to host for other
//! runs.

use std::sync::Arc;
use std::time::SystemTime;

use futures::StreamExt;
use muster_client::{ClientError, RetryPolicy, watch_run};
use muster_proto::v1::watch_event::Kind;
use muster_proto::v1::{CancelReason, NoteKind, Progress, RunSummary, TaskRow, WatchEvent};
use muster_report::ends::count_for;
use muster_report::plural::counted;
use tokio::time::{Instant, MissedTickBehavior};

use super::fetch::Fetch;
use super::output_batches::OutputBatches;
use super::outputs::{self, Shown};
use super::pytest::{Cache, Loaded, SessionEnds};
use super::reporting::Reporting;
use super::{Context, ended};
use crate::args::run::{Hosting, ReportArgs};
use crate::cmd::background_submit::BackgroundSubmit;
use crate::exit_code::{CommandResult, Failure, INCOMPLETE, INTERRUPTED};
use crate::host::find::client_failure;
use crate::host::session::{Notices, Session};
use crate::limits::{LINGER_POLL, OUTPUTS_AT_ONCE_MAX, REDRAW_EVERY, SUBMISSION_PAUSE_MAX};
use crate::out;
use crate::report::{Event, sanitise};
use crate::signals::Interrupts;

/// A live run, and everything that is needed to follow it.
pub(crate) struct Follow<'a> {
    pub(crate) context: &'a Context,
    pub(crate) session: Arc<Session>,
    pub(crate) said: Notices,
    pub(crate) interrupts: Arc<Interrupts>,
    pub(crate) reporting: Reporting,
    pub(crate) run_id: String,
    /// Process that has loaded the suite, if it belongs to this process's worker.
    pub(crate) loaded: Option<Loaded>,
    /// Workers on which pytest has not ended yet.
    pub(crate) ends: SessionEnds,
    /// pytest's cache on this machine, if the tests run on a cluster.
    pub(crate) cache: Option<Cache>,
    /// Files that come back from the workers.
    pub(crate) fetch: Fetch,
    /// Source of the tasks that become known while other tasks run.
    pub(crate) grows: Option<BackgroundSubmit>,
    /// Reason why some tasks could not be added, if so.
    not_all: Option<Failure>,
    shown: Shown,
    outputs: OutputBatches,
    /// The run as it was when it was opened.
    opened: RunSummary,
}

/// Reason why following the run ended.
enum End {
    Ended(Box<RunSummary>),
    Detached,
}

/// An event that the loop reacts to.
enum FollowEvent {
    Watched(Box<Option<Result<WatchEvent, ClientError>>>),
    Notice(String),
    Failed(Failure),
    Grown(Result<Option<Failure>, Failure>),
    Leave,
    Tick,
}

/// A session for a run that does not exist yet, because its tasks are still being listed.
pub(crate) struct PendingSession {
    session: Arc<Session>,
    said: Notices,
}

impl PendingSession {
    /// Creates a session that is not connected.
    pub(crate) fn new(context: &Context, hosting: &Hosting) -> Self {
        let (session, said) = Session::new(context.place.clone(), hosting.slots, hosting.option);
        Self { session: Arc::new(session), said }
    }

    /// Starts to connect in the background.
    pub(crate) fn connect(&self) {
        let session = self.session.clone();
        tokio::spawn(async move {
            // Later callers ask for the connection again, and then get the error.
            let _ = session.client().await;
        });
    }

    /// Returns the session in which the run will be followed.
    pub(crate) fn session(&self) -> &Session {
        &self.session
    }

    /// Leaves a session that was not needed.
    pub(crate) async fn leave(self) {
        self.session.leave().await;
    }
}

impl<'a> Follow<'a> {
    /// Creates the reports and handles signals from now on. Does not connect yet.
    ///
    /// # Errors
    /// A usage error when a report cannot be written.
    pub(crate) fn begin(
        context: &'a Context,
        hosting: &Hosting,
        reports: &ReportArgs,
        run_id: &str,
        fresh: bool,
    ) -> Result<Self, Failure> {
        Self::begin_with(context, PendingSession::new(context, hosting), reports, run_id, fresh)
    }

    /// Same as [`Self::begin`], with a session that may be connecting already.
    ///
    /// # Errors
    /// Same as for [`Self::begin`].
    pub(crate) fn begin_with(
        context: &'a Context,
        PendingSession { session, said }: PendingSession,
        reports: &ReportArgs,
        run_id: &str,
        fresh: bool,
    ) -> Result<Self, Failure> {
        let fetch = Fetch::new(&context.place, &reports.fetch)?;
        let reporting = Reporting::create(context, reports, run_id, fresh)?;
        let interrupts = Interrupts::watch(&session)?;
        let run_id = run_id.to_owned();
        let (loaded, grows, not_all) = (None, None, None);
        let (shown, ends, opened) = (Shown::default(), SessionEnds::default(), RunSummary::default());
        Ok(Self {
            outputs: OutputBatches::default(),
            context,
            session,
            said,
            interrupts,
            reporting,
            run_id,
            loaded,
            ends,
            cache: None,
            fetch,
            grows,
            not_all,
            shown,
            opened,
        })
    }

    /// Reports what runs, the number of slots, and which other runs are live.
    pub(crate) async fn headline(&mut self, text: &str) {
        let slots = counted(self.session.slots_now().await, "slot");
        self.reporting.reports.tell(Event::Headline(&format!("{text} · {slots} · run {}", self.run_id)));
        if let Some(link) = self.context.hints(&self.run_id).page() {
            self.reporting.reports.tell(Event::Headline(&link));
        }
        ended::tell_of_others(&self.session, &self.run_id).await;
    }

    /// Shuts down cleanly without a run.
    pub(crate) async fn leave(mut self) {
        self.interrupts.lingering();
        if self.loaded.take().is_some() {
            self.session.end_runners(&self.run_id).await;
        }
        linger(&self.session, &self.interrupts, &self.run_id).await;
        self.session.leave().await;
    }

    /// Follows and reports the run. Returns when no run needs this process any more.
    pub(crate) async fn run(mut self) -> CommandResult {
        let end = match self.watch().await {
            Ok(end) => end,
            Err(mut failure) => {
                let attach = self.context.hints(&self.run_id).attach();
                failure.message.push_str(&format!("\nrun {} has not ended; resume it: {attach}", self.run_id));
                return Err(failure);
            }
        };
        match end {
            End::Detached => {
                let attach = self.context.hints(&self.run_id).attach();
                self.reporting.reports.tell(Event::Say(&format!("the run continues without this terminal; {attach}")));
                Ok(INTERRUPTED)
            }
            End::Ended(run) => {
                self.interrupts.lingering();
                self.stop_growing().await;
                // A cancelled run already reports its reason.
                if let Some(failure) = self.not_all.take().filter(|_| run.cancel_reason() == CancelReason::Unspecified)
                {
                    self.reporting.spoil(failure.code, failure.message);
                }
                self.fetch.joined_at = self.ends.joint.as_ref().map(|_| SystemTime::now());
                Box::pin(self.finish_pytest(&run)).await;
                Box::pin(self.fetch_files(&run)).await;
                if let Some(cache) = self.cache.take() {
                    cache.store(&mut self.reporting.reports);
                }
                let run = Box::new(self.reporting.judged(&run));
                let code = self.reporting.finish(self.context, &run).await;
                crate::traces::export(&self.context.place, &self.run_id, run.verdict()).await;
                linger(&self.session, &self.interrupts, &self.run_id).await;
                self.session.leave().await;
                Ok(code)
            }
        }
    }

    /// Waits for the end of pytest. If another process hosts a run without a named cluster, this waits only if that end
    /// can fail the run.
    async fn finish_pytest(&mut self, run: &RunSummary) {
        let (is_local, reports) = (self.context.place.cluster.is_none(), &mut self.reporting.reports);
        let matters = !is_local || self.ends.must_be_known() || self.ends.hosted_since_ms.is_some();
        let mut troubles = if let Some(loaded) = self.loaded.take() {
            reports.tell(Event::Progress(&Progress { ledger: run.ledger, ..Default::default() }));
            reports.tell(Event::Tick);
            let wait = async |reports: &mut _| loaded.finish(&self.session, &self.interrupts, reports).await.0;
            Vec::from_iter(self.reporting.fill_junit_during(self.context, run, wait).await)
        } else if matters && count_for(run) {
            self.ends.finish(&self.session, &self.interrupts, reports, &self.run_id).await
        } else {
            return;
        };
        if count_for(run) {
            self.ends.explain(is_local, &mut troubles, &mut self.reporting.reports);
        }
        for trouble in troubles {
            self.reporting.spoil(trouble.code, trouble.line);
        }
    }

    async fn fetch_files(&mut self, run: &RunSummary) {
        if !count_for(run) {
            return;
        }
        let troubles = tokio::select! {
            biased;
            troubles = self.fetch.finish(self.context, run, &mut self.reporting.reports) => troubles,
            () = self.interrupts.leave() => vec!["stopped waiting for the files of the workers".to_owned()],
        };
        troubles.into_iter().for_each(|line| self.reporting.spoil(INCOMPLETE, line));
    }

    /// Stops adding tasks, because the run has ended.
    async fn stop_growing(&mut self) {
        let Some(mut grows) = self.grows.take() else { return };
        grows.stop();
        // The channel is closed so that no sender waits until its line is read.
        self.said.close();
        let ended = tokio::select! {
            ended = grows.end(&self.session, &self.run_id) => ended,
            () = self.interrupts.leave() => return,
        };
        while let Ok(line) = self.said.try_recv() {
            self.reporting.reports.tell(Event::Say(&line));
        }
        match ended {
            Ok(not_all) => self.not_all = self.not_all.take().or(not_all),
            Err(failure) => self.reporting.spoil(INCOMPLETE, failure.message),
        }
    }

    async fn watch(&mut self) -> Result<End, Failure> {
        let session = self.session.clone();
        let mut watch = watch_run(session.clone(), RetryPolicy::default(), &self.run_id, 0);
        let mut ticks = tokio::time::interval(REDRAW_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let failed = session.failed();
        tokio::pin!(failed);
        loop {
            let happened = tokio::select! {
                biased;
                failure = &mut failed => FollowEvent::Failed(failure),
                Some(line) = self.said.recv() => FollowEvent::Notice(line),
                () = self.interrupts.leave() => FollowEvent::Leave,
                grown = grown(&mut self.grows, &session, &self.run_id) => FollowEvent::Grown(grown),
                event = watch.next() => FollowEvent::Watched(Box::new(event)),
                _ = ticks.tick() => FollowEvent::Tick,
            };
            let reports = &mut self.reporting.reports;
            match happened {
                FollowEvent::Failed(failure) => return Err(failure),
                FollowEvent::Grown(grown) => (self.grows, self.not_all) = (None, grown?),
                FollowEvent::Leave => return Ok(End::Detached),
                FollowEvent::Notice(line) => reports.tell(Event::Say(&line)),
                FollowEvent::Tick => reports.tell(Event::Tick),
                FollowEvent::Watched(event) => match *event {
                    Some(Ok(event)) => {
                        if let Some(run) = self.tell(event).await {
                            return Ok(End::Ended(run));
                        }
                    }
                    Some(Err(error)) => return Err(self.lost(&error)),
                    None => return Err(Failure::cluster("the coordinator stopped answering before the run ended")),
                },
            }
        }
    }

    /// Passes an event to the reports. Returns the summary if the event was the end of the run.
    async fn tell(&mut self, event: WatchEvent) -> Option<Box<RunSummary>> {
        let reports = &mut self.reporting.reports;
        match event.kind? {
            Kind::Opened(run) => {
                self.shown = Shown::of(&run);
                reports.tell(Event::Opened(&run));
                self.opened = run;
            }
            Kind::Results(results) => {
                for rows in results.rows.chunks(OUTPUTS_AT_ONCE_MAX) {
                    Box::pin(self.tell_rows(rows)).await;
                }
            }
            Kind::Progress(progress) => reports.tell(Event::Progress(&progress)),
            Kind::Note(note) => {
                if note.kind() == NoteKind::Cancelling {
                    self.grows.iter().for_each(BackgroundSubmit::stop);
                }
                reports.tell(Event::Note(&note));
            }
            Kind::Ended(run) => return Some(Box::new(run)),
        }
        None
    }

    async fn tell_rows(&mut self, rows: &[TaskRow]) {
        let (session, client) = (&self.session, &tokio::sync::OnceCell::new());
        let ask = |wanted| async move {
            outputs::ask(client.get_or_init(|| session.client()).await.as_ref().ok()?, wanted).await
        };
        let read = self.outputs.read(rows, |row| self.shown.wanted(&self.run_id, row), ask).await;
        for (row, output) in rows.iter().zip(read) {
            self.ends.note(&self.opened, row);
            self.fetch.note(row);
            self.cache.iter_mut().for_each(|cache| cache.note(row));
            if self.shown.includes(row) {
                self.reporting.row(row, None);
                self.show_output_of_passed(row, output);
            } else {
                self.reporting.row(row, output.as_deref());
            }
            if let Some(line) = outputs::coverage(row).filter(|_| self.shown.coverage) {
                self.reporting.reports.tell(Event::Say(&line));
            }
        }
    }

    /// Shows the output of a test that did not fail, if the user asked for it. If the output is too large or not
    /// available, shows how to read it.
    fn show_output_of_passed(&mut self, row: &TaskRow, output: Option<Vec<u8>>) {
        let (bytes, from) = (outputs::bytes_of_passed(row), outputs::shown_from(row));
        let reports = &mut self.reporting.reports;
        let name = sanitise::line(&row.name);
        match (output, from) {
            (Some(output), None) => reports.tell(Event::Printed(&output)),
            (Some(output), Some(from)) => {
                let heading = format!("output of {name}:\n");
                reports.tell(Event::Printed(&[heading.as_bytes(), output.get(from..).unwrap_or(&output)].concat()));
            }
            (None, _) => {
                let logs = self.context.hints(&self.run_id).logs(row.index);
                reports.tell(Event::Say(&format!("[{bytes} bytes that {name} printed are not shown · {logs}]")));
            }
        }
    }

    /// Returns the reason for an error of the watch. This process may know a more exact reason than the error gives.
    fn lost(&self, error: &ClientError) -> Failure {
        self.session.refused().unwrap_or_else(|| client_failure(error))
    }
}

/// Resolves when no more tasks will be added.
async fn grown(
    grows: &mut Option<BackgroundSubmit>,
    session: &Session,
    run_id: &str,
) -> Result<Option<Failure>, Failure> {
    match grows {
        Some(grows) => grows.end(session, run_id).await,
        None => std::future::pending().await,
    }
}

/// Continues to host while other complete runs are live.
async fn linger(session: &Session, interrupts: &Interrupts, own: &str) {
    let (mut told, began) = (String::new(), Instant::now());
    loop {
        // Log time may stand still in the meantime, but this clock does not.
        let coming = began.elapsed() < SUBMISSION_PAUSE_MAX;
        let others = session.other_live_runs(own, coming).await;
        if others.is_empty() {
            return;
        }
        let list = super::resolve::some(others.into_iter());
        if list != told {
            out::complain(&format!(
                "this process keeps hosting until these runs end: {list} (Ctrl-C leaves them to other processes)"
            ));
            told = list;
        }
        tokio::select! {
            () = interrupts.leave() => return,
            failure = session.failed() => {
                out::complain(&failure.message);
                return;
            }
            () = tokio::time::sleep(LINGER_POLL) => {}
        }
    }
}
