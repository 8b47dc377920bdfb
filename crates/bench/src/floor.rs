//! Measures the time that the machine itself needs, without muster. A bare loop spawns `true` and waits for it, on
//! every core at once. Other measurements append to files and fsync them, or let threads wake each other.

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::Context;

use crate::report::median;

/// Number of times that two threads wake each other.
const HAND_OVERS: usize = 2_000;
/// Number of appends to each file.
const SYNCS: usize = 200;
/// Size of one append, in bytes.
const SYNC_BYTES: usize = 4096;

/// Spawns `count` processes on `threads` threads, and waits for them. Returns the wall time.
pub(crate) fn spawn_and_wait(count: usize, threads: usize) -> anyhow::Result<Duration> {
    let start = Instant::now();
    let loops: Vec<_> = (0..threads)
        .map(|thread| {
            let share = count / threads + usize::from(thread < count % threads);
            thread::spawn(move || (0..share).try_for_each(|_| spawn_true()))
        })
        .collect();
    for each in loops {
        each.join().map_err(|_| anyhow::anyhow!("a thread of the bare loop panicked"))??;
    }
    Ok(start.elapsed())
}

fn spawn_true() -> anyhow::Result<()> {
    let mut command = Command::new("true");
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status()?;
    anyhow::ensure!(status.success(), "`true` ended with {status}");
    Ok(())
}

/// Returns the median time to append 4 KiB and call fdatasync, in microseconds. Uses `files` threads, each with its own
/// file.
pub(crate) fn append_and_fsync_us(dir: &Path, files: usize) -> anyhow::Result<u64> {
    let loops: Vec<_> = (0..files)
        .map(|number| {
            let path = dir.join(format!("fdatasync-{number}"));
            thread::spawn(move || {
                let mut file = File::create(&path).with_context(|| format!("cannot create {}", path.display()))?;
                (0..SYNCS).map(|_| one_fsync_us(&mut file)).collect::<anyhow::Result<Vec<u64>>>()
            })
        })
        .collect();
    let mut times = Vec::new();
    for each in loops {
        times.extend(each.join().map_err(|_| anyhow::anyhow!("a thread that wrote a file panicked"))??);
    }
    times.sort_unstable();
    Ok(times[times.len() / 2])
}

fn one_fsync_us(file: &mut File) -> anyhow::Result<u64> {
    let start = Instant::now();
    file.write_all(&[7; SYNC_BYTES])?;
    file.sync_data()?;
    Ok(u64::try_from(start.elapsed().as_micros())?)
}

/// Returns the median time for a thread to wake another one and get its answer, in microseconds. This includes two
/// changes between threads.
pub(crate) fn wake_and_answer_us() -> anyhow::Result<f64> {
    let (ask, asked) = mpsc::channel::<()>();
    let (answer, answered) = mpsc::channel::<()>();
    let other = thread::spawn(move || asked.iter().all(|()| answer.send(()).is_ok()));
    let mut times = Vec::with_capacity(HAND_OVERS);
    for _ in 0..HAND_OVERS {
        let start = Instant::now();
        ask.send(())?;
        answered.recv()?;
        times.push(start.elapsed().as_secs_f64() * 1e6);
    }
    drop(ask);
    other.join().map_err(|_| anyhow::anyhow!("a thread that only answers panicked"))?;
    Ok(median(&times))
}
