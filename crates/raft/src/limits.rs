//! Limits for stored data, buffers and waiting times, and the relations between them. Each name ends with its unit.

use std::time::Duration;

use muster_proto::limits as wire;

/// Largest encoded log entry. The coordinator puts several commands into one entry.
pub const ENTRY_BYTES_MAX: usize = 8 << 20;
/// Encoded entries that are proposed and not yet applied. Further proposals wait.
pub const PROPOSALS_IN_FLIGHT_BYTES_MAX: usize = 16 << 20;
/// Requests queued to the consensus core. Further requests wait.
pub const PROPOSALS_QUEUED_MAX: u64 = 8_192;

/// Bytes of entries that are applied in a row before heartbeats get their turn.
pub const APPLIED_BYTES_MAX: u64 = 1 << 20;

/// Size at which a log file is closed and a new one begun. Purging frees whole files and blocks writes to the log
/// meanwhile: a file of 16 MiB takes 5 ms.
pub const LOG_FILE_BYTES_MAX: usize = 8 << 20;
/// The same for a short-lived node. Each start reads whole files.
pub const SHORT_LOG_FILE_BYTES_MAX: usize = 1 << 20;
/// Number of parts in which log entries covered by a snapshot are purged...
pub const PURGE_PARTS: u64 = 32;
/// ...with a pause between them, in which the log can be written.
pub const PURGE_PAUSE_MS: u64 = 20;
/// Number of records at which a log file is closed.
pub const LOG_FILE_RECORDS_MAX: usize = 256 << 10;
/// Entries kept in memory for reading back. Entries of the file that is being written always stay in memory.
pub const LOG_CACHE_BYTES_MAX: usize = 16 << 20;
/// Entries kept in memory for reading back.
pub const LOG_CACHE_ENTRIES_MAX: usize = 64 << 10;
/// Buffer for reading a log file at start.
pub const LOG_READ_BUFFER_BYTES: usize = 1 << 20;
/// Time in which the log's writer takes waiting writes into one fsync, in nanoseconds. With 0 it would take none.
/// A longer wait puts the writer to sleep before each fsync, which slows down single writes.
pub const LOG_GATHER_NS: u64 = 1_500;
/// Bytes handed to the log's writer and not yet written.
pub const LOG_FLUSH_QUEUE_BYTES_MAX: usize = 32 << 20;
/// Bytes of entries that are read back at once for a peer.
pub const LOG_READ_BYTES_MAX: usize = 4 << 20;

/// A snapshot is taken after this many entries...
pub const SNAPSHOT_EVERY_ENTRIES: u64 = 50_000;
/// ...or after this many bytes of entries, whichever comes first. If the last snapshot was larger, its size counts
/// instead.
pub const SNAPSHOT_EVERY_BYTES: u64 = 64 << 20;
/// Bytes of entries whose replay takes a few milliseconds, which is worth a snapshot.
pub const REPLAY_BYTES_MIN: u64 = 256 << 10;
/// Time for replaying a byte of the log, relative to loading a byte of a snapshot.
pub const REPLAY_COST: u64 = 4;
/// Time after which the request for a snapshot is repeated.
pub const SNAPSHOT_ASK_AGAIN: Duration = Duration::from_millis(100);
/// Number of snapshots kept. The log is purged only up to the older one, so a damaged newer one loses nothing.
pub const SNAPSHOTS_KEPT: usize = 2;
/// Largest record of a snapshot file.
pub const SNAPSHOT_RECORD_BYTES_MAX: usize = 64 << 20;
/// Buffer for reading and writing a snapshot file.
pub const SNAPSHOT_BUFFER_BYTES: usize = 256 << 10;

/// Largest `identity.json` that is read.
pub const IDENTITY_BYTES_MAX: usize = 16 << 10;
/// Size at which the file of votes is replaced by one that holds only the newest vote.
pub const VOTE_FILE_BYTES_MAX: usize = 4 << 10;
/// Longest name of a node.
pub const NODE_NAME_BYTES_MAX: usize = 256;

