//! `votes`: a second copy of this node's votes, outside the log.
//!
//! The log contains the votes too, but a start may cut off its end. A node that has forgotten its last vote would
//! accept entries from a leader that it helped to depose. The two would be a majority of three. So a node of a cluster
//! also writes each vote here, and the higher of the two counts. A node that has always run alone has no such file,
//! because there is no other leader.
//!
//! Each vote is one record, added with one fsync, and the highest one counts. If the file has become long or its end is
//! incomplete, the next vote replaces the whole file.
//!
//! | record | bytes (integers big endian) |
//! |---|---|
//! | vote | format u8, term u64, node u64, committed u8, crc32 of the bytes before |
//!
//! Change log: format 1, first.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::vote::RaftLeaderId;
use parking_lot::Mutex;

use crate::disk::{Disk, DiskFile, write_atomically};
use crate::limits::VOTE_FILE_BYTES_MAX;
use crate::type_config::Vote;

const VOTE_FORMAT: u8 = 1;
/// Size of a record in bytes, the same in every format.
const RECORD_BYTES: usize = 22;
const CRC_AT: usize = RECORD_BYTES - 4;

/// See the module's documentation.
pub(crate) struct VoteFile(Mutex<Votes>);

struct Votes {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    own: u64,
    /// True if other nodes rely on this node's votes.
    counts: bool,
    /// The highest vote in the file.
    last: Option<Vote>,
    /// File to which the next record is added; `None` if the next vote replaces the file.
    end: Option<Box<dyn DiskFile>>,
    bytes: usize,
}

