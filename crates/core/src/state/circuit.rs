//! Circuits of workers: the failures that count against each worker, by its name, across its sessions. Only workers
//! with such failures or a quarantine have a circuit. `apply/circuits.rs` changes their states.

use std::sync::Arc;

use muster_proto::v1::{Cause, CircuitState, TaskRef};

use super::{Fit, Session, State};
use crate::cause;
use crate::limits::{FAILURE_THRESHOLD, HALF_OPEN_PROBES, OPEN_FOR_MS, OPEN_FOR_MS_MAX, OPEN_SHARE_PERCENT_MAX};
use crate::planted::{self, Bug};
use crate::time::LogTime;

/// Failures that are held against one worker, and the state of its circuit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Circuit {
    pub(crate) stand: CircuitPhase,
    /// Infrastructure failures since the worker last executed something. These are digests of the tests, or indices of
    /// the log entries by which the worker was lost.
    pub(crate) strikes: Vec<u128>,
    /// Digests of tests that failed on this worker and passed elsewhere.
    pub(crate) votes: Vec<u128>,
    /// Number of passes since they last removed a vote.
    pub(crate) passes: u32,
    /// Time for which the circuit was last opened. 0 = it was not opened since the worker was last well.
    pub(crate) open_for_ms: u64,
    /// Reason why the circuit is not closed.
    pub(crate) cause: Option<Arc<Cause>>,
    /// The same reason as text, if an entry of format 1 opened the circuit.
    pub(crate) reason: Arc<str>,
    /// Reason of a user who distrusts the worker. `None`: it is not quarantined.
    pub(crate) quarantine: Option<Arc<str>>,
    /// Log index at which the circuit last changed.
    pub(crate) changed_log_index: u64,
}

/// State of a circuit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum CircuitPhase {
    /// The worker gets all leases.
    #[default]
    Closed,
    /// No lease.
    Open {
        /// Log time at which the circuit becomes half open.
        until: LogTime,
    },
    /// The worker gets a few leases, to test whether it is well.
    HalfOpen {
        /// Probes that were granted and have no known outcome yet.
        probes: Vec<TaskRef>,
        /// Number of probes that passed.
        successes: u32,
    },
}

/// Leases that a worker may get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Everything.
    Full,
    /// Too many of its failures wait to be confirmed. Of their runs, it gets only tasks that failed on another worker.
    HeldBack,
    /// This number of probes.
    Probed(u32),
    /// Nothing.
    None,
}

impl Trust {
    /// Returns true if a lease of a task with this fit may be granted.
    pub fn allows(self, fit: Option<&Fit>) -> bool {
        let confirms = fit.is_some_and(|fit| fit.confirms);
        match self {
            Self::Full => true,
            Self::HeldBack => confirms,
            Self::Probed(left) => left > 0 && !confirms,
            Self::None => false,
        }
    }

    /// Returns true if the worker's results can refute or confirm those of another worker.
    pub fn is_witness(self) -> bool {
        matches!(self, Self::Full | Self::HeldBack)
    }
}

impl Circuit {
    /// Returns true if nothing counts against the worker any more.
    pub(crate) fn is_clean(&self) -> bool {
        let closed = self.stand == CircuitPhase::Closed && self.quarantine.is_none();
        closed && self.strikes.is_empty() && self.votes.is_empty()
    }

    /// Returns true if the circuit is open or half open.
    pub fn is_broken(&self) -> bool {
        self.stand != CircuitPhase::Closed
    }

    /// Returns the state of the circuit, as a value of the API.
    pub fn state(&self) -> CircuitState {
        match self.stand {
            CircuitPhase::Closed => CircuitState::Closed,
            CircuitPhase::Open { .. } => CircuitState::Open,
            CircuitPhase::HalfOpen { .. } => CircuitState::HalfOpen,
        }
    }

    /// Returns the time at which an open circuit becomes half open.
    pub fn open_until(&self) -> Option<LogTime> {
        match self.stand {
            CircuitPhase::Open { until } => Some(until),
            CircuitPhase::Closed | CircuitPhase::HalfOpen { .. } => None,
        }
    }

    /// Returns the reason why the circuit is not closed, or an empty text if it is closed.
    pub fn reason(&self) -> String {
        if self.is_broken() { self.why() } else { String::new() }
    }

    pub(crate) fn why(&self) -> String {
        self.cause.as_deref().map_or_else(|| self.reason.to_string(), |cause| cause::words(cause, &cause.text))
    }

    /// Returns the reason why a user distrusts the worker, if it is quarantined.
    pub fn quarantine(&self) -> Option<&str> {
        self.quarantine.as_deref()
    }

    /// Returns for how long the circuit will be open the next time.
    pub(crate) fn next_open_for_ms(&self) -> u64 {
        if self.open_for_ms == 0 { OPEN_FOR_MS } else { (self.open_for_ms * 2).min(OPEN_FOR_MS_MAX) }
    }

