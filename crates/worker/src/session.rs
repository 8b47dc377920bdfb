//! One session of a worker: carries out the agent's decisions, with a keeper and a stream.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use muster_core::agent::{Action, Agent, Input};
use muster_proto::resource::{GPU, amount_of};
use muster_proto::v1::{
    Acknowledge, EndRunners, KeeperExited, Lease, ListEarlier, NoEarlierTests, ProcessIdentity, RegisterWorker,
    RunContext, Start, Stop, StopCause, coordinator_message, keeper_event, keeper_request, worker_message,
};
use tokio::task::JoinHandle;

use crate::Control;
use crate::WorkerConfig;
use crate::error::WorkerError;
use crate::keeper::Options;
use crate::limits::{KEEPER_KILLED_MS_MAX, OUTPUT_BYTES_MAX};
use crate::recovery::spool_reader;
use crate::recovery::unreported::LeftOvers;
use crate::report::{self, Composed};
use crate::session::keeper_client::{KeeperClient, Learned};
use crate::session::outputs::OutputReads;
use crate::session::retention::Keep;
use crate::session::uplink::Uplink;
use crate::system::cgroup;
use crate::system::clock;
use crate::workspace::SharedWorkspaces;
use crate::workspace::held::Workspaces;
use owed_ends::OwedEnds;
use session_end::Prepared;

mod files;
pub(crate) mod keeper_client;
mod keeper_death;
mod leaving;
pub(crate) mod outputs;
mod owed_ends;
mod own_programs;
mod probe;
pub(crate) mod retention;
mod session_end;
pub(crate) mod uplink;

/// Reason for the end of a session.
#[derive(Debug)]
pub(crate) enum End {
    /// The coordinator ended the session: everything is killed, and the next session begins.
    Over(String),
    /// The worker was told to shut down, and has nothing left to do.
    Finished,
}

/// All data of one session.
pub(crate) struct Session<'a> {
    config: &'a WorkerConfig,
    pub(crate) agent: Agent,
    pub(crate) keeper: Option<KeeperClient>,
    learned: Learned,
    cookie: u64,
    nonce: u64,
    /// Identity of this process.
    process: ProcessIdentity,
    keeper_deaths: u32,
    /// Ended attempts whose reports are not made yet, because they wait for the disk.
    to_compose: Vec<KeeperExited>,
    pub(crate) composing: Option<JoinHandle<Vec<Composed>>>,
    /// Tokens of attempts that left a metrics file.
    metrics_files: BTreeSet<u64>,
    /// Leftovers of earlier sessions, until this session is welcome.
    pub(crate) left: LeftOvers,
    /// Cluster that accepted this worker last.
    pub(crate) cluster: String,
    /// True if its coordinator answers [`ListEarlier`].
    lists_earlier: bool,
    /// Requests of the keeper that are still to be sent to the coordinator.
    to_list: Vec<ListEarlier>,
    /// Reads of outputs that the coordinator has requested.
    pub(crate) outputs: OutputReads,
    /// Longest grace period of any attempt so far.
    pub(crate) grace_ms_max: u64,
    /// Requests to prepare a run that arrived before the keeper was started.
    to_prepare: Vec<keeper_request::Kind>,
    /// Channels to notify when a prepared runner ends, by run id.
    prepared: BTreeMap<String, Prepared>,
    owed_ends: OwedEnds,
    /// Files of runs; `None` if all runs use the directories that they were submitted in.
    pub(crate) workspaces: Option<Workspaces>,
}

impl<'a> Session<'a> {
    pub(crate) fn new(
        config: &'a WorkerConfig,
        hello: RegisterWorker,
        left: LeftOvers,
        workspaces: Option<Arc<SharedWorkspaces>>,
    ) -> Self {
        Self {
            config,
            keeper: None,
            learned: Learned::default(),
            cookie: hello.process.as_ref().map_or_else(rand::random, |process| process.spool_mark),
            nonce: hello.nonce,
            process: hello.process.clone().unwrap_or_default(),
            agent: Agent::new(hello),
            keeper_deaths: 0,
            to_compose: Vec::new(),
            composing: None,
            metrics_files: BTreeSet::new(),
            left,
            cluster: String::new(),
            lists_earlier: false,
            to_list: Vec::new(),
            outputs: OutputReads::new(config.data.clone()),
            grace_ms_max: 0,
            to_prepare: Vec::new(),
            prepared: BTreeMap::new(),
            owed_ends: OwedEnds::default(),
            workspaces: workspaces.map(Workspaces::new),
        }
    }

