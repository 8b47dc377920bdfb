//! Writes log messages to standard error. Without a request for them, only processes that serve others write any.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;
use tracing_appender::non_blocking::WorkerGuard;
use tracing_subscriber::prelude::*;
use tracing_subscriber::{EnvFilter, Registry, reload};

use crate::exit_code::{CommandResult, Failure};
use crate::log_rotation;

/// Takes the filters of `tracing-subscriber`: `debug`, or `muster_raft=debug,openraft=info`.
const VARIABLE: &str = "MUSTER_LOG";

/// Target of the lines that are logged at every level.
const STATUS: &str = "muster::status";

static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Value of `--log-format`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Text for people
    #[default]
    Text,
    /// One JSON object per line
    Json,
}

/// Value of `--log-level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogLevel {
    /// Nothing
    Off,
    /// Problems that muster cannot fix itself.
    Error,
    /// Events that a person should know about.
    Warn,
    /// Changes of state.
    Info,
    /// Individual actions.
    Debug,
    /// Everything
    Trace,
}

impl LogLevel {
    fn word(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
            Self::Trace => "trace",
        }
    }
}

/// Guard that writes the remaining messages when it is dropped.
#[must_use = "the last lines are lost without it"]
pub(crate) struct Logging {
    _writer: Option<WorkerGuard>,
    filter: Option<reload::Handle<EnvFilter, Registry>>,
    flag: Option<LogLevel>,
}

impl Logging {
    /// Changes the level that applies without the flag and `MUSTER_LOG`.
    pub(crate) fn set_default_level(&self, level: LogLevel) -> Result<(), Failure> {
        let Some((handle, filter)) = self.filter.as_ref().zip(filter(self.flag, Some(level))?) else { return Ok(()) };
        handle.reload(filter).map_err(|error| Failure::cluster(format!("cannot change the log level: {error}")))
    }

    /// Ends logging. A JSON log takes over the message of a failure, so that its last line is JSON, too.
    pub(crate) fn end(self, mut result: CommandResult) -> CommandResult {
        if let Err(failed) = &mut result
            && is_json()
        {
            failure(&std::mem::take(&mut failed.message));
        }
        result
    }
}

/// Writer that keeps each event on one line, even if names or errors in it contain line breaks.
struct OneLine<W>(W);

impl<W: Write> Write for OneLine<W> {
    /// Writes one event, because the library passes one event per call.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = event.strip_suffix(b"\n").unwrap_or(event);
        if !text.iter().any(|byte| matches!(byte, b'\n' | b'\r')) {
            self.0.write_all(event)?;
            return Ok(event.len());
        }
        let mut line = Vec::with_capacity(event.len() + 8);
        for byte in text {
            match byte {
                b'\n' => line.extend(b"\\n"),
                b'\r' => line.extend(b"\\r"),
                byte => line.push(*byte),
            }
        }
        line.push(b'\n');
        self.0.write_all(&line)?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Starts logging at the level of the flag, of `MUSTER_LOG`, or of `otherwise`, in this order. Writes nothing if none
/// of them is set. A separate thread writes: if standard error is blocked, lines are dropped and no other thread waits.
///
/// # Errors
/// Returns a usage error if `MUSTER_LOG` is not a valid filter.
pub(crate) fn begin(
    flag: Option<LogLevel>,
    otherwise: Option<LogLevel>,
    format: LogFormat,
) -> Result<Logging, Failure> {
    let Some(filter) = filter(flag, otherwise)? else { return Ok(Logging { _writer: None, filter: None, flag }) };
    let (filter, handle) = reload::Layer::new(filter);
    let (writer, guard) = tracing_appender::non_blocking(io::stderr());
    let lines = tracing_subscriber::fmt::layer().with_writer(move || OneLine(writer.clone()));
    let lines = match format {
        LogFormat::Text => lines.with_ansi(io::stderr().is_terminal()).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).with_span_list(false).boxed(),
    };
    let begun = tracing_subscriber::registry().with(filter).with(lines).try_init();
    begun.map_err(|error| Failure::usage(format!("cannot start logging: {error}")))?;
    IS_JSON.store(format == LogFormat::Json, Ordering::Relaxed);
    log_rotation::begin().map_err(|error| Failure::cluster(format!("cannot start to rotate the log: {error}")))?;
    Ok(Logging { _writer: Some(guard), filter: Some(handle), flag })
}

fn filter(flag: Option<LogLevel>, otherwise: Option<LogLevel>) -> Result<Option<EnvFilter>, Failure> {
    let variable = std::env::var(VARIABLE).ok().filter(|text| !text.trim().is_empty());
    let filter = match (flag, variable, otherwise) {
        (None, Some(text), _) => EnvFilter::try_new(&text)
            .map_err(|error| Failure::usage(format!("{VARIABLE}={text}: {error}; use debug, or muster_raft=debug")))?,
        // The filter covers every crate of this workspace, but no libraries.
        (Some(level), _, _) | (None, None, Some(level)) => EnvFilter::new(format!("muster={}", level.word())),
        (None, None, None) => return Ok(None),
    };
    Ok(Some(filter.add_directive(format!("{STATUS}=info").parse().expect("a valid directive"))))
}

/// Returns true if the log is JSON. Lines for people must then go through [`status`], too.
pub(crate) fn is_json() -> bool {
    IS_JSON.load(Ordering::Relaxed)
}

/// Logs a line at every log level.
pub(crate) fn status(line: &str) {
    tracing::info!(target: STATUS, "{line}");
}

/// Logs an error at every log level.
pub(crate) fn failure(line: &str) {
    tracing::error!(target: STATUS, "{}", muster_input::masked(line));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_can_forge_a_line() {
        let mut written = Vec::new();
        for event in ["plain\n", "name=a\nWARN forged\r\n"] {
            assert_eq!(OneLine(&mut written).write(event.as_bytes()).expect("memory"), event.len());
        }
        assert_eq!(String::from_utf8(written).expect("text"), "plain\nname=a\\nWARN forged\\r\n");
    }
}
