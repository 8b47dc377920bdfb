//! Amounts of a worker's resources that tasks hold. The worker decides whether `license=2` is a label or an amount. If
//! it declared an amount of that name, a task holds that much while it is leased. Otherwise the value is compared with
//! the label.
//!
//! The tests of a [serial group](super::Run::serial_group) take turns, so together they hold only the largest amount.

use std::collections::BTreeMap;

use muster_proto::resource::CPU;

use super::groups::GroupKey;
use super::{Fit, Session};

/// Returns the slots that an attempt takes, from one to all. They correspond to the processors it holds, out of the
/// `all` that the worker has. So an attempt that holds all processors runs alone, and one that asks for none takes one
/// slot.
pub(crate) fn slots_for(processors: u64, all: u64, slots: u32) -> u32 {
    let taken = processors.saturating_mul(slots.into()).div_ceil(all.max(1)).clamp(1, slots.max(1).into());
    u32::try_from(taken).unwrap_or(u32::MAX)
}

impl Session {
    /// Returns the number of slots that a task with this fit takes on this worker.
    pub fn slots_of(&self, fit: Option<&Fit>) -> u32 {
        let held = self.amounts(fit).get(CPU).copied().unwrap_or(0);
        slots_for(held, self.declared(CPU), self.slots)
    }

    /// Returns the amounts that a task with this fit holds on this worker, by name.
    pub fn amounts<'a>(&self, fit: Option<&'a Fit>) -> BTreeMap<&'a str, u64> {
        let mut amounts = BTreeMap::new();
        let Some(fit) = fit else { return amounts };
        let needs = fit.needs.iter().filter_map(|(key, value)| Some((key, self.amount_of(key, value)?)));
        for (name, amount) in fit.resources.iter().map(|(name, amount)| (name, *amount)).chain(needs) {
            let held = amounts.entry(name.as_str()).or_insert(0u64);
            *held = held.saturating_add(amount);
        }
        amounts
    }

    /// Returns the amount that a need asks for, if this worker declared an amount of that name.
    pub(crate) fn amount_of(&self, key: &str, value: &str) -> Option<u64> {
        if self.resources.contains_key(key) { amount(value) } else { None }
    }

    /// Returns true if the worker has the label, or any amount of that name.
    pub(crate) fn knows(&self, key: &str, value: &str) -> bool {
        self.labels.get(key).is_some_and(|has| has == value) || self.amount_of(key, value).is_some()
    }

    /// Returns true if the amounts for a task with this fit are free, or held by its `serial` group.
    pub(crate) fn has_free(&self, fit: Option<&Fit>, serial: Option<GroupKey>) -> bool {
        self.amounts(fit).into_iter().all(|(name, amount)| self.free(name) >= self.beyond_group(name, amount, serial))
    }

    /// Returns the part of an amount that the `serial` group does not hold.
    pub(crate) fn beyond_group(&self, name: &str, amount: u64, serial: Option<GroupKey>) -> u64 {
        amount.saturating_sub(serial.map_or(0, |group| self.held_by_group(group, name)))
    }

    pub(crate) fn held_by_group(&self, group: GroupKey, name: &str) -> u64 {
        let bound = |value| (group, name.to_owned(), value, value);
        let largest = self.shared.range(bound(0)..=bound(u64::MAX)).next_back();
        largest.map_or(0, |(_, _, held, _)| *held)
    }

    pub(super) fn reserve_amounts(&mut self, token: u64, fit: Option<&Fit>, serial: Option<GroupKey>) {
        for (name, amount) in self.amounts(fit) {
            let more = self.beyond_group(name, amount, serial);
            *self.used.entry(name.to_owned()).or_default() += more;
            if let Some(group) = serial.filter(|_| self.serial_groups) {
                self.shared.insert((group, name.to_owned(), amount, token));
            }
        }
    }

    pub(super) fn release_amounts(&mut self, token: u64, fit: Option<&Fit>, serial: Option<GroupKey>) {
        for (name, amount) in self.amounts(fit) {
            if let Some(group) = serial {
                self.shared.remove(&(group, name.to_owned(), amount, token));
            }
            let less = self.beyond_group(name, amount, serial);
            let used = self.used.get_mut(name).expect("was counted when the lease was granted");
            *used -= less;
            if *used == 0 {
                self.used.remove(name);
            }
        }
    }
}

/// Returns the value of a need as an amount, if it can be one.
pub(crate) fn amount(value: &str) -> Option<u64> {
    value.parse().ok().filter(|amount| *amount > 0)
}
