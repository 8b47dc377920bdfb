//! Handles the worker's requests.

use std::ffi::CString;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use muster_frameworks::cargo::doc_examples::needs_one_slot;
use muster_proto::v1::{Start, Stop, StopCause, keeper_event, keeper_request};

use super::attempt::not_started;
use super::complain;
use super::launch::Launched;
use super::spawn::{Context, Failure, Means, spawn};
use super::state::{Keeper, Now};
use super::sys::c_string;
use crate::recovery::kill_processes::cookie_value;

impl Keeper {
    pub(super) fn request(&mut self, now: Now, request: keeper_request::Kind) -> io::Result<()> {
        match request {
            keeper_request::Kind::Start(mut start) => {
                self.runners.has_work(&start);
                self.runners.interrupted.resume(&mut start);
                self.note_moved_group(&mut start);
                if self.runs_one_at_a_time(&start) && !needs_one_slot(&start.env) {
                    start.slots = u32::try_from(self.slots.len()).unwrap_or(u32::MAX);
                }
                // A program takes long, and a crash is most likely the test's own. So those tests run alone first.
                if start.confirms && start.company.is_empty() && !start.isolate {
                    self.check_in_order(&mut start);
                }
                self.check_retry_of_crash(&mut start);
                self.share_lost_check(&mut start);
                self.wait_for_slot(start, false);
            }
            keeper_request::Kind::Stop(stop) => self.stop(now, &stop)?,
            keeper_request::Kind::Renew(renew) => self.until_ms = self.until_ms.max(renew.until_boottime_ms),
            keeper_request::Kind::Finish(_) => {
                self.finishing = true;
                self.runners.ahead.end(now);
                self.end_all_runners(now)?;
            }
            keeper_request::Kind::Prepare(prepare) => self.prepare(now, &prepare)?,
            keeper_request::Kind::CompileAhead(request) => self.runners.ahead.plan(request, now),
            keeper_request::Kind::Drained(drained) => self.runners.is_drained(drained.run),
            keeper_request::Kind::EndRunners(end) => self.end_runners(now, &end.run_id)?,
            keeper_request::Kind::Learn(run) => {
                let context = Context::new(&run).map_err(|error| complain(&format!("run {}: {error}", run.run_id)));
                self.contexts.insert(run.run, context.ok());
            }
            keeper_request::Kind::Forget(forget) => {
                self.runners.forget(forget.run);
                self.unanswered.forget(forget.run);
                let context = self.contexts.remove(&forget.run).flatten();
                let run_id = context.map(|context| context.told().run_id.clone());
                if run_id.as_ref().is_some_and(|run_id| self.runners.ahead.is_of(run_id)) {
                    self.runners.ahead.end(now);
                }
                if let Some(run_id) = run_id.filter(|run_id| self.runners.has_template(run_id)) {
                    self.end_runners(now, &run_id)?;
                }
            }
            keeper_request::Kind::Earlier(list) => self.runners.earlier.add(list),
            keeper_request::Kind::NoEarlier(_) => self.runners.earlier.give_up(),
            keeper_request::Kind::Messenger(messenger) => self.messenger = messenger.argv,
            keeper_request::Kind::Acknowledge(done) => {
                self.spool.acknowledge(&done.tokens);
                self.unanswered.acknowledge(&done.tokens);
                self.unspooled.retain(|token| !done.tokens.contains(token));
            }
        }
        Ok(())
    }

    /// Returns true if a program of this run must run alone on this worker.
    pub(super) fn runs_one_at_a_time(&self, start: &Start) -> bool {
        let run = start.task.unwrap_or_default().run;
        let context = self.contexts.get(&run).and_then(Option::as_ref);
        context.and_then(|context| context.told().runner.as_ref()).is_some_and(|runner| runner.one_at_a_time)
    }

    fn stop(&mut self, now: Now, stop: &Stop) -> io::Result<()> {
        self.stop_repeats(now, stop);
        if self.stop_in_sorted_batch(stop) {
            return Ok(());
        }
        let waiting = self.runners.suites.take(stop.token).or_else(|| {
            let at = self.queue.iter().position(|start| start.token == stop.token)?;
            self.queue.remove(at)
        });
        if let Some(start) = waiting {
            self.stop_loading_runners(now, &start.run_id, stop);
            return self.link.push(keeper_event::Kind::Exited(not_started(&start)));
        }
        if self.stop_in_runner(now, stop)? {
            return Ok(());
        }
        if !stop.unstarted_only {
            let mut attempts = self.slots.iter_mut().filter_map(|slot| slot.attempt.as_mut());
            if let Some(attempt) = attempts.find(|attempt| attempt.token == stop.token) {
                attempt.stop(StopCause::Revoked, now.monotonic_ms, stop.grace_ms);
            }
        }
        Ok(())
    }

    /// Starts a process for the attempt in the slot. `again` means that an earlier try did not find the program at its
    /// previous path.
    pub(super) fn spawn(&mut self, slot: usize, start: &Start, again: bool) -> Result<Launched, Failure> {
        let fault = |error: io::Error, path: Bytes| Failure { error, path, environment: true };
        let own = self.own_env(slot, start).map_err(|error| fault(error, Bytes::from_static(b"the task's name")))?;
        let mut overrides = self.gpu_variables(slot);
        let run = start.task.unwrap_or_default().run;
        let Some(context) = self.contexts.get_mut(&run).and_then(Option::as_mut) else {
            let text = Bytes::from(format!("the environment of run {} ({run})", start.run_id));
            return Err(fault(io::Error::from_raw_os_error(libc::EINVAL), text));
        };
        overrides.extend(context.traceparent(start).map(|parent| (muster_core::trace::TRACEPARENT, Some(parent))));
        let scratch = &mut self.slots[slot].scratch;
        let path = Bytes::copy_from_slice(scratch.path().as_os_str().as_bytes());
        let output = scratch.open().map_err(|error| fault(error, path))?;
        spawn(
            context,
            start,
            Means { own: own.into(), overrides, stdin: self.null.as_fd(), output, again, wait: false },
        )
    }

    /// Returns the variables that muster sets for each attempt.
    pub(super) fn own_env(&self, slot: usize, start: &Start) -> io::Result<[CString; 7]> {
        let (session, token) = (self.options.session, start.token);
        let mut metrics = b"MUSTER_METRICS=".to_vec();
        metrics.extend_from_slice(self.options.metrics_dir.as_os_str().as_bytes());
        metrics.extend_from_slice(format!("/{token}").as_bytes());
        Ok([
            c_string(format!("MUSTER_TASK={}", start.name))?,
            c_string(format!("MUSTER_RUN_ID={}", start.run_id))?,
            c_string(format!("MUSTER_ATTEMPT={}", start.attempt))?,
            c_string(format!("MUSTER_ATTEMPT_TOKEN={token}"))?,
            c_string(format!("MUSTER_COOKIE={}", cookie_value(self.options.cookie, session, token)))?,
            c_string(format!("MUSTER_SLOT={slot}"))?,
            c_string(metrics)?,
        ])
    }
}
