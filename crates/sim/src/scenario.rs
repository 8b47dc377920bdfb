//! Scenario of one seed, in swarm style: each seed draws which faults are on and how strong they are. So some worlds
//! know only one kind of trouble, and a few know all of them.

use std::fmt;

use muster_core::limits::LEASE_TTL_MS;

use crate::limits::{DRIFT_PPM_MAX, LEASE_TTL_MS_MAX, MS, SECOND, WILD_DRIFT_PPM};
use crate::rng::Rng;
use crate::storm::draw_storm;
use crate::workload::{RunPlan, draw_run, draw_series};

/// A kind of fault that occurs repeatedly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    /// The leader's process crashes. Its proposals are lost, or are committed without its knowledge.
    LeaderCrash,
    /// The leader hangs for a while (in fsync, for example) and stays leader.
    LeaderPause,
    /// The leader hangs until another node has been elected. Then it wakes and sends commands based on its old state.
    LeaderDeposed,
    /// The leader's machine is overloaded or has no disk space left. Sometimes the other coordinators are affected too.
    Strained,
    /// A worker's process crashes, and its keeper kills all running attempts. The worker comes back under the same
    /// name.
    WorkerCrash,
    /// A worker's process hangs, but its keeper does not.
    WorkerPause,
    /// A worker's keeper crashes.
    KeeperCrash,
    /// A whole host is paused. Self-fencing makes no promise for this case.
    HostPause,
    /// A host loses power and comes back with another boot id.
    HostReboot,
    /// A worker is asked to shut down, and is started again later.
    Shutdown,
    /// A stream breaks, and its two ends notice it at different times.
    StreamBreak,
    /// A worker has no connection to any leader for a while.
    Partition,
    /// One direction of a stream is blocked for a while.
    Stall,
    /// A worker's process and its messages to the leader are blocked together, as on a machine that swaps.
    Smother,
    /// For a while, every test on a worker fails at once or cannot be started.
    Sick,
    /// A worker gets no new leases for a while.
    Drain,
    /// A user quarantines a worker for a while.
    Quarantine,
    /// A wall clock jumps.
    WallJump,
    /// A client sends an invalid command, such as the same id with another body or a chunk out of order.
    Rogue,
    /// An applied command is applied again.
    Replay,
    /// A worker on another machine registers with a name that is already in use.
    NameClash,
}

/// Faults of coordinators.
const OF_LEADERS: [Fault; 4] = [Fault::LeaderCrash, Fault::LeaderPause, Fault::LeaderDeposed, Fault::Strained];
/// Faults of workers.
const OF_WORKERS: [Fault; 12] = [
    Fault::WorkerCrash,
    Fault::WorkerPause,
    Fault::KeeperCrash,
    Fault::HostPause,
    Fault::HostReboot,
    Fault::Shutdown,
    Fault::StreamBreak,
    Fault::Partition,
    Fault::Stall,
    Fault::Smother,
    Fault::NameClash,
    Fault::Sick,
];
/// Faults that must not cost any worker its leases.
const HARMLESS: [Fault; 5] = [Fault::Drain, Fault::Quarantine, Fault::WallJump, Fault::Rogue, Fault::Replay];

/// Settings for how the network treats calls and messages.
#[derive(Clone, Debug)]
pub(crate) struct NetworkKnobs {
    pub(crate) delay_us: (u64, u64),
    /// Share of client calls that are lost, in a thousand. The same share applies to answers.
    pub(crate) drop_pm: u64,
    /// Share of client calls that arrive twice, in a thousand.
    pub(crate) duplicate_pm: u64,
    /// Maximum delay of the second copy.
    pub(crate) duplicate_late_us: u64,
}

/// Settings for the behaviour of the log.
#[derive(Clone, Debug)]
pub(crate) struct LogKnobs {
    pub(crate) commit_us: (u64, u64),
    /// Maximum number of entries in flight at once.
    pub(crate) pipeline: usize,
    /// Maximum number of commands in an entry.
    pub(crate) batch: u64,
    /// Chance of an extra plan that ignores the entries in flight, in thousandths. Applying it must check it.
    pub(crate) stale_plan_pm: u64,
    /// Number of entries after which a replica is restored from a snapshot.
    pub(crate) restore_entries: u64,
    /// Share of entries in flight that survive the failure of their leader, in a thousand.
    pub(crate) survive_pm: u64,
}

