//! Plans repairs for findings. Pure: [`super::repair`] carries out the planned repairs after another check.
//!
//! A repair never breaks a guarantee. It gives up no data, and it changes no node that could not be checked.

use muster_proto::v1::{LoadLevel, StatusReply};
use muster_raft::limits::CATCH_UP_ENTRIES_MAX;

use super::config::Config;
use crate::monitor::finding::{Finding, Problem, Severity};
use crate::monitor::health::Health;
use crate::monitor::observation::{Answer, Observation, Standing};
use crate::report::hints::{access_flags, quote};
use crate::report::sanitise;

/// Memory use from which a coordinator refuses new work, in percent of its limit.
const MEMORY_STRAINED_PERCENT: u64 = 85;

/// Action of a repair.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    /// Starts the process of the node.
    Start,
    /// Removes the member that has lost its data, and adds the node that waits in its place.
    Replace,
    /// Makes the node a voter.
    Add,
    /// Transfers the leadership to another node.
    HandOver { to: String },
}

/// A repair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Repair {
    pub(crate) action: Action,
    pub(crate) node: String,
    /// Address at which the node is added.
    pub(crate) address: String,
    pub(crate) reason: String,
    /// Command that a person would type for this repair.
    pub(crate) command: String,
    /// Description of what can go wrong with the repair.
    pub(crate) risk: &'static str,
    /// Condition that must hold first. The repair does not begin before.
    pub(crate) waits_for: Option<String>,
    /// True if the repair is safe without supervision by a person.
    pub(crate) unattended: bool,
}

impl Repair {
    /// Returns a short description, which is always the same for the same repair.
    pub(crate) fn title(&self) -> String {
        let node = &self.node;
        match &self.action {
            Action::Start => format!("start {node}"),
            Action::Replace => format!("replace {node}"),
            Action::Add => format!("add {node}"),
            Action::HandOver { to } => format!("hand leadership over from {node} to {to}"),
        }
    }
}

/// Returns the differences between the file and the cluster.
pub(crate) fn config_findings(seen: &Observation, config: &Config) -> Vec<Finding> {
    let file = config.path.display();
    let mut found = Vec::new();
    for row in seen.members().iter().filter(|row| config.node(&row.name).is_none()) {
        let what = format!("{} is a member, but not in {file}: it is not repaired", row.name);
        found.push(Finding::new(Severity::Note, Problem::Config, &row.name, &what, &row.address));
    }
    for (node, _) in seen.answers() {
        if let Some(known) = config.nodes.iter().find(|known| known.address == node.address && known.name != node.name)
        {
            let what =
                format!("the coordinator at {} is called {}, not {} as in {file}", node.address, node.name, known.name);
            found.push(Finding::new(Severity::Warning, Problem::Config, &node.name, &what, ""));
        }
    }
    found
}

/// Returns the repairs for the findings, in the order in which they are carried out. Returns none while coordinators
/// belong to different clusters or have two leaders, because a person must choose the right one.
pub(crate) fn plan(seen: &Observation, health: &Health, config: &Config) -> Vec<Repair> {
    if health.findings.iter().any(|finding| matches!(finding.problem, Problem::OtherCluster | Problem::TwoLeaders)) {
        return Vec::new();
    }
    let mut repairs: Vec<Repair> = health.findings.iter().filter_map(|finding| repair(seen, finding, config)).collect();
    repairs.extend(hand_over(seen, health, config));
    repairs.sort_by(|one, other| (&one.action, &one.node).cmp(&(&other.action, &other.node)));
    repairs
}

