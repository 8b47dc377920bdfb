//! The table of a benchmark: each figure with its limit, and whether the limit is met.

use std::io::Write;

use serde::Serialize;

use crate::environment::Environment;
use crate::plot::Plot;

/// One line of the table.
#[derive(Debug, Serialize)]
pub(crate) struct Figure {
    /// Name of the measured quantity.
    pub(crate) name: String,
    /// Median over the trials.
    pub(crate) value: f64,
    /// Unit of `value` and `limit`.
    pub(crate) unit: &'static str,
    /// Upper limit of the value.
    pub(crate) limit: Option<f64>,
    /// Lower limit of the value.
    pub(crate) least: Option<f64>,
    /// Values of all trials, in order.
    pub(crate) trials: Vec<f64>,
}

/// The whole report.
#[derive(Debug, Serialize)]
pub struct Report {
    /// Version of this format.
    pub(crate) v: u32,
    /// Name of the benchmark.
    pub(crate) bench: &'static str,
    /// Machine and build that produced the figures.
    pub(crate) environment: Environment,
    /// The figures.
    pub(crate) figures: Vec<Figure>,
    /// Curves that the figures alone do not show.
    pub(crate) plots: Vec<Plot>,
}

/// Returns the median of the trials.
pub(crate) fn median(trials: &[f64]) -> f64 {
    let mut sorted = trials.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted.get(sorted.len() / 2).copied().unwrap_or(f64::NAN)
}

impl Figure {
    pub(crate) fn of(name: impl Into<String>, unit: &'static str, trials: Vec<f64>, limit: Option<f64>) -> Self {
        Self { name: name.into(), value: median(&trials), unit, limit, least: None, trials }
    }

    /// Makes a figure of one trial, without a limit.
    pub(crate) fn once(name: impl Into<String>, unit: &'static str, value: f64) -> Self {
        Self::of(name, unit, vec![value], None)
    }

    /// Puts a heading in front of the name.
    pub(crate) fn under(self, heading: &str) -> Self {
        Self { name: format!("{heading}: {}", self.name), ..self }
    }

    /// Makes a figure for which higher values are better.
    pub(crate) fn rate(name: impl Into<String>, unit: &'static str, trials: Vec<f64>, least: Option<f64>) -> Self {
        Self { least, ..Self::of(name, unit, trials, None) }
    }

    /// Makes a figure from the worst trial instead of the median.
    pub(crate) fn worst(name: impl Into<String>, unit: &'static str, trials: Vec<f64>, limit: Option<f64>) -> Self {
        let value = trials.iter().copied().fold(f64::NAN, f64::max);
        Self { value, ..Self::of(name, unit, trials, limit) }
    }

    fn kept(&self) -> bool {
        self.limit.is_none_or(|limit| self.value <= limit) && self.least.is_none_or(|least| self.value >= least)
    }

    fn line(&self, width: usize) -> String {
        let range = |pick: fn(f64, f64) -> f64| self.trials.iter().copied().reduce(pick).unwrap_or(f64::NAN);
        let (least, most) = (range(f64::min), range(f64::max));
        let kept = if self.kept() { "kept" } else { "NOT KEPT" };
        let limit = match (self.limit, self.least) {
            (Some(limit), _) => format!("limit {limit:.2}: {kept}"),
            (None, Some(least)) => format!("at least {least:.2}: {kept}"),
            (None, None) => String::new(),
        };
        let name = &self.name;
        let line = format!("{name:<width$} {:>10.2} {:<8} ({least:.2} to {most:.2})  {limit}", self.value, self.unit);
        line.trim_end().to_owned()
    }
}

impl Report {
    pub(crate) fn new(bench: &'static str, environment: Environment, figures: Vec<Figure>) -> Self {
        Self { v: muster_proto::version::REPORT_FORMAT, bench, environment, figures, plots: Vec::new() }
    }

    /// Returns true if every figure is within its limit.
    pub fn kept(&self) -> bool {
        self.figures.iter().all(Figure::kept)
    }

    /// Prints the report for people or as JSON.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn print(&self, json: bool) -> anyhow::Result<()> {
        let mut out = std::io::stdout().lock();
        if json {
            serde_json::to_writer_pretty(&mut out, self)?;
            writeln!(out)?;
            return Ok(());
        }
        writeln!(out, "{}", self.environment.line())?;
        let width = self.figures.iter().map(|figure| figure.name.len()).max().unwrap_or(0);
        for figure in &self.figures {
            writeln!(out, "{}", figure.line(width))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figure_above_limit_is_not_kept() {
        let figure = Figure::of("x", "ms", vec![3.0, 1.0, 2.0], Some(1.5));
        assert_eq!(figure.value, 2.0);
        assert!(figure.line(0).contains("limit 1.50: NOT KEPT"));
        assert!(Figure::of("x", "ms", vec![1.0], Some(1.5)).line(0).contains("kept"));
    }

    #[test]
    fn figure_without_trials_is_not_kept() {
        assert!(!Figure::of("x", "ms", vec![], Some(1.5)).kept());
    }
}
