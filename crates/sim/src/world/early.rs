//! A planted bug: the leader answers its clients as soon as it has proposed their commands. It applies the entries in
//! flight to a copy of the state. So its answers are correct, unless it fails before a majority has the entries.

use muster_core::{LogPosition, State};

use super::World;
use super::event::Answer;

impl World {
    /// Answers the clients of the entry that was just proposed.
    pub(super) fn acknowledge_early(&mut self) {
        let Some(leader) = &self.leader else { return };
        let clients: Vec<_> = leader.core.newest_callers().map(|sender| sender?.client()).collect();
        if clients.iter().all(Option::is_none) {
            return;
        }
        let records = self.log.state().snapshot_records();
        let mut ahead = State::from_snapshot_records(records).expect("the state can be read from its records");
        let mut replies = Vec::new();
        for (index, (_, entry)) in (self.log.index() + 1..).zip(&leader.in_flight) {
            replies = ahead.apply(LogPosition { term: leader.term, index }, entry.clone()).replies;
        }
        for (client, reply) in clients.into_iter().zip(replies) {
            if let Some((client, ticket)) = client {
                self.answer(client, ticket, Answer::Command(reply));
            }
        }
    }
}