    /// Returns true if there are enough failures to open the circuit.
    pub(crate) fn is_due(&self) -> bool {
        self.strikes.len() >= FAILURE_THRESHOLD || self.votes.len() >= FAILURE_THRESHOLD
    }

    fn trust(&self) -> Trust {
        if self.quarantine.is_some() {
            return Trust::None;
        }
        match &self.stand {
            CircuitPhase::Open { .. } if planted::is(Bug::GrantToOpen) => Trust::Full,
            CircuitPhase::Open { .. } => Trust::None,
            CircuitPhase::HalfOpen { .. } if planted::is(Bug::UncountedProbes) => Trust::Probed(HALF_OPEN_PROBES),
            CircuitPhase::HalfOpen { probes, .. } => {
                let held = u32::try_from(probes.len()).expect("bounded by HALF_OPEN_PROBES");
                Trust::Probed(HALF_OPEN_PROBES.saturating_sub(held))
            }
            CircuitPhase::Closed => Trust::Full,
        }
    }
}

impl State {
    /// Returns the circuit of the worker with this name, if it has one.
    pub fn circuit(&self, worker: &str) -> Option<&Circuit> {
        self.stored.circuits.get(worker).map(Arc::as_ref)
    }

    /// Returns all circuits, by the names of the workers.
    pub fn circuits(&self) -> impl Iterator<Item = (&str, &Circuit)> {
        self.stored.circuits.iter().map(|(worker, circuit)| (worker.as_ref(), circuit.as_ref()))
    }

    /// Returns the kind of leases that the worker with this name may get.
    pub fn trust(&self, worker: &str) -> Trust {
        match self.circuit(worker).map_or(Trust::Full, Circuit::trust) {
            Trust::Full if self.doubted(worker) >= FAILURE_THRESHOLD => Trust::HeldBack,
            trust => trust,
        }
    }

    /// Returns the kind of leases that the worker with this name may get of this run.
    pub fn trust_in(&self, worker: &str, run: u64) -> Trust {
        match self.trust(worker) {
            Trust::HeldBack if !self.holds_back(worker, run) => Trust::Full,
            trust => trust,
        }
    }

    /// Returns true if this run is closed to a worker that is held back. Before format 5, all runs were.
    pub(crate) fn holds_back(&self, worker: &str, run: u64) -> bool {
        self.stored.format < 5 || self.doubted_in(worker, run).next().is_some()
    }

    /// Returns the tasks of a run whose failure on this worker another worker has yet to confirm.
    pub(crate) fn doubted_in(&self, worker: &str, run: u64) -> impl Iterator<Item = &(u64, u32)> {
        self.index.suspects.get(worker).into_iter().flat_map(move |tasks| tasks.range((run, 0)..=(run, u32::MAX)))
    }

    /// Returns the number of failures on this worker that another worker has yet to confirm.
    pub fn doubted(&self, worker: &str) -> usize {
        self.index.suspects.get(worker).map_or(0, std::collections::BTreeSet::len)
    }

    /// Returns true if the worker is neither drained nor quarantined, and could run tasks with this fit.
    pub(crate) fn is_of_use(&self, session: &Session, fit: Option<&Fit>) -> bool {
        let quarantined = || self.circuit(session.name()).is_some_and(|circuit| circuit.quarantine.is_some());
        !session.draining() && session.could_ever_fit(fit) && !quarantined()
    }

    /// Returns true if some worker takes tasks with this fit, now or when it has room or is trusted again.
    pub(crate) fn has_taker(&self, fit: Option<&Fit>) -> bool {
        self.sessions().any(|session| self.is_of_use(session, fit))
    }

    /// Returns true if the worker matches a label set of which too many workers are excluded. That is the case if more
    /// than the allowed share have a circuit that is not closed. `worker` counts as one of them.
    pub(crate) fn above_share(&self, worker: &str) -> bool {
        let session = self.sessions().find(|session| session.name() == worker);
        let Some(session) = session else { return false };
        let fits = std::iter::once(None).chain(self.index.fits_of_ready().map(Some));
        let mut fits =
            fits.filter(|fit| fit.is_none_or(|fit| fit.elsewhere.is_none()) && self.is_of_use(session, *fit));
        fits.any(|fit| {
            let fitting = self.sessions().filter(|session| self.is_of_use(session, fit));
            let (broken, all) = fitting.fold((0, 0), |(broken, all), session| {
                let counts = session.name() == worker || self.circuit(session.name()).is_some_and(Circuit::is_broken);
                (broken + usize::from(counts), all + 1)
            });
            broken * 100 > all * OPEN_SHARE_PERCENT_MAX
        })
    }

    /// Returns true if a worker could show whether a failure with this fit is the test's own.
    pub(crate) fn has_witness(&self, fit: &Fit) -> bool {
        let mut sessions = self.sessions();
        sessions.any(|session| self.is_of_use(session, Some(fit)) && self.trust(session.name()).is_witness())
    }
}