/// Largest message between coordinators: the entries read back at once, and one more entry of the maximum size.
pub const PEER_FRAME_BYTES_MAX: usize = LOG_READ_BYTES_MAX + ENTRY_BYTES_MAX + (1 << 20);
/// Largest greeting. An unknown peer gets no more memory than this until its greeting is understood.
pub const PEER_HELLO_BYTES_MAX: usize = 64 << 10;
/// Buffer of each direction of a connection between coordinators.
pub const PEER_BUFFER_BYTES: usize = 64 << 10;
/// Time for dialling a coordinator and for its greeting.
pub const PEER_CONNECT_MS_MAX: u64 = 2_000;
/// Time for a coordinator's answer, which includes the fsync of entries.
pub const PEER_ANSWER_MS_MAX: u64 = 5_000;
/// Messages with entries that are sent to a coordinator before the first is answered.
pub const APPENDS_IN_FLIGHT_MAX: usize = 64;
/// Largest number of snapshot bytes that are written but not yet synced. The log's next fsync may have to wait for
/// them.
pub const UNSYNCED_BYTES_MAX: usize = 512 << 10;
/// Pause after each such part of a snapshot, so that writing it takes at most half of a processor.
pub const BACKGROUND_PAUSE: Duration = Duration::from_millis(1);
/// A file is shortened in steps of this many bytes...
pub const CUT_STEP_BYTES: u64 = 4 << 20;
/// ...with a pause after each step, in which other data can be written.
pub const CUT_PAUSE: Duration = Duration::from_millis(5);
/// Niceness of the thread that writes a snapshot. All other work is more urgent.
pub const SNAPSHOT_NICENESS: i32 = 5;
/// Part of a snapshot in one message.
pub const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;
/// Time for the next part of a snapshot. Before the first part, the sender may have to read everything that it sent
/// earlier.
pub const SNAPSHOT_CHUNK_MS_MAX: u64 = 60_000;
/// Parts of a snapshot that are read and not yet sent.
pub const SNAPSHOT_CHUNKS_MAX: usize = 4;
/// Pause between two searches for the other nodes of a cluster that has not begun.
pub const FORMATION_POLL_MS: u64 = 100;
/// Time after which a node repeats the message that says what it waits for.
pub const FORMATION_SAY_MS: u64 = 30_000;
/// Time without a leader after which a member checks whether it was given the addresses of another cluster.
pub const LEADERLESS_MS: u64 = 3_000;
/// Time after its start in which a member looks for the other members at new addresses more often...
pub const MOVES_EXPECTED_MS: u64 = 10_000;
/// ...with this pause.
pub const MOVES_POLL_MS: u64 = 250;
/// Largest number of nodes in a cluster.
pub const NODES_MAX: usize = 9;

/// Pauses before a coordinator that cannot be reached is dialled again. They keep doubling up to the last value.
pub const RECONNECT_BACKOFF: &str = "20ms 40ms ...640ms";
/// Time after which a second connection is dialled if the first one is not open yet.
pub const PEER_REDIAL_MS: u64 = 250;
/// Time between two checks of connections: that they are open to all members, and to no removed node.
pub const PEER_CHECK_MS: u64 = 1_000;
/// Open connections kept for each purpose and coordinator.
pub const PEER_IDLE_MAX: usize = 4;
/// Connections from other coordinators that are served at once.
pub const PEER_CONNECTIONS_MAX: usize = 64;
/// Reads that wait for the same confirmation of the leader.
pub const READS_WAITING_MAX: usize = 16_384;
/// Time for the leader's confirmation and for applying the entries up to it. After that, a read is refused.
pub const READ_INDEX_MS_MAX: u64 = 5_000;
/// Time without contact to a majority after which a leader sends its workers and clients to other coordinators.
pub const QUORUM_LOST_MS: u64 = 1_000;
/// Pause between two checks of a newly elected node that has not applied its first entry.
pub const LEADING_POLL_MS: u64 = 1;
/// Time for a hand-over of leadership before it counts as failed.
pub const TRANSFER_MS_MAX: u64 = 2_000;
/// Time for enough voters to accept a change of the members.
pub const CHANGE_MS_MAX: u64 = 5_000;
/// Time for a new node to catch up before it is made a voter.
pub const CATCH_UP_MS_MAX: u64 = 600_000;
/// Largest number of entries that a node may be behind when it is made a voter.
pub const CATCH_UP_ENTRIES_MAX: u64 = 1_000;

