//! `muster recover alone`: recovers a cluster after most coordinators are permanently lost. muster checks everything
//! that it can know for certain. The user must confirm that the other coordinators are lost.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use muster_raft::alone::{Survey, go_on_alone, survey};
use muster_raft::{RealDisk, StartError};

use super::agrees;
use crate::args::monitor::RecoverArgs;
use crate::cmd::Context;
use crate::exit_code::{CommandResult, Failure, OK};
use crate::host::cluster::Endpoints;
use crate::host::own_dir::{self, Kind};
use crate::monitor::observation::{Observation, Standing};
use crate::monitor::observe::observe_fully;
use crate::out;
use crate::report::duration;

const OPEN_RUNS_SHOWN: usize = 10;

pub(super) async fn alone(context: &Context, args: &RecoverArgs, endpoints: &Endpoints) -> CommandResult {
    let Some(dir) = context.global.data_dir.as_deref() else {
        return Err(Failure::usage(
            "no data given to continue with: use --data-dir DIR of the coordinator on this machine",
        ));
    };
    if !dir.join("raft").is_dir() {
        return Err(Failure::usage(format!("{} has no coordinator data", dir.display())));
    }
    // The lock ensures that the data does not belong to a coordinator that is still running.
    let (place, _lock) = own_dir::open(Some(dir), Kind::Coordinator, "")?;
    let raft = place.data.raft();
    let unusable = |error: StartError| Failure::cluster(format!("{}: {error}", raft.display()));
    let own = survey(&raft, &RealDisk).map_err(unusable)?;
    let seen = observe_fully(endpoints).await;
    check(&own, &seen, &args.lost)?;
    let node = &own.node;
    out::complain(&losses(&own, &args.lost));
    if !args.yes && !agrees(&[format!("continue with the data of {node} alone")])? {
        return Ok(OK);
    }
    let kept = go_on_alone(&raft, Arc::new(RealDisk), duration::wall_ms_now()).map_err(unusable)?;
    out::put(&next_steps(node, &kept))?;
    Ok(OK)
}

/// Says where the data ends, in terms that users can compare with what they submitted.
fn losses(own: &Survey, lost: &[String]) -> String {
    let written = own.written_ms.map(|ms| humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms)));
    let written = written.map(|time| format!(", written at {time}")).unwrap_or_default();
    let mut lines = vec![
        format!("{} starts a new cluster from its own data, up to entry {}{written}.", own.node, own.last.index),
        own.newest_run.as_ref().map_or_else(
            || "It has no runs: all runs are lost.".to_owned(),
            |run| format!("Its newest run is {run:?}. Later runs and later results are lost."),
        ),
    ];
    for (run, ledger) in own.open_runs.iter().take(OPEN_RUNS_SHOWN) {
        let (left, all) = (ledger.pending + ledger.leased + ledger.suspect, ledger.selected);
        lines.push(format!(
            "Run {run:?} has no result for {left} of {all} tasks. They will be executed, even if they ran before."
        ));
    }
    if own.open_runs.len() > OPEN_RUNS_SHOWN {
        lines.push(format!("Other runs that have not ended: {}.", own.open_runs.len() - OPEN_RUNS_SHOWN));
    }
    lines.push(format!("Never start {} with their old data again.", lost.join(" and ")));
    lines.join("\n")
}

fn next_steps(node: &str, kept: &Path) -> String {
    format!(
        "{node} is the only coordinator of a new cluster; the old data is kept in {}\n1. start {node} as \
         usual\n2. start the other coordinators with empty data directories, and add each: muster admin \
         add-node ADDRESS\n3. start the workers again\n",
        kept.display()
    )
}

/// Refuses if a majority may still be alive, or if another node has more data.
fn check(own: &Survey, seen: &Observation, lost: &[String]) -> Result<(), Failure> {
    let refuse = |why: String| Err(Failure::usage(why));
    let voters = own.others.len() + 1;
    let left = voters - own.others.iter().filter(|other| lost.contains(&other.name)).count();
    if let Some(leader) = seen.leader() {
        return refuse(format!(
            "{} leads: the cluster works, and {} can join it as it is",
            leader.nodes.node, own.node
        ));
    }
    if let Some(unknown) = lost.iter().find(|name| own.others.iter().all(|other| other.name != **name)) {
        return refuse(format!("--lost {unknown}: the cluster has no other member of that name"));
    }
    for other in &own.others {
        let standing = seen.member(&other.name).map(|row| seen.standing(row));
        let answers = seen.answers().find(|(node, _)| node.name == other.name || node.address == other.address);
        let answer = match (standing, answers) {
            (Some(Standing::Answers(answer)), _) | (None, Some((_, answer))) => Some(answer),
            _ => None,
        };
        let is_lost = lost.contains(&other.name);
        match answer {
            Some(_) if is_lost => return refuse(format!("--lost {}: it answers at {}", other.name, other.address)),
            Some(answer)
                if (answer.nodes.last_log_term, answer.nodes.last_log_index) > (own.last.term, own.last.index) =>
            {
                return refuse(format!(
                    "{} has newer data: its log ends at entry {}, that of {} at {}. Run this command on its machine",
                    other.name, answer.nodes.last_log_index, own.node, own.last.index
                ));
            }
            _ => {}
        }
    }
    if left * 2 > voters {
        let others: Vec<_> = own.others.iter().map(|other| format!("{} at {}", other.name, other.address)).collect();
        return refuse(format!(
            "a majority may still exist: of {voters} coordinators, {left} are not named as lost. Start those \
             that still have their data; name the others with --lost. The other coordinators are {}",
            others.join(", ")
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use muster_core::LogPosition;
    use muster_raft::NodeAddress;

    use super::*;
    use crate::monitor::samples::{down, follower, leader, seen, silent};

    fn own(index: u64) -> Survey {
        let other = |name: &str| NodeAddress { name: name.into(), address: format!("{name}:1") };
        Survey {
            node: "a".into(),
            last: LogPosition { term: 9, index },
            others: vec![other("b"), other("c")],
            ..Survey::default()
        }
    }

    fn checked(seen: &Observation, lost: &[&str]) -> String {
        let lost: Vec<String> = lost.iter().map(|name| (*name).to_owned()).collect();
        check(&own(5), seen, &lost).err().map(|failure| failure.message).unwrap_or_default()
    }

    #[test]
    fn only_a_lost_majority_is_given_up() {
        let gone = seen([down("a"), down("b"), silent("c")]);
        assert_eq!(checked(&gone, &["b", "c"]), "");
        assert!(checked(&gone, &[]).contains("a majority may still exist"));
        assert!(checked(&gone, &["b"]).contains("2 are not named as lost"));
        assert!(checked(&gone, &["b", "x"]).contains("no other member"));
        assert!(checked(&seen([down("a"), leader("b", 3), follower("c", 3)]), &["b", "c"]).contains("b leads"));
        assert!(checked(&seen([down("a"), follower("b", 3), down("c")]), &["b", "c"]).contains("it answers"));
    }
}
