//! Keeps commands out of entries whose format does not have them. A member stops at a command that it does not know.

use muster_core::{Applied, Refusal};
use muster_proto::v1::command::Kind;
use muster_proto::v1::{AdvanceTime, LogEntry};
use muster_proto::version::first_format;

/// Positions of the commands that were taken out of an entry.
pub(crate) struct HeldBack(Vec<usize>);

impl HeldBack {
    /// Replaces each command that is too new by one without an effect, so that replies keep their positions.
    pub(crate) fn take_from(entry: &mut LogEntry) -> Self {
        let mut positions = Vec::new();
        for (position, command) in entry.commands.iter_mut().enumerate() {
            if command.kind.as_ref().is_some_and(|kind| first_format(kind) > entry.format) {
                command.kind = Some(Kind::AdvanceTime(AdvanceTime {}));
                positions.push(position);
            }
        }
        Self(positions)
    }

    /// Refuses the commands that were taken out.
    pub(crate) fn refuse(self, mut applied: Applied) -> Applied {
        for position in self.0 {
            applied.replies[position] = Err(Refusal::too_new());
        }
        applied
    }
}

#[cfg(test)]
mod tests {
    use muster_core::{LogPosition, Reply, State};
    use muster_proto::v1::{Command, SetTenant};

    use super::*;

    #[test]
    fn older_format_carries_no_newer_command() {
        let known = Kind::SetTenant(SetTenant { tenant: "a".into(), weight: 2 });
        let commands = [Kind::RecordBackup(Box::default()), known].map(|kind| Command { kind: Some(kind) });
        let mut entry = LogEntry { format: 2, commands: commands.into(), ..LogEntry::default() };
        let held = HeldBack::take_from(&mut entry);
        assert!(matches!(entry.commands[0].kind, Some(Kind::AdvanceTime(_))));
        let applied = held.refuse(State::new().apply(LogPosition { term: 1, index: 1 }, entry));
        assert_eq!(applied.replies, [Err(Refusal::too_new()), Ok(Reply::Done)]);
    }
}
