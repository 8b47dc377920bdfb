//! A snapshot is complete or does not exist, and it is checked when it is read. Two are kept, and the log is purged
//! only up to the older one.

use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use muster_proto::version::LOG_ENTRY_FORMAT;

use super::support::{assert_runs, files_of, options, propose_runs, started};
use crate::snapshot_file::{self, SnapshotHead};
use crate::snapshot_store::{SnapshotStore, load_newest};
use crate::type_config::{LogId, StoredMembership};
use crate::{Disk, MemDisk, RaftHandle, RaftOptions, ReadError, RealDisk, StartError, offline, start};

fn snapshot_files(dir: &Path) -> Vec<PathBuf> {
    let files = files_of(&dir.join("raft/snapshot")).into_iter().map(|(path, _)| path);
    files.filter(|path| path.extension().is_some_and(|extension| extension == "snapshot")).collect()
}

/// Writes one snapshot after another, each with the given number of records. The records contain no real state.
fn write_snapshots(store: &SnapshotStore, first_index: u64, sizes: &[usize]) {
    for (index, records) in (first_index..).zip(sizes) {
        let filling = Bytes::from(vec![u8::try_from(index).unwrap(); 1_000]);
        let last = LogId::new_term_index(1, index);
        store.write(&last, &StoredMembership::default(), 1, std::iter::repeat_n(filling, *records)).unwrap();
    }
}

#[test]
fn reused_snapshot_has_no_old_bytes() {
    let bytes_of_the_last = |sizes: &[usize]| {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = SnapshotStore::open(Arc::new(RealDisk), dir.path(), None).unwrap();
        write_snapshots(&store, 10 - sizes.len() as u64, sizes);
        let spare = dir.path().join("spare.tmp").exists();
        (std::fs::read(store.current().unwrap().snapshot.path).unwrap(), spare)
    };
    let (alone, spare) = bytes_of_the_last(&[3]);
    assert!(!spare && alone.len() < 4_000);
    assert_eq!(bytes_of_the_last(&[10_000, 10, 10, 3]), (alone, true));
}

#[test]
fn snapshot_being_read_is_kept() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = SnapshotStore::open(Arc::new(RealDisk), dir.path(), None).unwrap();
    write_snapshots(&store, 1, &[100]);
    let read = store.current().unwrap().snapshot;
    let before = std::fs::read(&read.path).unwrap();
    let mut reader = read.disk.open(&read.path).unwrap();
    write_snapshots(&store, 2, &[100; 5]);
    assert!(!read.path.exists());
    let mut seen = Vec::new();
    reader.read_to_end(&mut seen).unwrap();
    assert!(seen == before, "a reader sees another snapshot than it began with");
}

/// Takes a snapshot and waits until the log is purged as far as possible.
async fn snapshot_and_purge(node: &RaftHandle) {
    node.snapshot().await.unwrap();
    let Some(upto) = node.purge_upto() else { return };
    node.raft().wait(None).metrics(|now| now.purged.is_some_and(|id| id.index() >= upto), "purged").await.unwrap();
}

/// Fills a directory with 25 runs and two snapshots (after 10 and 20 runs).
async fn with_two_snapshots(dir: &Path) {
    let node = started(dir).await;
    for round in 0..2 {
        propose_runs(&node, round * 10..(round + 1) * 10).await;
        snapshot_and_purge(&node).await;
    }
    propose_runs(&node, 20..25).await;
    node.shutdown().await.unwrap();
    assert_eq!(snapshot_files(dir).len(), 2);
}

