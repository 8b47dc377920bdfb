//! Restarts the coordinators one at a time, the leader last.

use std::time::Instant;

use muster_proto::v1::cluster_change::Kind;
use muster_proto::v1::{ClusterChange, RestartAnswer, TransferLeader};

use super::gate::healthy;
use super::rollout::{Outcome, Rollout, stop, usable};
use crate::exit_code::Failure;
use crate::host::find::client_failure;
use crate::limits::HAND_OVER_TRIES_MAX;
use crate::monitor::observation::{Answer, Node, Observation};

/// Smallest cluster that works without one of its voters.
const VOTERS_MIN: usize = 3;

pub(super) async fn restart_all(rollout: &Rollout<'_>) -> Result<(), Failure> {
    let mut seen = healthy(rollout, |_| Ok(())).await?;
    let mut left = select(rollout, &seen).await?;
    if left.is_empty() {
        return Ok(());
    }
    if seen.voters().all < VOTERS_MIN && !rollout.args.allow_downtime {
        return Err(Failure::usage(
            "a cluster with fewer than three coordinators pauses while one restarts: use --allow-downtime",
        ));
    }
    // The checks of the programs took time.
    seen = healthy(rollout, |_| Ok(())).await?;
    while !left.is_empty() {
        // The leader can change at any time, so the order is not fixed ahead.
        let name = left.remove(left.iter().position(|name| !leads(&seen, name)).unwrap_or(0));
        seen = step_down(rollout, seen, &name).await?;
        seen = restart(rollout, &seen, &name).await?;
    }
    Ok(())
}

fn leads(seen: &Observation, name: &str) -> bool {
    seen.leading().is_some_and(|(node, _)| node.name == name)
}

fn find<'a>(seen: &'a Observation, name: &str) -> Result<(&'a Node, &'a Answer), String> {
    seen.fellows().find(|(node, _)| node.name == name).ok_or_else(|| format!("{name} is no longer a member"))
}

/// Checks the programs of all coordinators before the first one restarts. Returns the names of those to restart.
async fn select(rollout: &Rollout<'_>, seen: &Observation) -> Result<Vec<String>, Failure> {
    let mut names: Vec<String> = seen.members().iter().map(|row| row.name.clone()).collect();
    names.sort_by_key(|name| leads(seen, name));
    let mut installed = Vec::new();
    for name in &names {
        let (node, _) = find(seen, name).map_err(stop)?;
        match command(&rollout.args.command, node)? {
            words if words.is_empty() => installed.push((name, order(rollout, node, true).await?)),
            words if rollout.args.dry_run => rollout.note(Outcome::Planned, name, &format!("by: {}", words.join(" "))),
            _ => {}
        }
    }
    if !rollout.args.command.is_empty() && !rollout.args.dry_run {
        return Ok(names);
    }
    let program = |answer: &RestartAnswer| format!("{} (format {})", answer.version, answer.format);
    if installed.iter().any(|(_, answer)| program(answer) != program(&installed[0].1)) {
        let all: Vec<_> = installed.iter().map(|(name, answer)| format!("{} on {name}", program(answer))).collect();
        return Err(stop(format!("different versions are installed: {}; install the same one", all.join(", "))));
    }
    Ok(installed
        .into_iter()
        .filter(|(name, answer)| rollout.selects(name, answer))
        .map(|(name, _)| name.clone())
        .collect())
}

async fn order(rollout: &Rollout<'_>, node: &Node, check_only: bool) -> Result<RestartAnswer, Failure> {
    let name = &node.name;
    match async { rollout.endpoints.connect_to(&node.address).await?.restart_node(name, check_only).await }.await {
        Ok(answer) => usable(name, answer),
        Err(error) if error.code() == Some(tonic::Code::Unimplemented) => Err(stop(format!(
            "{name} is too old to restart itself: add a command that does, such as -- ssh {{host}} systemctl restart UNIT"
        ))),
        Err(error) => Err(client_failure(&error)),
    }
}

