//! Derives the next actions from state and time: starts, announcements, reports, credits, heartbeats.

use muster_proto::v1::worker_message::Kind;
use muster_proto::v1::{Credits as CreditsMessage, Heartbeat, Lease, Setup, Started};

use super::credits::Waiting;
use super::lease_table::Stage;
use super::limits::{
    QUEUE_PER_SLOT_MAX, REPORT_PASSED_WAIT_MS_MAX, REPORT_WAIT_MS, REPORT_WAIT_MS_MAX, STARTED_DELAY_MS,
};
use super::{Action, Agent, Link, Phase};

impl Agent {
    /// Does everything that is due. Called after every input.
    pub(super) fn advance(&mut self, now_ms: u64) {
        if self.phase == Phase::Over {
            return;
        }
        self.fence(now_ms);
        self.start_held(now_ms);
        self.pass_on();
        if self.link != Link::Down && now_ms >= self.liveness.deaf_at_ms() {
            self.disconnected();
            self.act(Action::Reconnect);
        }
        if self.link == Link::Up {
            let beat = self.beat(now_ms);
            self.announce(now_ms);
            self.ask(now_ms, beat);
            self.flush(now_ms);
        }
        let leaves = matches!(self.phase, Phase::Retiring | Phase::ShuttingDown);
        let done = leaves && self.book.is_empty() && self.outbox.len() == 0;
        if done {
            self.phase = Phase::Over;
            self.act(Action::Finished);
        }
    }

    /// Hands back leases that were not renewed in time and have not started. Also called before every input: a message
    /// that renews may come from a coordinator that has already taken these leases back.
    pub(super) fn fence(&mut self, now_ms: u64) {
        if self.session.is_some() && self.liveness.fenced(now_ms) {
            self.hand_back_all(now_ms, "the lease could not be renewed in time");
        }
    }

    /// Keeps every slot busy. Gives the keeper a little more work ahead if that work is short.
    fn start_held(&mut self, now_ms: u64) {
        if self.book.held_count() == 0
            || !self.keeper_ready
            || self.phase != Phase::Working
            || self.liveness.fenced(now_ms)
        {
            return;
        }
        let slots = self.hello.slots;
        let mut occupied = self.book.occupied_slots();
        let mut waiting_us = self.waiting_us();
        while let Some(next) = self.book.next_held() {
            let next_us = self.credits.estimate_us(next.expected_us);
            let waiting = occupied.saturating_sub(slots);
            let takes = || match foretold(next) {
                true => waiting < slots || self.credits.keeper_takes(waiting, waiting_us, next_us),
                false => self.credits.keeper_takes(waiting, waiting_us, next_us),
            };
            if occupied >= slots && !takes() {
                return;
            }
            if occupied >= slots {
                waiting_us = waiting_us.saturating_add(next_us.unwrap_or(0));
            }
            let own = self.slots_of(next);
            occupied = occupied.saturating_add(own);
            let Some(lease) = self.book.give(own) else { return };
            self.act(Action::Start(lease));
        }
    }

    /// Tells the keeper which runs have no more leases, for now or for good. The keeper learns this only after it got
    /// the run's last lease.
    fn pass_on(&mut self) {
        let drained: Vec<_> = self.drained.iter().copied().filter(|run| !self.book.holds_of_run(*run)).collect();
        for run in drained {
            self.drained.remove(&run);
            self.act(Action::Drained { run });
        }
        let ended: Vec<_> = self.ended.iter().copied().filter(|run| !self.book.has_run(*run)).collect();
        for run in ended {
            self.ended.remove(&run);
            if self.contexts.remove(&run).is_some() {
                self.act(Action::Forget { run });
            }
        }
    }

    /// Returns the work that waits inside the keeper. An attempt that is not reported as started may already run. So
    /// the first attempts, up to the number of slots, are left out.
    fn waiting_us(&self) -> u64 {
        let mut free = self.hello.slots;
        let mut waiting_us = 0u64;
        for (_, given) in self.book.given() {
            match given.stage {
                Stage::Ended => {}
                _ if free > 0 => free = free.saturating_sub(given.slots),
                _ => waiting_us += self.credits.estimate_us(given.expected_us).unwrap_or(0),
            }
        }
        waiting_us
    }

    /// Returns whether a heartbeat was sent.
    fn beat(&mut self, now_ms: u64) -> bool {
        let Some(seq) = self.liveness.beat(now_ms) else { return false };
        self.send(Kind::Heartbeat(Heartbeat { seq }));
        true
    }

