//! Measured curves, which `--html` draws.

use std::collections::BTreeMap;

use serde::Serialize;

/// Curves over the same axes.
#[derive(Debug, Serialize)]
pub(crate) struct Plot {
    title: &'static str,
    x_label: &'static str,
    y_label: &'static str,
    series: BTreeMap<String, Vec<(f64, f64)>>,
}

impl Plot {
    pub(crate) fn new(title: &'static str, x_label: &'static str, y_label: &'static str) -> Self {
        Self { title, x_label, y_label, series: BTreeMap::new() }
    }

    /// Adds a point to the right of the others of its series.
    pub(crate) fn add(&mut self, series: &str, x: f64, y: f64) {
        self.series.entry(series.to_owned()).or_default().push((x, y));
    }
}
