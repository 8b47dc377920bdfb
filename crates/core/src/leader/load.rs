//! Rates the capacity that is left to a coordinator, as a level. The level decides what is shed first when capacity
//! runs out.
//!
//! A level is entered as soon as one gauge reaches its mark. It is left for a lower one only when every gauge has
//! stayed below three quarters of the mark for [`CALM_TICKS`] ticks. So a load near the mark does not make the level
//! flicker.

use std::fmt::Write;

pub use muster_proto::v1::LoadLevel as Level;

use super::limits::{
    CALM_TICKS, DISK_PERMILLE_LEFT, MEMORY_PERMILLE_BUSY, MEMORY_PERMILLE_OVERLOADED, QUEUE_PERMILLE_BUSY,
    QUEUE_PERMILLE_OVERLOADED, STATE_PERMILLE_BUSY, STATE_PERMILLE_OVERLOADED, WAIT_MS_BUSY, WAIT_MS_OVERLOADED,
};

/// Readings that determine the load level. A value that could not be read is `None` and does not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Gauges {
    /// Client commands that wait for the log, in thousandths of the available room. Counts commands or bytes, whichever
    /// is higher.
    pub queue_permille: u64,
    /// Waiting time of the oldest of these commands, or of the oldest entry that is not yet written, in milliseconds.
    pub wait_ms: u64,
    /// Runs or tasks in the state, in thousandths of the available room, whichever is higher.
    pub state_permille: u64,
    /// Memory of the process.
    pub memory: Option<Usage>,
    /// Additional memory that the results of the coordinator's tasks will need, in bytes.
    pub promised_bytes: u64,
    /// Space on the filesystem of the data directory.
    pub disk: Option<Usage>,
}

impl Gauges {
    /// Returns true if memory is left and the log is quick. Then an existing run may get the rest of its tasks if
    /// workers have nothing else to do. A run frees its memory only when it ends, and it cannot end without these
    /// tasks.
    pub fn bears_the_rest_of_runs(&self) -> bool {
        let memory = self.memory.is_none_or(|room| room.permille() < 1_000);
        memory && self.queue_permille < QUEUE_PERMILLE_BUSY && self.wait_ms < WAIT_MS_BUSY
    }
}

/// Amount and limit of a resource. For memory, these are the bytes in use and the bytes that may be in use. For a disk,
/// these are the bytes that are free and the bytes that must stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// In bytes.
    pub bytes: u64,
    /// In bytes.
    pub limit_bytes: u64,
}

impl Usage {
    fn permille(self) -> u64 {
        self.bytes.saturating_mul(1_000) / self.limit_bytes.max(1)
    }
}

/// The load level, and the data that decides when it changes.
#[derive(Clone, Debug)]
pub struct Load {
    level: Level,
    reason: String,
    calm: u32,
}

impl Default for Load {
    fn default() -> Self {
        Self { level: Level::Normal, reason: String::new(), calm: 0 }
    }
}

impl Load {
    /// Returns the present level.
    pub fn level(&self) -> Level {
        self.level
    }

    /// Returns the reason for the level, for people; empty at [`Level::Normal`].
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Takes the readings of one tick. Returns `true` if the level changed.
    pub fn observe(&mut self, gauges: &Gauges) -> bool {
        let (reached, reason) = judge(gauges, Marks::Enter);
        if reached > self.level {
            (self.level, self.reason, self.calm) = (reached, reason, 0);
            return true;
        }
        let (held, reason) = judge(gauges, Marks::Stay);
        self.calm = if held < self.level { self.calm + 1 } else { 0 };
        if self.calm < CALM_TICKS {
            return false;
        }
        (self.level, self.reason, self.calm) = (held, reason, 0);
        true
    }
}

/// Marks that apply: those to enter a level, or those to stay in it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Marks {
    Enter,
    Stay,
}

impl Marks {
    fn of(self, mark: u64) -> u64 {
        match self {
            Self::Enter => mark,
            Self::Stay => mark * 3 / 4,
        }
    }

