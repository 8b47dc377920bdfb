//! The keeper's main loop: waits, reaps processes, reads requests, enforces limits, collects and records ended
//! attempts, starts new ones, and informs the worker.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::File;
use std::io;

use muster_frameworks::cargo::DOC_TESTS;
use muster_proto::v1::{KeeperStarted, Outcome, Start, StopCause, keeper_event};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Signal;

use super::attempt::{Attempt, Due, spawn_failed};
use super::doc_tests;
use super::failure_causes::FailureCauses;
use super::launch::Launched;
use super::link::Link;
use super::needs::{Held, Needs};
use super::orphans::{Orphans, signal_all, signal_tree};
use super::output::Scratch;
use super::runner::{Next, Runner, Runners};
use super::spawn::failed;
use super::state::{Keeper, Now, Slot};
use super::sys::{child_signals, keep_descriptors_to_ourselves, reap};
use super::unanswered::Unanswered;
use super::{Options, complain};
use crate::limits::{
    DELIVER_DEEP_PER_SLOT_MIN, DELIVER_DEEP_WAIT_MS, DELIVER_QUEUE_PER_SLOT_MIN, DELIVER_WAIT_MS, WATCH_MS,
};
use crate::spool::{Header, SpoolWriter};
use crate::system::cgroup;
use crate::system::clock;
use crate::system::procfs;

impl Keeper {
    pub(super) fn new(options: Options) -> io::Result<Self> {
        // Fails if this process already leads its group. That is fine too, because a terminal's signals do not arrive
        // here then.
        let _ = rustix::process::setsid();
        let signals = child_signals()?;
        if let Err(error) = keep_descriptors_to_ourselves() {
            complain(&format!("tests inherit open descriptors from muster: {error} (Linux 5.11 is needed)"));
        }
        let link = Link::new()?;
        rustix::process::set_child_subreaper(Some(rustix::process::getpid()))?;
        let pid = std::process::id();
        let stat = procfs::stat(pid as i32)?.ok_or_else(|| io::Error::other("this process is not in /proc"))?;
        let header = Header { pid, start_ticks: stat.start_ticks, cookie: options.cookie };
        let spool = SpoolWriter::open(&options.spool, header).map_err(io::Error::other)?;
        // Without a control group, started processes are found by their marks.
        let _ = cgroup::enter(&options.spool, options.cookie);
        let slot = |slot| Slot {
            scratch: Scratch::new(&options.spool, slot),
            attempt: None,
            launched: None,
            runner: None,
            held: Held::default(),
        };
        Ok(Self {
            link,
            signals,
            null: File::open("/dev/null")?,
            spool,
            contexts: BTreeMap::new(),
            queue: VecDeque::new(),
            slots: (0..options.slots as usize).map(slot).collect(),
            orphans: Orphans::new(options.cookie, options.session)?,
            until_ms: 0,
            next_order: 1,
            finishing: false,
            abandoned: false,
            ended: Vec::new(),
            watch_at_ms: 0,
            unspooled: BTreeSet::new(),
            unanswered: Unanswered::default(),
            deliver_at_ms: None,
            runners: Runners::default(),
            messenger: Vec::new(),
            circumstances: FailureCauses::new(&options.spool),
            options,
        })
    }

    /// Runs until the worker ends the keeper or disconnects, and nothing is left to do.
    pub(super) fn run(&mut self) -> io::Result<()> {
        self.turns().or_else(|error| {
            // The keeper must kill everything before it exits with an error.
            complain(&error.to_string());
            self.link.close();
            self.turns()
        })
    }

    fn turns(&mut self) -> io::Result<()> {
        while !self.is_done() {
            let (heard, child_ended) = self.wait()?;
            let now = Now::read();
            if child_ended {
                self.reap_all(now)?;
            }
            if heard {
                for request in self.link.receive()? {
                    self.request(now, request)?;
                }
            }
            self.receive_from_runners(now)?;
            self.enforce(now)?;
            self.collect(now)?;
            self.record(now)?;
            self.start_queued(now)?;
            self.compile_ahead(now);
            self.record(now)?;
            self.tell(now)?;
        }
        Ok(())
    }

