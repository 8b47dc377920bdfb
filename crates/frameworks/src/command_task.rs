//! Turns one command into the name and arguments of a task, and checks its size.

use std::path::Path;

use muster_proto::limits::TASK_SPEC_BYTES_MAX;
use muster_proto::v1::TaskSpec;
use muster_proto::{Bytes, Message};

use crate::error::{LineProblem, ListError};
use crate::naming::{Names, bounded, printable};
use crate::split::split;

/// Returns the name (empty if none is given) and the arguments.
pub(crate) fn plain_task(text: &[u8], shell: bool) -> Result<(String, Vec<Bytes>), LineProblem> {
    let (name, command) = match named(text) {
        None => (String::new(), text),
        Some((name, command)) => (bounded(printable(name)), command),
    };
    let argv = match (shell, command) {
        (_, []) => vec![],
        (true, command) => in_shell(command),
        (false, command) => split(command)?.into_iter().map(Bytes::from).collect(),
    };
    if argv.is_empty() { Err(LineProblem::NoCommand { name }) } else { Ok((name, argv)) }
}

/// Splits `NAME<TAB>COMMAND` if a command follows the tab. A tab in quotes or before a comment is part of the command.
pub(crate) fn named(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let tab = text.iter().position(|byte| *byte == b'\t')?;
    let (name, command) = (text[..tab].trim_ascii(), text[tab + 1..].trim_ascii());
    let follows = !name.is_empty() && !command.is_empty() && !continues(name, command);
    let in_quotes = is_open(&text[..tab]) && !is_open(text);
    (follows && !in_quotes).then_some((name, command))
}

/// Returns true if the text after a tab is no command of its own: it follows an operator, or it begins with a comment, an
/// option or an operator, or it only redirects.
fn continues(before: &[u8], after: &[u8]) -> bool {
    if matches!(before.rsplit(u8::is_ascii_whitespace).next(), Some(b"&&" | b"||" | b"|" | b"&" | [.., b';'])) {
        return true;
    }
    let mut words = after.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    while let Some(word) = words.next() {
        if !matches!(word, [b'<' | b'>', ..] | [b'0'..=b'9', b'<' | b'>', ..]) {
            return matches!(word, [b'#' | b'-' | b'&' | b'|' | b';', ..]);
        }
        if matches!(word, [.., b'<' | b'>']) {
            // The file is the next word.
            words.next();
        }
    }
    true
}

/// Returns true if the text contains an unclosed quote.
pub(crate) fn is_open(text: &[u8]) -> bool {
    let mut quote = None;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match (quote, byte) {
            (None | Some(b'"'), b'\\') => drop(bytes.next()),
            (None, b'"' | b'\'') => quote = Some(*byte),
            (Some(open), byte) if open == *byte => quote = None,
            _ => {}
        }
    }
    quote.is_some()
}

pub(crate) fn in_shell(command: &[u8]) -> Vec<Bytes> {
    vec![Bytes::from_static(b"/bin/sh"), Bytes::from_static(b"-c"), Bytes::copy_from_slice(command)]
}

pub(crate) fn take_name(path: &Path, names: &mut Names, name: &str, line: usize) -> Result<(), ListError> {
    names.take(name, line).map_err(|first| at(path, line, LineProblem::DuplicateName { name: name.to_owned(), first }))
}

pub(crate) fn check_size(task: &TaskSpec) -> Result<(), LineProblem> {
    let bytes = task.encoded_len();
    if bytes > TASK_SPEC_BYTES_MAX {
        return Err(LineProblem::SpecTooLarge { bytes, max: TASK_SPEC_BYTES_MAX });
    }
    Ok(())
}

pub(crate) fn at(path: &Path, line: usize, problem: LineProblem) -> ListError {
    ListError::Line { path: path.into(), line, problem }
}