    /// Passes an input to the agent.
    pub(crate) fn feed(&mut self, input: Input) {
        self.agent.handle(clock::boottime_ms(), input);
    }

    /// Passes a message of the coordinator to the agent, or to the keeper if that has asked for it.
    pub(crate) fn pass_on(&mut self, message: coordinator_message::Kind) {
        if let coordinator_message::Kind::Welcome(welcome) = &message {
            self.cluster.clone_from(&welcome.cluster);
            self.lists_earlier = welcome.lists_earlier;
        }
        match message {
            coordinator_message::Kind::Earlier(list) => self.request(keeper_request::Kind::Earlier(list)),
            message => self.feed(Input::Message(message)),
        }
    }

    /// Carries out the agent's decisions.
    pub(crate) fn perform(&mut self, uplink: &mut Uplink) -> Result<Option<End>, WorkerError> {
        while let Some(action) = self.agent.next_action() {
            match action {
                Action::Send(message) => {
                    if !self.say(uplink, message) {
                        tracing::warn!("the stream to the coordinator is closed or full: reconnecting");
                        self.outputs.forget();
                        uplink.redial();
                        self.feed(Input::Disconnected);
                    }
                }
                Action::Reconnect => {
                    tracing::warn!("the coordinator does not answer: reconnecting");
                    self.outputs.forget();
                    uplink.redial();
                }
                Action::OpenSession { session } => self.open(session)?,
                Action::EndSession { reason } => return Ok(Some(End::Over(reason))),
                Action::Finished => return Ok(Some(End::Finished)),
                Action::Drained { run } => self.drained(run),
                Action::Learn(mut context) => {
                    (self.config.reveal)(&mut context.env);
                    self.learn(context);
                }
                Action::Forget { run } => self.forget(run),
                Action::Start(lease) => self.start_with_files(lease),
                Action::Stop { token, grace_ms, unstarted_only } => {
                    self.stop(Stop { token, grace_ms, unstarted_only });
                }
                Action::Renew { until_ms } => self.renew(until_ms),
                Action::Acknowledge { tokens } => self.acknowledge(tokens),
            }
        }
        for request in self.to_list.drain(..) {
            if !uplink.send(worker_message::Kind::ListEarlier(request)) {
                tracing::debug!("cannot ask for earlier tests; the keeper will ask again");
            }
        }
        self.send_requests();
        Ok(None)
    }

    /// Sends a message. Reports of earlier sessions are sent before the hello.
    fn say(&self, uplink: &mut Uplink, mut message: worker_message::Kind) -> bool {
        if let worker_message::Kind::Hello(hello) = &mut message {
            hello.shares_user = (self.config.shares_user)();
        }
        let is_hello = matches!(message, worker_message::Kind::Hello(_));
        let left = self.left.messages.iter().filter(|_| is_hello).cloned().map(worker_message::Kind::LeftOver);
        left.chain([message]).all(|message| uplink.send(message))
    }

    fn open(&mut self, session: u64) -> Result<(), WorkerError> {
        let data = &self.config.data;
        if self.config.own_data {
            let failed = |source| WorkerError::Directory { path: data.root().into(), source };
            self.left.welcomed(data, &self.cluster).map_err(failed)?;
        }
        for path in [data.spools(), data.session_metrics(session)] {
            std::fs::create_dir_all(&path).map_err(|source| WorkerError::Directory { path, source })?;
        }
        self.start_keeper(session)
    }

    fn start_keeper(&mut self, session: u64) -> Result<(), WorkerError> {
        let data = &self.config.data;
        let options = Options {
            spool: data.spool(session),
            metrics_dir: data.session_metrics(session),
            session,
            cookie: self.cookie,
            slots: self.config.slots,
            output_bytes_max: OUTPUT_BYTES_MAX,
            gpus: self.config.gpus.clone(),
        };
        let keeper = KeeperClient::start(&self.config.keeper_command, &options).map_err(|source| {
            let command = self.config.keeper_command.first().map(|program| program.to_string_lossy().into_owned());
            WorkerError::KeeperStart { command: command.unwrap_or_default(), source }
        })?;
        self.keeper = Some(keeper);
        self.name_messenger(session);
        let known: Vec<_> = self.learned.retell().collect();
        for context in known {
            self.request(context);
        }
        for request in std::mem::take(&mut self.to_prepare) {
            self.request(request);
        }
        self.feed(Input::KeeperReady);
        Ok(())
    }