impl VoteFile {
    /// Opens the file. `own`: id of this node. `is_member`: true if there are other nodes, or will be. `logged`: the
    /// vote in the log, which is then also in this file.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        path: PathBuf,
        own: u64,
        is_member: bool,
        logged: Option<Vote>,
    ) -> io::Result<Self> {
        let bytes = match disk.read(&path) {
            Ok(bytes) => Some(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let (last, is_whole) = parse(&path, bytes.as_deref().unwrap_or_default())?;
        keep_if_damaged(disk.as_ref(), &path, bytes.as_deref().unwrap_or_default())?;
        let end = if bytes.is_some() && is_whole { Some(disk.append(&path)?) } else { None };
        let counts = is_member || bytes.is_some();
        let mut votes = Votes { disk, path, own, counts, last, end, bytes: bytes.map_or(0, |bytes| bytes.len()) };
        if let Some(logged) = logged.filter(|_| counts && logged > last) {
            votes.save(&logged)?;
        }
        Ok(Self(Mutex::new(votes)))
    }

    /// Saves a vote. Returns when it is on disk, if it must be stored at all.
    pub(crate) fn save(&self, vote: &Vote) -> io::Result<()> {
        self.0.lock().save(vote)
    }

    /// Returns the higher of the last vote in the file and `logged`, the vote in the log.
    pub(crate) fn higher(&self, logged: Option<Vote>) -> Option<Vote> {
        let last = self.0.lock().last;
        if last > logged { last } else { logged }
    }
}

impl Votes {
    fn save(&mut self, vote: &Vote) -> io::Result<()> {
        // A node that votes for another one no longer runs alone.
        self.counts |= *vote.leader_id.node_id() != self.own;
        if !self.counts || self.last == Some(*vote) {
            return Ok(());
        }
        let record = encode(vote);
        match self.end.as_mut().filter(|_| self.bytes < VOTE_FILE_BYTES_MAX) {
            Some(end) => {
                end.write_all(&record)?;
                end.fsync()?;
                self.bytes += RECORD_BYTES;
            }
            None => {
                write_atomically(self.disk.as_ref(), &self.path, |out| out.write_all(&record))?;
                self.end = Some(self.disk.append(&self.path)?);
                self.bytes = RECORD_BYTES;
            }
        }
        self.last = Some(*vote);
        Ok(())
    }
}

/// Copies a damaged file, because the next vote replaces it. An interrupted write leaves only zeros or a short record.
fn keep_if_damaged(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut written = bytes.as_chunks::<RECORD_BYTES>().0.iter().filter(|record| **record != [0; RECORD_BYTES]);
    if written.any(|record| crc32fast::hash(&record[..CRC_AT]).to_be_bytes() != record[CRC_AT..]) {
        let copy = path.with_extension(format!("{:08x}.{}", crc32fast::hash(bytes), crate::damaged::EXTENSION));
        write_atomically(disk, &copy, |out| out.write_all(bytes))?;
    }
    Ok(())
}

fn encode(vote: &Vote) -> [u8; RECORD_BYTES] {
    let mut record = [0; RECORD_BYTES];
    record[0] = VOTE_FORMAT;
    record[1..9].copy_from_slice(&vote.leader_id.term.to_be_bytes());
    record[9..17].copy_from_slice(&vote.leader_id.node_id().to_be_bytes());
    record[17] = u8::from(vote.committed);
    let crc = crc32fast::hash(&record[..CRC_AT]);
    record[CRC_AT..].copy_from_slice(&crc.to_be_bytes());
    record
}

/// Returns the highest vote, and whether another record can follow. An incomplete record was never acknowledged, or it
/// is damaged; then the log has that vote.
fn parse(path: &Path, bytes: &[u8]) -> io::Result<(Option<Vote>, bool)> {
    let (records, rest) = bytes.as_chunks::<RECORD_BYTES>();
    let (mut last, mut is_whole) = (None, rest.is_empty());
    for record in records {
        let [format, t0, t1, t2, t3, t4, t5, t6, t7, n0, n1, n2, n3, n4, n5, n6, n7, committed, crc @ ..] = *record;
        if crc32fast::hash(&record[..CRC_AT]) != u32::from_be_bytes(crc) {
            is_whole = false;
            continue;
        }
        if format > VOTE_FORMAT {
            let text = format!(
                "{} has format {format}, this muster reads up to {VOTE_FORMAT}: use the newer muster that wrote it",
                path.display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        let term = u64::from_be_bytes([t0, t1, t2, t3, t4, t5, t6, t7]);
        let node = u64::from_be_bytes([n0, n1, n2, n3, n4, n5, n6, n7]);
        let vote = if committed == 0 { Vote::new(term, node) } else { Vote::new_committed(term, node) };
        last = if Some(vote) > last { Some(vote) } else { last };
    }
    if !is_whole {
        tracing::warn!("{} has an incomplete vote: the highest of the others is used", path.display());
    }
    Ok((last, is_whole))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemDisk;

    const PATH: &str = "/raft/votes";
    const OWN: u64 = 7;

    fn disk() -> MemDisk {
        let disk = MemDisk::new();
        disk.create_dir_all(Path::new("/raft")).unwrap();
        disk
    }

    fn open(disk: &MemDisk, is_member: bool, logged: Option<Vote>) -> VoteFile {
        VoteFile::open(Arc::new(disk.clone()), PATH.into(), OWN, is_member, logged).unwrap()
    }

    fn bytes(disk: &MemDisk) -> usize {
        disk.read(Path::new(PATH)).unwrap().len()
    }

    #[test]
    fn highest_vote_survives_power_loss() {
        let disk = disk();
        for term in 1..5 {
            let votes = open(&disk, true, None);
            for vote in [Vote::new(term, 9), Vote::new_committed(term, 9)] {
                votes.save(&vote).unwrap();
                disk.crash();
                assert_eq!(open(&disk, true, None).higher(Some(Vote::new(term, 9))), Some(vote));
            }
        }
        let newer = Some(Vote::new(9, 8));
        assert_eq!(open(&disk, true, newer).higher(newer), newer);
        disk.crash();
        assert_eq!(open(&disk, true, None).higher(None), newer, "what the log had was written down at the start");
    }

    #[test]
    fn lone_node_saves_no_own_votes() {
        let disk = disk();
        let votes = open(&disk, false, Some(Vote::new_committed(1, OWN)));
        votes.save(&Vote::new_committed(2, OWN)).unwrap();
        assert!(disk.list(Path::new("/raft")).unwrap().is_empty());
        votes.save(&Vote::new(3, 9)).unwrap();
        votes.save(&Vote::new(4, OWN)).unwrap();
        assert_eq!(open(&disk, false, None).higher(None), Some(Vote::new(4, OWN)));
    }

    #[test]
    fn repeated_vote_is_saved_once() {
        let disk = disk();
        let votes = open(&disk, true, None);
        for _ in 0..3 {
            votes.save(&Vote::new(1, 9)).unwrap();
            assert_eq!(bytes(&disk), RECORD_BYTES);
        }
        let most = VOTE_FILE_BYTES_MAX + RECORD_BYTES;
        let mut replaced = false;
        for term in 2..2 + (most / RECORD_BYTES) as u64 {
            votes.save(&Vote::new(term, 9)).unwrap();
            assert!(bytes(&disk) < most);
            replaced |= bytes(&disk) == RECORD_BYTES;
            disk.crash();
            assert_eq!(open(&disk, true, None).higher(None), Some(Vote::new(term, 9)));
        }
        assert!(replaced);
    }

    #[test]
    fn damaged_vote_spares_other_records() {
        let changes: [fn(&mut Vec<u8>); 3] = [
            |bytes| bytes.truncate(RECORD_BYTES + 5),
            |bytes| bytes[RECORD_BYTES + 8] ^= 1,
            |bytes| bytes.extend([0; 40]),
        ];
        for (change, left) in changes.into_iter().zip([1, 1, 2]) {
            let disk = disk();
            let votes = open(&disk, true, None);
            votes.save(&Vote::new(1, 9)).unwrap();
            votes.save(&Vote::new(2, 9)).unwrap();
            disk.corrupt(Path::new(PATH), change).unwrap();
            let votes = open(&disk, true, None);
            assert_eq!(votes.higher(None), Some(Vote::new(left, 9)));
            votes.save(&Vote::new(3, 9)).unwrap();
            assert_eq!(open(&disk, true, None).higher(None), Some(Vote::new(3, 9)));
        }
    }

    #[test]
    fn newer_vote_format_is_refused() {
        let disk = disk();
        open(&disk, true, Some(Vote::new(1, 9)));
        let newer = |bytes: &mut Vec<u8>| {
            bytes[0] = 2;
            let crc = crc32fast::hash(&bytes[..CRC_AT]);
            bytes[CRC_AT..].copy_from_slice(&crc.to_be_bytes());
        };
        disk.corrupt(Path::new(PATH), newer).unwrap();
        let refused = VoteFile::open(Arc::new(disk.clone()), PATH.into(), OWN, true, None).err().unwrap();
        assert!(refused.to_string().contains("format 2, this muster reads up to 1"), "{refused}");
    }
}
