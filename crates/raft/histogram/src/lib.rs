//! Gives openraft and raft-log version 0.1 of their histograms (`docs/decisions/0001-openraft.md`).

pub use earlier::{AsciiChart, Histogram, PercentileStats};
