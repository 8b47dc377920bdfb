//! Commands that wait for the log, each with its origin. The next entry takes as many as fit.

use std::collections::VecDeque;

use muster_core::Reply;
use muster_proto::Message;
use muster_proto::v1::Command;
use muster_proto::v1::command::Kind;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::api::refusal::Failure;
use crate::leader::worker_sessions::outbox::Outbox;
use crate::limits::{
    ENTRY_BYTES_MAX, ENTRY_COMMANDS_MAX, ENTRY_COMPANY_BYTES, PENDING_BYTES_MAX, PENDING_COMMANDS_MAX,
};

/// Channel for the answer to a client's command.
pub(crate) type ReplySender = oneshot::Sender<Result<Reply, Failure>>;

/// Origin of a command, which waits for its outcome.
#[derive(Debug)]
pub(crate) enum Origin {
    /// A client.
    Caller(ReplySender),
    /// Hello on a worker's stream.
    Hello { connection: u64 },
    /// Reports on a worker's stream.
    Reports { connection: u64, seq: u64 },
    /// Expiry of the leases of a silent session whose stream is open.
    Expiry { session: u64, tokens: Vec<u64> },
    /// Loss of a session that the leader has given up.
    Lost { session: u64 },
    /// A worker's stream said that nothing of a session runs any more. The sender waits until that is recorded.
    Farewell { session: u64, outbox: Outbox },
    /// Reports from the spool of a process that has exited.
    Spool { session: u64 },
    /// Reports that a worker's earlier session left.
    LeftOver { session: u64, worker: String },
    /// Grants of the scheduler.
    Grants,
    /// Durable archive of a run.
    Archive { run_id: String },
    /// The passing of time; no caller waits.
    Time,
}

#[derive(Debug)]
struct Waiting {
    command: Command,
    bytes: usize,
    origin: Origin,
}

impl Waiting {
    fn new(kind: Kind, origin: Origin) -> Self {
        let command = Command { kind: Some(kind) };
        Self { bytes: command.encoded_len(), command, origin }
    }
}

/// Commands in order of arrival. Commands of clients come after all others.
#[derive(Debug, Default)]
pub(crate) struct Pending {
    first: VecDeque<Waiting>,
    callers: VecDeque<(Waiting, Instant)>,
    callers_bytes: usize,
    entry_bytes: usize,
}

impl Pending {
    pub(crate) fn is_empty(&self) -> bool {
        self.first.is_empty() && self.callers.is_empty()
    }

    /// Returns true if the commands justify their own entry while another entry is in flight.
    pub(crate) fn is_worth_an_entry(&self) -> bool {
        !self.first.is_empty() || self.callers_bytes >= ENTRY_COMPANY_BYTES
    }

    /// Adds a command that must not be refused.
    pub(crate) fn push(&mut self, kind: Kind, origin: Origin) {
        self.first.push_back(Waiting::new(kind, origin));
    }

    /// Adds a client's command. If there is no room, returns the reply channel and the reason.
    pub(crate) fn push_or_refuse(
        &mut self,
        kind: Kind,
        reply: ReplySender,
        now: Instant,
    ) -> Option<(ReplySender, String)> {
        let (commands, bytes) = (self.callers.len(), self.callers_bytes);
        if commands >= PENDING_COMMANDS_MAX || bytes >= PENDING_BYTES_MAX {
            return Some((reply, format!("{commands} commands ({bytes} bytes) are already waiting for the log")));
        }
        let waiting = Waiting::new(kind, Origin::Caller(reply));
        self.callers_bytes += waiting.bytes;
        self.callers.push_back((waiting, now));
        None
    }

    /// Returns the used share of the room for clients' commands, in thousandths.
    pub(crate) fn permille(&self) -> u64 {
        let share = |of: usize, max: usize| u64::try_from(of * 1_000 / max).unwrap_or(u64::MAX);
        share(self.callers.len(), PENDING_COMMANDS_MAX).max(share(self.callers_bytes, PENDING_BYTES_MAX))
    }

    /// Returns when the oldest client command arrived.
    pub(crate) fn waits_since(&self) -> Option<Instant> {
        self.callers.front().map(|(_, since)| *since)
    }

    /// Takes the commands of the next entry, at least one if any waits. Client commands take at most
    /// `callers_bytes_max` bytes.
    pub(crate) fn take_entry(&mut self, callers_bytes_max: usize) -> (Vec<Command>, Vec<Origin>) {
        let mut taken = Taken::default();
        while let Some(waiting) =
            taken.fits(self.first.front(), ENTRY_BYTES_MAX).then(|| self.first.pop_front()).flatten()
        {
            taken.push(waiting);
        }
        let bytes_max = ENTRY_BYTES_MAX.min(taken.bytes + callers_bytes_max);
        self.drop_gone();
        while taken.fits(self.callers.front().map(|(waiting, _)| waiting), bytes_max) {
            let Some((waiting, _)) = self.callers.pop_front() else { break };
            self.callers_bytes -= waiting.bytes;
            taken.push(waiting);
            self.drop_gone();
        }
        self.entry_bytes = taken.bytes;
        (taken.commands, taken.origins)
    }

    /// Returns the size in bytes of the commands that were taken last.
    pub(crate) fn entry_bytes(&self) -> usize {
        self.entry_bytes
    }

