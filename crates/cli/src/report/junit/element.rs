//! Elements of XML, and how they are written. Any text may be put into them: it stays text.

use std::borrow::Cow;
use std::io::{self, Write};
use std::time::Duration;

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesEnd, BytesStart, BytesText, Event};

/// Number of spaces for each level.
const INDENT: usize = 4;

#[derive(Debug)]
pub(super) struct Element {
    name: &'static str,
    attributes: Vec<(Cow<'static, str>, String)>,
    text: Option<String>,
    children: Vec<Element>,
}

impl Element {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, attributes: Vec::new(), text: None, children: Vec::new() }
    }

    /// Sets an attribute, or replaces its value. The name must be valid in XML.
    pub(super) fn set(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<String>) {
        let name = name.into();
        match self.attributes.iter_mut().find(|(own, _)| *own == name) {
            Some((_, own)) => *own = value.into(),
            None => self.attributes.push((name, value.into())),
        }
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.set(name, value);
        self
    }

    pub(super) fn with_time(self, time: Duration) -> Self {
        self.with("time", format!("{:.3}", time.as_secs_f64()))
    }

    pub(super) fn with_text(self, text: String) -> Self {
        Self { text: Some(text), ..self }
    }

    pub(super) fn with_children(mut self, children: impl IntoIterator<Item = Self>) -> Self {
        self.children.extend(children);
        self
    }

    fn start(&self) -> BytesStart<'static> {
        let mut start = BytesStart::new(self.name);
        for (name, value) in &self.attributes {
            start.push_attribute((name.as_ref(), legal(value)));
        }
        start
    }

    fn write(&self, writer: &mut Writer<impl Write>) -> io::Result<()> {
        if self.text.is_none() && self.children.is_empty() {
            return writer.write_event(Event::Empty(self.start()));
        }
        writer.write_event(Event::Start(self.start()))?;
        if let Some(text) = &self.text {
            writer.write_event(Event::Text(BytesText::new(&legal(text))))?;
        }
        self.children.iter().try_for_each(|child| child.write(writer))?;
        writer.write_event(Event::End(BytesEnd::new(self.name)))
    }
}

/// Writes the tags of `outer` within each other, and `inner` within the last. So no tree of all tests is ever in memory.
pub(super) fn write_document(
    out: impl Write,
    outer: &[Element],
    inner: impl IntoIterator<Item = Element>,
) -> io::Result<()> {
    let mut writer = Writer::new_with_indent(out, ' ', INDENT);
    writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    outer.iter().try_for_each(|element| writer.write_event(Event::Start(element.start())))?;
    inner.into_iter().try_for_each(|element| element.write(&mut writer))?;
    outer.iter().rev().try_for_each(|element| writer.write_event(Event::End(BytesEnd::new(element.name))))?;
    writer.into_inner().write_all(b"\n")
}

const WHITE_SPACE: [char; 3] = ['\t', '\n', '\r'];

/// Removes terminal sequences, and the characters that XML forbids.
fn legal(text: &str) -> Cow<'_, str> {
    let is_illegal = |c: char| matches!(c, '\u{fffe}' | '\u{ffff}') || (c.is_control() && !WHITE_SPACE.contains(&c));
    if !text.contains(is_illegal) {
        return Cow::Borrowed(text);
    }
    let mut kept = String::with_capacity(text.len());
    // The library would remove tabs, too.
    for part in text.split_inclusive(WHITE_SPACE) {
        let (words, end) = part.split_at(part.trim_end_matches(WHITE_SPACE).len());
        kept.extend(strip_ansi_escapes::strip_str(words).chars().filter(|c| !is_illegal(*c)).chain(end.chars()));
    }
    Cow::Owned(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the attribute and the text, as a reader of the file gets them.
    fn read_back(text: &str) -> (String, String) {
        let mut bytes = Vec::new();
        write_document(&mut bytes, &[], [Element::new("a").with("b", text).with_text(text.to_owned())])
            .expect("in memory");
        let written = String::from_utf8(bytes).expect("UTF-8");
        let document = roxmltree::Document::parse(&written).expect("well-formed XML");
        let root = document.root_element();
        (root.attribute("b").unwrap_or_default().to_owned(), root.text().unwrap_or_default().to_owned())
    }

    #[test]
    fn tabs_and_line_ends_are_kept() {
        let text = "a\tb\n\t<c d=\"&#9;\">]]>";
        assert_eq!(read_back(text), (text.to_owned(), text.to_owned()));
    }

    #[test]
    fn colours_and_control_characters_are_removed() {
        let (attribute, text) = read_back("\x1b[31ma\x1b[0m\tb\x07\u{ffff}\n\x1b]8;;link\x07c");
        assert_eq!([attribute, text], ["a\tb\nc"; 2]);
    }
}