/// Makes another coordinator the leader if this one leads. A busy successor may be late, or lose its election.
async fn step_down(rollout: &Rollout<'_>, mut seen: Observation, name: &str) -> Result<Observation, Failure> {
    let mut tries = 0;
    loop {
        let successor = seen.members().iter().filter(|row| row.name != name).max_by_key(|row| row.matched_index);
        let Some(to) = successor.filter(|_| leads(&seen, name)) else { return Ok(seen) };
        tries += 1;
        match hand_over(rollout, to.name.clone()).await {
            Ok(done) => {
                rollout.say("leader", name, &format!("handed over: {done}"));
                return healthy(rollout, |_| Ok(())).await;
            }
            Err(failure) if tries == HAND_OVER_TRIES_MAX => return Err(failure),
            Err(_) => rollout.say("waiting", name, "could not hand over in this try"),
        }
        seen = healthy(rollout, |_| Ok(())).await?;
    }
}

/// Names the successor, because a forwarded request can be repeated, and would then hand leadership back.
async fn hand_over(rollout: &Rollout<'_>, to: String) -> Result<String, Failure> {
    let change = ClusterChange { kind: Some(Kind::Transfer(TransferLeader { to })) };
    let done = rollout.endpoints.ask(async |client| client.change_cluster(change.clone()).await).await;
    done.map_err(|error| client_failure(&error))
}

async fn restart(rollout: &Rollout<'_>, seen: &Observation, name: &str) -> Result<Observation, Failure> {
    let ((node, before), began) = (find(seen, name).map_err(stop)?, Instant::now());
    match command(&rollout.args.command, node)?.split_first() {
        Some((program, args)) => {
            let ran = run(rollout, program, args).await;
            ran.map_err(|why| stop(format!("cannot restart {name}: {program}: {why}")))?;
        }
        None => drop(order(rollout, node, false).await?),
    }
    // An older muster reports only its process id.
    let process = |answer: &Answer| (answer.status.pid, answer.status.started_ms);
    let is_new = |seen: &Observation| match process(find(seen, name)?.1) == process(before) {
        true => Err(format!("{name} has not restarted")),
        false => Ok(()),
    };
    let seen = healthy(rollout, is_new).await?;
    rollout.restarted(name, &find(&seen, name).map_err(stop)?.1.status.version, began);
    Ok(seen)
}

/// Fills in the user's command. The values come from the cluster, and ssh passes them to a shell, so they must be plain.
fn command(template: &[String], node: &Node) -> Result<Vec<String>, Failure> {
    let host = node.address.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']);
    let mut words = template.to_vec();
    for (placeholder, value) in [("{node}", node.name.as_str()), ("{host}", host)] {
        let is_plain = !value.starts_with('-') && value.chars().all(|c| c.is_alphanumeric() || "-_.:".contains(c));
        for word in words.iter_mut().filter(|word| word.contains(placeholder)) {
            if !is_plain {
                return Err(stop(format!("{value:?} is not safe as {placeholder}: restart this node yourself")));
            }
            *word = word.replace(placeholder, value);
        }
    }
    Ok(words)
}

async fn run(rollout: &Rollout<'_>, program: &str, args: &[String]) -> Result<(), String> {
    let mut command = tokio::process::Command::new(program);
    // Standard output belongs to the report.
    let ended = command.args(args).stdout(std::io::stderr()).kill_on_drop(true).status();
    match tokio::time::timeout(rollout.args.timeout, ended).await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(Ok(status)) => Err(format!("it ended with {status}")),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err("it did not end within --timeout, and was killed".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_takes_only_plain_names() {
        let filled = |name: &str| {
            let node = Node { address: "[::1]:80".into(), name: name.into(), answer: Ok(Answer::default()) };
            command(&["{host}".into(), "muster@{node}".into()], &node)
        };
        assert_eq!(filled("n-1").unwrap(), ["::1", "muster@n-1"]);
        assert!(["a b", "a;b", "-a"].into_iter().all(|name| filled(name).is_err()));
    }
}
