//! The processes of a cluster. Each has its own session, is identified by more than its process id, and is reliably
//! ended.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};

use muster_proto::v1::ProcessIdentity;
use muster_worker::{Liveness, identity_of, is_of_another_boot, process_is_alive};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open, pidfd_send_signal, setsid};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::exit_code::{CLUSTER, Failure};
use crate::limits::{CLUSTER_END_MAX, CLUSTER_KILLED_MAX, CLUSTER_POLL};
use crate::{log_rotation, out};

/// First argument of a process that leaves its terminal and then executes the command in the other arguments.
pub(crate) const MEMBER: &str = "__cluster-member";

/// Executes the command in `words`, in a new session. Returns only if that fails.
pub(crate) fn become_member(words: impl Iterator<Item = OsString>) -> ExitCode {
    let replaced = setsid().map_err(std::io::Error::from).and_then(|_| std::env::current_exe());
    let error = match replaced {
        Ok(program) => Command::new(program).args(words).exec(),
        Err(error) => error,
    };
    out::complain(&format!("the process of a cluster cannot start: {error}"));
    ExitCode::from(CLUSTER)
}

/// Identity of a process. It differs from that of any later process with the same process id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Process {
    pub(super) pid: u32,
    start_ticks: u64,
    boot_id: String,
    pid_namespace: u64,
}

/// Result of a request to end a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// The process had exited before.
    WasGone,
    /// In order.
    InOrder,
    /// It did not end in time, and was killed.
    Killed,
}

impl Process {
    /// Starts this same binary as a detached process. Variables in `env` without a value are removed from its
    /// environment.
    ///
    /// # Errors
    /// When the process cannot be started, or ends immediately.
    pub(super) fn start(
        args: Vec<OsString>,
        env: &[(&'static str, Option<String>)],
        cwd: &Path,
        log: &Path,
    ) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::cluster(format!("cannot start a process: {error}"));
        let program = std::env::current_exe().map_err(failed)?;
        let mut command = Command::new(program);
        command.env(log_rotation::VARIABLE, std::path::absolute(log).map_err(failed)?);
        let log = OpenOptions::new().create(true).append(true).open(log).map_err(failed)?;
        command.arg(MEMBER).args(args).current_dir(cwd).stdin(Stdio::null());
        command.env_remove("MUSTER_CLUSTER").env_remove("MUSTER_DATA_DIR").env_remove("MUSTER_COORDINATOR");
        for (name, value) in env {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.stderr(log.try_clone().map_err(failed)?).stdout(log);
        let child = command.spawn().map_err(failed)?;
        // The child is not reaped here: /proc shows whether it is alive, and init soon becomes its parent.
        let ProcessIdentity { boot_id, pid, start_ticks, pid_namespace, .. } =
            identity_of(child.id()).map_err(failed)?;
        Ok(Self { pid, start_ticks, boot_id, pid_namespace })
    }

    fn identity(&self) -> ProcessIdentity {
        let Self { pid, start_ticks, boot_id, pid_namespace } = self.clone();
        ProcessIdentity { boot_id, pid, start_ticks, pid_namespace, ..Default::default() }
    }

    /// Returns true if the process is running.
    ///
    /// # Errors
    /// When this process cannot see the state of the other one.
    pub(super) fn is_alive(&self) -> Result<bool, Failure> {
        let identity = self.identity();
        match process_is_alive(&identity) {
            Liveness::Alive => Ok(true),
            Liveness::Gone => Ok(false),
            Liveness::Unknown if is_of_another_boot(&identity) => Ok(false),
            Liveness::Unknown => Err(Failure::cluster(format!(
                "cannot see process {} from here: it was started in another container or namespace",
                self.pid
            ))),
        }
    }

    /// Sends a signal to exactly this process. Returns `false` if it has exited.
    ///
    /// # Errors
    /// When the process cannot be seen or may not be signalled.
    pub(super) fn signal(&self, signal: Signal) -> Result<bool, Failure> {
        let failed = |error: rustix::io::Errno| Failure::cluster(format!("process {}: {error}", self.pid));
        let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) else { return Ok(false) };
        let handle = match pidfd_open(pid, PidfdFlags::empty()) {
            Ok(handle) => Some(handle),
            Err(rustix::io::Errno::SRCH) => return Ok(false),
            // Older systems and some sandboxes do not support process handles.
            Err(_) => None,
        };
        // The handle can no longer refer to another process, so the identity is checked only now.
        if !self.is_alive()? {
            return Ok(false);
        }
        let sent = match handle {
            Some(handle) => pidfd_send_signal(&handle, signal),
            None => kill_process(pid, signal),
        };
        match sent {
            Ok(()) => Ok(true),
            Err(rustix::io::Errno::SRCH) => Ok(false),
            Err(error) => Err(failed(error)),
        }
    }

    /// Kills the process and waits until it has exited.
    ///
    /// # Errors
    /// When the process does not exit.
    pub(super) async fn kill(&self) -> Result<bool, Failure> {
        let was_there = self.signal(Signal::KILL)?;
        if self.gone_within(CLUSTER_KILLED_MAX).await? {
            return Ok(was_there);
        }
        let (pid, seconds) = (self.pid, CLUSTER_KILLED_MAX.as_secs());
        Err(Failure::cluster(format!(
            "process {pid} was killed but still exists after {seconds} s: see /proc/{pid}/stack"
        )))
    }

    /// Asks the process to end and waits until it has exited.
    ///
    /// # Errors
    /// When the process does not exit even after it is killed.
    pub(super) async fn end(&self) -> Result<Ended, Failure> {
        if !self.signal(Signal::TERM)? {
            return Ok(Ended::WasGone);
        }
        // A stopped process does not handle the signal until it continues.
        self.signal(Signal::CONT)?;
        if self.gone_within(CLUSTER_END_MAX).await? {
            return Ok(Ended::InOrder);
        }
        self.kill().await.map(|_| Ended::Killed)
    }

    async fn gone_within(&self, longest: std::time::Duration) -> Result<bool, Failure> {
        let until = Instant::now() + longest;
        while self.is_alive()? {
            if Instant::now() >= until {
                return Ok(false);
            }
            tokio::time::sleep(CLUSTER_POLL).await;
        }
        Ok(true)
    }
}

/// Returns the ports that the kernel assigns to outgoing connections. If a listener uses such a port, another
/// connection can take it while the listener is down. Even a connection attempt to the listener can take it.
pub(super) fn ephemeral_ports() -> std::ops::RangeInclusive<u16> {
    /// Default range, if the kernel does not report one.
    const USUAL: std::ops::RangeInclusive<u16> = 32_768..=60_999;
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut ends = text.split_whitespace().map(str::parse);
    match (ends.next(), ends.next()) {
        (Some(Ok(first)), Some(Ok(last))) => first..=last,
        _ => USUAL,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn own() -> Process {
        let ProcessIdentity { boot_id, pid, start_ticks, pid_namespace, .. } =
            identity_of(std::process::id()).expect("readable");
        Process { pid, start_ticks, boot_id, pid_namespace }
    }

    #[test]
    fn reused_process_id_gets_no_signal() {
        let own = own();
        assert_eq!(own.is_alive(), Ok(true));
        let earlier = Process { start_ticks: own.start_ticks - 1, ..own.clone() };
        // Without the identity check, the signal would kill this test.
        assert_eq!(earlier.signal(Signal::KILL), Ok(false));
        let before_the_boot = Process { boot_id: "another".into(), ..own };
        assert_eq!(before_the_boot.signal(Signal::KILL), Ok(false));
    }
}
