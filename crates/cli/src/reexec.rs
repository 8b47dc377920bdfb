//! Replaces a coordinator or worker by the program that is now installed under the path that started it. The process
//! keeps its id, arguments and environment, so this works under any service manager, or none.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use muster_proto::v1::{RestartAnswer, RestartOrder};
use muster_proto::version::LOG_ENTRY_FORMAT;
use muster_worker::RestartSender;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{mpsc, oneshot};

use crate::exit_code::{CommandResult, Failure, OK};
use crate::limits::{PREFLIGHT_BYTES_MAX, PREFLIGHT_MAX, RESTART_ORDERS_MAX};
use crate::{out, service};

/// First word of the answer to `--preflight`. All versions must keep the first three words.
const READY: &str = "ready";

/// Set when an order is accepted. The flag records a later signal to stop, which overrides the order.
static ACCEPTED: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// Answers `--preflight`, after the settings were found valid.
pub(crate) fn report_ready() -> CommandResult {
    out::put(&format!("{READY} {} {LOG_ENTRY_FORMAT}\n", env!("CARGO_PKG_VERSION"))).map(|()| OK)
}

/// Orders to restart this process.
pub(crate) struct Orders(mpsc::Receiver<(RestartOrder, oneshot::Sender<RestartAnswer>)>);

impl Orders {
    pub(crate) fn channel() -> (RestartSender, Self) {
        let (sender, orders) = mpsc::channel(RESTART_ORDERS_MAX);
        (sender, Self(orders))
    }

    /// Answers orders until one is accepted. The caller must then end its work in order.
    pub(crate) async fn accepted(mut self) {
        while let Some((order, reply)) = self.0.recv().await {
            let answer = decide(order).await.unwrap_or_else(|error| RestartAnswer {
                refusal: format!("cannot use {}: {error}", installed().display()),
                ..RestartAnswer::default()
            });
            // An accepted order holds even if its sender has disconnected.
            let _ = reply.send(answer);
            if ACCEPTED.get().is_some() {
                return;
            }
        }
        std::future::pending().await
    }
}

/// Returns true if this process restarts when its work has ended.
pub(crate) fn is_due() -> bool {
    ACCEPTED.get().is_some_and(|stopped| !stopped.load(Ordering::SeqCst))
}

/// Becomes the installed program. Returns only if that fails.
pub(crate) fn exec() -> Failure {
    service::restarting();
    let error = same_command().exec();
    Failure::cluster(format!("cannot restart as {}: {error}; start this process again", installed().display()))
}

/// Unlike `current_exe`, this path keeps symbolic links, which an upgrade may have changed.
fn installed() -> PathBuf {
    Path::new(".").join(OsStr::from_bytes(rustix::param::linux_execfn().to_bytes())).components().collect()
}

fn same_command() -> Command {
    let mut command = Command::new(installed());
    command.args(std::env::args_os().skip(1));
    command
}

async fn decide(order: RestartOrder) -> io::Result<RestartAnswer> {
    let late = |_| io::Error::other(format!("it does not answer within {} s", PREFLIGHT_MAX.as_secs()));
    let (version, format) = tokio::time::timeout(PREFLIGHT_MAX, preflight()).await.map_err(late)??;
    if format < order.format_min {
        let needed = order.format_min;
        return Err(io::Error::other(format!(
            "it reads format {format}, the data has {needed}: install a newer muster"
        )));
    }
    let file = |path: &Path| path.metadata().map(|file| (file.dev(), file.ino()));
    let changed = file(&installed())? != file(Path::new("/proc/self/exe"))?;
    if !order.check_only {
        let stopped = Arc::new(AtomicBool::new(false));
        for signal in [libc::SIGTERM, libc::SIGINT] {
            signal_hook::flag::register(signal, Arc::clone(&stopped))?;
        }
        ACCEPTED.get_or_init(|| stopped);
        tracing::warn!(version, "restarting, as an administrator asked");
    }
    Ok(RestartAnswer { changed, version, format, ..RestartAnswer::default() })
}

/// Lets the installed program check this process's settings. Returns its version and log format.
async fn preflight() -> io::Result<(String, u32)> {
    let mut command = tokio::process::Command::from(same_command());
    command.arg("--preflight").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.env_remove("NOTIFY_SOCKET").kill_on_drop(true).spawn()?;
    let (stdout, stderr) = (child.stdout.take().expect("piped"), child.stderr.take().expect("piped"));
    let (stdout, stderr, status) = tokio::try_join!(beginning(stdout), beginning(stderr), child.wait())?;
    if !status.success() {
        return Err(io::Error::other(format!("its check of the settings ended with {status}: {}", stderr.trim())));
    }
    match stdout.split_whitespace().collect::<Vec<_>>()[..] {
        [READY, version, format, ..] => Ok((version.to_owned(), format.parse().map_err(io::Error::other)?)),
        _ => Err(io::Error::other("it does not answer like muster: install muster there")),
    }
}

async fn beginning(pipe: impl AsyncRead + Unpin) -> io::Result<String> {
    let mut bytes = Vec::new();
    pipe.take(PREFLIGHT_BYTES_MAX).read_to_end(&mut bytes).await?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
