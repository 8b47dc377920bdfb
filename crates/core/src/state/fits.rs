//! Numbers the requirements of ready tasks, so that the scheduler compares numbers and not words.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::amounts::amount;
use super::task::Fit;
use crate::limits::FITS_KEPT;

/// Number that stands for "any worker" and for "no label".
pub(crate) const ANY: u32 = 0;

/// Fits by number. Those without ready tasks are forgotten when there are many.
#[derive(Debug, Default)]
pub(crate) struct Fits {
    known: BTreeMap<u32, Known>,
    numbers: BTreeMap<Arc<Fit>, u32>,
    last_fit: u32,
    /// Number of fits at which unused ones are forgotten.
    kept_max: usize,
    /// Numbers of the labels by which fits are found, by key and value.
    labels: BTreeMap<String, BTreeMap<String, u32>>,
    last_label: u32,
}

#[derive(Debug)]
struct Known {
    fit: Arc<Fit>,
    label: u32,
}

impl Fits {
    #[cfg(test)]
    pub(crate) fn largest_table(&self) -> usize {
        self.known.len().max(self.numbers.len()).max(self.labels.values().map(BTreeMap::len).sum())
    }

    /// Returns the number of a fit, the same for equal fits. `used` returns the fits that have ready tasks.
    pub(crate) fn number(&mut self, fit: Option<&Arc<Fit>>, used: impl FnOnce() -> BTreeSet<u32>) -> u32 {
        let Some(fit) = fit else { return ANY };
        if let Some(number) = self.numbers.get(fit) {
            return *number;
        }
        if self.known.len() >= self.kept_max.max(FITS_KEPT) {
            self.forget(&used());
        }
        self.last_fit += 1;
        let label = self.label_of(fit);
        self.known.insert(self.last_fit, Known { fit: Arc::clone(fit), label });
        self.numbers.insert(Arc::clone(fit), self.last_fit);
        self.last_fit
    }

    /// Returns the number of a known fit.
    pub(crate) fn find(&self, fit: Option<&Arc<Fit>>) -> Option<u32> {
        fit.map_or(Some(ANY), |fit| self.numbers.get(fit).copied())
    }

    /// Returns the fit with this number. `None` = any worker.
    pub(crate) fn get(&self, number: u32) -> Option<&Arc<Fit>> {
        self.known.get(&number).map(|known| &known.fit)
    }

    /// Returns one of the labels that a fit needs. Workers without it need not be checked.
    pub(crate) fn label(&self, number: u32) -> u32 {
        self.known.get(&number).map_or(ANY, |known| known.label)
    }

    /// Returns true if tasks with this fit need more than room: locks, or a worker for themselves.
    pub(crate) fn is_demanding(&self, number: u32) -> bool {
        self.known.get(&number).is_some_and(|known| known.fit.is_demanding())
    }

    /// Returns the number of a label, if some fit is found by it.
    pub(crate) fn label_number(&self, key: &str, value: &str) -> Option<u32> {
        self.labels.get(key)?.get(value).copied()
    }

    /// Returns the numbers of all needs with this name that may be amounts. They apply to a worker that declared such
    /// an amount.
    pub(crate) fn amount_numbers(&self, name: &str) -> impl Iterator<Item = u32> + '_ {
        let values = self.labels.get(name).into_iter().flatten();
        values.filter(|(value, _)| amount(value).is_some()).map(|(_, number)| *number)
    }

    fn label_of(&mut self, fit: &Fit) -> u32 {
        let Some((key, value)) = fit.needs.first() else { return ANY };
        let values = self.labels.entry(key.clone()).or_default();
        *values.entry(value.clone()).or_insert_with(|| {
            self.last_label += 1;
            self.last_label
        })
    }

    /// Forgets the fits without ready tasks. Their numbers and those of their labels are not used again.
    fn forget(&mut self, used: &BTreeSet<u32>) {
        self.known.retain(|number, _| used.contains(number));
        self.numbers.retain(|_, number| used.contains(number));
        let labels: BTreeSet<u32> = self.known.values().map(|known| known.label).collect();
        self.labels.retain(|_, values| {
            values.retain(|_, number| labels.contains(number));
            !values.is_empty()
        });
        self.kept_max = 2 * used.len();
    }
}