/// Heartbeat between coordinators.
pub const HEARTBEAT_MS: u64 = 25;
/// Shortest election timeout.
pub const ELECTION_MS_MIN: u64 = 75;
/// Longest election timeout.
pub const ELECTION_MS_MAX: u64 = 150;
/// Maximum length of heartbeats, election timeouts and leases where answers are slow, in percent of the configured
/// value...
pub const PACE_MAX_PERCENT: u32 = 800;
/// ...in steps of this size.
pub const PACE_STEP_PERCENT: u32 = 25;
/// Length of a period for which answer times are kept. The current and the previous period are known.
pub const DELAYS_KEPT_MS: u64 = 30_000;
/// An answer to a vote or a heartbeat may take this many times as long as the consensus library would wait.
pub const ANSWER_PATIENCE: u32 = 3;
/// Time for sending a whole snapshot to a peer.
pub const SNAPSHOT_TRANSFER_MS_MAX: u64 = 600_000;
/// A follower this far behind gets a snapshot instead of entries.
pub const REPLICATION_LAG_ENTRIES_MAX: u64 = 2 * SNAPSHOT_EVERY_ENTRIES;
/// Entries in one message to a peer.
pub const REPLICATION_ENTRIES_MAX: u64 = 4_096;

/// Time between two log messages that the same peer is refused for the same reason, in milliseconds.
pub const REFUSAL_SAY_MS: u64 = 60_000;
/// Number of refusals that are remembered for this purpose.
pub const REFUSALS_KNOWN_MAX: usize = 64;
/// Log time between two states that all nodes compare, in microseconds. The value is the same in all versions.
pub const STATE_MARKED_US: u64 = 300_000_000;

const _: () = {
    assert!(ENTRY_BYTES_MAX >= 2 * wire::MESSAGE_BYTES_MAX);
    assert!(ENTRY_BYTES_MAX <= PROPOSALS_IN_FLIGHT_BYTES_MAX);
    assert!(PROPOSALS_IN_FLIGHT_BYTES_MAX <= LOG_FLUSH_QUEUE_BYTES_MAX);
    assert!(PROPOSALS_IN_FLIGHT_BYTES_MAX <= u32::MAX as usize);
    assert!(ENTRY_BYTES_MAX <= LOG_FILE_BYTES_MAX);
    assert!(ENTRY_BYTES_MAX <= SNAPSHOT_RECORD_BYTES_MAX);
    assert!(SNAPSHOT_RECORD_BYTES_MAX <= u32::MAX as usize);
    assert!(LOG_FILE_BYTES_MAX as u64 <= SNAPSHOT_EVERY_BYTES);
    assert!(SNAPSHOTS_KEPT >= 2);
    assert!(SNAPSHOT_CHUNK_MS_MAX < SNAPSHOT_TRANSFER_MS_MAX);
    assert!(SNAPSHOT_CHUNK_BYTES < PEER_FRAME_BYTES_MAX && PEER_FRAME_BYTES_MAX <= u32::MAX as usize);
    assert!(HEARTBEAT_MS * 3 <= ELECTION_MS_MIN && ELECTION_MS_MIN < ELECTION_MS_MAX);
    assert!(ELECTION_MS_MAX * 10 < muster_core::limits::LEASE_TTL_MS);
};
