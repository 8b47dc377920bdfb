//! Carries out one repair and checks that it has worked.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{AddNode, ClusterChange, RemoveNode, TransferLeader};
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout};

use super::config::{Config, Known};
use super::plan::{Action, Repair};
use super::{logs, trail};
use crate::host::cluster::Endpoints;
use crate::limits::{
    CLUSTER_LOG_LINES_SHOWN_MAX, MONITOR_ASK_MAX, RECOVER_CHANGE_MAX, RECOVER_CHECK_MAX, RECOVER_LOG_BYTES_MAX,
    RECOVER_LOG_END_BYTES, RECOVER_POLL,
};
use crate::monitor::observation::{Observation, Standing};
use crate::monitor::observe::observe;
use crate::report::sanitise;

/// Everything that a repair needs: connections, configuration and earlier commands.
#[derive(Debug)]
pub(crate) struct Workshop {
    pub(crate) endpoints: Arc<Endpoints>,
    pub(crate) config: Config,
    /// Directory for the output of started commands.
    dir: PathBuf,
    /// Commands that have not exited, by the node that each one starts. Such a command may be the node itself, or it
    /// may hang.
    started: BTreeMap<String, Child>,
}

impl Workshop {
    pub(crate) fn new(endpoints: Arc<Endpoints>, config: Config, dir: PathBuf) -> Self {
        Self { endpoints, config, dir, started: BTreeMap::new() }
    }

    /// Returns the directory for the output of started commands. The record is also stored there.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns `Ok` if no earlier command blocks the repair, otherwise the reason.
    pub(crate) fn allows(&mut self, repair: &Repair) -> Result<(), String> {
        let Some(child) = self.started.get_mut(&repair.node).filter(|_| repair.action == Action::Start) else {
            return Ok(());
        };
        match child.try_wait().map_err(|error| error.to_string())? {
            Some(_) => Ok(()),
            None => {
                let process = child.id().unwrap_or_default();
                Err(format!("its start command is still running, as process {process}: check it, or stop it"))
            }
        }
    }

    /// Carries out the repair and returns a description of the result. `seen` is the observation on which the plan is
    /// based.
    ///
    /// # Errors
    /// Returns the reason why the repair failed, and how far it got.
    pub(crate) async fn carry_out(&mut self, repair: &Repair, seen: &Observation) -> Result<String, String> {
        trail::append(&self.dir, &repair.title(), "begun", &repair.reason)?;
        let outcome = self.act(repair, seen).await;
        let (step, text) = outcome.as_ref().map_or_else(|why| ("failed", why), |done| ("done", done));
        trail::append(&self.dir, &repair.title(), step, text).map_err(|why| format!("{text}; {why}"))?;
        outcome
    }

    async fn act(&mut self, repair: &Repair, seen: &Observation) -> Result<String, String> {
        let (name, address) = (&repair.node, &repair.address);
        match &repair.action {
            Action::Start => self.start(name).await,
            Action::Add => {
                self.change(seen, Kind::Add(AddNode { address: address.clone() })).await?;
                self.votes(name).await
            }
            Action::Replace => {
                self.change(seen, Kind::Remove(RemoveNode { name: name.clone(), force: false })).await?;
                let added = self.change(seen, Kind::Add(AddNode { address: address.clone() })).await;
                added.map_err(|why| format!("the lost {name} was removed, but the new one is not added yet: {why}"))?;
                self.votes(name).await
            }
            Action::HandOver { to } => {
                self.change(seen, Kind::Transfer(TransferLeader { to: to.clone() })).await?;
                let leads = |seen: &Observation| seen.leader().is_some_and(|leader| leader.nodes.node == *to);
                self.checked(leads).await.then(|| format!("{to} leads")).ok_or_else(|| format!("{to} does not lead"))
            }
        }
    }

