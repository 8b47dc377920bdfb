//! Limits of backups and their stores.

use std::time::Duration;

/// Largest frame. The largest ones are records of the state.
pub const FRAME_BYTES_MAX: usize = muster_raft::limits::SNAPSHOT_RECORD_BYTES_MAX;
/// Largest part of a file in one frame.
pub const CHUNK_BYTES_MAX: u64 = 256 << 10;
/// Largest backup, before compression.
pub const BACKUP_BYTES_MAX: u64 = 128 << 30;
/// Most backups in one store.
pub const BACKUPS_MAX: usize = 100_000;
/// Time without a write after which a partial file counts as the leftover of a killed process.
pub const PARTIAL_IDLE_MAX: Duration = Duration::from_hours(1);
/// Bytes after which a backup in a folder is synced. One large fsync would stall a log on the same disk.
pub const UNSYNCED_BYTES_MAX: usize = 8 << 20;
/// Size of a part of an S3 upload. One part is in memory at a time.
pub const S3_PART_BYTES: usize = 16 << 20;
/// Most parts of an upload that S3 accepts.
pub const S3_PARTS_MAX: u16 = 10_000;
/// Most pages of a listing.
pub const S3_PAGES_MAX: usize = 1_000;
/// Largest answer that is not a backup.
pub const S3_ANSWER_BYTES_MAX: u64 = 8 << 20;
/// Attempts of one request.
pub const S3_ATTEMPTS_MAX: u32 = 3;
/// Pause after the first failed attempt. It grows with each one.
pub const S3_RETRY_PAUSE: Duration = Duration::from_millis(300);
/// Longest wait for a connection.
pub const S3_CONNECT_MAX: Duration = Duration::from_secs(10);
/// Longest time in which a connection transfers nothing.
pub const S3_STALL_MAX: Duration = Duration::from_secs(60);
/// Time for which a signed request is valid.
pub const S3_SIGNED_FOR: Duration = Duration::from_secs(900);
/// Largest file with credentials or certificates.
pub const S3_SETTINGS_BYTES_MAX: u64 = 4 << 20;

const _: () = {
    assert!(CHUNK_BYTES_MAX <= FRAME_BYTES_MAX as u64);
    assert!(BACKUP_BYTES_MAX < S3_PART_BYTES as u64 * S3_PARTS_MAX as u64);
    assert!(BACKUPS_MAX > muster_proto::limits::BACKUP_KEEP_MAX as usize);
};
