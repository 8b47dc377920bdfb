//! Doc tests that are compiled before their lease, on processors that the tests leave idle.
//!
//! Such a process has no slot, and runs no test until its gate opens. It then becomes the attempt of its task.

use std::collections::VecDeque;
use std::io::{self, PipeWriter, Write};
use std::os::fd::AsFd;
use std::path::Path;

use muster_frameworks::COMPILE_AHEAD_WORD;
use muster_frameworks::cargo::DOC_TESTS;
use muster_proto::v1::{CompileAhead, Start, StopCause};
use rustix::process::{Pid, Signal, kill_process_group};

use super::super::attempt::Attempt;
use super::super::complain;
use super::super::orphans::Orphans;
use super::super::output::Scratch;
use super::super::spawn::{Context, Means, spawn};
use super::super::state::{Keeper, Now, Slot};
use super::process::PROCESS_TOKEN_BIT;
use super::waiting::run_of;
use crate::limits::COMPILE_AHEAD_END_MS;

/// The doc tests of one run that have not had their turn.
#[derive(Default)]
pub(in super::super) struct Ahead {
    context: Option<Context>,
    /// Commands without a process.
    waiting: VecDeque<Start>,
    compilers: Vec<Compiler>,
    /// Processes whose tests will not run.
    ending: Vec<Attempt>,
}

struct Compiler {
    command: Start,
    process: Attempt,
    scratch: Scratch,
    /// A byte lets the tests run. Without one, closing ends the process.
    gate: PipeWriter,
    is_paused: bool,
}

impl Compiler {
    fn set_paused(&mut self, is_paused: bool) {
        // After the root's end, the id of its group may belong to another process.
        let group = Pid::from_raw(self.process.pid).filter(|_| self.process.root_is_alive());
        if let Some(group) = group.filter(|_| self.is_paused != is_paused) {
            // The group may have become empty in this moment.
            let _ = kill_process_group(group, if is_paused { Signal::STOP } else { Signal::CONT });
        }
        self.is_paused = is_paused;
    }

    fn is_usable(&self) -> bool {
        self.process.root_is_alive() && self.process.cause() == StopCause::Unspecified
    }

    /// Closes the gate for good.
    fn end(mut self, now: Now) -> Attempt {
        self.set_paused(false);
        self.process.limit(now.monotonic_ms, COMPILE_AHEAD_END_MS, 0);
        self.process
    }
}

impl Ahead {
    pub(in super::super) fn plan(&mut self, request: CompileAhead, now: Now) {
        self.end(now);
        // An unusable environment is reported when the run's first lease arrives.
        self.context = request.context.and_then(|context| Context::new(&context).ok());
        self.waiting = request.commands.into();
    }

    pub(in super::super) fn is_of(&self, run_id: &str) -> bool {
        self.context.as_ref().is_some_and(|context| context.told().run_id == run_id)
    }

    /// Gives up all doc tests that have not had their turn.
    pub(in super::super) fn end(&mut self, now: Now) {
        self.waiting.clear();
        self.ending.extend(self.compilers.drain(..).map(|compiler| compiler.end(now)));
    }

    /// Forgets the processes that have exited. Their tasks start in the usual way.
    pub(in super::super) fn collect(&mut self, orphans: &Orphans) {
        let is_over = |process: &Attempt| !process.root_is_alive() && orphans.none_of(process);
        self.compilers.retain(|compiler| !is_over(&compiler.process));
        self.ending.retain(|process| !is_over(process));
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = &Attempt> + Clone {
        self.compilers.iter().map(|compiler| &compiler.process).chain(&self.ending)
    }

    pub(super) fn processes_mut(&mut self) -> impl Iterator<Item = &mut Attempt> {
        self.compilers.iter_mut().map(|compiler| &mut compiler.process).chain(&mut self.ending)
    }
}

/// Returns the number of processors that the work in this slot is taken to use.
fn processors_of(slot: &Slot) -> usize {
    match (&slot.runner, &slot.attempt) {
        (Some(runner), _) => runner.running().count(),
        // The tests of rustdoc usually run beside compilers anyway.
        (None, Some(attempt)) if attempt.name().ends_with(DOC_TESTS) => 1,
        (None, Some(_)) => slot.held.slots,
        (None, None) => 0,
    }
}

impl Keeper {
    /// Starts, pauses and continues compilers, so that they and the running tests do not outnumber the slots.
    pub(in super::super) fn compile_ahead(&mut self, now: Now) {
        let ahead = &mut self.runners.ahead;
        if ahead.waiting.is_empty() && ahead.compilers.is_empty() {
            return;
        }
        let idle = self.slots.len().saturating_sub(self.slots.iter().map(processors_of).sum());
        for (place, compiler) in ahead.compilers.iter_mut().enumerate() {
            compiler.set_paused(place >= idle);
        }
        if self.abandoned || now.boottime_ms >= self.until_ms {
            return;
        }
        while self.runners.ahead.compilers.len() < idle.min(self.slots.len() - 1)
            && let Some(command) = self.runners.ahead.waiting.pop_front()
        {
            match self.start_compiler(command, now) {
                Ok(compiler) => self.runners.ahead.compilers.push(compiler),
                Err(error) => {
                    complain(&format!("cannot compile doc tests ahead: {error}; they are compiled in their turn"));
                    self.runners.ahead.waiting.clear();
                }
            }
        }
    }

