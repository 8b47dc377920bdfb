//! Templates: started for a run and ended with it.

use std::ffi::CString;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use muster_frameworks::pytest;
use muster_frameworks::runner_protocol::KeeperMessage;
use muster_proto::Bytes;
use muster_proto::session_end::{BUNDLE_FILE, DIED_IN_TEST, bundle_beside};
use muster_proto::v1::{Prepare, RunContext, RunnerSpec, RunnersEnded, Start, StopCause, keeper_event};

use super::super::attempt::Attempt;
use super::super::complain;
use super::super::spawn::{Context, Means, failed, spawn};
use super::super::state::{Keeper, Now};
use super::super::sys::c_string;
use super::hub::Hub;
use super::process::{Origin, PROCESS_TOKEN_BIT, Stage, Template};
use crate::limits::{RUNNER_DEATHS_IDLE_MAX, RUNNER_STOP_MS_MAX, TEMPLATE_FINISH_MS_MAX};
use crate::recovery::kill_processes::cookie_value;
use crate::system::clock;

/// Role of a new process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role<'a> {
    Template { collect_socket: &'a [u8] },
    Runner { slot: Option<usize>, number: usize, runners_max: usize, stdio: &'a Path },
}

/// Opens a file for the output of a process. Writes append, because other processes may write to it too.
pub(super) fn printed_to(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

impl Keeper {
    /// Loads the suite of a run that will be opened soon.
    pub(in super::super) fn prepare(&mut self, now: Now, prepare: &Prepare) -> io::Result<()> {
        let Some(context) = &prepare.context else { return Ok(()) };
        let output = PathBuf::from(std::ffi::OsStr::from_bytes(&prepare.output_path));
        if self.runners.templates.contains_key(&context.run_id) {
            return Ok(());
        }
        self.load(now, context, output, &prepare.collect_socket)
    }

    /// Starts a template. If it cannot be started, it counts as failed, and later tests of its run get the reason.
    fn load(&mut self, now: Now, run: &RunContext, output_path: PathBuf, collect_socket: &[u8]) -> io::Result<()> {
        let id = self.runners.new_id();
        let context = Context::new(run)?;
        let mut template = Template {
            id,
            stage: Stage::Loading,
            process: None,
            context,
            output_path,
            lists: !collect_socket.is_empty(),
            deaths: 0,
            ending: false,
            printed_before_end: None,
            stuck: None,
            runners_exit_code: 0,
            lost: None,
            second_load: Default::default(),
            early: Vec::new(),
            runners_max: None,
            head_start_ms: 0,
        };
        let spec = run.runner.clone().unwrap_or_default();
        if !spec.programs.is_empty() {
            // There is nothing to load: each runner is started when it is needed.
            template.stage = Stage::Ready { runners: Origin::Spawned };
            self.runners.templates.insert(run.run_id.clone(), template);
            return Ok(());
        }
        let started = printed_to(&template.output_path).and_then(|output| {
            let role = Role::Template { collect_socket };
            self.spawn_runner_process(&mut template.context, &spec, id, role, &output)
        });
        match started {
            Ok(pid) => template.process = Some(self.process(id, pid, now)),
            Err(error) => template.stage = Stage::Failed { why: format!("cannot start its runner: {error}") },
        }
        let failed = template.process.is_none();
        self.runners.templates.insert(run.run_id.clone(), template);
        if failed { self.tell_ended(never_ran(&run.run_id)) } else { Ok(()) }
    }

    /// Returns the template of a run that has leases here. Starts it if there is none.
    pub(super) fn template_of(&mut self, now: Now, run: u64) -> io::Result<Option<&mut Template>> {
        let Some(context) = self.contexts.get(&run).and_then(Option::as_ref).map(Context::told) else {
            return Ok(None);
        };
        let known = self.runners.templates.get(&context.run_id);
        let before = known.filter(|template| matches!(template.stage, Stage::Over { .. }) && !template.ending);
        if (known.is_none() && context.runner.is_some()) || before.is_some() {
            let context = context.clone();
            let output = || self.options.spool.with_extension(format!("template{run}"));
            let output = before.map_or_else(output, |before| before.output_path.clone());
            let kept = before.map(|before| (before.deaths, before.runners_exit_code, before.lost)).unwrap_or_default();
            self.load(now, &context, output, &[])?;
            let mut template = self.runners.templates.get_mut(&context.run_id);
            if let Some(template) = &mut template {
                (template.deaths, template.runners_exit_code, template.lost) = kept;
            }
            return Ok(template);
        }
        let run_id = context.run_id.clone();
        Ok(self.runners.templates.get_mut(&run_id))
    }

    /// Returns the process of a template or runner as an attempt without a lease.
    pub(super) fn process(&mut self, id: u64, pid: i32, now: Now) -> Attempt {
        let start = Start { token: PROCESS_TOKEN_BIT | id, ..Default::default() };
        self.next_order += 1;
        Attempt::new(start, pid, self.next_order - 1, now.monotonic_us, clock::wall_ms())
    }

    /// Starts a process that loads the suite itself, and returns its pid.
    pub(super) fn spawn_runner_process(
        &mut self,
        context: &mut Context,
        spec: &RunnerSpec,
        id: u64,
        role: Role<'_>,
        output: &File,
    ) -> io::Result<i32> {
        if self.runners.hub.is_none() {
            let key: u128 = rand::random();
            self.runners.hub = Some(Hub::new(&self.options.spool, format!("{key:032x}"))?);
        }
        let own = self.runner_env(&context.told().run_id, id, role)?;
        let gpus = match role {
            Role::Template { .. } | Role::Runner { slot: None, .. } => Vec::new(),
            Role::Runner { slot: Some(slot), .. } => self.gpu_variables(slot),
        };
        let start = Start { argv: spec.argv.clone(), env: spec.env.clone(), ..Default::default() };
        let (stdin, output) = (self.null.as_fd(), output.as_fd());
        let launch = |context: &mut Context, again| {
            let means = Means { own: own.clone(), overrides: gpus.clone(), stdin, output, again, wait: true };
            spawn(context, &start, means)?.begun().map_err(|error| failed(Some(context), &start, error))
        };
        launch(context, false).or_else(|_| launch(context, true)).map_err(|failure| {
            let what = String::from_utf8_lossy(&failure.path).into_owned();
            io::Error::new(failure.error.kind(), format!("{what}: {}", failure.error))
        })
    }

    fn runner_env(&self, run_id: &str, id: u64, role: Role<'_>) -> io::Result<Vec<CString>> {
        let Some(hub) = &self.runners.hub else { return Err(io::Error::other("no socket for runners")) };
        let mut env = Vec::new();
        let mut add = |name: &str, value: &[u8]| {
            let entry = [name.as_bytes(), b"=", value].concat();
            c_string(entry).map(|entry| env.push(entry))
        };
        add("MUSTER_RUNNER_SOCKET", hub.path().as_os_str().as_bytes())?;
        add("MUSTER_RUNNER_KEY", hub.key().as_bytes())?;
        add("MUSTER_RUNNER_ID", id.to_string().as_bytes())?;
        add("MUSTER_RUN_ID", run_id.as_bytes())?;
        add("MUSTER_COOKIE", self.cookie_of(id).as_bytes())?;
        let directory = match role {
            // Until this one has started, the run may still have an earlier template.
            Role::Template { .. } => self.dir_of_template(id),
            Role::Runner { .. } => self.runner_dir(run_id),
        };
        std::fs::create_dir_all(&directory)?;
        add("MUSTER_RUNNER_DIR", directory.as_os_str().as_bytes())?;
        match role {
            Role::Template { collect_socket } => {
                add("MUSTER_RUNNER_ROLE", b"template")?;
                add("MUSTER_SLOTS", self.slots.len().to_string().as_bytes())?;
                if !collect_socket.is_empty() {
                    add("MUSTER_COLLECT_SOCKET", collect_socket)?;
                }
            }
            Role::Runner { number, runners_max, stdio, .. } => {
                add("MUSTER_RUNNER_ROLE", b"runner")?;
                add("MUSTER_SLOT", number.to_string().as_bytes())?;
                add("MUSTER_SLOTS", runners_max.to_string().as_bytes())?;
                add("MUSTER_RUNNER_STDIO", stdio.as_os_str().as_bytes())?;
            }
        }
        Ok(env)
    }

    /// Returns the cookie that marks the children of this process.
    pub(super) fn cookie_of(&self, id: u64) -> String {
        cookie_value(self.options.cookie, self.options.session, PROCESS_TOKEN_BIT | id)
    }

    /// Returns the file for what the runner with this id prints.
    pub(super) fn stdio_path_of(&self, id: u64) -> PathBuf {
        self.options.spool.with_extension(format!("runner{id}"))
    }

    /// Returns the directory where runners of a run leave files for their template. It is removed with the template.
    fn runner_dir(&self, run_id: &str) -> PathBuf {
        self.dir_of_template(self.runners.templates.get(run_id).map_or(self.runners.last_id, |template| template.id))
    }

    fn dir_of_template(&self, id: u64) -> PathBuf {
        self.options.spool.with_extension(format!("runners{id}"))
    }

    /// Ends the runners of a run in order, then their template. The worker is told when they have exited, or at once if
    /// there are none.
    pub(in super::super) fn end_runners(&mut self, now: Now, run_id: &str) -> io::Result<()> {
        let Some(template) = self.runners.templates.get_mut(run_id) else { return self.tell_ended(never_ran(run_id)) };
        if !template.ending {
            template.ending = true;
            template.begin_last_output();
            template.explain_idle_slots();
        }
        let id = template.id;
        let ended = match template.stage {
            Stage::Over { exit_code, signal } => end_of(template, exit_code, signal),
            _ => never_ran(run_id),
        };
        let serves = self.slots.iter().any(|slot| slot.runner.as_ref().is_some_and(|runner| runner.id == id));
        let gone = template.process.is_none() && !serves;
        if template.stage == Stage::Loading {
            template.kill_early(now);
        }
        self.stop_early_runners(run_id, now);
        for slot in 0..self.slots.len() {
            let of_run = |runner: &super::Runner| runner.run_id == run_id && runner.is_free();
            if self.slots[slot].runner.as_ref().is_some_and(of_run) {
                self.stop_runner(slot, now);
            }
        }
        if gone {
            self.runners.templates.remove(run_id);
            return self.tell_ended(ended);
        }
        self.finish_template(now, run_id);
        Ok(())
    }

    /// Ends the template after its last runner has exited.
    pub(super) fn finish_template(&mut self, now: Now, run_id: &str) {
        let busy = self.has_runners(run_id);
        let is_due = |template: &&mut Template| template.ending && !busy && template.early.is_empty();
        let Some(template) = self.runners.templates.get_mut(run_id).filter(is_due) else { return };
        let Some(process) = &mut template.process else { return };
        let told = template.stage != Stage::Loading
            && self.runners.hub.as_mut().is_some_and(|hub| hub.tell(template.id, &KeeperMessage::Finish {}));
        if told {
            process.limit(now.monotonic_ms, TEMPLATE_FINISH_MS_MAX, 0);
        } else {
            process.kill(StopCause::Revoked, now.monotonic_ms);
        }
    }

    /// Tells a runner to end in order.
    pub(super) fn stop_runner(&mut self, slot: usize, now: Now) {
        let slot = &mut self.slots[slot];
        let (Some(runner), Some(hub)) = (&mut slot.runner, &mut self.runners.hub) else { return };
        if runner.stopping {
            return;
        }
        (runner.stopping, runner.wants) = (true, false);
        let told = hub.tell(runner.id, &KeeperMessage::Stop {});
        if let Some(process) = &mut slot.attempt {
            if told {
                process.limit(now.monotonic_ms, RUNNER_STOP_MS_MAX, 0);
            } else {
                process.kill(StopCause::Unspecified, now.monotonic_ms);
            }
        }
    }

    pub(super) fn has_runners(&self, run_id: &str) -> bool {
        self.slots.iter().filter_map(|slot| slot.runner.as_ref()).any(|runner| runner.run_id == run_id)
    }

    /// Removes templates whose processes have exited. Their directory stays as long as a runner writes to it.
    pub(in super::super) fn collect_templates(&mut self, now: Now) -> io::Result<()> {
        self.collect_early(now);
        let is_dead = |template: &Template| template.process.as_ref().is_some_and(|process| !process.root_is_alive());
        let dead: Vec<String> =
            self.runners.templates.iter().filter(|(_, at)| is_dead(at)).map(|(id, _)| id.clone()).collect();
        for run_id in dead {
            self.template_is_lost(&run_id)?;
            let is_killed =
                |at: &&mut Template| at.process.as_ref().is_some_and(|process| process.root_status().1 != 0);
            self.runners.templates.get_mut(&run_id).filter(is_killed).into_iter().for_each(|at| at.kill_early(now));
            self.stop_early_runners(&run_id, now);
            let template = self.runners.templates.get(&run_id).filter(|template| template.early.is_empty());
            let process = template.and_then(|template| template.process.as_ref());
            if process.is_some_and(|process| self.orphans.none_of(process)) && !self.has_runners(&run_id) {
                self.template_ended(&run_id)?;
            }
        }
        Ok(())
    }

    /// Handles a template that makes no more runners, not even those that it was asked for.
    pub(super) fn template_is_lost(&mut self, run_id: &str) -> io::Result<()> {
        let template = self.runners.templates.get_mut(run_id);
        if let Some(template) = template.filter(|template| matches!(template.stage, Stage::Ready { .. })) {
            template.stage = Stage::Lost;
        }
        for slot in 0..self.slots.len() {
            let is_expected =
                |runner: &mut super::Runner| runner.run_id == run_id && runner.expected_until_ms.is_some();
            if let Some(runner) = self.slots[slot].runner.take_if(is_expected) {
                self.hand_back(runner)?;
            }
        }
        Ok(())
    }

    fn template_ended(&mut self, run_id: &str) -> io::Result<()> {
        let directory = self.runner_dir(run_id);
        let Some(template) = self.runners.templates.get_mut(run_id) else { return Ok(()) };
        let Some(process) = template.process.take() else { return Ok(()) };
        if let Some(hub) = &mut self.runners.hub {
            hub.forget(template.id);
        }
        let fenced = process.cause() == StopCause::Fenced;
        let (code, signal) = process.root_status();
        let code = if code == 0 { template.runners_exit_code } else { code };
        let (ending, loading) = (template.ending, template.stage == Stage::Loading);
        // A kill from outside says nothing about the suite.
        let is_killed = signal == libc::SIGKILL.unsigned_abs() && process.cause() == StopCause::Unspecified;
        let may_reload = loading && is_killed && template.deaths < RUNNER_DEATHS_IDLE_MAX;
        let is_replaced = (template.stage == Stage::Lost || may_reload) && !ending && !fenced;
        let when = if loading { "while it loaded the suite" } else { "unexpectedly" };
        let how =
            if signal == 0 { format!("exit code {code}") } else { crate::system::signals::name(signal).to_owned() };
        // If the output cannot be read, the message only lacks this detail.
        let error = if loading { pytest::load_error(&template.output_path).ok().flatten() } else { None };
        let error = error.map_or_else(String::new, |error| format!(": {error}"));
        let why = format!("its runner ended {when} ({how}){error}");
        if is_replaced {
            remove(&directory);
            template.stage = Stage::Over { exit_code: code, signal };
            template.lost = (!loading).then_some((code, signal)).or(template.lost);
            let awaited = (loading && template.lists).then(|| end_of(template, code, signal));
            self.runner_died_idle(run_id, &why);
            return awaited.map_or(Ok(()), |ended| self.tell_ended(ended));
        }
        template.stage = Stage::Failed { why };
        // After a runner's failure or a loss, this worker's own end must count.
        if (template.runners_exit_code, template.lost) == (0, None)
            && let Err(error) = std::fs::rename(directory.join(BUNDLE_FILE), bundle_beside(&template.output_path))
            && error.kind() != io::ErrorKind::NotFound
        {
            complain(&format!("cannot keep the reports of run {run_id}: {error}"));
        }
        remove(&directory);
        let ended = end_of(template, code, signal);
        // A fenced template is not the suite's fault, so the next lease loads the suite again.
        if ending || fenced {
            self.runners.templates.remove(run_id);
        }
        self.tell_ended(ended)
    }

    /// Handles the exit of a process that had loaded the suite and ran its tests.
    pub(super) fn whole_over(
        &mut self,
        run_id: &str,
        process: &Attempt,
        stopped: bool,
        in_test: bool,
    ) -> io::Result<()> {
        remove(&self.runner_dir(run_id));
        let Some(template) = self.runners.templates.get_mut(run_id) else { return Ok(()) };
        let (exit_code, signal) = process.root_status();
        if stopped && template.runners_exit_code == 0 {
            template.runners_exit_code = exit_code;
        }
        let exit_code = match exit_code {
            // An earlier failure of the end must not be put down to this test.
            _ if in_test && template.runners_exit_code == 0 => DIED_IN_TEST,
            0 => template.runners_exit_code,
            code => code,
        };
        if !template.ending && process.cause() != StopCause::Fenced {
            template.stage = Stage::Over { exit_code, signal };
            return Ok(());
        }
        let ended = end_of(template, exit_code, signal);
        self.runners.templates.remove(run_id);
        self.tell_ended(ended)
    }

    fn tell_ended(&mut self, ended: RunnersEnded) -> io::Result<()> {
        self.link.push(keeper_event::Kind::RunnersEnded(ended))
    }

    /// Ends all runners and templates, because the worker no longer needs them.
    pub(in super::super) fn end_all_runners(&mut self, now: Now) -> io::Result<()> {
        let runs: Vec<String> =
            self.runners.templates.iter().filter(|(_, at)| !at.ending).map(|(run_id, _)| run_id.clone()).collect();
        for run_id in runs {
            self.end_runners(now, &run_id)?;
        }
        Ok(())
    }
}

/// Returns the end of a template, with the place of what it printed then.
fn end_of(template: &Template, exit_code: i32, signal: u32) -> RunnersEnded {
    let (exit_code, signal) = template.lost.filter(|lost| *lost != (0, 0)).unwrap_or((exit_code, signal));
    let RunContext { run, run_id, .. } = template.context.told();
    let output_path = Bytes::copy_from_slice(template.output_path.as_os_str().as_bytes());
    RunnersEnded {
        run_id: run_id.clone(),
        exit_code,
        signal,
        run: *run,
        output_path,
        output_from: template.printed_before_end.unwrap_or(0),
    }
}

fn never_ran(run_id: &str) -> RunnersEnded {
    RunnersEnded { run_id: run_id.to_owned(), exit_code: -1, ..Default::default() }
}

fn remove(directory: &Path) {
    if let Err(error) = std::fs::remove_dir_all(directory)
        && error.kind() != io::ErrorKind::NotFound
    {
        complain(&format!("cannot remove {}: {error}", directory.display()));
    }
}

/// Returns a path as text for JSON. Users choose muster's directories, so these paths can hold any bytes.
pub(super) fn text_of(path: &[u8]) -> String {
    String::from_utf8_lossy(path).into_owned()
}
