//! Tests disks that are full, that hang, or that lose unflushed data in a power failure.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::lab::{Lab, PATIENT, SHORT_LEASES};
use super::{HELD, TASKS};
use crate::support::{Running, Sandbox, until};

/// Size of a coordinator's small file system in bytes.
const DISK_BYTES: u64 = 24 << 20;
/// Makes ext4 discard all data that is not on the disk, immediately and permanently: `EXT4_IOC_SHUTDOWN` without a
/// flush of its journal.
const POWER_OFF: &str = "import fcntl, os, struct, sys\n\
    for path in sys.argv[1:]: fcntl.ioctl(os.open(path, os.O_RDONLY), 0x8004587D, struct.pack('I', 2))\n";

/// A file system in an image file. It is unmounted at the end of the test.
pub(crate) struct Disk {
    image: PathBuf,
    at: PathBuf,
}

impl Disk {
    /// Returns `None` and prints a clear message if no file system can be mounted.
    pub(crate) fn new(sandbox: &Sandbox, node: &str) -> Option<Self> {
        let disk = Self { image: sandbox.path(format!("{node}.img")), at: sandbox.path(format!("data/{node}")) };
        fs::create_dir_all(&disk.at).expect("a writable directory");
        fs::File::create(&disk.image).and_then(|file| file.set_len(DISK_BYTES)).expect("a sparse file");
        let made = call("mkfs.ext4", &["-q", "-F", "-m", "0"], &[&disk.image]).and_then(|()| disk.mount());
        if let Err(why) = made {
            assert!(std::env::var_os("CI").is_none(), "{why}");
            writeln!(std::io::stderr(), "SKIPPED: no disk to test with: {why}").expect("standard error is there");
            return None;
        }
        Some(disk)
    }

    fn mount(&self) -> Result<(), String> {
        call("mount", &["-o", "loop"], &[&self.image, &self.at])
    }

    /// Simulates a power failure and the return of the power.
    fn power_cycle(disks: &[Disk], kill: impl FnOnce()) {
        let paths: Vec<&Path> = disks.iter().map(|disk| disk.at.as_path()).collect();
        call("python3", &["-c", POWER_OFF], &paths).expect("ext4 can be shut down");
        kill();
        for disk in disks {
            let mut last = Ok(());
            let free = || {
                last = call("umount", &[], &[&disk.at]);
                last.is_ok()
            };
            until(free, || format!("{}", disk.at.display()));
            disk.replace_image();
            disk.mount().expect("its journal is replayed");
        }
    }

    /// Replaces the image with a copy of itself. Another test's machine may have inherited the mount when it was
    /// created. The kernel then treats the old file as in use until that machine is gone.
    fn replace_image(&self) {
        let copy = self.image.with_extension("copy");
        fs::copy(&self.image, &copy).and_then(|_| fs::rename(&copy, &self.image)).expect("a writable directory");
    }

    /// Fills all remaining space.
    fn fill(&self) {
        let mut file = fs::File::create(self.at.join("ballast")).expect("writable");
        while file.write_all(&[1; 4096]).is_ok() {}
    }

    fn make_room(&self) {
        fs::remove_file(self.at.join("ballast")).expect("it is there");
    }

    fn freeze(&self) -> Frozen<'_> {
        call("fsfreeze", &["-f"], &[&self.at]).expect("ext4 can be frozen");
        Frozen(&self.at)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily, because files may still be open after a failed test.
        let _ = Command::new("umount").arg("-l").arg(&self.at).output();
    }
}

/// A frozen file system. Processes that write to it wait until this value is dropped.
struct Frozen<'a>(&'a Path);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let thawed = call("fsfreeze", &["-u"], &[self.0]);
        assert!(thawed.is_ok() || std::thread::panicking(), "{thawed:?}");
    }
}

fn call(program: &str, args: &[&str], paths: &[&Path]) -> Result<(), String> {
    let done = Command::new(program).args(args).args(paths).output().map_err(|error| format!("{program}: {error}"))?;
    let why = || format!("{program}: {}", String::from_utf8_lossy(&done.stderr).trim());
    if done.status.success() { Ok(()) } else { Err(why()) }
}