/// One worker.
#[derive(Clone, Debug)]
pub(crate) struct WorkerKnobs {
    pub(crate) slots: u32,
    pub(crate) leases_max: u32,
    pub(crate) memory: u64,
    /// Value of the label "class". The first two workers always have different values.
    pub(crate) class: &'static str,
    pub(crate) clock_ppm: i64,
    pub(crate) joins_at_us: u64,
}

/// All random choices that are made before the world begins.
#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) faults_until_us: u64,
    /// Active faults, with the mean time between two strikes.
    pub(crate) faults: Vec<(Fault, u64)>,
    pub(crate) network: NetworkKnobs,
    pub(crate) log: LogKnobs,
    pub(crate) tick_ms: u64,
    pub(crate) workers: Vec<WorkerKnobs>,
    pub(crate) runs: Vec<RunPlan>,
    pub(crate) leader_clocks_ppm: Vec<i64>,
    /// Lease lifetime that each coordinator sends to its workers.
    pub(crate) lease_ttls_ms: Vec<u64>,
    /// True if the remains of an exited worker report that nothing of it runs any more.
    pub(crate) farewells: bool,
    /// True if the coordinator can see on its own machine that a worker's process has exited.
    pub(crate) local_recovery: bool,
    /// True if clocks may drift more than is allowed.
    pub(crate) wild_clocks: bool,
    /// Number of entries written in an older format. Until then some coordinator runs an older muster.
    pub(crate) older_entries: u64,
}

impl Scenario {
    /// Returns the format of the first [`Self::older_entries`].
    pub(crate) fn older_format(&self) -> u32 {
        1 + self.older_entries as u32 % (muster_proto::version::LOG_ENTRY_FORMAT - 1)
    }

    /// Draws the scenario of a seed.
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        let faults_until_us = rng.between((20, 100)) * SECOND;
        let wild_clocks = rng.chance(30);
        let drift = drift_of(rng, wild_clocks);
        let workers = draw_workers(rng, faults_until_us, drift);
        let mut runs: Vec<_> =
            (0..rng.between((1, 4)) as usize).map(|number| draw_run(rng, number, faults_until_us)).collect();
        if rng.chance(150) {
            runs.extend(draw_series(rng, runs.len(), faults_until_us));
        }
        if rng.chance(150) {
            runs.push(draw_storm(rng, runs.len(), faults_until_us));
        }
        Self {
            faults_until_us,
            faults: draw_faults(rng),
            network: draw_network(rng),
            log: draw_log(rng),
            tick_ms: [100, 250, 500][rng.below(3) as usize],
            workers,
            runs,
            leader_clocks_ppm: (0..crate::limits::NODES).map(|_| draw_ppm(rng, drift.min(DRIFT_PPM_MAX))).collect(),
            lease_ttls_ms: (0..crate::limits::NODES).map(|_| draw_ttl(rng)).collect(),
            farewells: rng.chance(500),
            local_recovery: rng.chance(500),
            wild_clocks,
            older_entries: if rng.chance(300) { rng.below(2_000) } else { 0 },
        }
    }

    /// Returns an upper bound of the time that all work needs on one slot.
    pub(crate) fn work_ms_max(&self) -> u64 {
        self.runs.iter().map(RunPlan::work_ms_max).sum()
    }
}

fn drift_of(rng: &mut Rng, wild: bool) -> i64 {
    match (wild, rng.chance(500)) {
        (true, _) => WILD_DRIFT_PPM,
        (false, true) => DRIFT_PPM_MAX,
        (false, false) => 0,
    }
}

fn draw_ppm(rng: &mut Rng, most: i64) -> i64 {
    let most = most as u64;
    match rng.below(4) {
        0 => most as i64,
        1 => -(most as i64),
        _ => rng.below(2 * most + 1) as i64 - most as i64,
    }
}

fn draw_ttl(rng: &mut Rng) -> u64 {
    if rng.chance(100) { LEASE_TTL_MS_MAX } else { LEASE_TTL_MS }
}