    fn level(self, value: u64, busy: u64, overloaded: u64) -> Level {
        if value >= self.of(overloaded) {
            Level::Overloaded
        } else if value >= self.of(busy) {
            Level::Busy
        } else {
            Level::Normal
        }
    }
}

fn judge(gauges: &Gauges, marks: Marks) -> (Level, String) {
    let mut judged = (Level::Normal, String::new());
    let mut worse = |level: Level, reason: &dyn Fn(&mut String)| {
        if level > judged.0 {
            judged = (level, String::new());
            reason(&mut judged.1);
        }
    };
    let Gauges { queue_permille, wait_ms, state_permille, memory, promised_bytes, disk } = *gauges;
    if let Some(Usage { bytes, limit_bytes }) = disk {
        // Once the reserve was touched, a little more than the reserve must be free again.
        let needed = match marks {
            Marks::Enter => limit_bytes,
            Marks::Stay => limit_bytes.saturating_mul(DISK_PERMILLE_LEFT) / 1_000,
        };
        let level = if bytes < needed { Level::ReadOnly } else { Level::Normal };
        worse(level, &|text| {
            say(
                text,
                format_args!(
                    "{} MiB are free on its disk, and {} MiB are kept in reserve: free some space",
                    mib(bytes),
                    mib(limit_bytes)
                ),
            )
        });
    }
    if let Some(room) = memory {
        let full = Usage { bytes: room.bytes.saturating_add(promised_bytes), ..room };
        let level = marks.level(full.permille(), MEMORY_PERMILLE_BUSY, MEMORY_PERMILLE_OVERLOADED);
        worse(level, &|text| {
            say(text, format_args!("it uses {} MiB of memory, of {} MiB", mib(room.bytes), mib(room.limit_bytes)));
            if mib(promised_bytes) > 0 {
                say(text, format_args!(", and results will need {} MiB", mib(promised_bytes)));
            }
        });
    }
    let level = marks.level(queue_permille, QUEUE_PERMILLE_BUSY, QUEUE_PERMILLE_OVERLOADED);
    worse(level, &|text| say(text, format_args!("the queue before its log is {} % full", queue_permille / 10)));
    let level = marks.level(wait_ms, WAIT_MS_BUSY, WAIT_MS_OVERLOADED);
    worse(level, &|text| say(text, format_args!("writes to its log wait for {wait_ms} ms")));
    let level = marks.level(state_permille, STATE_PERMILLE_BUSY, STATE_PERMILLE_OVERLOADED);
    worse(level, &|text| {
        say(text, format_args!("it holds {} % of the maximum number of runs or tasks", state_permille / 10))
    });
    judged
}

fn say(text: &mut String, words: std::fmt::Arguments<'_>) {
    text.write_fmt(words).expect("strings take everything");
}

