//! One finding about a cluster: problem, severity and text.

use crate::report::sanitise;

/// Importance of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// Something that a person may want to know, or did on purpose.
    Note,
    /// The cluster has smaller reserves than it should.
    Warning,
    /// A guarantee does not hold.
    Critical,
}

/// Kind of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    /// There is no leader, and none can be elected.
    NoQuorum,
    /// A node belongs to another cluster than the other nodes.
    OtherCluster,
    /// The state of a replica differs from that of a majority.
    Differs,
    /// Replicas have different states, and no state has a majority.
    Disputed,
    /// The process of a node has exited.
    Down,
    /// A node does not answer, for an unknown reason.
    Unreachable,
    /// A node has lost its data. With new data, it waits to replace its former self.
    DataLost,
    /// A node waits to be added.
    Waiting,
    /// A node is not a voter yet.
    Learning,
    /// A node is far behind the leader's log.
    Behind,
    /// A node has too little memory or disk space, or too much work.
    Strained,
    /// The certificate of a node expires soon.
    Certificate,
    /// The nodes run different versions of muster.
    Version,
    /// Two nodes lead in the same term.
    TwoLeaders,
    /// A node answers, but has no contact with the leader.
    CutOff,
    /// A node restarts again and again.
    Flapping,
    /// The clock of a node differs from those of the other nodes.
    ClockSkew,
    /// The log of a node is damaged.
    CorruptLog,
    /// The vote file of a node was damaged.
    CorruptVote,
    /// A snapshot of a node is damaged.
    CorruptSnapshot,
    /// A node has ended because its state differs from that of a majority.
    CorruptState,
    /// The data of a node has no valid identity, or that of another or a removed node.
    NodeId,
    /// A node has ended because its disk is full.
    DiskFull,
    /// A node is short of file descriptors.
    Descriptors,
    /// A node was halted after two leaders were seen.
    Halted,
    /// The last scheduled backup failed.
    Backup,
    /// The state of the workers is unknown.
    WorkUnknown,
    /// Tasks wait, and no worker can take them.
    NoWorkers,
    /// A worker is not connected.
    Away,
    /// Tasks fail on a worker but pass on other workers.
    CircuitOpen,
    /// A person has stopped a worker from receiving tasks.
    HeldBack,
    /// The file of `muster recover` does not match the cluster.
    Config,
}

impl Severity {
    /// As in JSON.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Critical => "critical",
        }
    }
}

impl Problem {
    /// As in JSON.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::NoQuorum => "no_quorum",
            Self::OtherCluster => "other_cluster",
            Self::Differs => "differs",
            Self::Disputed => "disputed",
            Self::Down => "down",
            Self::Unreachable => "unreachable",
            Self::DataLost => "data_lost",
            Self::Waiting => "waiting",
            Self::Learning => "learning",
            Self::Behind => "behind",
            Self::Strained => "strained",
            Self::Certificate => "certificate",
            Self::Version => "version",
            Self::TwoLeaders => "two_leaders",
            Self::CutOff => "cut_off",
            Self::Flapping => "flapping",
            Self::ClockSkew => "clock_skew",
            Self::CorruptLog => "corrupt_log",
            Self::CorruptVote => "corrupt_vote",
            Self::CorruptSnapshot => "corrupt_snapshot",
            Self::CorruptState => "corrupt_state",
            Self::NodeId => "node_id",
            Self::DiskFull => "disk_full",
            Self::Descriptors => "descriptors",
            Self::Halted => "halted",
            Self::Backup => "backup",
            Self::WorkUnknown => "work_unknown",
            Self::NoWorkers => "no_workers",
            Self::Away => "away",
            Self::CircuitOpen => "circuit_open",
            Self::HeldBack => "held_back",
            Self::Config => "config",
        }
    }
}

/// A problem that was found. Its texts are safe to show on a terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Finding {
    pub(crate) severity: Severity,
    pub(crate) problem: Problem,
    /// Name of the coordinator or worker, or its address if it has no name. Empty if the finding is about the whole
    /// cluster.
    pub(crate) about: String,
    /// Description of the problem in one sentence.
    pub(crate) what: String,
    /// Observed facts that support the finding.
    pub(crate) evidence: String,
}

impl Finding {
    pub(crate) fn new(severity: Severity, problem: Problem, about: &str, what: &str, evidence: &str) -> Self {
        let [about, what, evidence] = [about, what, evidence].map(|text| sanitise::line(text).into_owned());
        Self { severity, problem, about, what, evidence }
    }
}
