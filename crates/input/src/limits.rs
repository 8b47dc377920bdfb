//! Limits for input that is read. Each name ends with its unit.

use std::time::Duration;

/// Largest size of a configuration file.
pub const CONFIG_FILE_BYTES_MAX: u64 = 16 << 20;
/// Largest nesting depth of lists and tables. No file of muster needs as much.
pub const NESTING_MAX: usize = 16;
/// Longest duration of a setting.
pub const DURATION_MAX: Duration = Duration::from_hours(366 * 24);
/// Largest number of characters of a wrong value that an error shows.
pub const SHOWN_CHARS_MAX: usize = 60;