    fn is_done(&self) -> bool {
        let idle = self.waiting() == 0 && self.attempts().next().is_none() && self.orphans.is_empty();
        // Sending may have shown that the worker is disconnected. Nothing else would wake this loop then.
        let alone = self.abandoned || !self.link.is_open();
        idle && (alone || (self.finishing && !self.link.wants_to_write()))
    }

    pub(super) fn attempts(&self) -> impl Iterator<Item = &Attempt> + Clone {
        attempts(&self.slots, &self.runners)
    }

    fn attempts_mut(&mut self) -> impl Iterator<Item = &mut Attempt> {
        let without_slot = self.runners.processes_mut();
        self.slots.iter_mut().filter_map(|slot| slot.attempt.as_mut()).chain(without_slot)
    }

    /// Waits for something to do. Returns whether the worker has sent something and whether a child has ended.
    fn wait(&self) -> io::Result<(bool, bool)> {
        let timeout = self.wait_ms(Now::read()).map(|ms| Timespec {
            tv_sec: i64::try_from(ms / 1_000).unwrap_or(i64::MAX),
            tv_nsec: ((ms % 1_000) * 1_000_000) as _,
        });
        let blocked = self.deliver_at_ms.is_none() && self.link.wants_to_write();
        let interest = if blocked { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
        let mut fds = vec![PollFd::new(&self.signals, PollFlags::IN)];
        if self.link.is_open() {
            fds.push(PollFd::from_borrowed_fd(self.link.fd(), interest));
        }
        let link = if self.link.is_open() { fds.len() - 1 } else { usize::MAX };
        for (fd, writes) in self.runners.fds() {
            let interest = if writes { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
            fds.push(PollFd::from_borrowed_fd(fd, interest));
        }
        match poll(&mut fds, timeout.as_ref()) {
            Ok(_) => {}
            Err(rustix::io::Errno::INTR) => return Ok((false, false)),
            Err(error) => return Err(error.into()),
        }
        let spoke = PollFlags::IN | PollFlags::HUP | PollFlags::ERR;
        let heard = fds.get(link).is_some_and(|link| link.revents().intersects(spoke));
        Ok((heard, fds[0].revents().contains(PollFlags::IN)))
    }

    /// Returns the milliseconds until the next action; `None` if there is none.
    fn wait_ms(&self, now: Now) -> Option<u64> {
        let in_monotonic = |at: u64| at.saturating_sub(now.monotonic_ms);
        let attempts = self.attempts().filter_map(Attempt::next_ms).map(in_monotonic);
        let busy = self.attempts().next().is_some() || self.waiting() > 0;
        let watch = (busy || !self.orphans.is_empty()).then(|| in_monotonic(self.watch_at_ms));
        let fence = (busy && self.until_ms > now.boottime_ms).then(|| self.until_ms - now.boottime_ms);
        let deliver = self.deliver_at_ms.map(in_monotonic);
        let runners = self.runners_due_ms(now).map(in_monotonic);
        attempts.chain(watch).chain(fence).chain(deliver).chain(runners).min()
    }

    fn reap_all(&mut self, now: Now) -> io::Result<()> {
        // One read takes every pending signal of this number. It does not show how many children have ended.
        let mut info = [0; 128 * 4];
        match rustix::io::read(&self.signals, &mut info) {
            Ok(_) | Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let mut any = false;
        while let Some(reaped) = reap()? {
            any = true;
            let is_it = |attempt: &&mut Attempt| attempt.pid == reaped.pid && attempt.root_is_alive();
            let ended = self.attempts_mut().find(is_it);
            ended.into_iter().for_each(|attempt| attempt.root_ended(reaped, now.monotonic_us));
            self.launch_ended(reaped.pid)?;
        }
        if any { self.look_for_orphans(now) } else { Ok(()) }
    }

    pub(super) fn look_for_orphans(&mut self, now: Now) -> io::Result<()> {
        self.orphans.refresh(attempts(&self.slots, &self.runners))?;
        if self.orphans.is_empty() {
            return Ok(());
        }
        let without_slot = self.runners.processes_mut();
        for attempt in self.slots.iter_mut().filter_map(|slot| slot.attempt.as_mut()).chain(without_slot) {
            if !attempt.root_is_alive() && self.orphans.of(attempt.token).next().is_some() {
                attempt.has_survivors(now.monotonic_ms);
            }
        }
        signal_all(&self.orphans.ended(), Signal::KILL);
        Ok(())
    }

    /// Kills everything that must not run any longer.
    fn enforce(&mut self, now: Now) -> io::Result<()> {
        if !self.link.is_open() && !self.abandoned {
            self.abandon(now);
        }
        if now.boottime_ms >= self.until_ms {
            self.fence(now)?;
        }
        if self.watch_at_ms <= now.monotonic_ms {
            self.watch_at_ms = now.monotonic_ms + WATCH_MS;
            self.watch(now)?;
        }
        self.enforce_runners(now)?;
        for process in self.runners.processes_mut() {
            while let Some(due) = process.due(now.monotonic_ms) {
                signal_due(process, due, &self.orphans);
            }
        }
        for slot in &mut self.slots {
            let Some(attempt) = &mut slot.attempt else { continue };
            while let Some(due) = attempt.due(now.monotonic_ms) {
                let finishes = |runner: &mut Runner| self.runners.may_finish(runner, attempt);
                if due == Due::Terminate && slot.runner.as_mut().is_some_and(finishes) {
                    let below: Vec<i32> = self.orphans.of(attempt.token).chain(procfs::children(attempt.pid)).collect();
                    signal_all(&below, Signal::TERM);
                } else {
                    signal_due(attempt, due, &self.orphans);
                }
            }
        }
        Ok(())
    }

    /// Handles the loss of the worker: the leases are not renewed, and results are not sent.
    fn abandon(&mut self, now: Now) {
        self.abandoned = true;
        self.attempts_mut().for_each(|attempt| attempt.forsake(now.monotonic_ms));
    }

    /// Kills all attempts, because the leases have not been renewed in time.
    fn fence(&mut self, now: Now) -> io::Result<()> {
        // A suite may be loaded before the first lease. In that case no lease has ended.
        if self.until_ms > 0 {
            self.attempts_mut().for_each(|attempt| attempt.kill(StopCause::Fenced, now.monotonic_ms));
        }
        self.hand_back_waiting()
    }

    /// Polls for changes that cause no event: outputs grow, a test gets stuck, and an orphan shows a new mark.
    fn watch(&mut self, now: Now) -> io::Result<()> {
        for slot in &mut self.slots {
            let Some(attempt) = &mut slot.attempt else { continue };
            if slot.runner.as_ref().is_some_and(|runner| runner.printed_bytes() > self.options.output_bytes_max) {
                attempt.kill(StopCause::OutputLimit, now.monotonic_ms);
            }
            match slot.scratch.bytes() {
                Ok(bytes) if bytes > self.options.output_bytes_max => {
                    attempt.kill(StopCause::OutputLimit, now.monotonic_ms);
                }
                // If an output cannot be checked or moved now, this is tried again at the end of the attempt and
                // reported then.
                _ => drop(slot.scratch.place(&attempt.output_path)),
            }
        }
        self.stop_stuck(now);
        if self.orphans.is_empty() { Ok(()) } else { self.look_for_orphans(now) }
    }

    /// Removes the attempts that have no processes left.
    fn collect(&mut self, now: Now) -> io::Result<()> {
        let before = self.attempts().count();
        let reusable = !self.orphans.any_unknown();
        for slot in &mut self.slots {
            let over = |attempt: &mut Attempt| !attempt.root_is_alive() && self.orphans.none_of(attempt);
            if slot.runner.is_some() {
                continue;
            }
            let Some(attempt) = slot.attempt.take_if(over) else { continue };
            if attempt.is_forsaken() {
                slot.scratch.discard();
                continue;
            }
            if attempt.cookie_token != attempt.token {
                Self::rename_metrics(&self.options.metrics_dir, &attempt);
            }
            let output = slot.scratch.finish(&attempt.output_path, reusable);
            let mut exited = attempt.exited(output);
            self.circumstances.look(&mut exited);
            let context = self.contexts.get(&attempt.run()).and_then(Option::as_ref);
            if attempt.name().ends_with(DOC_TESTS) && context.is_some_and(|context| context.told().runner.is_some()) {
                doc_tests::explain(&mut exited, &attempt.output_path);
            }
            self.ended.push(exited);
        }
        self.collect_runners(now)?;
        self.runners.ahead.collect(&self.orphans);
        // The end of an attempt may show that an orphan without a mark belongs to an attempt that is over.
        if reusable || self.attempts().count() == before { Ok(()) } else { self.look_for_orphans(now) }
    }

    fn start_queued(&mut self, now: Now) -> io::Result<()> {
        if self.abandoned {
            // Killed runners still return tests. A suite loaded for them would delay the farewell.
            drop(self.take_waiting());
            return Ok(());
        }
        if self.is_paused(now) || now.boottime_ms >= self.until_ms {
            return Ok(());
        }
        self.drop_later_checks()?;
        self.feed_runners(now);
        while self.waiting() > 0 {
            let Some(slot) = self.slots.iter().position(Slot::is_free) else {
                self.make_room(now);
                return Ok(());
            };
            match self.next_for_free_slot(now) {
                Next::Command(at) => self.start_command(slot, at, now)?,
                Next::Runner(at, alone) => self.make_runner(slot, at, alone, now)?,
                Next::Suite(run) => self.make_suite_runner(slot, run, now)?,
                Next::Nothing => return Ok(()),
                Next::NoRoom => {
                    self.make_room(now);
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns true if no task may start until the coordinator has acknowledged some results.
    pub(super) fn is_paused(&self, now: Now) -> bool {
        self.unanswered.holds_back(now.monotonic_ms) || !self.unspooled.is_empty()
    }

    fn start_command(&mut self, slot: usize, at: usize, now: Now) -> io::Result<()> {
        let Some(start) = self.queue.remove(at) else { return Ok(()) };
        self.hold(slot, Needs::of(&start));
        fail::fail_point!("keeper_before_spawn");
        let Some((process, scratch)) = self.take_compiled(&start, now) else { return self.launch(slot, start, false) };
        let attempt = Attempt::new(start, process.pid, self.next_order, clock::monotonic_us(), clock::wall_ms());
        self.slots[slot].scratch = scratch;
        self.begin(slot, attempt.in_place_of(&process))
    }

    /// Puts a new attempt into its slot, and tells the worker.
    fn begin(&mut self, slot: usize, attempt: Attempt) -> io::Result<()> {
        let (token, pid) = (attempt.token, attempt.pid.unsigned_abs());
        self.slots[slot].attempt = Some(attempt);
        self.next_order += 1;
        let started = KeeperStarted { token, pid, slot: slot as u32, ..Default::default() };
        self.link.push(keeper_event::Kind::Started(started))
    }

    fn launch(&mut self, slot: usize, start: Start, again: bool) -> io::Result<()> {
        let (began_us, wall_ms) = (clock::monotonic_us(), clock::wall_ms());
        match self.spawn(slot, &start, again) {
            Ok(launched) => {
                let attempt = Attempt::new(start, launched.pid, self.next_order, began_us, wall_ms);
                self.slots[slot].launched = Some(launched);
                self.begin(slot, attempt)?;
            }
            Err(failure) => self.ended.push(spawn_failed(&start, wall_ms, failure)),
        }
        Ok(())
    }

    /// Handles the end of a started process. If it could not execute its program, the program is searched once more. If
    /// that fails too, the attempt counts as not startable.
    fn launch_ended(&mut self, pid: i32) -> io::Result<()> {
        let is_it = |launched: &mut Launched| launched.pid == pid;
        let mut slots = self.slots.iter_mut().enumerate();
        let found = slots.find_map(|(at, slot)| Some((at, slot.launched.take_if(is_it)?)));
        let Some((slot, launched)) = found else { return Ok(()) };
        let again = launched.again;
        let Some(error) = launched.ended() else { return Ok(()) };
        let Some(attempt) = self.slots[slot].attempt.take() else { return Ok(()) };
        if attempt.is_forsaken() {
            return Ok(());
        }
        let (start, wall_ms, stopped) = attempt.into_start();
        if again || stopped {
            let run = start.task.unwrap_or_default().run;
            let failure = failed(self.contexts.get(&run).and_then(Option::as_ref), &start, error);
            self.ended.push(spawn_failed(&start, wall_ms, failure));
            return Ok(());
        }
        self.launch(slot, start, true)
    }

    /// Writes to the spool first and informs the worker afterwards. So a successor can find everything that the worker
    /// knows.
    fn record(&mut self, now: Now) -> io::Result<()> {
        if !self.ended.is_empty() {
            fail::fail_point!("keeper_before_spool");
            if let Err(error) = self.spool.append(&self.ended) {
                complain(&format!(
                    "cannot write the spool: {error}; no task starts until finished attempts are recorded"
                ));
                self.unspooled.extend(self.ended.iter().map(|exited| exited.token));
            }
            fail::fail_point!("keeper_after_spool");
            for exited in self.ended.drain(..) {
                let context = self.contexts.get(&exited.task.unwrap_or_default().run).and_then(Option::as_ref);
                self.unanswered.note(&exited, context.map_or(0, |context| context.told().max_fail), now.monotonic_ms);
                if exited.reported() == Outcome::Failed {
                    // It may end the run, and other workers start tests until the coordinator knows.
                    self.deliver_at_ms = Some(0);
                }
                self.link.push(keeper_event::Kind::Exited(exited))?;
            }
        }
        Ok(())
    }

    /// Sends events to the worker. If there is enough other work, waits a little to send several events together.
    fn tell(&mut self, now: Now) -> io::Result<()> {
        let busy = !self.is_paused(now) && self.waiting() >= self.slots.len() * DELIVER_QUEUE_PER_SLOT_MIN;
        if busy && self.link.wants_to_write() {
            let is_deep = self.waiting() - self.queue.len() >= self.slots.len() * DELIVER_DEEP_PER_SLOT_MIN;
            let wait_ms = if is_deep { DELIVER_DEEP_WAIT_MS } else { DELIVER_WAIT_MS };
            let at = self.deliver_at_ms.unwrap_or(u64::MAX).min(now.monotonic_ms + wait_ms);
            if now.monotonic_ms < at {
                self.deliver_at_ms = Some(at);
                return Ok(());
            }
        }
        self.deliver_at_ms = None;
        self.link.flush()
    }
}

/// Returns everything that has a process: the attempts in the slots, and those without a slot.
fn attempts<'a>(slots: &'a [Slot], runners: &'a Runners) -> impl Iterator<Item = &'a Attempt> + Clone {
    slots.iter().filter_map(|slot| slot.attempt.as_ref()).chain(runners.processes())
}

/// Sends the due signal to all processes of the attempt.
fn signal_due(attempt: &mut Attempt, due: Due, orphans: &Orphans) {
    let orphans: Vec<i32> = orphans.of(attempt.token).collect();
    let signal = if due == Due::Kill { Signal::KILL } else { Signal::TERM };
    let count = signal_tree(attempt, &orphans, signal);
    attempt.count_survivors_killed(count);
}
