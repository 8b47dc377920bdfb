//! Slots and GPUs that a process needs and holds.

use muster_proto::v1::Start;

/// Slots and GPUs that a process needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Needs {
    pub(super) slots: usize,
    pub(super) gpus: usize,
}

impl Needs {
    pub(super) fn of(start: &Start) -> Self {
        Self { slots: start.slots.max(1) as usize, gpus: start.gpus as usize }
    }
}

/// Slots and GPUs that the process in a slot holds. Not valid while there is no process.
#[derive(Debug, Default)]
pub(super) struct Held {
    pub(super) slots: usize,
    /// Positions of the GPUs in the list of all GPUs.
    pub(super) gpus: Vec<usize>,
}

impl Held {
    pub(super) fn needs(&self) -> Needs {
        Needs { slots: self.slots, gpus: self.gpus.len() }
    }
}
