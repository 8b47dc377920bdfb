//! A run between its command line and its submission.

use std::collections::BTreeSet;
use std::time::SystemTime;

use bytes::Bytes;
use muster_proto::v1::{OpenRun, RunOptions, RunSummary, TaskSpec};

use super::Context;
use super::follow::{Follow, PendingSession};
use super::reporting::Reporting;
use crate::args::needs::Need;
use crate::args::run::{Hosting, ReportArgs};
use crate::exit_code::Failure;
use crate::host::files::HostFile;
use crate::host::private_env;
use crate::out;
use crate::workspace::{Extra, Plan};

/// The tasks that a command wants, of those that the framework lists.
pub(super) enum Goal {
    /// All of them.
    Run {
        /// Requirements of each task for its worker.
        needs: Vec<Need>,
        /// The user chose the id, so the run may exist.
        named: bool,
        /// The run with this id, if it existed when the command began.
        existing: Option<Box<RunSummary>>,
    },
    /// These tasks of an earlier run.
    Rerun { tasks: Vec<TaskSpec>, headline: String },
}

/// A run that is not submitted yet.
pub(super) struct Draft<'a> {
    pub(super) context: &'a Context,
    pub(super) reports: &'a ReportArgs,
    pub(super) open: OpenRun,
    pub(super) goal: Goal,
    /// True for a new local run of pytest with `--slots 1`. That is plain pytest, whatever slots the host has.
    pub(super) is_plain_pytest: bool,
    /// Names of the variables that were encrypted in an earlier run.
    private: BTreeSet<Bytes>,
    /// `None` once the workers can get the run's files.
    plan: Option<Plan>,
    /// The time at which this command began to send the run's files.
    sent_at: Option<SystemTime>,
    /// The session, until `follow` has it. Up to then, Ctrl-C ends muster together with a compiler that it started.
    pending: Option<PendingSession>,
    follow: Option<Follow<'a>>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        context: &'a Context,
        hosting: &Hosting,
        reports: &'a ReportArgs,
        mut open: OpenRun,
        plan: Plan,
        goal: Goal,
    ) -> Self {
        let private = private_env::reveal(&mut open.options.get_or_insert_default().env);
        crate::traces::begin(open.options.get_or_insert_default());
        let runner = open.options.as_ref().and_then(|options| options.runner.as_ref());
        let is_plain_pytest = hosting.slots == Some(1)
            && runner.is_some_and(muster_frameworks::pytest::is_here)
            && !matches!(goal, Goal::Run { existing: Some(_), .. });
        let hosting = Hosting { option: hosting.option.filter(|_| !is_plain_pytest), ..hosting.clone() };
        let pending = Some(PendingSession::new(context, &hosting));
        Self {
            context,
            reports,
            open,
            goal,
            is_plain_pytest,
            private,
            plan: Some(plan),
            sent_at: None,
            pending,
            follow: None,
        }
    }

    pub(super) fn options(&mut self) -> &mut RunOptions {
        self.open.options.get_or_insert_default()
    }

    /// Returns the options of the run that this command resumes.
    pub(super) fn existing_options(&self) -> Option<&RunOptions> {
        if let Goal::Run { existing: Some(run), .. } = &self.goal { run.options.as_ref() } else { None }
    }

    /// Starts to host or join in the background.
    pub(super) fn connect(&self) {
        self.pending.iter().for_each(PendingSession::connect);
    }

    /// Hosts or joins, creates the reports, and handles signals from now on.
    pub(super) async fn follow(&mut self) -> Result<&mut Follow<'a>, Failure> {
        if let Some(pending) = self.pending.take() {
            let fresh = self.existing_options().is_none();
            self.follow = Some(Follow::begin_with(self.context, pending, self.reports, &self.open.run_id, fresh)?);
        }
        let follow = self.follow.as_mut().expect("a draft is not used after an error");
        follow.session.client().await?;
        Ok(follow)
    }

    /// Returns the value of [`Draft::follow`] for good.
    pub(super) async fn take_follow(&mut self) -> Result<Follow<'a>, Failure> {
        self.follow().await?.fetch.sent_at = self.sent_at;
        Ok(self.follow.take().expect("it was just used"))
    }

    /// Returns true if files have yet to be sent to the workers.
    pub(super) fn sends_files(&self) -> bool {
        self.plan.as_ref().is_some_and(Plan::sends)
    }

    /// Returns true if workers will get a copy of the files, and have not got it yet.
    pub(super) fn copies_files(&self) -> bool {
        self.plan.as_ref().is_some_and(Plan::copies)
    }

    /// See [`Plan::build_here`]. An existing run keeps its files, so those here are not checked.
    pub(super) async fn build_here(&mut self) -> Result<(), Failure> {
        let held = self.existing_options().map(|held| Plan::again(held, &self.context.place));
        let Some(plan) = self.plan.as_mut().filter(|plan| plan.copies() && !plan.sends()) else { return Ok(()) };
        match held {
            Some(held) => *plan = held,
            None => plan.build_here().await?,
        }
        Ok(())
    }

    /// Makes the project's files and the `extra` ones available to workers, unless that is done.
    pub(super) async fn send_files(&mut self, extra: Extra) -> Result<(), Failure> {
        let following = self.follow.as_ref().map(|follow| &*follow.session);
        let session = self.pending.as_ref().map(PendingSession::session).or(following);
        let Some((plan, session)) = self.plan.take().zip(session) else { return Ok(()) };
        self.sent_at = Some(SystemTime::now());
        plan.carry_out(session, self.open.options.get_or_insert_default(), extra).await
    }

    /// Encrypts the environment of a new local run. A cluster has its own key.
    pub(super) async fn conceal_environment(&mut self) -> Result<(), Failure> {
        let place = &self.context.place;
        if place.cluster.is_some() {
            return Ok(());
        }
        self.follow().await?;
        if HostFile::read(place).is_some_and(|host| !host.decrypts) {
            out::complain("the run's environment is stored as plain text: an older muster hosts this project");
        } else {
            private_env::conceal(&mut self.open.options.get_or_insert_default().env, &self.private);
        }
        Ok(())
    }

    /// Writes the reports of a run that cannot begin.
    pub(super) fn report_failure(&mut self, failure: &Failure) {
        let (context, framework) = (self.context, self.options().framework.clone());
        match &mut self.follow {
            Some(follow) => follow.reporting.cannot_begin(context, &framework, failure),
            None => Reporting::of_failure(context, self.reports, &self.open.run_id, &framework, failure),
        }
    }

    /// Shuts down cleanly without a run.
    pub(super) async fn leave(self) {
        if let Some(pending) = self.pending {
            pending.leave().await;
        }
        if let Some(follow) = self.follow {
            follow.leave().await;
        }
    }
}
