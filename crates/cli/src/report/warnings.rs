//! A report of warnings alone, for readers that count each line on standard error as an error, such as gotestsum.

use std::io::{self, Write};

use super::{Event, Report, sanitise};

pub(crate) struct Warnings;

impl Report for Warnings {
    fn event(&mut self, event: Event<'_>) -> io::Result<()> {
        match event {
            Event::Say(text) if text.starts_with("WARNING") => writeln!(io::stderr(), "{}", sanitise::paragraph(text)),
            _ => Ok(()),
        }
    }
}
