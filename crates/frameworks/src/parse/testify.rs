//! Shortens a failure of Go's testify to its reason. The trace, the test's name and the diff stay in the output.

/// Position in a logged message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Part {
    /// The message is not from testify, as far as it was read.
    #[default]
    Other,
    Reason,
    LeftOut,
}

impl Part {
    /// Takes the next line of a message, without Go's indentation. Returns the text that belongs to the reason.
    pub(super) fn read<'a>(&mut self, line: &'a [u8]) -> Option<&'a [u8]> {
        let columns = line.strip_prefix(b"\t").and_then(|rest| Some(rest.split_at(memchr::memchr(b'\t', rest)?)));
        let (label, text) = columns.unwrap_or((b"", line));
        *self = match (*self, label.trim_ascii(), text.trim_ascii()) {
            (_, b"Error Trace:", _) => Self::LeftOut,
            (Self::Other, ..) => return Some(line),
            (_, b"Error:" | b"Messages:", _) => Self::Reason,
            (_, b"Test:", _) | (_, _, b"Diff:") => Self::LeftOut,
            (part, ..) => part,
        };
        (*self == Self::Reason).then_some(text)
    }
}
