//! One session of a worker: what the worker declared and which leases it holds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_proto::v1::{ProcessIdentity, RegisterWorker, TaskRef};

use super::groups::GroupKey;
use super::task::Fit;
use crate::planted::{self, Bug};

/// One session of a worker.
#[derive(Clone, Debug)]
pub struct Session {
    pub(crate) id: u64,
    pub(crate) name: Arc<str>,
    pub(crate) nonce: u64,
    pub(crate) slots: u32,
    pub(crate) leases_max: u32,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) resources: BTreeMap<String, u64>,
    pub(crate) process: Option<ProcessIdentity>,
    /// The worker proved its name with a certificate. A worker without one cannot take its place.
    pub(crate) certified: bool,
    /// The worker runs a whole group of a suite one test at a time.
    pub(crate) serial_groups: bool,
    /// The worker never runs two tasks at once.
    pub(crate) one_at_a_time: bool,
    pub(crate) draining: bool,
    /// Longest lease time that any leader sent to the worker.
    pub(crate) lease_ttl_ms: u64,
    /// Derived: leases that the session holds, by token.
    pub(crate) leases: BTreeMap<u64, TaskRef>,
    /// Derived: resources that the leases hold.
    pub(crate) used: BTreeMap<String, u64>,
    /// Derived: group, name, amount and token of the leases that share their amounts.
    pub(crate) shared: BTreeSet<(GroupKey, String, u64, u64)>,
    /// Derived: slots that the leases take now, or will take when they start.
    pub(crate) taken_slots: u32,
    /// Derived: token of the lease that needs the worker for itself, if there is one.
    pub(crate) alone: Option<u64>,
    /// Derived: leased tasks of each group.
    pub(crate) groups: BTreeMap<GroupKey, BTreeSet<u32>>,
    /// Derived: groups that are pinned to the session and have tasks without a result.
    pub(crate) pins: BTreeSet<GroupKey>,
}

impl Session {
    pub(crate) fn new(id: u64, worker: RegisterWorker) -> Self {
        Self {
            id,
            name: worker.name.into(),
            nonce: worker.nonce,
            slots: worker.slots,
            leases_max: worker.leases_max.max(worker.program_leases_max),
            labels: worker.labels.into_iter().map(|label| (label.key, label.value)).collect(),
            resources: worker.resources.into_iter().map(|resource| (resource.name, resource.amount)).collect(),
            process: worker.process,
            certified: worker.certified,
            serial_groups: worker.serial_groups,
            one_at_a_time: worker.one_at_a_time,
            draining: false,
            lease_ttl_ms: worker.lease_ttl_ms,
            leases: BTreeMap::new(),
            used: BTreeMap::new(),
            shared: BTreeSet::new(),
            taken_slots: 0,
            alone: None,
            groups: BTreeMap::new(),
            pins: BTreeSet::new(),
        }
    }

    /// Returns the replicated number, which is never reused.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the worker's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the nonce that the worker process made. The same nonce means the same session.
    pub fn nonce(&self) -> u64 {
        self.nonce
    }

    /// Returns the number of attempts that the session executes at once.
    pub fn slots(&self) -> u32 {
        self.slots
    }

    /// Returns the maximum number of leases that the session may hold.
    pub fn leases_max(&self) -> u32 {
        self.leases_max
    }

    /// Returns the identity of the worker's process on its machine, if the worker sent it.
    pub fn process(&self) -> Option<&ProcessIdentity> {
        self.process.as_ref()
    }