fn repair(seen: &Observation, finding: &Finding, config: &Config) -> Option<Repair> {
    let known = config.node(&finding.about)?;
    let member = seen.member(&known.name);
    let waits_at = || seen.answers().find(|(node, _)| node.name == known.name).map(|(node, _)| &node.address);
    let address = match member.map(|row| (row, seen.standing(row))) {
        // Use the address of the new node, because the old one may have had another address.
        Some((_, Standing::Replaced(new, _))) => &new.address,
        Some((row, _)) => &row.address,
        None => waits_at().unwrap_or(&known.address),
    };
    let admin = |what: &str| admin(config, what);
    let repair = |action, command, risk, waits_for, unattended| {
        let reason = match finding.evidence.is_empty() {
            true => finding.what.clone(),
            false => format!("{}: {}", finding.what, finding.evidence),
        };
        let (node, address) = (known.name.clone(), address.clone());
        Some(Repair { action, node, address, reason, command, risk, waits_for, unattended })
    };
    let leader = || seen.leader().is_none().then(|| "a leader".to_owned());
    match finding.problem {
        // If the node is no longer a member, a person has removed it.
        Problem::Down if !known.start.is_empty() && (member.is_some() || seen.members().is_empty()) => {
            let command = known.start.iter().map(|word| quote(word)).collect::<Vec<_>>().join(" ");
            repair(Action::Start, command, "none: a second process with the same data exits by itself", None, true)
        }
        Problem::DataLost => {
            let command =
                admin(&format!("remove-node {}", quote(&known.name))) + " && " + &admin(&format!("add-node {address}"));
            let risk = "the old data becomes useless: if its disk is just not mounted, mount it and start the node again instead";
            repair(Action::Replace, command, risk, leader().or_else(|| majority_without(seen, &known.name)), false)
        }
        Problem::Waiting if member.is_none() && !seen.members().is_empty() => {
            // Otherwise, a person may have created this cluster by mistake.
            let sure = is_of_most(seen, config);
            let risk = match sure {
                true => "none: it votes once it has caught up",
                false => "most coordinators in the file are not members: make sure that this is the right cluster",
            };
            repair(Action::Add, admin(&format!("add-node {address}")), risk, leader(), sure)
        }
        Problem::Learning if has_caught_up(seen, &known.name) => {
            repair(Action::Add, admin(&format!("add-node {address}")), "none: it has caught up", leader(), true)
        }
        _ => None,
    }
}

fn admin(config: &Config, what: &str) -> String {
    format!("muster admin --cluster {}{} {what}", config.addresses(), access_flags(&config.access))
}

/// Returns true if most coordinators of the file are members.
fn is_of_most(seen: &Observation, config: &Config) -> bool {
    let members = config.nodes.iter().filter(|known| seen.member(&known.name).is_some());
    members.count() > config.nodes.len() / 2
}

/// Returns the condition that a removal waits for: a majority of the remaining voters must answer.
fn majority_without(seen: &Observation, name: &str) -> Option<String> {
    let rest: Vec<_> = seen.members().iter().filter(|row| row.voter && row.name != name).collect();
    let silent = rest.iter().filter(|row| !matches!(seen.standing(row), Standing::Answers(_)));
    let silent: Vec<&str> = silent.map(|row| row.name.as_str()).collect();
    (rest.len() - silent.len() <= rest.len() / 2)
        .then(|| format!("{} to answer: without it there would be no majority", silent.join(" or ")))
}

fn has_caught_up(seen: &Observation, name: &str) -> bool {
    let applied = seen.answers().find(|(node, _)| node.name == name).map(|(_, answer)| answer.nodes.applied_index);
    let last = seen.leader().map(|leader| leader.nodes.last_log_index);
    applied.zip(last).is_some_and(|(applied, last)| applied + CATCH_UP_ENTRIES_MAX >= last)
}

/// Returns true if the node is short of memory or disk space. Too much work does not count, because it would also reach
/// the next leader.
fn is_short(status: &StatusReply) -> bool {
    let percent = |part: u64, all: u64| part.saturating_mul(100).checked_div(all).unwrap_or(0);
    let disk = status.disk_reserve_bytes > 0 && status.disk_free_bytes <= status.disk_reserve_bytes;
    disk || percent(status.memory_bytes, status.memory_limit_bytes) >= MEMORY_STRAINED_PERCENT
}

