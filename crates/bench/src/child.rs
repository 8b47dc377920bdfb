//! Measures one `muster run` in its own process, with its own data directory.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};

/// Time, memory and storage that one run used.
pub(crate) struct Measured {
    /// Time from spawn to exit.
    pub(crate) wall: Duration,
    /// Largest resident set of the muster process, in KiB.
    pub(crate) memory_peak_kib: u64,
    /// Time from spawn to the start of the first task, by the wall clock that both processes share.
    pub(crate) first_task: Duration,
    /// Size of the run's data directory, in bytes.
    pub(crate) data_bytes: u64,
}

/// Runs `true` through muster `tasks` times, and checks that no result is missing. All results are durable.
pub(crate) fn muster_run(dir: &Path, tasks: usize, slots: usize) -> anyhow::Result<Measured> {
    let data = dir.join("data");
    let list = dir.join("commands");
    let events = dir.join("events.ndjson");
    remove(&data)?;
    fs::write(&list, "true\n".repeat(tasks)).with_context(|| format!("cannot write {}", list.display()))?;
    let mut command = Command::new(std::env::current_exe().context("where is this program?")?);
    command.arg("run").arg("--cmds").arg(&list).arg("--slots").arg(slots.to_string());
    command.arg("--data-dir").arg(&data).arg("--events").arg(&events);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit()).current_dir(dir);
    let started = SystemTime::now();
    let start = Instant::now();
    let child = command.spawn().context("cannot start muster")?;
    let (success, memory_peak_kib) = wait(&child)?;
    let wall = start.elapsed();
    ensure!(success, "muster run of {tasks} x true did not pass");
    let first_task = check_events(&events, tasks)?.duration_since(started).unwrap_or_default();
    Ok(Measured { wall, memory_peak_kib, first_task, data_bytes: size_of(&data)? })
}

/// Waits for the child, and returns the child's own resource usage.
fn wait(child: &std::process::Child) -> anyhow::Result<(bool, u64)> {
    let pid = i32::try_from(child.id())?;
    let mut status = 0;
    let mut usage = std::mem::MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: both pointers are to live, writable memory of the right type; the pid is a child of this process, and no
    // other code waits for it.
    #[expect(unsafe_code, reason = "the standard library gives no resource usage of a child")]
    let (waited, usage) = unsafe { (libc::wait4(pid, &raw mut status, 0, usage.as_mut_ptr()), usage.assume_init()) };
    ensure!(waited == pid, "cannot wait for muster: {}", std::io::Error::last_os_error());
    Ok((libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 0, u64::try_from(usage.ru_maxrss)?))
}

/// Counts the results in the event stream. Returns the start of the first attempt.
fn check_events(events: &Path, tasks: usize) -> anyhow::Result<SystemTime> {
    let text = fs::read_to_string(events).with_context(|| format!("cannot read {}", events.display()))?;
    let (mut results, mut first_ms) = (0, u64::MAX);
    for line in text.lines() {
        let event: serde_json::Value = serde_json::from_str(line)?;
        if event["type"] != "result" {
            continue;
        }
        ensure!(event["result"] == "passed", "not passed: {line}");
        results += 1;
        for attempt in event["attempts"].as_array().into_iter().flatten() {
            first_ms = first_ms.min(attempt["started_ms"].as_u64().unwrap_or(u64::MAX));
        }
    }
    ensure!(results == tasks, "{tasks} tasks were selected and {results} have a result");
    ensure!(first_ms != u64::MAX, "no attempt says when it started");
    Ok(SystemTime::UNIX_EPOCH + Duration::from_millis(first_ms))
}

fn remove(dir: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("cannot remove {}", dir.display()))
        }
        _ => Ok(()),
    }
}

fn size_of(dir: &Path) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        bytes += if metadata.is_dir() { size_of(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}
