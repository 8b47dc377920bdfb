//! Compiles the regular expressions that are part of the source.

use regex::Regex;

pub(crate) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is fixed, and tested")
}
