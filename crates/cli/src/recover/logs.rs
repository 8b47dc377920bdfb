//! Finds out from its log why a coordinator does not answer. The result is only shown: no repair depends on it.

use std::io;
use std::process::Stdio;

use futures::future::join_all;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::config::Config;
use crate::limits::{RECOVER_LOG_COMMAND_MAX, RECOVER_LOG_END_BYTES};
use crate::monitor::finding::{Finding, Problem, Severity};

/// Words in a coordinator's message, and their meaning. The first match counts.
const CAUSES: [(&[&str], Problem, &str); 9] = [
    (&["No space left on device"], Problem::DiskFull, "has a full disk"),
    (&["Too many open files"], Problem::Descriptors, "is out of file descriptors"),
    (&["too many connections are"], Problem::Descriptors, "is out of file descriptors for connections"),
    (&["halted because two coordinators led"], Problem::Halted, "was halted after two leaders"),
    (&["log file ", " is damaged at byte "], Problem::CorruptLog, "has a corrupt log"),
    (&["snapshot ", " is damaged: "], Problem::CorruptSnapshot, "has a corrupt snapshot"),
    (&["differs from that of most coordinators"], Problem::CorruptState, "has a corrupt state"),
    (&["was removed from its cluster"], Problem::NodeId, "has a stale node id"),
    (&["identity.json "], Problem::NodeId, "has a wrong or unreadable node id"),
];

/// Returns the problem that the last line of a log names. Earlier lines may be from an earlier process.
pub(super) fn cause(name: &str, log: &[u8]) -> Option<Finding> {
    let log = String::from_utf8_lossy(log);
    let line = log.trim_end().lines().next_back()?;
    let (_, problem, what) = CAUSES.iter().find(|(words, ..)| words.iter().all(|word| line.contains(word)))?;
    let evidence = format!("its log ends with: {line}");
    Some(Finding::new(Severity::Warning, *problem, name, &format!("{name} {what}"), &evidence))
}

/// Runs the `log` commands of the coordinators that do not answer, and returns the causes that they show.
pub(crate) async fn causes(findings: &[Finding], config: &Config) -> Vec<Finding> {
    let silent = findings.iter().filter(|finding| matches!(finding.problem, Problem::Down | Problem::Unreachable));
    let asked = silent.map(async |finding| {
        let known = config.node(&finding.about)?;
        let (program, args) = known.log.split_first()?;
        let log = tokio::time::timeout(RECOVER_LOG_COMMAND_MAX, read(program, args, config)).await;
        match log.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
            // All other causes end the process.
            Ok(log) => cause(&known.name, &log)
                .filter(|cause| finding.problem == Problem::Down || cause.problem == Problem::Descriptors),
            Err(error) => {
                let what = format!("the log of {} could not be read", known.name);
                Some(Finding::new(Severity::Note, Problem::Config, &known.name, &what, &format!("{program}: {error}")))
            }
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

async fn read(program: &str, args: &[String], config: &Config) -> io::Result<Vec<u8>> {
    let mut command = Command::new(program);
    if let Some(dir) = config.path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        command.current_dir(dir);
    }
    let mut child = command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let (mut output, mut log) = (child.stdout.take().expect("piped").take(RECOVER_LOG_END_BYTES), Vec::new());
    output.read_to_end(&mut log).await?;
    if output.limit() == 0 {
        return Err(io::Error::other("it prints too much; only the last line is needed"));
    }
    let status = child.wait().await?;
    if status.success() { Ok(log) } else { Err(io::Error::other(format!("it ended with {status}"))) }
}
