//! Limits of the views.

/// Maximum number of causes of one run. Failures with further causes are only counted.
pub const CAUSES_MAX: usize = 10_000;
/// Maximum number of tasks that a cause names.
pub const CAUSE_EXAMPLES_MAX: usize = 3;
/// Maximum length of a cause's title, in characters.
pub const CAUSE_TITLE_CHARS_MAX: usize = 300;
/// Maximum size of the outputs of all causes of one run. Later causes have no output.
pub const CAUSE_OUTPUTS_BYTES_MAX: usize = 8 << 20;
/// Maximum number of slots in a timeline.
pub const TIMELINE_LANES_MAX: usize = 128;
/// Parts of a timeline's length. Attempts and gaps that are shorter than one part are merged.
pub const TIMELINE_PARTS: u64 = 300;
