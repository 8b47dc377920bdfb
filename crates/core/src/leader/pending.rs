//! Commands that wait for the log, each with its origin. The next entry takes as many as fit.

use std::collections::VecDeque;
use std::time::Duration;

use muster_proto::Message;
use muster_proto::v1::Command;
use muster_proto::v1::command::Kind;

use super::action::Caller;
use super::limits::{ENTRY_BYTES_MAX, ENTRY_COMPANY_BYTES, PENDING_BYTES_MAX, PENDING_COMMANDS_MAX};

/// Origin of a command, which waits for its outcome.
#[derive(Debug)]
pub(super) enum Origin<C> {
    /// A client, or a part of the host.
    Caller(C),
    /// Hello on a worker's stream.
    Hello { stream: u64 },
    /// Reports on a worker's stream.
    Reports { stream: u64, seq: u64 },
    /// Expiry of the leases of a silent session.
    Expiry { session: u64, tokens: Vec<u64> },
    /// Loss of a session that the leader has given up.
    Lost { session: u64 },
    /// A stream reported that nothing of a session runs any more. The sender waits until that is recorded.
    Farewell { session: u64, stream: u64 },
    /// Reports from the spool of a process that has exited.
    Spool { session: u64 },
    /// Reports that a worker's earlier session left.
    LeftOver { worker: String },
    /// Grants of the scheduler.
    Grants,
    /// The passing of time.
    Time,
}

#[derive(Debug)]
struct Waiting<C> {
    command: Command,
    bytes: usize,
    origin: Origin<C>,
}

impl<C> Waiting<C> {
    fn new(kind: Kind, origin: Origin<C>) -> Self {
        let command = Command { kind: Some(kind) };
        Self { bytes: command.encoded_len(), command, origin }
    }
}

/// Commands in order of arrival. Commands of clients come after all others.
#[derive(Debug)]
pub(super) struct Pending<C> {
    first: VecDeque<Waiting<C>>,
    callers: VecDeque<(Waiting<C>, Duration)>,
    callers_bytes: usize,
    /// Maximum number of commands in one entry.
    commands_max: usize,
}

impl<C: Caller> Pending<C> {
    pub(super) fn new(commands_max: usize) -> Self {
        Self { first: VecDeque::new(), callers: VecDeque::new(), callers_bytes: 0, commands_max }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_empty() && self.callers.is_empty()
    }

    /// Returns true if the commands justify their own entry while another entry is in flight.
    pub(super) fn is_worth_an_entry(&self) -> bool {
        !self.first.is_empty() || self.callers_bytes >= ENTRY_COMPANY_BYTES
    }

    /// Adds a command that must not be refused.
    pub(super) fn push(&mut self, kind: Kind, origin: Origin<C>) {
        self.first.push_back(Waiting::new(kind, origin));
    }

    /// Adds a client's command. If there is no room, returns the caller and the reason.
    pub(super) fn push_or_refuse(&mut self, kind: Kind, caller: C, now: Duration) -> Option<(C, String)> {
        let (commands, bytes) = (self.callers.len(), self.callers_bytes);
        if commands >= PENDING_COMMANDS_MAX || bytes >= PENDING_BYTES_MAX {
            return Some((caller, format!("{commands} commands ({bytes} bytes) are already waiting for the log")));
        }
        let waiting = Waiting::new(kind, Origin::Caller(caller));
        self.callers_bytes += waiting.bytes;
        self.callers.push_back((waiting, now));
        None
    }

    /// Returns the used share of the room for clients' commands, in thousandths.
    pub(super) fn permille(&self) -> u64 {
        let share = |of: usize, max: usize| u64::try_from(of * 1_000 / max).unwrap_or(u64::MAX);
        share(self.callers.len(), PENDING_COMMANDS_MAX).max(share(self.callers_bytes, PENDING_BYTES_MAX))
    }

    /// Returns when the oldest client command arrived.
    pub(super) fn waits_since(&self) -> Option<Duration> {
        self.callers.front().map(|(_, since)| *since)
    }

    /// Takes the commands of the next entry, at least one if any waits. Client commands take at most
    /// `callers_bytes_max` bytes.
    pub(super) fn take_entry(&mut self, callers_bytes_max: usize) -> Taken<C> {
        let mut taken = Taken { commands: Vec::new(), origins: Vec::new(), bytes: 0, commands_max: self.commands_max };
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
        taken
    }

    /// Removes commands of callers that disconnected while they waited. These callers repeat their requests. Their old
    /// commands would delay later callers until those disconnect, too.
    fn drop_gone(&mut self) {
        let gone = |waiting: &Waiting<C>| matches!(&waiting.origin, Origin::Caller(caller) if caller.has_left());
        while self.callers.front().is_some_and(|(waiting, _)| gone(waiting)) {
            let Some((waiting, _)) = self.callers.pop_front() else { break };
            self.callers_bytes -= waiting.bytes;
        }
    }