/// Plans to transfer the leadership away from a node that is short of resources. The new leader must have enough
/// resources, and its state must not be in doubt.
fn hand_over(seen: &Observation, health: &Health, config: &Config) -> Option<Repair> {
    let leader =
        seen.leader().filter(|leader| is_short(&leader.status) && leader.status.level() >= LoadLevel::Overloaded)?;
    let has_room = |answer: &&Answer| {
        let status = &answer.status;
        status.level() == LoadLevel::Normal && !is_short(status) && has_caught_up(seen, &answer.nodes.node)
    };
    let is_doubted = |name: &str| {
        let mut doubts =
            health.findings.iter().filter(|one| matches!(one.problem, Problem::Differs | Problem::Disputed));
        doubts.any(|finding| finding.about == sanitise::line(name))
    };
    let others =
        seen.members().iter().filter(|row| row.voter && row.name != leader.nodes.node && !is_doubted(&row.name));
    let others = others.filter_map(|row| match seen.standing(row) {
        Standing::Answers(answer) => Some(answer),
        _ => None,
    });
    // Choose the same node at each check, as long as it has room.
    let to = others.filter(has_room).map(|answer| &answer.nodes.node).min()?.clone();
    let node = leader.nodes.node.clone();
    let known = config.node(&node)?;
    Some(Repair {
        command: admin(config, &format!("transfer-leader {}", quote(&to))),
        reason: format!("{node} leads and is short of memory or disk, {to} is not: {}", leader.status.level_reason),
        address: known.address.clone(),
        node,
        risk: "none: requests wait for a few milliseconds",
        waits_for: None,
        unattended: true,
        action: Action::HandOver { to },
    })
}

/// Returns manual steps for a finding that has no repair; `None` if no action is needed.
pub(crate) fn by_hand(finding: &Finding, seen: &Observation, config: &Config) -> Option<String> {
    let about = quote(&finding.about);
    Some(match finding.problem {
        Problem::Down if seen.member(&finding.about).is_some() || seen.members().is_empty() => {
            let (own, file) = ("start it with its existing data", config.path.display());
            match config.node(&finding.about).is_some_and(|known| !known.start.is_empty()) {
                true => own.into(),
                false => format!("{own}; add its command as `start` to {file} to do this from here"),
            }
        }
        Problem::Down => "it is not a member: start it to add it, or remove it from the file".into(),
        Problem::Unreachable => "check its machine and the network: muster does not repair what it cannot check".into(),
        Problem::OtherCluster => "no repairs while it answers. If it was started with empty data and without \
         `--enable-redundancy`, it created that cluster itself: stop it, move its data directory away, and \
         start it with `--enable-redundancy` and `--peers`"
            .into(),
        Problem::Disputed => "change none of them: it is unknown which state is right. Bring the missing \
         coordinators back and check again"
            .into(),
        Problem::Differs => format!(
            "stop {about}, move its data directory away, and start it with an empty one. `muster recover apply` \
             then replaces the old node. Do not trust the old data; keep it for a bug report"
        ),
        Problem::HeldBack => {
            format!(
                "a user did this, and muster does not undo it: use `muster release {about}` or `muster undrain {about}`"
            )
        }
        Problem::Waiting if seen.member(&finding.about).is_some() => {
            "the member of that name may still be running: muster waits until the leader misses it. To keep \
             both, start this one with another --node-id"
                .into()
        }
        Problem::Waiting if config.node(&finding.about).is_none() => {
            format!("add it with `muster admin add-node`, or put it into {}", config.path.display())
        }
        Problem::TwoLeaders => "stop both, and keep their data: look for a cloned or rolled-back disk".into(),
        Problem::CorruptLog | Problem::CorruptVote | Problem::CorruptSnapshot | Problem::CorruptState => {
            after_damage(finding, seen).into()
        }
        Problem::NodeId => "check its --node-id and --data-dir, and that the right disk is mounted".into(),
        Problem::DiskFull => "free some space, but delete nothing in its data directory".into(),
        Problem::Descriptors => "raise LimitNOFILE or `ulimit -Hn`, or find the client with many connections".into(),
        Problem::CutOff => "check the network, firewalls and certificates between the coordinators".into(),
        Problem::ClockSkew => "synchronise the clocks: certificates, tokens and backups depend on them".into(),
        Problem::Backup => "remove the cause; setting `muster backup schedule` again retries at once".into(),
        Problem::NoQuorum => way_on(seen, config)?,
        Problem::NoWorkers => "start workers: `muster worker --cluster ...`".into(),
        _ => return None,
    })
}