    /// Sends the change directly to the leader, because a node that waits to be added knows no leader.
    async fn change(&self, seen: &Observation, kind: Kind) -> Result<(), String> {
        let (node, _) = seen.leading().ok_or("nobody leads")?;
        let asked = async {
            let client = self.endpoints.connect_to(&node.address).await?;
            client.change_cluster(ClusterChange { kind: Some(kind) }).await
        };
        match timeout(RECOVER_CHANGE_MAX, asked).await {
            Ok(done) => done.map(drop).map_err(|error| error.to_string()),
            Err(_) => Err(format!("{} did not do it within {} s", node.name, RECOVER_CHANGE_MAX.as_secs())),
        }
    }

    async fn votes(&self, name: &str) -> Result<String, String> {
        let votes = |seen: &Observation| {
            seen.member(name).is_some_and(|row| row.voter && matches!(seen.standing(row), Standing::Answers(_)))
        };
        self.checked(votes).await.then(|| format!("{name} votes")).ok_or_else(|| format!("{name} does not vote"))
    }

    /// Observes the cluster until the condition is true, for a limited time. Returns whether it became true.
    async fn checked(&self, is_so: impl Fn(&Observation) -> bool) -> bool {
        let until = Instant::now() + RECOVER_CHECK_MAX;
        loop {
            if is_so(&observe(&self.endpoints).await) {
                return true;
            }
            if Instant::now() >= until {
                return false;
            }
            tokio::time::sleep(RECOVER_POLL).await;
        }
    }

    async fn start(&mut self, name: &str) -> Result<String, String> {
        let log = self.dir.join(format!("{}.log", file_name(name)));
        let known = self.config.node(name).ok_or("it is no longer in the file")?;
        let size = || fs::metadata(&log).ok().map(|file| file.len());
        let size_before = size();
        let mut child = spawn(&known.start, self.config.path.parent(), &log)?;
        let answers = self.answers(known, &mut child).await;
        self.started.insert(name.to_owned(), child);
        answers.map_err(|why| {
            // The output of an earlier start does not explain this one. `last_words` reports an unreadable file.
            let output = end_of(&log).ok().filter(|_| size() != size_before);
            let cause = output.and_then(|output| logs::cause(name, &output)).map(|cause| cause.what + ": ");
            format!("{}{why}; {}", cause.unwrap_or_default(), last_words(&log))
        })
    }

    /// Waits until the started coordinator answers with the expected name.
    async fn answers(&self, known: &Known, child: &mut Child) -> Result<String, String> {
        let until = Instant::now() + self.config.start_limit;
        loop {
            // Check the command before the coordinator. The command may report an error although the coordinator runs.
            let ended = child.try_wait().map_err(|error| error.to_string())?;
            if let Some(called) = self.name_at(&known.address).await {
                return match called == known.name {
                    true => Ok(format!("{called} answers")),
                    false => Err(format!("the coordinator that was started is called {}", sanitise::line(&called))),
                };
            }
            match ended {
                Some(status) if !status.success() => return Err(format!("its command ended with {status}")),
                _ if Instant::now() >= until => {
                    let (seconds, still) = (
                        self.config.start_limit.as_secs(),
                        if ended.is_none() { ", which is still running" } else { "" },
                    );
                    return Err(format!("it does not answer {seconds} s after its command was started{still}"));
                }
                _ => tokio::time::sleep(RECOVER_POLL).await,
            }
        }
    }

    /// Returns the name that the coordinator at an address reports.
    async fn name_at(&self, address: &str) -> Option<String> {
        let asked = async { self.endpoints.connect_to(address).await?.nodes().await };
        timeout(MONITOR_ASK_MAX, asked).await.ok()?.ok().map(|said| said.node)
    }
}

