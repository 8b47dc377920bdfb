//! Tracks which sessions have a stream now. Soft state of the leader: written by the main loop, read by calls that list
//! workers.

use std::collections::BTreeSet;

use muster_proto::v1::WorkerRow;
use parking_lot::Mutex;

/// Sessions with a stream.
#[derive(Debug, Default)]
pub(crate) struct ConnectedSessions(Mutex<BTreeSet<u64>>);

impl ConnectedSessions {
    /// Records that the session has a stream.
    pub(crate) fn came(&self, session: u64) {
        self.0.lock().insert(session);
    }

    /// Records that the session has no stream any more.
    pub(crate) fn went(&self, session: u64) {
        self.0.lock().remove(&session);
    }

    /// Notes in the rows of sessions whether each session has a stream.
    pub(crate) fn look_for(&self, rows: &mut [WorkerRow]) {
        let present = self.0.lock();
        for row in rows.iter_mut().filter(|row| row.session > 0) {
            row.away = !present.contains(&row.session);
        }
    }

    /// Returns the number of slots on workers without a stream, among the given sessions.
    pub(crate) fn slots_away(&self, sessions: impl Iterator<Item = (u64, u32)>) -> u32 {
        let present = self.0.lock();
        let away = sessions.filter(|(session, _)| !present.contains(session));
        away.map(|(_, slots)| slots).fold(0, u32::saturating_add)
    }
}
