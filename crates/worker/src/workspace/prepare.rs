//! Runs the command that prepares a run's files, once for each key and place on this worker. Its new and changed files
//! are copied and kept for later runs.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, SystemTime};

use muster_proto::v1::{EnvVar, WorkspacePrepare};
use sha2::{Digest, Sha256};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};

use super::cache::named;
use super::stamps::{FileStamps, look, stamp, walk};
use super::{SharedWorkspaces, Unmade};
use crate::limits::{PREPARE_MS_MAX, PREPARE_OUTPUT_BYTES_MAX, PREPARED_KEPT_MAX};

/// Environment and mark for a prepare command.
#[derive(Clone, Debug, Default)]
pub(crate) struct Means {
    /// Environment of the run, with paths of this worker.
    pub(crate) env: Vec<EnvVar>,
    /// Mark that identifies the command's processes after this process has exited.
    pub(crate) mark: String,
}

/// Prepares the files in `dir`, from a kept result or with the command.
///
/// # Errors
/// Returns the reason with the command's output if that fails.
pub(super) async fn prepare(
    workspaces: &SharedWorkspaces,
    prepare: &WorkspacePrepare,
    dir: &Path,
    means: &Means,
) -> Result<(), Unmade> {
    let kept = workspaces.prepared.join(key_of(prepare, dir));
    let (from, to) = (kept.clone(), dir.to_owned());
    let failed = |error: io::Error| Unmade::from(format!("cannot save or reuse the prepared files: {error}"));
    let applied = super::blocking::blocking(move || apply(&from, &to)).await.map_err(failed)?;
    if applied {
        tracing::info!(command = prepare.command, "reusing files that were prepared before");
        return Ok(());
    }
    let at = dir.to_owned();
    let before = super::blocking::blocking(move || look(&at)).await.map_err(failed)?;
    run(prepare, dir, means).await?;
    let (from, home) = (dir.to_owned(), workspaces.prepared.clone());
    super::blocking::blocking(move || keep(&from, &before, &home, &kept)).await.map_err(failed)
}

/// Returns the key of a prepared result. The key includes the directory, because prepared files may contain its path.
fn key_of(prepare: &WorkspacePrepare, dir: &Path) -> String {
    let mut sum = Sha256::new();
    for part in [prepare.command.as_bytes(), &prepare.key, dir.as_os_str().as_encoded_bytes()] {
        sum.update((part.len() as u64).to_be_bytes());
        sum.update(part);
    }
    sum.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}

async fn run(prepare: &WorkspacePrepare, dir: &Path, means: &Means) -> Result<(), Unmade> {
    let command = &prepare.command;
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).current_dir(dir).env_clear();
    for EnvVar { key, value } in &means.env {
        let text = |bytes: &[u8]| {
            std::ffi::OsString::from(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(bytes))
        };
        shell.env(text(key), text(value));
    }
    shell.env("MUSTER_COOKIE", &means.mark);
    // Both streams go into one pipe, so that the output stays in order.
    let (output, input) = std::io::pipe().map_err(|error| Unmade::from(format!("prepare: {error}")))?;
    let other = input.try_clone().map_err(|error| Unmade::from(format!("prepare: {error}")))?;
    shell.stdin(Stdio::null()).stdout(input).stderr(other).process_group(0);
    let started = shell.spawn().map_err(|error| Unmade::from(format!("prepare: cannot start sh: {error}")))?;
    drop(shell);
    let mut running = Running(started);
    let output = Receiver::from_owned_fd(output.into());
    let output = output.map_err(|error| Unmade::from(format!("prepare: {error}")))?;
    let limit = Duration::from_millis(PREPARE_MS_MAX);
    let mut printed = Vec::new();
    let ended = tokio::time::timeout(limit, end_of(&mut running.0, output, &mut printed));
    let why = match ended.await {
        Ok(Ok(status)) if status.success() => return Ok(()),
        Ok(Ok(status)) => format!("it ended with {status}"),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("it ran for more than {} s and was stopped", PREPARE_MS_MAX / 1_000),
    };
    Err(Unmade { why: format!("prepare `{command}` failed: {why}"), output: printed })
}

/// Waits for the end of a command, and meanwhile reads the last part of its output. Does not wait for the end of the
/// output, because background processes may keep the pipe open without limit.
async fn end_of(command: &mut Child, mut output: Receiver, printed: &mut Vec<u8>) -> io::Result<ExitStatus> {
    let ended = loop {
        tokio::select! {
            ended = command.wait() => break ended?,
            // Unreadable output is not shown. Only the exit status of the command matters.
            Ok(1..) = output.read_buf(printed) => {
                if printed.len() > 2 * PREPARE_OUTPUT_BYTES_MAX {
                    keep_end(printed);
                }
            }
        }
    };
    // By now, all output of the command itself is in the pipe, which holds no more than this.
    if let Ok(pipe) = output.into_nonblocking_fd() {
        let mut rest = vec![0; PREPARE_OUTPUT_BYTES_MAX];
        let mut left = rest.len();
        while let Ok(read @ 1..) = rustix::io::read(&pipe, &mut rest[..left]) {
            printed.extend_from_slice(&rest[..read]);
            left -= read;
        }
    }
    keep_end(printed);
    Ok(ended)
}

fn keep_end(printed: &mut Vec<u8>) {
    let surplus = printed.len().saturating_sub(PREPARE_OUTPUT_BYTES_MAX);
    printed.drain(..surplus);
}

/// A running command that is killed when this value is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // The process group keeps the number of its first process as long as it has any process.
        let group = self.0.id().and_then(|pid| rustix::process::Pid::from_raw(pid.cast_signed()));
        if let Some(group) = group {
            let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
        }
    }
}