    /// Returns the leases that the session holds, by token.
    pub fn leases(&self) -> impl Iterator<Item = (u64, TaskRef)> + '_ {
        self.leases.iter().map(|(token, task)| (*token, *task))
    }

    /// Returns the task of the lease with this token, if the session holds it.
    pub fn leased(&self, token: u64) -> Option<TaskRef> {
        self.leases.get(&token).copied()
    }

    /// Returns true if the session holds the lease with this token.
    pub fn holds(&self, token: u64) -> bool {
        self.leases.contains_key(&token)
    }

    /// Returns the number of leases that the session holds.
    pub fn lease_count(&self) -> u32 {
        u32::try_from(self.leases.len()).expect("bounded by SESSION_PROGRAM_LEASES_MAX")
    }

    /// Returns the slots that the leases take now, or will take when they start. This can exceed the worker's slots.
    pub fn taken_slots(&self) -> u32 {
        self.taken_slots
    }

    /// Returns the number of slots without a lease. `freed` slots count as having none.
    pub fn idle_slots(&self, freed: u32) -> u32 {
        self.slots.saturating_sub(self.taken_slots.saturating_sub(freed))
    }

    /// Returns true if the session holds a lease that needs the worker for itself.
    pub fn is_taken(&self) -> bool {
        self.alone.is_some()
    }

    /// Returns true if exclusive use does not forbid one more lease of a task with this fit.
    pub(crate) fn has_company_for(&self, fit: Option<&Fit>) -> bool {
        planted::is(Bug::ShareExclusive) || !(self.is_taken() || self.is_taken_by(fit) && self.lease_count() > 0)
    }

    /// Returns true if a task with this fit must be the session's only lease.
    pub(crate) fn is_taken_by(&self, fit: Option<&Fit>) -> bool {
        !self.one_at_a_time && fit.is_some_and(|fit| fit.exclusive)
    }

    /// Returns true if the session gets no new leases.
    pub fn draining(&self) -> bool {
        self.draining
    }

    /// Returns how long the worker may trust its leases after an answered heartbeat, at most. Each leader sends its own
    /// time, and a new leader must wait for the longest one. 0 if none was recorded.
    pub fn lease_ttl_ms(&self) -> u64 {
        self.lease_ttl_ms
    }

    /// Returns the labels, by key.
    pub fn labels(&self) -> &BTreeMap<String, String> {
        &self.labels
    }

    /// Returns the declared resources, by name.
    pub fn resources(&self) -> &BTreeMap<String, u64> {
        &self.resources
    }

    /// Returns the resources that the leases hold, by name.
    pub fn used(&self) -> &BTreeMap<String, u64> {
        &self.used
    }

    /// Returns true if the worker could execute such a task when idle. It needs all labels and resources, and must not
    /// be the excluded worker.
    pub fn could_ever_fit(&self, fit: Option<&Fit>) -> bool {
        fit.is_none_or(|fit| {
            if fit.elsewhere.as_ref() == Some(&self.name) && !planted::is(Bug::ConfirmOnSame) {
                return false;
            }
            let known = fit.needs.iter().all(|(key, value)| self.knows(key, value));
            known && self.amounts(Some(fit)).into_iter().all(|(name, amount)| self.declared(name) >= amount)
        })
    }

    /// Returns the declared amount of a resource.
    pub fn declared(&self, resource: &str) -> u64 {
        self.resources.get(resource).copied().unwrap_or(0)
    }

    /// Returns the free amount of a resource.
    pub fn free(&self, resource: &str) -> u64 {
        self.declared(resource).saturating_sub(self.used.get(resource).copied().unwrap_or(0))
    }

    /// Returns true if no lease waits for a slot. The leases of a group wait for the slot that has begun it.
    pub(crate) fn has_no_spare_work(&self) -> bool {
        let behind_others = || self.groups.values().map(|tasks| tasks.len().saturating_sub(1)).sum::<usize>();
        self.groups.len() <= self.slots() as usize
            && self.taken_slots() as usize <= self.slots() as usize + behind_others()
    }

    pub(crate) fn hold(&mut self, token: u64, task: TaskRef, fit: Option<&Fit>, serial: Option<GroupKey>) {
        let before = self.leases.insert(token, task);
        assert!(before.is_none(), "token {token} is granted once");
        if self.is_taken_by(fit) {
            self.alone = Some(token);
        }
        self.taken_slots += self.slots_of(fit);
        self.reserve_amounts(token, fit, serial);
    }

    pub(crate) fn release(&mut self, token: u64, fit: Option<&Fit>, serial: Option<GroupKey>) {
        let held = self.leases.remove(&token);
        debug_assert!(held.is_some(), "token {token} was held");
        self.alone = self.alone.filter(|alone| *alone != token);
        self.taken_slots -= self.slots_of(fit);
        self.release_amounts(token, fit, serial);
    }
}
