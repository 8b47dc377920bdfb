//! The parts of a `testcase`, and their elements.

use std::time::Duration;

use super::element::Element;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Passed,
    Skipped,
    /// The test itself is at fault.
    Failure,
    Error,
}

/// The end of a test, or of one of its attempts.
#[derive(Debug, Default)]
pub(super) struct Status {
    pub(super) kind: Kind,
    pub(super) message: Option<String>,
    /// Value of the attribute `type`.
    pub(super) label: Option<&'static str>,
    pub(super) text: String,
    /// Earlier attempts that did not pass.
    pub(super) reruns: Vec<Rerun>,
}

#[derive(Debug)]
pub(super) struct Rerun {
    pub(super) status: Status,
    pub(super) time: Duration,
    pub(super) output: String,
}

#[derive(Debug, Default)]
pub(super) struct TestCase {
    pub(super) name: String,
    pub(super) classname: Option<String>,
    pub(super) time: Option<Duration>,
    /// Further attributes. A later one replaces an earlier one with the same name.
    pub(super) attributes: Vec<(String, String)>,
    pub(super) properties: Vec<(String, String)>,
    pub(super) status: Status,
    pub(super) out: String,
    pub(super) err: String,
}

impl Status {
    pub(super) fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self { kind, message: Some(message.into()), ..Self::default() }
    }

    pub(super) fn labelled(self, label: &'static str) -> Self {
        Self { label: Some(label), ..self }
    }

    fn describe(&self, mut element: Element) -> Element {
        self.message.iter().for_each(|message| element.set("message", message));
        self.label.into_iter().for_each(|label| element.set("type", label));
        element
    }

    fn into_elements(mut self) -> impl Iterator<Item = Element> {
        let name = match self.kind {
            Kind::Passed => None,
            Kind::Skipped => Some("skipped"),
            Kind::Failure => Some("failure"),
            Kind::Error => Some("error"),
        };
        let text = std::mem::take(&mut self.text);
        let own = name.map(|name| self.describe(Element::new(name)));
        let own = if text.is_empty() { own } else { own.map(|own| own.with_text(text)) };
        own.into_iter().chain(self.reruns.into_iter().map(move |rerun| rerun.into_element(name.is_none())))
    }
}

impl Rerun {
    fn into_element(self, is_flaky: bool) -> Element {
        let name = match (is_flaky, self.status.kind == Kind::Failure) {
            (true, true) => "flakyFailure",
            (true, false) => "flakyError",
            (false, true) => "rerunFailure",
            (false, false) => "rerunError",
        };
        let output = Element::new("system-out").with_text(self.output);
        self.status.describe(Element::new(name).with_time(self.time)).with_children([output])
    }
}

impl TestCase {
    pub(super) fn new(name: impl Into<String>, status: Status) -> Self {
        Self { name: name.into(), status, ..Self::default() }
    }

    pub(super) fn add_attribute(&mut self, name: &str, value: impl Into<String>) {
        self.attributes.push((name.to_owned(), value.into()));
    }

    pub(super) fn add_property(&mut self, name: impl Into<String>, value: impl Into<String>) {
        self.properties.push((name.into(), value.into()));
    }

    pub(super) fn into_element(self) -> Element {
        let mut element = Element::new("testcase").with("name", self.name);
        self.classname.into_iter().for_each(|classname| element.set("classname", classname));
        element = self.time.into_iter().fold(element, Element::with_time);
        self.attributes.into_iter().for_each(|(name, value)| element.set(name, value));
        let outputs = [("system-out", self.out), ("system-err", self.err)].into_iter();
        let outputs =
            outputs.filter(|(_, text)| !text.is_empty()).map(|(name, text)| Element::new(name).with_text(text));
        element.with_children(properties(self.properties).into_iter().chain(self.status.into_elements()).chain(outputs))
    }
}

/// Returns `None` for an empty list.
pub(super) fn properties(list: Vec<(String, String)>) -> Option<Element> {
    let property = |(name, value)| Element::new("property").with("name", name).with("value", value);
    (!list.is_empty()).then(|| Element::new("properties").with_children(list.into_iter().map(property)))
}