/// Keeps files that are new or were changed. The copy gets its final name when it is complete.
fn keep(dir: &Path, before: &FileStamps, home: &Path, kept: &Path) -> io::Result<()> {
    let unnamed = kept.with_extension("incomplete");
    remove(&unnamed)?;
    fs::create_dir_all(&unnamed).map_err(|error| named(&unnamed, error))?;
    walk(
        dir,
        |_| true,
        |below, meta| {
            let changed = before.get(below).is_none_or(|seen| *seen != stamp(meta));
            if meta.is_dir() && before.contains_key(below) || !changed {
                Ok(())
            } else {
                copy(dir, &unnamed, below, meta)
            }
        },
    )?;
    match fs::rename(&unnamed, kept) {
        // Another run has already kept the same result.
        Err(error) if matches!(error.kind(), io::ErrorKind::DirectoryNotEmpty | io::ErrorKind::AlreadyExists) => {
            remove(&unnamed)?;
        }
        renamed => renamed.map_err(|error| named(kept, error))?,
    }
    forget_oldest(home)
}

/// Copies the kept files to `dir`. Returns `false` if there are none.
fn apply(kept: &Path, dir: &Path) -> io::Result<bool> {
    if !kept.is_dir() {
        return Ok(false);
    }
    // The modification time records the last use.
    let now = fs::File::open(kept).and_then(|file| file.set_modified(SystemTime::now()));
    now.map_err(|error| named(kept, error))?;
    walk(kept, |_| true, |below, meta| copy(kept, dir, below, meta))?;
    Ok(true)
}

fn copy(from: &Path, to: &Path, below: &Path, meta: &fs::Metadata) -> io::Result<()> {
    let (source, target) = (from.join(below), to.join(below));
    let failed = |error| named(&target, error);
    if meta.is_dir() {
        return fs::create_dir_all(&target).map_err(failed);
    }
    if let Some(parent) = target.parent() {
        fs::create_dir_all(parent).map_err(failed)?;
    }
    if meta.is_symlink() {
        match fs::remove_file(&target) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
            Ok(()) | Err(_) => {}
        }
        return symlink(fs::read_link(&source).map_err(failed)?, &target).map_err(failed);
    }
    if meta.is_file() { fs::copy(&source, &target).map(drop).map_err(failed) } else { Ok(()) }
}

/// Removes all but the newest results.
fn forget_oldest(home: &Path) -> io::Result<()> {
    let mut kept = Vec::new();
    for entry in fs::read_dir(home).map_err(|error| named(home, error))? {
        let entry = entry.map_err(|error| named(home, error))?;
        kept.push((entry.metadata().and_then(|meta| meta.modified()).ok(), entry.path()));
    }
    kept.sort();
    let surplus = kept.len().saturating_sub(PREPARED_KEPT_MAX);
    kept.iter().take(surplus).try_for_each(|(_, path)| remove(path))
}

fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(|error| named(dir, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_files_are_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        let (tree, home, next) = (dir.path().join("t"), dir.path().join("home"), dir.path().join("next"));
        for path in [&tree, &home, &next] {
            fs::create_dir(path).expect("writable");
        }
        let write = |name: &str, text: &str| {
            let path = tree.join(name);
            fs::create_dir_all(path.parent().expect("it has one")).expect("writable");
            fs::write(path, text).expect("writable");
        };
        write("same", "1");
        write("changed", "1");
        let before = look(&tree).expect("looked");
        write("changed", "22");
        write("deps/lib/new", "3");
        symlink("new", tree.join("deps/lib/link")).expect("writable");
        let kept = home.join("k");
        assert!(!apply(&kept, &next).expect("looked"));
        keep(&tree, &before, &home, &kept).expect("kept");
        assert!(apply(&kept, &next).expect("applied"));
        let read = |name: &str| fs::read_to_string(next.join(name)).ok();
        assert_eq!((read("changed").as_deref(), read("deps/lib/link").as_deref()), (Some("22"), Some("3")));
        assert!(!next.join("same").exists() && next.join("deps/lib/link").is_symlink());
    }

    /// The command leaves a process in the background, which would keep its output open for a long time.
    #[tokio::test]
    async fn no_wait_for_background_processes() {
        let dir = tempfile::tempdir().expect("a directory");
        let ran = async |end: &str| {
            let command = format!("echo seen; sleep 1000 & echo $! > left; {end}");
            let prepare = WorkspacePrepare { command, ..Default::default() };
            let means = Means::default();
            let ran = tokio::time::timeout(Duration::from_secs(60), run(&prepare, dir.path(), &means)).await;
            let ran = ran.expect("it ends with its shell");
            let left = fs::read_to_string(dir.path().join("left")).expect("written");
            let left = rustix::process::Pid::from_raw(left.trim().parse().expect("a number")).expect("not 0");
            rustix::process::kill_process(left, rustix::process::Signal::KILL).expect("it was left alone");
            ran
        };
        assert!(ran("exit 0").await.is_ok());
        let failed = ran("exit 3").await.expect_err("its own end counts");
        assert!(failed.why.contains("exit status: 3"), "{}", failed.why);
        assert_eq!(failed.output, b"seen\n");
    }

    #[test]
    fn only_the_newest_are_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        for n in 0..PREPARED_KEPT_MAX + 2 {
            let path = dir.path().join(n.to_string());
            fs::create_dir(&path).expect("writable");
            let at = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000 + n as u64);
            fs::File::open(&path).and_then(|file| file.set_modified(at)).expect("ours");
        }
        forget_oldest(dir.path()).expect("removed");
        let left = |n: usize| dir.path().join(n.to_string()).exists();
        assert!(!left(0) && !left(1) && left(2) && left(PREPARED_KEPT_MAX + 1));
    }
}