fn mib(bytes: u64) -> u64 {
    bytes >> 20
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn memory(permille: u64) -> Gauges {
        Gauges { memory: Some(Usage { bytes: permille << 20, limit_bytes: 1_000 << 20 }), ..Gauges::default() }
    }

    fn disk(bytes: u64) -> Gauges {
        Gauges { disk: Some(Usage { bytes, limit_bytes: 1_000 }), ..Gauges::default() }
    }

    #[test]
    fn reached_mark_raises_level() {
        let mut load = Load::default();
        assert!(!load.observe(&memory(MEMORY_PERMILLE_BUSY - 1)));
        assert!(load.observe(&memory(MEMORY_PERMILLE_OVERLOADED)));
        assert_eq!(load.level(), Level::Overloaded);
        assert_eq!(load.reason(), "it uses 850 MiB of memory, of 1000 MiB");
    }

    #[test]
    fn any_single_gauge_raises_level() {
        let gauges = [
            Gauges { queue_permille: QUEUE_PERMILLE_BUSY, ..Gauges::default() },
            Gauges { wait_ms: WAIT_MS_BUSY, ..Gauges::default() },
            Gauges { state_permille: STATE_PERMILLE_BUSY, ..Gauges::default() },
            memory(MEMORY_PERMILLE_BUSY),
        ];
        for gauges in gauges {
            let mut load = Load::default();
            load.observe(&gauges);
            assert_eq!(load.level(), Level::Busy, "{gauges:?}");
        }
    }

    #[test]
    fn level_drops_after_a_while_below() {
        let mut load = Load::default();
        load.observe(&memory(MEMORY_PERMILLE_OVERLOADED));
        for _ in 0..10 * CALM_TICKS {
            assert!(!load.observe(&memory(MEMORY_PERMILLE_OVERLOADED * 3 / 4 + 1)), "not well below");
        }
        for _ in 1..CALM_TICKS {
            assert!(!load.observe(&memory(0)));
        }
        load.observe(&memory(MEMORY_PERMILLE_OVERLOADED * 3 / 4 + 1));
        for _ in 1..CALM_TICKS {
            assert!(!load.observe(&memory(0)), "the while begins anew");
        }
        assert!(load.observe(&memory(0)));
        assert_eq!((load.level(), load.reason()), (Level::Normal, ""));
    }

    #[test]
    fn touched_disk_reserve_is_worst() {
        let mut load = Load::default();
        load.observe(&Gauges { disk: disk(999).disk, ..memory(1_000) });
        assert_eq!(load.level(), Level::ReadOnly);
        for _ in 0..10 * CALM_TICKS {
            assert!(!load.observe(&disk(1_000)));
        }
        for _ in 0..CALM_TICKS {
            load.observe(&disk(1_250));
        }
        assert_eq!(load.level(), Level::Normal);
    }

    #[test]
    fn unread_gauges_leave_level_normal() {
        let mut load = Load::default();
        assert!(!load.observe(&Gauges::default()));
        assert_eq!(load.level(), Level::Normal);
    }

    #[test]
    fn expected_results_count_as_memory() {
        let mut load = Load::default();
        load.observe(&Gauges { promised_bytes: 250 << 20, ..memory(600) });
        assert_eq!(load.level(), Level::Overloaded);
        assert_eq!(load.reason(), "it uses 600 MiB of memory, of 1000 MiB, and results will need 250 MiB");
    }

    #[test]
    fn open_runs_need_memory_and_fast_log() {
        assert!(memory(999).bears_the_rest_of_runs());
        let slow = Gauges { wait_ms: WAIT_MS_BUSY, ..memory(0) };
        let full = Gauges { queue_permille: QUEUE_PERMILLE_BUSY, ..memory(0) };
        assert!([memory(1_000), slow, full].iter().all(|gauges| !gauges.bears_the_rest_of_runs()));
    }

    fn gauges() -> impl Strategy<Value = Gauges> {
        let room = || (0u64..2_000, 1u64..2_000).prop_map(|(bytes, limit_bytes)| Usage { bytes, limit_bytes });
        (0u64..1_100, 0u64..10_000, 0u64..1_100, proptest::option::of(room()), proptest::option::of(room())).prop_map(
            |(queue_permille, wait_ms, state_permille, memory, disk)| Gauges {
                queue_permille,
                wait_ms,
                state_permille,
                memory,
                promised_bytes: 0,
                disk,
            },
        )
    }

    proptest! {
        #[test]
        fn level_matches_marks_with_a_reason(readings in proptest::collection::vec(gauges(), 1..60)) {
            let mut load = Load::default();
            for gauges in readings {
                let before = load.level();
                let changed = load.observe(&gauges);
                prop_assert!(load.level() >= judge(&gauges, Marks::Enter).0);
                prop_assert_eq!(changed, before != load.level());
                prop_assert_eq!(load.reason().is_empty(), load.level() == Level::Normal);
            }
        }

        #[test]
        fn stay_marks_never_pass_enter_marks(gauges in gauges()) {
            prop_assert!(judge(&gauges, Marks::Stay).0 >= judge(&gauges, Marks::Enter).0);
        }
    }
}