fn after_damage(finding: &Finding, seen: &Observation) -> &'static str {
    if seen.answers().any(|(node, _)| node.name == finding.about) {
        "check its disk, then move the damaged file out of the data directory"
    } else if seen.leader().is_some() {
        "check its machine, move its data directory away, and start it with an empty one. `muster recover apply` then \
         replaces the old node"
    } else {
        "keep its data. Bring a majority of the coordinators back first, or restore a backup"
    }
}

/// Describes the last resort if the data of the silent voters is lost for good.
fn way_on(seen: &Observation, config: &Config) -> Option<String> {
    let end = |answer: &&Answer| (answer.nodes.last_log_term, answer.nodes.last_log_index);
    let best = seen.fellows().map(|(_, answer)| answer).max_by_key(end)?;
    let gone = seen.members().iter().filter(|row| row.voter && !matches!(seen.standing(row), Standing::Answers(_)));
    let gone: Vec<&str> = gone.map(|row| row.name.as_str()).collect();
    Some(format!(
        "if their data is lost for good: {} has the longest log, up to entry {}. Stop it, and run on its \
         machine: muster recover alone --config {} --data-dir ITS-DATA-DIR --lost {}",
        best.nodes.node,
        best.nodes.last_log_index,
        quote(&config.path.display().to_string()),
        quote(&gone.join(","))
    ))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::args::identity::AccessArgs;
    use crate::monitor::health::health;
    use crate::monitor::observation::Node;
    use crate::monitor::samples::{
        down, follower, foreign, heard, leader, seen, silent, waiting, wiped, with_checksum,
    };
    use crate::recover::config::Known;

    fn config() -> Config {
        let node = |name: &str| Known {
            name: name.into(),
            address: format!("{name}:1"),
            start: vec!["run".into(), name.into()],
            log: Vec::new(),
        };
        Config {
            path: "f".into(),
            nodes: ["a", "b", "c", "d"].map(node).into(),
            interval: Duration::ZERO,
            repairs_per_hour: 6,
            start_limit: Duration::ZERO,
            access: AccessArgs::default(),
        }
    }

    /// Returns for each repair its title, whether it must wait, and whether the daemon may do it.
    fn planned<const N: usize>(nodes: [Node; N]) -> Vec<(String, bool, bool)> {
        planned_for(&seen(nodes))
    }

    fn planned_for(seen: &Observation) -> Vec<(String, bool, bool)> {
        let plan = plan(seen, &health(seen), &config());
        plan.iter().map(|repair| (repair.title(), repair.waits_for.is_some(), repair.unattended)).collect()
    }

    #[test]
    fn unreachable_nodes_are_left_alone() {
        assert_eq!(planned([leader("a", 3), follower("b", 3), follower("c", 3)]), []);
        assert_eq!(planned([leader("a", 3), follower("b", 3), silent("c")]), []);
        assert_eq!(planned([silent("a"), silent("b"), silent("c")]), []);
    }

    #[test]
    fn exited_node_starts_without_quorum() {
        assert_eq!(planned([leader("a", 3), follower("b", 3), down("c")]), [("start c".into(), false, true)]);
        let both = [("start b".into(), false, true), ("start c".into(), false, true)];
        assert_eq!(planned([follower("a", 3), down("b"), down("c")]), both);
    }

    #[test]
    fn data_loss_repair_needs_majority() {
        assert_eq!(planned([leader("a", 3), follower("b", 3), wiped("c")]), [("replace c".into(), false, false)]);
        let first = [("start b".into(), false, true), ("replace c".into(), true, false)];
        assert_eq!(planned([leader("a", 3), down("b"), wiped("c")]), first);
        let without_a_leader = planned([follower("a", 3), wiped("b"), wiped("c")]);
        assert!(without_a_leader.iter().all(|(_, waits, _)| *waits), "{without_a_leader:?}");
    }

    #[test]
    fn only_configured_nodes_are_added() {
        let three = || [leader("a", 3), follower("b", 3), follower("c", 3)];
        let and = |last: Node| planned(std::array::from_fn::<_, 4, _>(|at| three().get(at).unwrap_or(&last).clone()));
        assert_eq!(and(waiting("d")), [("add d".into(), false, true)]);
        assert_eq!(and(waiting("x")), []);
        assert_eq!(
            planned([leader("a", 3), waiting("d")]),
            [("add d".into(), false, false)],
            "is it the right cluster?"
        );
        assert_eq!(planned([waiting("a"), waiting("b")]), [], "there is no cluster to be added to");
    }

    #[test]
    fn foreign_node_blocks_all_repairs() {
        let hurt = [leader("a", 3), follower("b", 3), down("c"), foreign("x")];
        let found = seen(hurt);
        assert_eq!(planned_for(&found), []);
        let advice = health(&found).findings.iter().find_map(|finding| by_hand(finding, &found, &config()));
        assert!(advice.is_some_and(|advice| advice.contains("no repairs while it answers")));
    }

    #[test]
    fn member_heard_by_leader_is_kept() {
        let mut new = wiped("c");
        new.address = "new:1".into();
        let found = seen([leader("a", 3), follower("b", 3), silent("c"), new]);
        assert_eq!(planned_for(&heard(found.clone(), 20)), []);
        let lost = heard(found, 5_000);
        let replace = plan(&lost, &health(&lost), &config()).remove(0);
        assert_eq!((replace.title().as_str(), replace.address.as_str()), ("replace c", "new:1"));
    }

    #[test]
    fn advice_keeps_possibly_good_state() {
        let of = |last: Node| {
            let seen = seen([with_checksum(leader("a", 3), "x"), with_checksum(follower("b", 3), "y"), last]);
            by_hand(&health(&seen).findings[0], &seen, &config()).expect("there is advice")
        };
        assert!(of(with_checksum(follower("c", 3), "x")).contains("move its data directory away"));
        assert!(of(down("c")).contains("change none of them"));
    }

    #[test]
    fn low_memory_node_loses_leadership() {
        let short = |mut node: Node, percent: u64| {
            let answer = node.answer.as_mut().expect("it answers");
            answer.status.memory_bytes = answer.status.memory_limit_bytes / 100 * (percent + 1);
            answer.status.set_level(LoadLevel::Overloaded);
            node
        };
        let to_b = [("hand leadership over from a to b".into(), false, true)];
        assert_eq!(planned([short(leader("a", 3), 90), follower("b", 3), short(follower("c", 3), 90)]), to_b);
        let differ = [("a", "x"), ("b", "y"), ("c", "x"), ("d", "x")].map(|(name, state)| {
            let node = if name == "a" { short(leader(name, 3), 90) } else { follower(name, 3) };
            with_checksum(node, state)
        });
        let to_c = [("hand leadership over from a to c".into(), false, true)];
        assert_eq!(planned(differ), to_c, "not to b, whose state differs, and to the first of the others");
        assert_eq!(planned([short(leader("a", 3), 20), follower("b", 3)]), [], "too much work goes along");
        assert_eq!(planned([short(leader("a", 3), 90), short(follower("b", 3), 90)]), []);
    }

    #[test]
    fn repair_shows_equivalent_commands() {
        let seen = seen([leader("a", 3), follower("b", 3), wiped("c")]);
        let repair = plan(&seen, &health(&seen), &config()).remove(0);
        let admin = "muster admin --cluster a:1,b:1,c:1,d:1";
        assert_eq!(repair.command, format!("{admin} remove-node c && {admin} add-node c:1"));
        assert!(repair.reason.contains("has lost its data") && repair.risk.contains("mount"), "{repair:?}");
    }
}
