//! Transfers of snapshots between nodes: an interrupted one continues where it stopped, a damaged one is not used, and
//! a stalled one is abandoned.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, DuplexStream, duplex};

use super::support::{files_of, open_run, options, started};
use crate::limits::{PEER_HELLO_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use crate::peer::frames;
use crate::peer::link::{Link, halves};
use crate::peer::messages::{Purpose, SnapshotOffer, SnapshotWanted, VoteRecord, Welcome, position_record};
use crate::peer::transfer;
use crate::snapshot_store::Snapshot;
use crate::type_config::Vote;
use crate::{PeerAddress, RaftHandle, RaftOptions, start_member};

/// Starts a node that waits for its cluster. Its only peer never answers.
async fn waiting(dir: &Path) -> RaftHandle {
    let mut options = RaftOptions { node: "b".into(), address: "b".into(), ..options(dir) };
    options.peers = vec![PeerAddress { name: None, address: "a".into() }];
    start_member(options).await.expect("starts")
}

/// A node with a snapshot of many parts, and an empty node.
struct Two {
    dir: TempDir,
    from: RaftHandle,
    to: RaftHandle,
    snapshot: Snapshot,
    bytes: u64,
}

impl Two {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let from = started(&dir.path().join("from")).await;
        for n in 0..40 {
            let mut entry = open_run(n);
            let Some(muster_proto::v1::command::Kind::OpenRun(open)) = &mut entry.commands[0].kind else {
                unreachable!()
            };
            open.client = "x".repeat(64 << 10);
            let (_, applied) = from.propose(entry).await.expect("acknowledged");
            assert!(applied.replies.iter().all(Result::is_ok), "{applied:?}");
        }
        from.snapshot().await.unwrap();
        let snapshot = from.raft().get_snapshot().await.unwrap().expect("it was just taken");
        let bytes = snapshot.snapshot.bytes().unwrap();
        assert!(bytes > 8 * SNAPSHOT_CHUNK_BYTES as u64, "{bytes}");
        let to = waiting(&dir.path().join("to")).await;
        Self { dir, from, to, snapshot, bytes }
    }

    /// Sends the snapshot on a connection that breaks after this many bytes. Returns the result and the number of bytes
    /// that were transferred.
    async fn send(&self, bytes_max: u64) -> (io::Result<Vote>, u64) {
        let (own, near) = duplex(64 << 10);
        let (far, theirs) = duplex(64 << 10);
        let to = self.to.clone();
        let served = tokio::spawn(async move { to.serve_peer(theirs, None).await });
        let carried = tokio::spawn(carry(near, far, bytes_max));
        let link = greet(self.from.me().hello(Purpose::Snapshot, self.to.incarnation()), own).await;
        let vote = Vote::new_committed(self.from.status().term, self.from.incarnation());
        let sent = transfer::send(link, &vote, &self.snapshot).await;
        served.await.unwrap();
        (sent, carried.await.unwrap())
    }

    /// Returns the received data of snapshots that are not complete.
    fn parts(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let files = files_of(&self.dir.path().join("to/raft/snapshot")).into_iter();
        files.filter(|(path, _)| path.extension().is_some_and(|extension| extension == "part")).collect()
    }

    async fn end(self) {
        let sum = |node: &RaftHandle| node.read(muster_core::State::checksum);
        assert_eq!(sum(&self.to), sum(&self.from));
        assert_eq!(self.to.status().applied, self.snapshot.meta.last_log_id.expect("not empty").index());
        assert!(self.parts().is_empty());
        self.from.shutdown().await.unwrap();
        self.to.shutdown().await.unwrap();
    }
}

/// Sends the greeting on a stream whose first bytes were already read.
async fn greet(hello: crate::peer::messages::Hello, stream: DuplexStream) -> Link {
    let (mut reader, mut writer) = halves(Box::new(stream));
    frames::send(&mut writer, &hello).await.unwrap();
    let welcome: Welcome = frames::expect(&mut reader, PEER_HELLO_BYTES_MAX).await.unwrap().message().unwrap();
    assert_eq!(welcome.refused, "");
    Link { reader, writer }
}

/// Carries bytes both ways until one end is closed or this many bytes went from `near` to `far`. Returns their number.
async fn carry(near: DuplexStream, far: DuplexStream, bytes_max: u64) -> u64 {
    let (from_near, mut to_near) = tokio::io::split(near);
    let (mut from_far, mut to_far) = tokio::io::split(far);
    let mut from_near = from_near.take(bytes_max);
    tokio::select! {
        _ = tokio::io::copy(&mut from_near, &mut to_far) => {}
        _ = tokio::io::copy(&mut from_far, &mut to_near) => {}
    }
    bytes_max - from_near.limit()
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_transfer_is_resumed() {
    let two = Two::start().await;
    let (broken, first) = two.send(two.bytes / 2).await;
    assert!(broken.is_err() && first == two.bytes / 2);
    let arrived = two.parts()[0].1.len() as u64;
    assert!(arrived > 0);
    let (sent, second) = two.send(u64::MAX).await;
    sent.expect("all of it is there");
    let rest = two.bytes - arrived;
    // The frames' headers and the greeting are small.
    assert!((rest..rest + 4_096).contains(&second), "{second} bytes were sent, {rest} were missing");
    two.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_transfer_restarts_at_zero() {
    let two = Two::start().await;
    assert!(two.send(two.bytes / 2).await.0.is_err());
    let (path, mut bytes) = two.parts().remove(0);
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(path, bytes).unwrap();
    let refused = two.send(u64::MAX).await.0.expect_err("its checksum is wrong").to_string();
    assert!(refused.contains("arrived damaged"), "{refused}");
    assert!(two.parts().is_empty() && two.to.status().applied == 0, "it is not used");
    let (sent, bytes) = two.send(u64::MAX).await;
    sent.expect("all of it is there");
    assert!(bytes > two.bytes, "{bytes}");
    two.end().await;
}

/// The test clock jumps ahead whenever all tasks are idle.
#[tokio::test]
async fn stalled_transfer_is_abandoned() {
    let dir = tempfile::tempdir().unwrap();
    let from = started(&dir.path().join("from")).await;
    let to = waiting(&dir.path().join("to")).await;
    let (own, theirs) = duplex(64 << 10);
    let served = tokio::spawn({
        let to = to.clone();
        async move { to.serve_peer(theirs, None).await }
    });
    let mut link = greet(from.me().hello(Purpose::Snapshot, to.incarnation()), own).await;
    from.snapshot().await.unwrap();
    let snapshot = from.raft().get_snapshot().await.unwrap().expect("it was just taken");
    let offer = SnapshotOffer {
        vote: VoteRecord::from(&Vote::new_committed(1, from.incarnation())),
        last: position_record(snapshot.meta.last_log_id.as_ref()),
        membership: crate::membership::MembershipRecord::from(&snapshot.meta.last_membership),
        bytes: 1_000,
    };
    from.shutdown().await.unwrap();
    let wanted: SnapshotWanted = link.ask(&offer).await.unwrap().unwrap();
    assert_eq!(wanted.offset, 0);
    tokio::time::pause();
    tokio::time::timeout(Duration::from_hours(1), served).await.expect("it waits no longer").unwrap();
    tokio::time::resume();
    to.shutdown().await.unwrap();
}
