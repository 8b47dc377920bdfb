//! Power loss: an ext4 file system on a loop device is shut down under the running node, which discards every byte that
//! was not synced. Acknowledged entries must exist afterwards. Needs root and prints a message if it is skipped.

mod common;
#[cfg(feature = "failpoints")]
#[path = "common/planted.rs"]
mod planted;

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use common::{Mounted, skip};
use muster_proto::v1::LogEntry;
use muster_raft::{ProposeError, RaftHandle, RaftOptions, RealDisk, start};

async fn started(dir: &Path) -> RaftHandle {
    #[cfg(feature = "failpoints")]
    planted::plant();
    let options = RaftOptions::new(dir.join("raft"), "a", Arc::new(RealDisk));
    start(RaftOptions { snapshot_every_entries: 30, ..options }).await.expect("starts")
}

async fn propose(node: &RaftHandle) -> Result<(), ProposeError> {
    node.propose(LogEntry { elapsed_us: 1, ..LogEntry::default() }).await.map(drop)
}

/// Discards everything that is not on the device.
fn cut_power(dir: &Path) {
    const FS_IOC_SHUTDOWN: rustix::ioctl::Opcode = rustix::ioctl::opcode::read::<u32>(b'X', 125);
    const GOING_WITHOUT_FLUSHING_THE_LOG: u32 = 2;
    let root = std::fs::File::open(dir).expect("mounted");
    #[expect(unsafe_code, reason = "there is no safe call for it")]
    // SAFETY: the opcode takes a pointer to a u32 that it only reads, and the setter gives it one.
    unsafe {
        let setter = rustix::ioctl::Setter::<FS_IOC_SHUTDOWN, u32>::new(GOING_WITHOUT_FLUSHING_THE_LOG);
        rustix::ioctl::ioctl(&root, setter).expect("shut down");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_survive_power_loss() {
    let dir = tempfile::tempdir().expect("directory");
    let image = dir.path().join("image");
    std::fs::File::create(&image).and_then(|file| file.set_len(64 << 20)).expect("image");
    let made = Command::new("mkfs.ext4").args(["-q", "-F"]).arg(&image).status();
    if !made.is_ok_and(|status| status.success()) {
        return skip("mkfs.ext4 is not there");
    }
    let place = dir.path().join("disk");
    std::fs::create_dir(&place).expect("mount point");
    let mount = || Mounted::mount(&["-o", "loop", image.to_str().expect("UTF-8")], &place);

    let mut acknowledged = 0;
    // The third round ends while the first snapshot is being written.
    for round in [1, 20, 5, 70, 5] {
        let Some(disk) = mount() else { return };
        let node = started(&place).await;
        assert!(node.read(|state| state.log_time().us()) >= acknowledged, "acknowledged entries are lost");
        acknowledged = node.read(|state| state.log_time().us());
        for _ in 0..round {
            propose(&node).await.expect("acknowledged");
            acknowledged += 1;
        }
        cut_power(&place);
        let error = propose(&node).await.expect_err("there is no disk");
        assert!(matches!(error, ProposeError::Storage(_)), "{error}");
        // If a snapshot notices the loss first, the node stops before the log has a failed write.
        let by_snapshot = error.to_string().contains("raft/snapshot");
        assert!(node.shutdown().await.is_err() || by_snapshot, "the log was closed cleanly after: {error}");
        drop(disk);
    }
    let Some(_disk) = mount() else { return };
    let node = started(&place).await;
    assert!(node.read(|state| state.log_time().us()) >= acknowledged, "acknowledged entries are lost");
    node.shutdown().await.expect("ends");
}

#[cfg(feature = "failpoints")]
#[test]
fn planted_missing_fsync_is_caught() {
    planted::is_caught("raft-without-fsync", "entries_survive_power_loss", "are lost");
}