    /// Removes data of finished runs that is too old or exceeds the size limit, in the background.
    pub(crate) fn look_at_what_is_kept(&self) {
        if !self.config.own_data {
            return;
        }
        let (data, runs, session) = (self.config.data.clone(), self.agent.runs(), self.agent.session());
        tokio::task::spawn_blocking(move || match Keep::default().sweep(&data, SystemTime::now(), &runs, session) {
            Ok(removed) if removed.runs > 0 => tracing::info!(?removed, "removed the outputs of finished runs"),
            Ok(_) => {}
            Err(error) => tracing::error!("cannot remove the outputs of finished runs: {error}"),
        });
    }

    /// Handles a request from the process that contains this worker.
    pub(crate) fn asked(&mut self, asked: Control) {
        match asked {
            Control::Prepare { mut prepare, ended } => {
                if let Some(context) = &mut prepare.context {
                    self.fill_in_plugin(context);
                    self.prepared.insert(context.run_id.clone(), Prepared { run: 0, ended });
                }
                self.feed(Input::Prepares);
                self.prepare(keeper_request::Kind::Prepare(*prepare));
            }
            Control::CompileAhead(mut ahead) => {
                ahead.context.iter_mut().for_each(|context| self.fill_in_plugin(context));
                self.prepare(keeper_request::Kind::CompileAhead(*ahead));
            }
            // The sender may have stopped waiting.
            Control::Ping(answer) => _ = answer.send(()),
            Control::Retire => self.feed(Input::Retire),
            Control::EndRunners { run_id } => {
                self.request(keeper_request::Kind::EndRunners(EndRunners { run_id }));
            }
        }
    }

    /// Sends a request to the keeper, as soon as there is one.
    fn prepare(&mut self, request: keeper_request::Kind) {
        if self.keeper.is_some() { self.request(request) } else { self.to_prepare.push(request) }
    }

    /// Tells the keeper about a run.
    fn tell_of(&mut self, mut context: RunContext) {
        self.fill_in_plugin(&mut context);
        self.learned.learn(context.clone());
        if let Some(prepared) = self.prepared.get_mut(&context.run_id) {
            prepared.run = context.run;
        }
        self.request(keeper_request::Kind::Learn(context));
    }

    fn start(&mut self, lease: Lease) {
        let slots = self.agent.slots_of(&lease);
        let task = lease.task.unwrap_or_default();
        let mut command = lease.command.unwrap_or_default();
        if let Some(list) = command.list.take() {
            command.argv = self.lister(&list, command.argv);
        }
        let output = self.config.data.output(task, lease.attempt).into_os_string().into_encoded_bytes();
        self.grace_ms_max = self.grace_ms_max.max(lease.grace_ms);
        let gpus = u32::try_from(amount_of(&lease.holds, GPU)).unwrap_or(u32::MAX);
        self.request(keeper_request::Kind::Start(Start {
            token: lease.token,
            argv: command.argv,
            cwd: command.cwd,
            env: command.env,
            output_path: output.into(),
            timeout_ms: lease.timeout_ms,
            grace_ms: lease.grace_ms,
            task: Some(task),
            name: lease.name,
            run_id: lease.run_id,
            attempt: lease.attempt,
            item: lease.item,
            group: lease.group,
            isolate: lease.isolate,
            group_goes_on: lease.group_goes_on,
            confirms: lease.confirms,
            company: lease.company,
            company_us: lease.company_us,
            earlier_files: lease.earlier_files,
            files_elsewhere: lease.files_elsewhere,
            group_before: lease.group_before,
            needs_more: false,
            has_crashed: lease.has_crashed,
            has_lost_check: lease.has_lost_check,
            last_failure: lease.last_failure,
            has_locks: lease.has_locks,
            has_amounts: !lease.holds.is_empty(),
            expected_us: lease.expected_us,
            slots,
            gpus,
        }));
    }

    fn acknowledge(&mut self, tokens: Vec<u64>) {
        if let Some(session) = self.agent.session() {
            for token in tokens.iter().filter(|token| self.metrics_files.remove(token)) {
                let path = self.config.data.metrics(session, *token);
                if let Err(error) = std::fs::remove_file(&path) {
                    tracing::debug!("cannot remove {}: {error}", path.display());
                }
            }
        }
        self.request(keeper_request::Kind::Acknowledge(Acknowledge { tokens }));
    }

    /// Sends a request to the keeper. If that fails, the worker notices it when it reads the keeper's events.
    fn request(&mut self, request: keeper_request::Kind) {
        if let Some(keeper) = &mut self.keeper
            && let Err(error) = keeper.push(request)
        {
            tracing::error!("cannot send to the keeper: {error}");
            keeper.give_up();
        }
    }

    fn send_requests(&mut self) {
        if let Some(keeper) = &mut self.keeper
            && let Err(error) = keeper.flush()
        {
            tracing::debug!("cannot write to the keeper: {error}");
        }
    }