    /// Removes commands of callers that disconnected while they waited. These callers repeat their requests. Their old
    /// commands would delay later callers until those disconnect, too.
    fn drop_gone(&mut self) {
        let gone = |waiting: &Waiting| matches!(&waiting.origin, Origin::Caller(reply) if reply.is_closed());
        while self.callers.front().is_some_and(|(waiting, _)| gone(waiting)) {
            let Some((waiting, _)) = self.callers.pop_front() else { break };
            self.callers_bytes -= waiting.bytes;
        }
    }

    /// Removes all waiting commands and returns their origins.
    pub(crate) fn take_origins(&mut self) -> Vec<Origin> {
        self.callers_bytes = 0;
        let callers = self.callers.drain(..).map(|(waiting, _)| waiting);
        self.first.drain(..).chain(callers).map(|waiting| waiting.origin).collect()
    }
}

/// Entry under construction.
#[derive(Default)]
struct Taken {
    commands: Vec<Command>,
    origins: Vec<Origin>,
    bytes: usize,
}

impl Taken {
    /// Returns true if the next command fits into the entry. The first command always fits.
    fn fits(&self, next: Option<&Waiting>, bytes_max: usize) -> bool {
        let room = |next: &Waiting| self.commands.len() < ENTRY_COMMANDS_MAX && self.bytes + next.bytes <= bytes_max;
        next.is_some_and(|next| self.commands.is_empty() || room(next))
    }

    fn push(&mut self, waiting: Waiting) {
        self.bytes += waiting.bytes;
        self.commands.push(waiting.command);
        self.origins.push(waiting.origin);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_proto::v1::{AdvanceTime, OpenRun};

    fn open(bytes: usize) -> Kind {
        Kind::OpenRun(Box::new(OpenRun { run_id: "x".repeat(bytes), ..Default::default() }))
    }

    #[test]
    fn entry_bytes_are_limited_in_order() {
        let mut pending = Pending::default();
        for size in [ENTRY_BYTES_MAX / 2, ENTRY_BYTES_MAX / 4, ENTRY_BYTES_MAX / 2, 2 * ENTRY_BYTES_MAX, 1] {
            pending.push(open(size), Origin::Time);
        }
        let sizes = std::iter::from_fn(|| Some(pending.take_entry(ENTRY_BYTES_MAX).0.len()).filter(|taken| *taken > 0));
        assert_eq!(sizes.collect::<Vec<_>>(), [2, 1, 1, 1], "one that alone is too large still goes, alone");
        assert!(pending.is_empty());
    }

    #[test]
    fn entry_command_count_is_limited() {
        let mut pending = Pending::default();
        for _ in 0..=ENTRY_COMMANDS_MAX {
            pending.push(Kind::AdvanceTime(AdvanceTime {}), Origin::Time);
        }
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).0.len(), ENTRY_COMMANDS_MAX);
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).0.len(), 1);
    }

    fn caller() -> (ReplySender, oneshot::Receiver<Result<Reply, Failure>>) {
        oneshot::channel()
    }

    #[tokio::test(start_paused = true)]
    async fn full_queue_refuses_only_clients() {
        let mut pending = Pending::default();
        pending.push(open(PENDING_BYTES_MAX), Origin::Time);
        assert_eq!(pending.permille(), 0, "it takes no client's room");
        let (now, first) = (Instant::now(), caller());
        assert!(pending.push_or_refuse(open(PENDING_BYTES_MAX), first.0, now).is_none());
        assert!(pending.permille() >= 1_000);
        let (_, why) = pending.push_or_refuse(open(1), caller().0, now).expect("no room");
        assert!(why.contains("1 commands") && why.contains("bytes"), "{why}");
        pending.push(open(1), Origin::Time);
        assert_eq!(pending.take_origins().len(), 3);
        assert!(pending.push_or_refuse(open(1), caller().0, now).is_none(), "room again");
    }

    #[tokio::test(start_paused = true)]
    async fn client_commands_go_last_in_parts() {
        let mut pending = Pending::default();
        let now = Instant::now();
        let mut waiting = Vec::new();
        for _ in 0..4 {
            let (reply, answer) = caller();
            assert!(pending.push_or_refuse(open(1_000), reply, now).is_none());
            waiting.push(answer);
        }
        pending.push(open(5_000), Origin::Time);
        let origins = |pending: &mut Pending| {
            let (_, origins) = pending.take_entry(2_500);
            origins.iter().map(|origin| matches!(origin, Origin::Caller(_))).collect::<Vec<_>>()
        };
        assert_eq!(origins(&mut pending), [false, true, true]);
        assert_eq!(pending.waits_since(), Some(now));
        assert_eq!(origins(&mut pending), [true, true]);
        assert_eq!((pending.is_empty(), pending.waits_since(), pending.callers_bytes), (true, None, 0));
    }

    #[tokio::test(start_paused = true)]
    async fn dead_clients_commands_are_dropped() {
        let mut pending = Pending::default();
        let answers = (0..5).map(|_| {
            let (reply, answer) = caller();
            assert!(pending.push_or_refuse(open(10), reply, Instant::now()).is_none());
            answer
        });
        let answers: Vec<_> = answers.collect();
        let stays: Vec<_> = answers.into_iter().enumerate().filter(|(at, _)| [1, 4].contains(at)).collect();
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).0.len(), stays.len());
        assert_eq!((pending.is_empty(), pending.callers_bytes), (true, 0));
    }
}
