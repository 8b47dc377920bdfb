//! Connects a build tool and a test program. The tool runs programs through muster, which records how they are started
//! and does not run them.

use std::collections::BTreeSet;
use std::env;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Command, ExitCode};

use serde::{Deserialize, Serialize};

use crate::jobserver;

/// Environment variable with the file to which program starts are appended, one line of JSON each. It is set for the
/// processes of one collection.
pub const FILE_VARIABLE: &str = "MUSTER_CAPTURE";
/// Variable with the digests of muster's own variables. Their values may be secret, so notes have only their names.
const KNOWN_VARIABLE: &str = "MUSTER_CAPTURE_KNOWN";

/// Program start: the program, its arguments, directory and environment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Path of the program; `None` for `rustdoc`.
    pub program: Option<String>,
    /// Arguments of the program.
    pub args: Vec<String>,
    /// Working directory of the program.
    pub cwd: String,
    /// Complete environment of the program.
    pub env: Vec<(String, String)>,
}

/// A line of the file with the starts.
#[derive(Serialize, Deserialize)]
struct Note {
    #[serde(flatten)]
    start: Start,
    /// Names of further variables, whose values are muster's own.
    #[serde(default)]
    inherited: Vec<String>,
}

fn digest(name: &OsStr, value: &OsStr) -> String {
    format!("{:x}", BuildHasherDefault::<DefaultHasher>::new().hash_one((name, value)))
}

/// Has the starts below this command recorded in the file `notes`.
pub(crate) fn record_in(command: &mut Command, notes: &Path) {
    let known: Vec<String> = env::vars_os().map(|(name, value)| digest(&name, &value)).collect();
    command.env(FILE_VARIABLE, notes).env(KNOWN_VARIABLE, known.join(","));
}

impl Start {
    /// Parses a line of the file with the starts.
    pub(crate) fn read(line: &[u8]) -> io::Result<Self> {
        let Note { mut start, inherited } = serde_json::from_slice(line)?;
        start.env.extend(inherited.into_iter().filter_map(|name| env::var(&name).ok().map(|value| (name, value))));
        Ok(start)
    }

    /// Returns the variables that the tool adds to the environment, except `ours`, the one for the capture, and one that
    /// names the tool's jobserver.
    pub(crate) fn added<'a>(&'a self, ours: &'a [&str]) -> impl Iterator<Item = (&'a str, &'a str)> {
        let new = move |(key, value): &&(String, String)| {
            let is_ours = key == FILE_VARIABLE || ours.contains(&key.as_str());
            let is_jobserver = jobserver::without_descriptors(key.as_bytes(), value.as_bytes()).is_some();
            !is_ours && !is_jobserver && env::var(key).ok().as_ref() != Some(value)
        };
        self.env.iter().filter(new).map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

/// Returns the exit code of a process that stands in for a program, and prints its error.
#[expect(clippy::print_stderr, reason = "the tool shows it, and muster with it")]
pub(crate) fn finish(result: Result<(), String>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: muster: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the program's path and its arguments from the arguments of this process.
pub(crate) fn program(words: impl Iterator<Item = OsString>) -> Result<(String, Vec<String>), String> {
    let mut words = words.map(text).collect::<Result<Vec<_>, _>>()?;
    if words.is_empty() {
        return Err("no program was named: this is a part of muster, not a command".to_owned());
    }
    Ok((words.remove(0), words))
}

pub(crate) fn text(word: OsString) -> Result<String, String> {
    word.into_string().map_err(|word| {
        format!("{} is not UTF-8, which muster requires for programs and their arguments", word.display())
    })
}

/// Returns the directory and the environment with which this process was started.
pub(crate) fn here() -> Result<Start, String> {
    let cwd = env::current_dir().map_err(|error| format!("cannot read the working directory: {error}"))?;
    // A variable that is not valid text cannot come from the tool. The run's environment contains it anyway.
    let env = env::vars_os().filter_map(|(key, value)| Some((key.into_string().ok()?, value.into_string().ok()?)));
    Ok(Start { cwd: text(cwd.into())?, env: env.collect(), ..Start::default() })
}

/// Records a program start.
pub(crate) fn note(start: &Start) -> Result<(), String> {
    let path = env::var_os(FILE_VARIABLE).ok_or_else(|| format!("{FILE_VARIABLE} is not set"))?;
    let known = env::var(KNOWN_VARIABLE).unwrap_or_default();
    let known: BTreeSet<&str> = known.split(',').collect();
    let all = start.env.iter().filter(|(name, _)| name != KNOWN_VARIABLE).cloned();
    let (inherited, env): (Vec<_>, _) =
        all.partition(|(name, value)| known.contains(&*digest(name.as_ref(), value.as_ref())));
    let note = Note {
        start: Start { env, ..start.clone() },
        inherited: inherited.into_iter().map(|(name, _)| name).collect(),
    };
    let written = || -> io::Result<()> {
        let mut line = serde_json::to_vec(&note)?;
        line.push(b'\n');
        // Each line is appended with one write, so that programs that start at the same time do not mix their lines.
        File::options().append(true).open(&path)?.write_all(&line)
    };
    written().map_err(|error| format!("cannot write {}: {error}", Path::new(&path).display()))
}

/// Returns the recorded starts in their order.
///
/// # Errors
/// Returns an error if the file cannot be read.
pub fn noted(path: &Path) -> io::Result<Vec<Start>> {
    let text = std::fs::read_to_string(path)?;
    text.lines().map(|line| Start::read(line.as_bytes())).collect()
}
