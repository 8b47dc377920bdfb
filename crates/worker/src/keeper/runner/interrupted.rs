//! Programs whose process was killed from outside. Their remaining tests lack what the earlier ones had left in it, so a
//! failure is checked among the tests that have passed.

use std::collections::{BTreeMap, VecDeque};

use muster_frameworks::programs;
use muster_frameworks::runner_protocol::{Outcome, TestResult};
use muster_proto::limits::COMPANY_BYTES_MAX;
use muster_proto::v1::Start;

use super::super::state::Keeper;
use super::pick::program_of;
use super::waiting::run_of;

#[derive(Default)]
struct Program {
    /// Names of the tests that passed last, or wait for their check.
    passed: VecDeque<String>,
    bytes: usize,
    is_interrupted: bool,
}

impl Program {
    fn add(&mut self, name: String) {
        self.bytes += name.len();
        self.passed.push_back(name);
        while self.bytes > COMPANY_BYTES_MAX {
            self.bytes -= self.passed.pop_front().map_or(self.bytes, |name| name.len());
        }
    }
}

/// Programs whose tests share one process, by run and name.
#[derive(Default)]
pub(in super::super) struct Interrupted(BTreeMap<u64, BTreeMap<String, Program>>);

impl Interrupted {
    fn of(&mut self, start: &Start) -> &mut Program {
        self.0.entry(run_of(start)).or_default().entry(program_of(start).to_owned()).or_default()
    }

    /// Takes the names of the tests that passed on a lost worker out of a lease.
    pub(in super::super) fn resume(&mut self, start: &mut Start) {
        if !start.confirms && !start.company.is_empty() {
            let names = std::mem::take(&mut start.company);
            let program = self.of(start);
            program.is_interrupted = true;
            // The nearest ones come first, and are dropped last.
            names.into_iter().rev().for_each(|name| program.add(name));
        }
    }

    pub(super) fn forget(&mut self, run: u64) {
        self.0.remove(&run);
    }
}

impl Keeper {
    fn shared_program(&mut self, start: &Start) -> Option<&mut Program> {
        self.program(start).is_some_and(|program| program.together).then(|| self.runners.interrupted.of(start))
    }

    /// Notes that the runner that had this test was killed.
    pub(super) fn note_kill(&mut self, start: &Start) {
        self.shared_program(start).into_iter().for_each(|program| program.is_interrupted = true);
    }

    /// Notes the result of a test. Returns the tests to check it with, if it may have failed for lack of them.
    pub(super) fn lacking_company(&mut self, start: &Start, result: &TestResult) -> Option<Vec<String>> {
        // The failure of a suspect explains a crash, which a later pass must not undo.
        let is_final = start.confirms || result.after_tests || self.runners.suspects.has_crash(start);
        let program = self.shared_program(start)?;
        match result.outcome {
            Outcome::Passed => program.add(programs::of_item(&start.item).1.to_owned()),
            Outcome::Crashed if result.signal == libc::SIGKILL.unsigned_abs() => program.is_interrupted = true,
            Outcome::Suspect if result.crash.is_empty() => program.is_interrupted = true,
            Outcome::Failed if program.is_interrupted && !is_final && !program.passed.is_empty() => {
                let company = program.passed.iter().cloned().collect();
                // A later test may need this one, and fail before its check has ended.
                program.add(programs::of_item(&start.item).1.to_owned());
                return Some(company);
            }
            _ => {}
        }
        None
    }
}
