//! The amounts of one session that a plan has given away.

use std::collections::BTreeMap;

use crate::state::groups::GroupKey;
use crate::state::{Fit, Session};

pub(super) struct Planned<'a> {
    session: &'a Session,
    all: BTreeMap<&'a str, u64>,
    /// The part of `all` that each serial group has got.
    of_groups: BTreeMap<(GroupKey, &'a str), u64>,
}

impl<'a> Planned<'a> {
    pub(super) fn new(session: &'a Session) -> Self {
        Self { session, all: BTreeMap::new(), of_groups: BTreeMap::new() }
    }

    /// Returns the part of an amount that the `serial` group neither holds nor gets from this plan.
    fn beyond_group(&self, name: &str, amount: u64, serial: Option<GroupKey>) -> u64 {
        let planned = serial.and_then(|group| self.of_groups.get(&(group, name)).copied());
        self.session.beyond_group(name, amount, serial).saturating_sub(planned.unwrap_or(0))
    }

    pub(super) fn has_free(&self, fit: Option<&Fit>, serial: Option<GroupKey>) -> bool {
        let free = |name: &str| self.session.free(name).saturating_sub(self.all.get(name).copied().unwrap_or(0));
        self.session
            .amounts(fit)
            .into_iter()
            .all(|(name, amount)| free(name) >= self.beyond_group(name, amount, serial))
    }

    pub(super) fn take(&mut self, fit: Option<&'a Fit>, serial: Option<GroupKey>) {
        for (name, amount) in self.session.amounts(fit) {
            let more = self.beyond_group(name, amount, serial);
            *self.all.entry(name).or_default() += more;
            if let Some(group) = serial.filter(|_| self.session.serial_groups) {
                *self.of_groups.entry((group, name)).or_default() += more;
            }
        }
    }
}