fn draw_workers(rng: &mut Rng, until_us: u64, drift: i64) -> Vec<WorkerKnobs> {
    let count = rng.between((1, 5));
    let mut draw = |first: bool| {
        let slots = rng.between((1, 4)) as u32;
        WorkerKnobs {
            slots,
            leases_max: slots + rng.below(8) as u32,
            memory: if first { 8 } else { rng.below(8) },
            class: if rng.chance(500) { "big" } else { "small" },
            clock_ppm: draw_ppm(rng, drift),
            joins_at_us: if first { 0 } else { rng.below(until_us / 3) },
        }
    };
    // Together, the first two workers can run every task.
    let mut workers: Vec<_> = (0..count.max(2)).map(|number| draw(number < 2)).collect();
    (workers[0].class, workers[1].class) = ("big", "small");
    workers
}

fn draw_faults(rng: &mut Rng) -> Vec<(Fault, u64)> {
    let mut faults = Vec::new();
    let theme = rng.below(10);
    let one = OF_WORKERS[rng.below(OF_WORKERS.len() as u64) as usize];
    let mut add = |kinds: &[Fault], permille: u64, fastest_ms: u64| {
        for kind in kinds {
            if rng.chance(permille) {
                let mean_ms = fastest_ms << rng.below(4);
                faults.push((*kind, mean_ms * MS));
            }
        }
    };
    match theme {
        // The themes in order: no faults, failing leaders, faults of workers, one repeated kind of fault, sick workers,
        // everything.
        0 => {}
        1 | 2 => add(&OF_LEADERS, 600, 8_000),
        3 => add(&OF_WORKERS, 500, 3_000),
        4 | 5 => add(&[one], 1_000, 2_000),
        6 => add(&[Fault::Sick], 1_000, 10_000),
        _ => {
            add(&OF_LEADERS, 400, 6_000);
            add(&OF_WORKERS, 300, 3_000);
        }
    }
    if theme > 0 {
        add(&HARMLESS, 400, 2_000);
    }
    faults
}

fn draw_network(rng: &mut Rng) -> NetworkKnobs {
    let slowest_us = [500, 2_000, 20_000, 150_000][rng.below(4) as usize];
    NetworkKnobs {
        delay_us: (200, slowest_us),
        drop_pm: if rng.chance(400) { rng.below(200) } else { 0 },
        duplicate_pm: if rng.chance(400) { rng.below(300) } else { 0 },
        duplicate_late_us: [50 * MS, SECOND, 20 * SECOND][rng.below(3) as usize],
    }
}

fn draw_log(rng: &mut Rng) -> LogKnobs {
    let slowest_us = [300, 2_000, 30_000, 200_000][rng.below(4) as usize];
    LogKnobs {
        commit_us: (100, slowest_us),
        pipeline: rng.between((1, 4)) as usize,
        batch: rng.between((1, 32)),
        stale_plan_pm: if rng.chance(400) { rng.between((100, 400)) } else { 0 },
        restore_entries: rng.between((20, 200)),
        survive_pm: rng.below(1_001),
    }
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.faults_until_us / SECOND;
        writeln!(f, "faults for {seconds} s:")?;
        for (fault, mean_us) in &self.faults {
            writeln!(f, "  {fault:?} about every {} ms", mean_us / MS)?;
        }
        for (number, worker) in self.workers.iter().enumerate() {
            writeln!(f, "worker w{number}: {worker:?}")?;
        }
        for run in &self.runs {
            let (id, tasks, chunks) = (run.id(), run.tasks(), run.chunks.len());
            writeln!(
                f,
                "{id}: {tasks} tasks in {chunks} chunks at {} ms, {:?}",
                run.open_at_us / MS,
                run.open.options
            )?;
        }
        writeln!(f, "{:?}", self.network)?;
        writeln!(f, "{:?}", self.log)?;
        let (ppm, local, wild) = (&self.leader_clocks_ppm, self.local_recovery, self.wild_clocks);
        writeln!(f, "leases of {:?} ms, farewells {}", self.lease_ttls_ms, self.farewells)?;
        writeln!(f, "entries in format {}: {}", self.older_format(), self.older_entries)?;
        writeln!(f, "tick {} ms, leaders' clocks {ppm:?} ppm, local recovery {local}, wild clocks {wild}", self.tick_ms)
    }
}