    /// Removes all waiting commands and returns their origins.
    pub(super) fn take_origins(&mut self) -> Vec<Origin<C>> {
        self.callers_bytes = 0;
        let callers = self.callers.drain(..).map(|(waiting, _)| waiting);
        self.first.drain(..).chain(callers).map(|waiting| waiting.origin).collect()
    }
}

/// Entry under construction.
pub(super) struct Taken<C> {
    pub(super) commands: Vec<Command>,
    pub(super) origins: Vec<Origin<C>>,
    pub(super) bytes: usize,
    commands_max: usize,
}

impl<C> Taken<C> {
    /// Returns true if the next command fits into the entry. The first command always fits.
    fn fits(&self, next: Option<&Waiting<C>>, bytes_max: usize) -> bool {
        let room = |next: &Waiting<C>| self.commands.len() < self.commands_max && self.bytes + next.bytes <= bytes_max;
        next.is_some_and(|next| self.commands.is_empty() || room(next))
    }

    fn push(&mut self, waiting: Waiting<C>) {
        self.bytes += waiting.bytes;
        self.commands.push(waiting.command);
        self.origins.push(waiting.origin);
    }
}

#[cfg(test)]
mod tests {
    use super::super::limits::ENTRY_COMMANDS_MAX;
    use super::*;
    use muster_proto::v1::{AdvanceTime, OpenRun};

    fn open(bytes: usize) -> Kind {
        Kind::OpenRun(Box::new(OpenRun { run_id: "x".repeat(bytes), ..Default::default() }))
    }

    #[test]
    fn entry_bytes_are_limited_in_order() {
        let mut pending = empty();
        for size in [ENTRY_BYTES_MAX / 2, ENTRY_BYTES_MAX / 4, ENTRY_BYTES_MAX / 2, 2 * ENTRY_BYTES_MAX, 1] {
            pending.push(open(size), Origin::Time);
        }
        let sizes =
            std::iter::from_fn(|| Some(pending.take_entry(ENTRY_BYTES_MAX).commands.len()).filter(|taken| *taken > 0));
        assert_eq!(sizes.collect::<Vec<_>>(), [2, 1, 1, 1], "one that alone is too large still goes, alone");
        assert!(pending.is_empty());
    }

    #[test]
    fn entry_command_count_is_limited() {
        let mut pending = empty();
        for _ in 0..=ENTRY_COMMANDS_MAX {
            pending.push(Kind::AdvanceTime(AdvanceTime {}), Origin::Time);
        }
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).commands.len(), ENTRY_COMMANDS_MAX);
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).commands.len(), 1);
    }

    struct Client {
        left: bool,
    }

    const CLIENT: Client = Client { left: false };

    impl Caller for Client {
        fn has_left(&self) -> bool {
            self.left
        }
    }

    fn empty() -> Pending<Client> {
        Pending::new(ENTRY_COMMANDS_MAX)
    }

    #[test]
    fn full_queue_refuses_only_clients() {
        let mut pending = empty();
        pending.push(open(PENDING_BYTES_MAX), Origin::Time);
        assert_eq!(pending.permille(), 0, "it takes no client's room");
        let now = Duration::ZERO;
        assert!(pending.push_or_refuse(open(PENDING_BYTES_MAX), CLIENT, now).is_none());
        assert!(pending.permille() >= 1_000);
        let (_, why) = pending.push_or_refuse(open(1), CLIENT, now).expect("no room");
        assert!(why.contains("1 commands") && why.contains("bytes"), "{why}");
        pending.push(open(1), Origin::Time);
        assert_eq!(pending.take_origins().len(), 3);
        assert!(pending.push_or_refuse(open(1), CLIENT, now).is_none(), "room again");
    }

    #[test]
    fn client_commands_go_last_in_parts() {
        let mut pending = empty();
        let now = Duration::from_secs(1);
        for _ in 0..4 {
            assert!(pending.push_or_refuse(open(1_000), CLIENT, now).is_none());
        }
        pending.push(open(5_000), Origin::Time);
        let origins = |pending: &mut Pending<Client>| {
            let origins = pending.take_entry(2_500).origins;
            origins.iter().map(|origin| matches!(origin, Origin::Caller(_))).collect::<Vec<_>>()
        };
        assert_eq!(origins(&mut pending), [false, true, true]);
        assert_eq!(pending.waits_since(), Some(now));
        assert_eq!(origins(&mut pending), [true, true]);
        assert_eq!((pending.is_empty(), pending.waits_since(), pending.callers_bytes), (true, None, 0));
    }

    #[test]
    fn dead_clients_commands_are_dropped() {
        let mut pending = empty();
        for left in [true, false, true, true, false] {
            assert!(pending.push_or_refuse(open(10), Client { left }, Duration::ZERO).is_none());
        }
        assert_eq!(pending.take_entry(ENTRY_BYTES_MAX).commands.len(), 2);
        assert_eq!((pending.is_empty(), pending.callers_bytes), (true, 0));
    }
}