/// Starts a command that outlives this process and does not receive the signals of its terminal.
fn spawn(words: &[String], cwd: Option<&Path>, log: &Path) -> Result<Child, String> {
    let failed = |error: std::io::Error| format!("cannot write {}: {error}", log.display());
    // Keep one old file with the output of earlier starts.
    if fs::metadata(log).is_ok_and(|file| file.len() > RECOVER_LOG_BYTES_MAX) {
        fs::rename(log, log.with_extension("log.old")).map_err(failed)?;
    }
    let output = OpenOptions::new().create(true).append(true).open(log).map_err(failed)?;
    let (program, args) = words.split_first().ok_or("it has no start command")?;
    let mut command = Command::new(program);
    command.args(args).process_group(0).stdin(Stdio::null());
    // These variables configure this process, not the coordinator.
    command.env_remove("MUSTER_CLUSTER").env_remove("MUSTER_DATA_DIR").env_remove("MUSTER_CONFIG");
    if let Some(dir) = cwd.filter(|dir| !dir.as_os_str().is_empty()) {
        command.current_dir(dir);
    }
    command.env(crate::log_rotation::VARIABLE, std::path::absolute(log).map_err(failed)?);
    command.stderr(output.try_clone().map_err(failed)?).stdout(output);
    command.spawn().map_err(|error| format!("cannot start {program}: {error}"))
}

/// Replaces characters that are unsafe in a file name, because names of coordinators are free text.
fn file_name(name: &str) -> String {
    name.chars().map(|c| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' }).collect()
}

fn last_words(log: &Path) -> String {
    let text = match end_of(log) {
        Ok(text) => text,
        Err(error) => return format!("cannot read {}: {error}", log.display()),
    };
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    if lines.is_empty() {
        return "it printed nothing".to_owned();
    }
    let last = &lines[lines.len().saturating_sub(CLUSTER_LOG_LINES_SHOWN_MAX)..];
    let last: Vec<String> = last.iter().map(|line| format!("\n  {}", sanitise::line(line))).collect();
    format!("{} ends with{}", log.display(), last.concat())
}

fn end_of(log: &Path) -> io::Result<Vec<u8>> {
    let (mut file, mut text) = (File::open(log)?, Vec::new());
    let from = file.metadata()?.len().saturating_sub(RECOVER_LOG_END_BYTES);
    file.seek(SeekFrom::Start(from))?;
    file.take(RECOVER_LOG_END_BYTES).read_to_end(&mut text)?;
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::args::identity::AccessArgs;

    #[tokio::test]
    async fn hanging_start_is_not_repeated() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let start = ["sh", "-c", "echo begun; exec sleep 600"].map(str::to_owned).into();
        // No process listens on port 1 of this machine.
        let known = Known { name: "a".into(), address: "127.0.0.1:1".into(), start, log: Vec::new() };
        let config = Config {
            path: "f".into(),
            nodes: vec![known],
            interval: Duration::ZERO,
            repairs_per_hour: 6,
            start_limit: Duration::ZERO,
            access: AccessArgs::default(),
        };
        let endpoints =
            Endpoints::parse("--config", "127.0.0.1:1", muster_client::Access::default()).expect("an address");
        let mut workshop = Workshop::new(endpoints, config, dir.path().to_owned());
        let repair = Repair {
            action: Action::Start,
            node: "a".into(),
            address: String::new(),
            reason: String::new(),
            command: String::new(),
            risk: "",
            waits_for: None,
            unattended: true,
        };
        assert_eq!(workshop.allows(&repair), Ok(()));
        let why = workshop.start("a").await.expect_err("it does not listen");
        assert!(why.contains("which is still running"), "{why}");
        assert!(workshop.allows(&repair).is_err_and(|why| why.contains("still running")));
        workshop.started.get_mut("a").expect("it is kept").kill().await.expect("our own child");
        assert_eq!(workshop.allows(&repair), Ok(()));
    }

    #[test]
    fn only_the_end_of_a_long_log_is_read() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let log = dir.path().join("a.log");
        fs::write(
            &log,
            "begin\n".to_owned() + &"x".repeat(usize::try_from(RECOVER_LOG_END_BYTES).expect("small")) + "\nend",
        )
        .expect("writable");
        assert_eq!(end_of(&log).expect("readable").len() as u64, RECOVER_LOG_END_BYTES);
        assert!(last_words(&log).ends_with("\n  end") && !last_words(&log).contains("begin"));
    }
}
