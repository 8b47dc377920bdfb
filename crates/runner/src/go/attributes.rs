//! Keeps the attributes of a test (`t.Attr`) as properties of its result.

use muster_frameworks::parse::GoNote;

use super::coverage;
use crate::limits::ATTRIBUTES_BYTES_MAX;

/// Attributes of one test and its subtests, each once.
#[derive(Default)]
pub(super) struct Attributes {
    all: Vec<(String, String)>,
    bytes: usize,
}

impl Attributes {
    /// Adds an attribute of the test or subtest `id`. The key of a subtest begins with its name.
    pub(super) fn add(&mut self, id: &str, note: GoNote<'_>) {
        let GoNote::Attribute { key, value } = note else { return };
        let key = match id.split_once('/') {
            Some((_, subtest)) => format!("{subtest}/{key}"),
            None if key == coverage::PROPERTY => format!("attr.{key}"),
            None => key.to_owned(),
        };
        let (bytes, attribute) = (self.bytes + key.len() + value.len(), (key, value.to_owned()));
        if bytes <= ATTRIBUTES_BYTES_MAX && !self.all.contains(&attribute) {
            self.bytes = bytes;
            self.all.push(attribute);
        }
    }

    pub(super) fn properties(&self) -> Vec<(String, String)> {
        self.all.clone()
    }
}