fn flip_middle(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn ending_store_abandons_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = SnapshotStore::open(Arc::new(RealDisk), dir.path(), None).unwrap();
    let (begun, wait) = std::sync::mpsc::channel();
    let endless = std::iter::repeat_with(|| {
        let _ = begun.send(());
        Bytes::from_static(&[7; 1_000])
    });
    std::thread::scope(|scope| {
        let writer =
            scope.spawn(|| store.write(&LogId::new_term_index(1, 1), &StoredMembership::default(), 1, endless));
        wait.recv().unwrap();
        store.end();
        assert_eq!(files_of(dir.path()), Vec::new(), "the next start meets a file that somebody writes");
        assert!(writer.join().unwrap().unwrap_err().to_string().contains("the node has stopped"));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn state_survives_purge_and_restart() {
    let dir = tempfile::tempdir().unwrap();
    for round in 0..5u64 {
        let node = started(dir.path()).await;
        node.read(|state| assert_runs(state, round * 10));
        propose_runs(&node, round * 10..(round + 1) * 10).await;
        snapshot_and_purge(&node).await;
        let status = node.status();
        assert_eq!(status.snapshot, Some(status.applied));
        assert_eq!(status.purged.is_some(), round > 0, "purged up to the older snapshot: {status:?}");
        assert!(status.purged < status.snapshot);
        assert_eq!(snapshot_files(dir.path()).len(), 2.min(round as usize + 1));
        node.shutdown().await.unwrap();
    }
    let node = started(dir.path()).await;
    node.read(|state| assert_runs(state, 50));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshots_due_by_count_and_bytes() {
    for by_bytes in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let entries = if by_bytes { u64::MAX / 2 } else { 10 };
        let bytes = if by_bytes { 200 } else { u64::MAX };
        let limits =
            RaftOptions { snapshot_every_entries: entries, snapshot_every_bytes: bytes, ..options(dir.path()) };
        let node = start(limits).await.unwrap();
        propose_runs(&node, 0..30).await;
        node.raft().wait(None).metrics(|now| now.snapshot.is_some(), "a snapshot").await.unwrap();
        node.shutdown().await.unwrap();
        let node = started(dir.path()).await;
        node.read(|state| assert_runs(state, 30));
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requested_snapshot_follows_one_in_progress() {
    let dir = tempfile::tempdir().unwrap();
    let node = started(dir.path()).await;
    for run in 0..5 {
        node.raft().trigger().snapshot().await.unwrap();
        propose_runs(&node, run..run + 1).await;
        tokio::time::timeout(std::time::Duration::from_secs(30), node.snapshot()).await.expect("it ends").unwrap();
    }
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_snapshot_falls_back_to_old() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let newest = snapshot_files(dir.path()).pop().unwrap();
    flip_middle(&newest);

    let (state, _) = offline::read_state(&dir.path().join("raft"), &RealDisk).unwrap();
    assert_runs(&state, 25);
    let node = started(dir.path()).await;
    node.read(|state| assert_runs(state, 25));
    let aside = format!("{}.damaged", newest.display());
    assert!(Path::new(&aside).exists() && !newest.exists());
    propose_runs(&node, 25..30).await;
    snapshot_and_purge(&node).await;
    node.shutdown().await.unwrap();
    let node = started(dir.path()).await;
    node.read(|state| assert_runs(state, 30));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn start_needs_a_sound_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    for path in snapshot_files(dir.path()) {
        flip_middle(&path);
    }
    let before = files_of(dir.path());
    let error = start(options(dir.path())).await.err().expect("nothing to start from");
    assert!(matches!(&error, StartError::Read(ReadError::NotCovered { damaged, .. }) if damaged.len() == 2), "{error}");
    assert!(error.to_string().contains("restore the data directory from a copy"), "{error}");
    assert_eq!(files_of(dir.path()), before, "a refused start changes nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_knows_last_applied_index() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let loaded = load_newest(&RealDisk, &dir.path().join("raft/snapshot"), None).unwrap();
    let last = loaded.machine.applied.expect("entries before the snapshot");
    assert_eq!(loaded.machine.state.applied().index, last.index());
    assert!(last.index() > 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_behind_purged_log_unused() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let node = started(dir.path()).await;
    let newest = node.status().snapshot.unwrap();
    node.raft().trigger().purge_log(newest).await.unwrap();
    node.raft().wait(None).metrics(|now| now.purged.is_some_and(|id| id.index() == newest), "purged").await.unwrap();
    node.shutdown().await.unwrap();

    flip_middle(&snapshot_files(dir.path()).pop().unwrap());
    let error = start(options(dir.path())).await.err().expect("a gap").to_string();
    assert!(error.contains(&format!("the log begins after entry {newest}")), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_snapshot_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let newest = snapshot_files(dir.path()).pop().unwrap();
    let mut bytes = std::fs::read(&newest).unwrap();
    bytes[8..12].copy_from_slice(&99u32.to_le_bytes());
    let crc = crc32fast::hash(&bytes[..12]);
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
    std::fs::write(&newest, bytes).unwrap();

    for error in [
        start(options(dir.path())).await.err().map(|error| error.to_string()),
        offline::read_state(&dir.path().join("raft"), &RealDisk).err().map(|error| error.to_string()),
    ] {
        let error = error.expect("too new");
        assert!(error.contains(&format!("has format 99, this muster reads up to {LOG_ENTRY_FORMAT}")), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_or_cut_snapshot_detected() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let bytes = std::fs::read(snapshot_files(dir.path()).pop().unwrap()).unwrap();
    let disk = MemDisk::new();
    let (place, path) = (Path::new("/s"), Path::new("/s/00000000000000000021-00000000000000000001.snapshot"));
    disk.create_dir_all(place).unwrap();
    disk.create(path).unwrap().write_all(&bytes).unwrap();
    assert_runs(&load_newest(&disk, place, Some(1)).unwrap().machine.state, 20);

    let is_refused = |what: String| match load_newest(&disk, place, Some(1)) {
        Ok(_) => panic!("{what} was not noticed"),
        Err(error) => error,
    };
    for bit in 0..bytes.len() * 8 {
        disk.corrupt(path, |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
        is_refused(format!("flipped bit {} of byte {}", bit % 8, bit / 8));
        disk.corrupt(path, |bytes| bytes[bit / 8] ^= 1 << (bit % 8)).unwrap();
    }
    for cut in 0..bytes.len() {
        disk.corrupt(path, |whole| *whole = bytes[..cut].to_vec()).unwrap();
        is_refused(format!("a cut at byte {cut}"));
    }
    disk.corrupt(path, |whole| *whole = [&bytes[..], b"x"].concat()).unwrap();
    is_refused("a byte behind the end".into());
}

/// Each frame is intact, but one is missing.
#[test]
fn lost_snapshot_record_is_detected() {
    let head = SnapshotHead::default();
    let frame = |records: &[&'static [u8]]| {
        let mut bytes = Vec::new();
        let records = records.iter().map(|record| bytes::Bytes::from_static(record));
        snapshot_file::write(&mut bytes, 1, &head, records).unwrap();
        bytes
    };
    let (one, two) = (frame(&[b"a"]), frame(&[b"a", b"b"]));
    let disk = MemDisk::new();
    let path = Path::new("/s/x.snapshot");
    disk.create_dir_all(Path::new("/s")).unwrap();
    // The header of a frame has 9 bytes, the number of records 8.
    let missing = [&one[..one.len() - 17], &two[two.len() - 17..]].concat();
    disk.create(path).unwrap().write_all(&missing).unwrap();
    let error = snapshot_file::load(&disk, path).unwrap_err().to_string();
    assert!(error.contains("records are missing"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn half_written_snapshot_is_removed() {
    let dir = tempfile::tempdir().unwrap();
    with_two_snapshots(dir.path()).await;
    let newest = snapshot_files(dir.path()).pop().unwrap();
    let leftover = dir.path().join("raft/snapshot/00000000000000000099-00000000000000000001.snapshot.tmp");
    let bytes = std::fs::read(&newest).unwrap();
    std::fs::write(&leftover, &bytes[..bytes.len() / 2]).unwrap();

    assert_runs(&offline::read_state(&dir.path().join("raft"), &RealDisk).unwrap().0, 25);
    assert!(leftover.exists());
    let node = started(dir.path()).await;
    node.read(|state| assert_runs(state, 25));
    assert!(!leftover.exists());
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_power_loss_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let disk = MemDisk::new();
    let with_disk = || RaftOptions { disk: Arc::new(disk.clone()), ..options(dir.path()) };
    let node = start(with_disk()).await.unwrap();
    propose_runs(&node, 0..10).await;
    snapshot_and_purge(&node).await;
    propose_runs(&node, 10..20).await;
    disk.set_fsync_fails(true);
    assert!(node.snapshot().await.is_err());
    let why = node.failed().await.to_string();
    assert!(why.contains("cannot fsync") && why.contains(".snapshot.tmp"), "{why}");
    node.shutdown().await.unwrap();

    disk.crash();
    disk.set_fsync_fails(false);
    let node = start(with_disk()).await.unwrap();
    node.read(|state| assert_runs(state, 20));
    node.shutdown().await.unwrap();
}