/// Returns a cluster in the middle of a run. Each coordinator has its own disk, in the same order.
fn in_mid_run() -> Option<(Lab, Running)> {
    in_mid_run_with(PATIENT, &["w1", "w2"])
}

fn in_mid_run_with(options: &str, workers: &[&str]) -> Option<(Lab, Running)> {
    let lab = Lab::on_disks(3, options, workers)?;
    lab.jobs(TASKS, HELD);
    let run = lab.start_run();
    lab.until_held(workers.len(), &run);
    Some((lab, run))
}

fn disk_of<'a>(lab: &'a Lab, node: &str) -> &'a Disk {
    let number = lab.nodes.iter().position(|name| name == node).expect("a coordinator");
    &lab.disks[number]
}

/// Checks that a coordinator with a full disk exits with a clear message. When there is space again, it must catch up
/// with the others.
fn a_full_disk_ends_its_node_only(choose: impl FnOnce(&Lab) -> String) {
    let Some((lab, run)) = in_mid_run() else { return };
    let full = choose(&lab);
    disk_of(&lab, &full).fill();
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    // The last block of the log may have had enough space for all of this data.
    let more = || {
        lab.works("w1");
        !lab.lives(&full)
    };
    until(more, || lab.said(&full));
    let done = lab.take(&full).wait().exits(6);
    done.says("No space left on device").says("free some space and start again").says(&format!("data/{full}"));
    let log = ["tail", "-n1", &format!("{full}.err")];
    let node = serde_json::json!({ "name": full, "address": lab.address(&full), "log": log });
    lab.sandbox.write("recover.json", serde_json::json!({ "nodes": [node] }).to_string());
    lab.ask("recover --config recover.json").says(&format!("{full} has a full disk"));
    disk_of(&lab, &full).make_room();
    lab.start(&full);
    lab.until_equal();
    lab.recorded(TASKS).nothing_repeated();
}

#[test]
fn leader_with_full_disk_is_replaced() {
    a_full_disk_ends_its_node_only(|lab| lab.leader(|_| true));
}

#[test]
fn full_follower_disk_stops_no_run() {
    a_full_disk_ends_its_node_only(|lab| lab.others(&lab.leader(|_| true)).remove(0));
}

#[test]
fn hung_follower_disk_blocks_no_run() {
    let Some((lab, run)) = in_mid_run() else { return };
    let hung = lab.others(&lab.leader(|_| true)).remove(0);
    let frozen = disk_of(&lab, &hung).freeze();
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    drop(frozen);
    lab.until_equal();
}

/// The leader keeps leading, because the copies on the other coordinators count. Its disk recovers after more than a
/// lease lifetime, while workers hold leases.
#[test]
fn hung_leader_disk_revokes_nothing() {
    let Some((lab, run)) = in_mid_run_with(SHORT_LEASES, &["w1", "w2", "w3"]) else { return };
    let [lost, kept] = ["w1", "w2"].map(|worker| lab.held_by(worker));
    let hung = lab.leader(|_| true);
    let frozen = disk_of(&lab, &hung).freeze();
    lab.net.rule(&lab.isolate(&["w1".to_owned()]));
    // The third worker runs all other tasks, and then the first worker's task.
    lab.open_but(&[lost.clone(), kept.clone()]);
    lab.until_started_again(&lost);
    drop(frozen);
    lab.net.rule(&[]);
    lab.works("w1");
    lab.open();
    let record = lab.ends_well(run, TASKS);
    record.repeated_only_of("w1");
    assert_eq!(
        (&record.attempts[&lost][..], &record.attempts[&kept][..]),
        (&["w1", "w3"].map(String::from)[..], &["w2".to_owned()][..])
    );
    lab.until_equal();
}

#[test]
fn results_survive_total_power_loss() {
    let Some((lab, run)) = in_mid_run() else { return };
    let told = |text: &str| text.lines().filter(|line| line.contains("\"type\":\"result\"")).count();
    run.until_stdout(|text| told(text) >= HELD);
    Disk::power_cycle(&lab.disks, || lab.nodes.iter().for_each(|node| lab.kill(node)));
    lab.nodes.iter().for_each(|node| lab.start(node));
    lab.open();
    lab.ends_well(run, TASKS).nothing_repeated();
    lab.until_equal();
}