    fn start_compiler(&mut self, command: Start, now: Now) -> io::Result<Compiler> {
        let id = self.runners.new_id();
        let mut scratch = Scratch::new(&self.options.spool, self.slots.len() + id as usize);
        let mut context = self.runners.ahead.context.clone().ok_or_else(|| io::Error::other("no environment"))?;
        let (token, run_id) = (PROCESS_TOKEN_BIT | id, context.told().run_id.clone());
        // Doc tests take all slots, so they will get the first.
        let own = self.own_env(0, &Start { token, run_id, attempt: 1, ..command.clone() })?.into();
        let runner = context.told().runner.iter().flat_map(|runner| runner.argv.iter().cloned());
        let argv = runner.chain([COMPILE_AHEAD_WORD.into()]).chain(command.argv.iter().cloned()).collect();
        let (stdin, gate) = io::pipe()?;
        let means = Means {
            own,
            overrides: Vec::new(),
            stdin: stdin.as_fd(),
            output: scratch.open()?,
            again: false,
            wait: true,
        };
        let launched = spawn(&mut context, &Start { argv, ..command.clone() }, means);
        let pid = launched.map_err(|failure| failure.error)?.begun()?;
        Ok(Compiler { command, process: self.process(id, pid, now), scratch, gate, is_paused: false })
    }

    /// Gives the metrics of an ended attempt the name by which the worker finds them.
    pub(in super::super) fn rename_metrics(dir: &Path, attempt: &Attempt) {
        let [from, to] = [attempt.cookie_token, attempt.token].map(|token| dir.join(token.to_string()));
        if let Err(error) = std::fs::rename(&from, to)
            && error.kind() != io::ErrorKind::NotFound
        {
            complain(&format!("cannot keep the metrics in {}: {error}", from.display()));
        }
    }

    /// Lets the tests of this attempt run, if they were compiled ahead. Returns their process and its output file.
    pub(in super::super) fn take_compiled(&mut self, start: &Start, now: Now) -> Option<(Attempt, Scratch)> {
        let ahead = &mut self.runners.ahead;
        let planned = ahead.context.as_ref().map(Context::told).filter(|planned| planned.run_id == start.run_id)?;
        ahead.waiting.retain(|command| command.name != start.name);
        let at = ahead.compilers.iter().position(|compiler| compiler.command.name == start.name)?;
        let mut compiler = ahead.compilers.remove(at);
        let is_as_planned = |context: &Context| {
            let (run, command) = (context.told(), &compiler.command);
            (&run.cwd, &run.env) == (&planned.cwd, &planned.env)
                && (&start.argv, &start.cwd, &start.env) == (&command.argv, &command.cwd, &command.env)
                && (start.attempt, start.gpus, context.traceparent(start)) == (1, 0, None)
        };
        let context = self.contexts.get(&run_of(start)).and_then(Option::as_ref);
        if !(compiler.is_usable() && context.is_some_and(is_as_planned) && compiler.gate.write_all(b"\n").is_ok()) {
            ahead.ending.push(compiler.end(now));
            return None;
        }
        compiler.set_paused(false);
        Some((compiler.process, compiler.scratch))
    }
}
