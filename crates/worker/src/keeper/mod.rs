//! The keeper: a separate process that is the parent of everything a worker starts (rules 10 and 12).
//!
//! Its whole purpose is to outlive the worker by a moment. When the socket to the worker closes, or the leases are not
//! renewed in time, it kills everything. So it does little else, in one thread, without an async runtime. It waits only
//! in the one `poll` of its loop: for requests, ends of children, and the next deadline. If its worker was killed, the
//! keeper ends by becoming the process that reports this ([`messenger`]).
//!
//! [`crate::session::keeper_client`] starts it as the hidden subcommand `muster keeper`, with a socket as standard input.

mod attempt;
mod doc_tests;
mod failure_causes;
mod launch;
mod link;
mod main_loop;
mod messenger;
mod needs;
mod orphans;
mod output;
mod requests;
mod runner;
mod spawn;
mod start_check;
mod state;
mod sys;
mod unanswered;

use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use crate::limits::{OUTPUT_BYTES_MAX, SLOTS_MAX};
use crate::system::gpus::Gpus;
use state::Keeper;

/// Exit code for invalid arguments, which no worker passes.
const USAGE: u8 = 2;

/// Options that the worker passes to a new keeper.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) spool: PathBuf,
    pub(crate) metrics_dir: PathBuf,
    pub(crate) session: u64,
    pub(crate) cookie: u64,
    pub(crate) slots: u32,
    pub(crate) output_bytes_max: u64,
    pub(crate) gpus: Gpus,
}

impl Options {
    /// Returns the command line that [`Options::parse`] reads.
    pub(crate) fn to_args(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = vec!["--spool".into(), self.spool.clone().into()];
        args.extend(["--metrics-dir".into(), self.metrics_dir.clone().into()]);
        for (name, value) in [
            ("--session", self.session),
            ("--cookie", self.cookie),
            ("--slots", u64::from(self.slots)),
            ("--output-bytes-max", self.output_bytes_max),
        ] {
            args.extend([name.into(), value.to_string().into()]);
        }
        args.extend(["--gpus".into(), self.gpus.to_arg().into()]);
        args
    }

    fn parse(args: impl IntoIterator<Item = OsString>) -> Result<Self, String> {
        let mut args = args.into_iter();
        let (mut spool, mut metrics_dir, mut gpus) = (None, None, Gpus::default());
        let (mut session, mut cookie, mut slots, mut output_bytes_max) = (None, None, None, OUTPUT_BYTES_MAX);
        while let Some(name) = args.next() {
            let name = name.to_string_lossy().into_owned();
            let value = args.next().ok_or_else(|| format!("{name} needs a value"))?;
            let number = || -> Result<u64, String> {
                let text = value.to_string_lossy();
                text.parse().map_err(|error| format!("{name} {text}: {error}"))
            };
            match name.as_str() {
                "--spool" => spool = Some(PathBuf::from(&value)),
                "--metrics-dir" => metrics_dir = Some(PathBuf::from(&value)),
                "--session" => session = Some(number()?),
                "--cookie" => cookie = Some(number()?),
                "--slots" => slots = Some(number()?),
                "--output-bytes-max" => output_bytes_max = number()?,
                "--gpus" => {
                    let text = value.to_string_lossy();
                    gpus = Gpus::parse(&text).ok_or_else(|| format!("--gpus {text}: must be a list of GPUs"))?;
                }
                _ => return Err(format!("{name} is not an option of the keeper")),
            }
        }
        let missing = |name: &str| format!("{name} is missing");
        let slots = slots.ok_or_else(|| missing("--slots"))?;
        Ok(Self {
            spool: spool.ok_or_else(|| missing("--spool"))?,
            metrics_dir: metrics_dir.ok_or_else(|| missing("--metrics-dir"))?,
            session: session.ok_or_else(|| missing("--session"))?,
            cookie: cookie.ok_or_else(|| missing("--cookie"))?,
            slots: u32::try_from(slots)
                .ok()
                .filter(|slots| (1..=SLOTS_MAX).contains(slots))
                .ok_or_else(|| format!("--slots {slots}: must be from 1 to {SLOTS_MAX}"))?,
            output_bytes_max,
            gpus,
        })
    }
}

/// Runs the hidden subcommand `muster keeper`; `args` are the arguments after it.
pub fn keeper_main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    #[cfg(feature = "failpoints")]
    let _failpoints = fail::FailScenario::setup();
    let options = match Options::parse(args) {
        Ok(options) => options,
        Err(problem) => {
            complain(&format!("{problem} (muster starts the keeper itself)"));
            return ExitCode::from(USAGE);
        }
    };
    match Keeper::new(options).and_then(|mut keeper| keeper.run().map(|()| keeper.become_messenger())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            complain(&error.to_string());
            ExitCode::FAILURE
        }
    }
}

/// Writes a message to muster's standard error. Errors are ignored, because the keeper must work even if the output is
/// closed.
fn complain(text: &str) {
    let _ = writeln!(io::stderr(), "muster keeper: {text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeper_options_round_trip() {
        let options = Options {
            spool: "/data dir/spool/7.spool".into(),
            metrics_dir: "/m".into(),
            session: 7,
            cookie: u64::MAX,
            slots: 3,
            output_bytes_max: 99,
            gpus: Gpus::parse("nvidia/3,5/PCI_BUS_ID").expect("two"),
        };
        assert_eq!(Options::parse(options.to_args()), Ok(options));
    }

    #[test]
    fn invalid_keeper_options_are_refused() {
        let parse = |args: &[&str]| Options::parse(args.iter().map(OsString::from));
        for (args, expected) in [
            (&["--spool"][..], "--spool needs a value"),
            (&["--slots", "many"], "--slots many"),
            (&["--sock", "1"], "not an option"),
            (&[], "missing"),
            (&["--spool", "a", "--metrics-dir", "b", "--session", "1", "--cookie", "2", "--slots", "0"], "from 1 to"),
        ] {
            let problem = parse(args).expect_err("refused");
            assert!(problem.contains(expected), "{args:?}: {problem}");
        }
    }
}
