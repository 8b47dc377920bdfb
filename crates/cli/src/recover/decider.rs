//! Decides which planned repair the daemon makes, and when it checks again. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use super::caution;
use super::config::Config;
use super::plan::{Action, Repair};
use super::record::Record;
use crate::limits::RECOVER_CONFIRMATIONS;
use crate::monitor::observation::Observation;

/// Conditions for a repair. The simulation weakens each one, to show that it is needed.
#[derive(Clone, Copy)]
pub(crate) struct Policy {
    /// Two checks alone can see two different short faults, and take them for one that lasts.
    pub(crate) confirmations: u32,
    pub(crate) caution: fn(&Observation, &Action, &str) -> Result<(), String>,
}

impl Default for Policy {
    fn default() -> Self {
        Self { confirmations: RECOVER_CONFIRMATIONS, caution: caution::allows }
    }
}

/// Result of one check.
pub(crate) struct Decision {
    pub(crate) due: Option<Repair>,
    /// Repairs that are held back, with the reason. Each is reported once.
    pub(crate) held: Vec<String>,
    /// Time until the next check.
    pub(crate) pause: Duration,
}

#[derive(Clone, Copy, Default)]
struct Planned {
    /// Checks in a row that allowed the repair.
    allowed: u32,
    reported: bool,
}

/// Remembers the repairs of the last check, by title.
pub(crate) struct Decider {
    policy: Policy,
    planned: BTreeMap<String, Planned>,
}

impl Decider {
    pub(crate) fn new(policy: Policy) -> Self {
        Self { policy, planned: BTreeMap::new() }
    }

    /// Takes note of a check. `is_free` fails if an earlier command still blocks a repair.
    pub(crate) fn decide(
        &mut self,
        seen: &Observation,
        repairs: &[Repair],
        config: &Config,
        record: &Record,
        mut is_free: impl FnMut(&Repair) -> Result<(), String>,
    ) -> Decision {
        let before = std::mem::take(&mut self.planned);
        let mut decision = Decision { due: None, held: Vec::new(), pause: config.interval };
        for repair in repairs {
            let title = repair.title();
            let allowed = match &repair.waits_for {
                Some(what) => Err(format!("waits for {what}")),
                None if !repair.unattended => Err("needs a person: use `muster recover apply`".to_owned()),
                None => (self.policy.caution)(seen, &repair.action, &repair.node)
                    .and_then(|()| is_free(repair))
                    .and_then(|()| record.allows(&title, seen.at_ms, config.repairs_per_hour)),
            };
            let mut planned = before.get(&title).copied().unwrap_or_default();
            planned.allowed = if allowed.is_ok() { planned.allowed + 1 } else { 0 };
            match allowed {
                Ok(()) => decision.pause = config.interval / self.policy.confirmations,
                Err(why) if before.contains_key(&title) && !planned.reported => {
                    planned.reported = true;
                    decision.held.push(format!("{title}: {why}"));
                }
                Err(_) => {}
            }
            if planned.allowed > self.policy.confirmations && decision.due.is_none() {
                decision.due = Some(repair.clone());
                planned.reported = false;
            }
            self.planned.insert(title, planned);
        }
        if decision.due.is_some() {
            // A repair changes the cluster, so the next one needs new checks.
            self.planned.values_mut().for_each(|planned| planned.allowed = 0);
        }
        decision
    }
}