    /// Tells the coordinator which attempts have been running for a while. Shorter attempts are not worth a message.
    fn announce(&mut self, now_ms: u64) {
        let Some(until_ms) = now_ms.checked_sub(STARTED_DELAY_MS) else { return };
        let mut started = Started::default();
        for (token, given) in self.book.announce(until_ms) {
            started.tokens.push(token);
            started.doubtful.extend(given.doubtful_us.and(Some(token)));
            started.doubtful_us.extend(given.doubtful_us);
            started.postponed.extend(given.postponed.then_some(token));
            started.setups.extend(given.setup_us.map(|wall_us| Setup { token, wall_us }));
        }
        if !started.tokens.is_empty() {
            self.send(Kind::Started(started));
        }
    }

    fn ask(&mut self, now_ms: u64, refresh: bool) {
        let leases = if self.phase == Phase::Working {
            let ended = self.book.given().len() - self.book.occupied_count() + self.outbox.len();
            let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
            let live = count(self.book.held_count()).saturating_add(self.book.occupied_slots());
            let expected_us = self.book.next_held().map(|lease| lease.expected_us).filter(|us| *us > 0);
            let mut work = Waiting { expected_us, held_up_us: self.held_up_us(now_ms), deep: 0 };
            work.deep = self.book.deeper_than(self.credits.share_of_slot(&work), !self.credits.has_suite_alone());
            work.deep += self.book.doubtful_slots();
            self.credits.ask(live, count(ended), &work, refresh)
        } else {
            self.credits.withdraw()
        };
        if let Some(leases) = leases {
            self.send(Kind::Credits(CreditsMessage { leases }));
        }
    }

    /// Returns for how long every slot has been busy with one attempt. Only attempts that are long enough to be
    /// announced count.
    fn held_up_us(&self, now_ms: u64) -> Option<u64> {
        let mut long = self.book.running_since(now_ms.checked_sub(STARTED_DELAY_MS)?).peekable();
        let (newest_ms, _) = *long.peek()?;
        let mut busy = 0u32;
        let fills_all = long.any(|(_, slots)| {
            busy = busy.saturating_add(slots);
            busy >= self.hello.slots
        });
        fills_all.then(|| (now_ms - newest_ms).saturating_mul(1_000))
    }

    fn flush(&mut self, now_ms: u64) {
        let wait_ms = self.report_wait_ms();
        if let Some(reports) = self.outbox.next_batch(now_ms, wait_ms) {
            self.send(Kind::Reports(reports));
        }
    }

    /// Returns the time that a report may wait to share a message, a log entry and a disk write. It is zero if nothing
    /// is queued. Otherwise it is a fraction of the time that the slots can work without an answer.
    fn report_wait_ms(&self) -> u64 {
        let slots = u64::from(self.hello.slots.max(1));
        let queued = (self.book.held_count() + self.book.occupied_count()).saturating_sub(self.hello.slots as usize);
        if queued == 0 {
            return 0;
        }
        let each_us = self.credits.estimate_us(0).unwrap_or(0);
        let queued_ms = (queued as u64).saturating_mul(each_us) / slots / 1_000;
        let is_routine = queued as u64 > slots * u64::from(QUEUE_PER_SLOT_MAX) && !self.outbox.has_failure();
        (queued_ms / 4).clamp(REPORT_WAIT_MS, if is_routine { REPORT_PASSED_WAIT_MS_MAX } else { REPORT_WAIT_MS_MAX })
    }

    pub(super) fn next_due_ms(&self) -> Option<u64> {
        let fence = self.session.filter(|_| self.book.held_count() > 0).map(|_| self.liveness.until_ms());
        let linked =
            [self.outbox.ripe_at_ms(self.report_wait_ms()), self.liveness.next_at_ms(), self.next_announcement_ms()];
        let linked = linked.into_iter().flatten().filter(|_| self.link == Link::Up);
        let deaf = (self.link != Link::Down).then(|| self.liveness.deaf_at_ms());
        linked.chain(fence).chain(deaf).min()
    }

    fn next_announcement_ms(&self) -> Option<u64> {
        self.book.unannounced_since_ms().map(|since_ms| since_ms + STARTED_DELAY_MS)
    }
}

/// Returns true if the keeper gets this test ahead, one for each slot, however long it takes. A runner keeps what two
/// tests share only if it knows the next test in time.
fn foretold(lease: &Lease) -> bool {
    !lease.item.is_empty() && !lease.isolate
}
