//! Damage, restores and retention, without a cluster.

use std::fs;
use std::io::{self, Read};
use std::path::Path;

use muster_core::{LogPosition, State};
use muster_proto::layout::DataDir;
use muster_proto::v1::command::Kind;
use muster_proto::v1::{ArchiveRun, BackupHeader, Command, LogEntry, OpenRun, SealRun, SetToken, Token};
use muster_raft::{NodeAddress, RealDisk, offline};

use crate::read::read;
use crate::{Location, Name, Origin, Restore, Scratch, Store, is_intact, prune, restore, save, verify, write};

const OLD_DIGEST: [u8; 16] = [7; 16];

fn header(cluster: &str, index: u64, created_ms: u64) -> BackupHeader {
    BackupHeader { cluster: cluster.into(), term: 1, index, created_ms, ..BackupHeader::default() }
}

/// Returns a backup in format 2 with a token, an unsealed run, and an archive that is not a blob.
fn sample() -> Vec<u8> {
    let open = |id: &str| {
        Kind::OpenRun(Box::new(OpenRun { run_id: id.into(), options: Some(Default::default()), ..OpenRun::default() }))
    };
    let commands = [
        open("old"),
        Kind::SealRun(SealRun { run_id: "old".into(), ..SealRun::default() }),
        Kind::ArchiveRun(ArchiveRun { run_id: "old".into(), digest: OLD_DIGEST.to_vec().into() }),
        open("unsealed"),
        Kind::SetToken(SetToken { name: "ci".into(), token: Some(Token { name: "ci".into(), ..Token::default() }) }),
    ];
    let (mut state, commands) = (State::new(), commands.map(|kind| Command { kind: Some(kind) }).into());
    let applied =
        state.apply(LogPosition { term: 1, index: 1 }, LogEntry { format: 2, commands, ..Default::default() });
    assert!(applied.replies.iter().all(Result::is_ok), "{applied:?}");
    let dir = tempfile::tempdir().unwrap();
    let (data, mut bytes) = (DataDir::new(dir.path()), Vec::new());
    fs::create_dir(data.archives()).unwrap();
    fs::write(data.archive(1, &OLD_DIGEST), "archive").unwrap();
    write(&mut bytes, &header("a", 1, 0), state.stored(), &data, |blob| is_intact(&data, blob)).unwrap();
    bytes
}

#[test]
fn every_cut_and_changed_byte_is_found() {
    let bytes = sample();
    assert_eq!(read(&mut &bytes[..], None).unwrap().0.files, 1);
    for at in 0..bytes.len() {
        assert_eq!(read(&mut &bytes[..at], None).unwrap_err().kind(), io::ErrorKind::InvalidData, "cut at {at}");
        let mut changed = bytes.clone();
        changed[at] ^= 0xff;
        assert!(read(&mut &changed[..], None).is_err(), "byte {at}");
    }
    assert!(read(&mut bytes.chain(&b"x"[..]), None).is_err());
}

#[test]
fn failure_to_check_is_not_damage() {
    let (bytes, dir) = (sample(), tempfile::tempdir().unwrap());
    let unreadable = fs::File::open(dir.path()).unwrap();
    assert_eq!(read(&mut bytes[..40].chain(unreadable), None).unwrap_err().kind(), io::ErrorKind::Other);
    let full = verify(&mut &bytes[..], Scratch { dir: dir.path(), reserve_bytes: u64::MAX }).unwrap_err();
    assert!(full.kind() == io::ErrorKind::Other && full.to_string().contains("free some space"), "{full}");
}

#[test]
fn restore_waits_for_no_client() {
    for strict in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (data, node) = (DataDir::new(dir.path()), NodeAddress { name: "n".into(), address: "n:1".into() });
        let options = Restore { node, cancel_runs: strict, revoke_tokens: strict, wall_ms: 1 };
        restore(&mut &sample()[..], &data, &options).unwrap();
        let (state, at) = offline::read_state(&data.raft(), &RealDisk).unwrap();
        assert_eq!((at.index, state.format(), state.live_runs().count()), (2, 2, 0));
        assert_eq!(state.run_by_id("unsealed").unwrap().cancel().is_some(), strict);
        assert_eq!(state.tokens().count(), usize::from(!strict));
        assert_eq!(fs::read(data.archive(1, &OLD_DIGEST)).unwrap(), b"archive");
    }
}

#[test]
fn failed_backup_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(&Location::Folder(dir.path().into())).unwrap();
    let (name, scratch) =
        (Name::new(&header("a", 1, 0), Origin::Manual), Scratch { dir: dir.path(), reserve_bytes: 0 });
    fs::File::create(dir.path().join(".muster-partial-killed")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    let full = save(&store, &name, scratch, |_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
    assert!(full.to_string().contains("free some space"), "{full}");
    let cut = save(&store, &name, scratch, |out| out.write_all(&sample()[..50])).unwrap_err();
    assert!(cut.to_string().ends_with("it was removed"), "{cut}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
fn retention_ignores_clocks_and_other_files() {
    let dir = tempfile::tempdir().unwrap();
    let own = [8, 9, 10, 11, 12].map(|index| Name::new(&header("b", index, 100 - index), Origin::Scheduled));
    let others = [Name::new(&header("a", 1, 0), Origin::Scheduled), Name::new(&header("b", 1, 0), Origin::Manual)];
    for name in own.iter().chain(&others).map(Name::to_string).chain([format!("{}.copy", own[0])]) {
        fs::write(dir.path().join(name), "").unwrap();
    }
    let store = Store::open(&Location::Folder(dir.path().into())).unwrap();
    assert_eq!(prune(&store, &own[3], 2).unwrap(), own[..2]);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 6);
}

#[test]
fn mistyped_bucket_is_not_a_folder() {
    let parse = |text| Location::parse(text, Path::new("/base"));
    for wrong in ["", "s3:/b", "s3://", "gs://b", "s3://host:9000/b", "s3://b/../c"] {
        assert!(parse(wrong).is_err(), "{wrong}");
    }
    assert_eq!(parse("dir"), Ok(Location::Folder("/base/dir".into())));
    assert_eq!(
        parse("s3://b//p/x.backup").unwrap().split_file(),
        Some((parse("s3://b/p").unwrap(), "x.backup".into()))
    );
}