    /// Handles an event from the keeper.
    pub(crate) fn heard(&mut self, event: keeper_event::Kind) {
        match event {
            keeper_event::Kind::Started(started) if started.doubtful => {
                self.feed(Input::Doubtful { token: started.token, wall_us: started.doubtful_us })
            }
            keeper_event::Kind::Started(started) if started.postponed => {
                self.feed(Input::Postponed { token: started.token })
            }
            keeper_event::Kind::Started(started) if started.setup_us > 0 => {
                self.feed(Input::SetUp { token: started.token, wall_us: started.setup_us })
            }
            keeper_event::Kind::Started(started) => self.feed(Input::Started { token: started.token }),
            keeper_event::Kind::Exited(exited) if exited.cause() == StopCause::NotStarted => {
                self.feed(Input::NotStarted { token: exited.token });
            }
            keeper_event::Kind::Exited(exited) => self.ended(exited),
            keeper_event::Kind::ListEarlier(request) if self.lists_earlier => self.to_list.push(request),
            keeper_event::Kind::ListEarlier(_) => self.request(keeper_request::Kind::NoEarlier(NoEarlierTests {})),
            keeper_event::Kind::RunnersEnded(mut ended) => {
                self.runners_ended(&ended.run_id);
                let prepared = self.prepared.remove(&ended.run_id);
                let is_owed = self.owed_ends.settle(&mut ended);
                session_end::keep(&self.config.data, ended, prepared, is_owed);
            }
        }
    }

    fn ended(&mut self, exited: KeeperExited) {
        let run = exited.task.unwrap_or_default().run;
        if exited.process_start_us > 0 {
            self.feed(Input::BatchEnded { run, start_us: exited.process_start_us });
        }
        self.feed(Input::Exited { token: exited.token, wall_us: exited.wall_us });
        if let Some(run_id) = self.learned.loaded_suite(run).filter(|_| exited.detail.is_some()) {
            self.owed_ends.note_test(run, run_id);
        }
        if report::waits_for_disk(&exited) {
            self.to_compose.push(exited);
            return self.compose_next();
        }
        let Some(session) = self.agent.session() else { return };
        let composed = report::compose(&exited, &self.config.data.session_metrics(session));
        self.composed(vec![composed]);
    }

    /// Makes the next reports that wait for the disk, in the background and one batch at a time.
    fn compose_next(&mut self) {
        let Some(session) = self.agent.session() else { return };
        if self.composing.is_some() || self.to_compose.is_empty() {
            return;
        }
        let batch = std::mem::take(&mut self.to_compose);
        let metrics_dir = self.config.data.session_metrics(session);
        self.composing = Some(tokio::task::spawn_blocking(move || report::compose_all(&batch, &metrics_dir)));
    }

    /// Handles a batch of finished reports.
    pub(crate) fn composed(&mut self, batch: Vec<Composed>) {
        fail::fail_point!("worker_before_report");
        for Composed { report, metrics_file } in batch {
            if metrics_file {
                self.metrics_files.insert(report.token);
            }
            self.feed(Input::Report(report));
        }
        if self.composing.is_none() {
            self.compose_next();
        }
    }

    /// Ends the keeper, and with it all running processes. `keep_spool` is true if the spool holds reports that were
    /// not delivered. Returns `false` if something may still run.
    pub(crate) async fn close(mut self, keep_spool: bool) -> bool {
        self.dismiss_messenger();
        let mut all_ended = true;
        if let Some(keeper) = self.keeper.take() {
            match keeper.close().await {
                Ok(status) => all_ended = status.success(),
                Err(error) => {
                    all_ended = false;
                    tracing::error!("cannot wait for the keeper: {error}");
                }
            }
        }
        if let Some(workspaces) = self.workspaces.take() {
            workspaces.close().await;
        }
        if let Some(session) = self.agent.session() {
            let (spool, cookie) = (self.config.data.spool(session), self.cookie);
            let wait = Duration::from_millis(KEEPER_KILLED_MS_MAX);
            match tokio::task::spawn_blocking(move || cgroup::kill(&spool, cookie, None, wait)).await {
                Ok(Ok(_)) => {}
                failed => {
                    all_ended = false;
                    tracing::error!("cannot remove the control group of the keeper: {failed:?}");
                }
            }
        }
        if let Some(session) = self.agent.session().filter(|_| !keep_spool)
            && let Err(error) = spool_reader::discard_spool(&self.config.data, session)
        {
            tracing::warn!("{error}");
        }
        all_ended
    }
}
