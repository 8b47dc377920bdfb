//! Other tests in the same process can make a test fail. So after such a failure, a pass is checked among those tests.

use muster_proto::limits::COMPANY_BYTES_MAX;
use muster_proto::v1::{Attempt, Outcome};

use crate::state::task::outcome_of;
use crate::state::{Run, Task};

/// Signal that comes from outside, as when memory runs out.
const SIGKILL: u32 = 9;

/// Returns true if the test failed on another worker, or has crashed its process.
pub(crate) fn needs_check(run: &Run, index: u32, task: &Task) -> bool {
    let is_own_crash = |attempt: &Attempt| {
        outcome_of(attempt) == Outcome::Crashed
            && attempt.report.as_ref().is_some_and(|report| report.signal != SIGKILL)
    };
    run.suspicion(index).is_some() || task.attempts().iter().any(is_own_crash)
}

/// Returns the names of the run's tests that share a process with this one, and its own, in listed order. Of a large
/// program, the nearest ones are named, and earlier ones first. Empty if there are no others.
pub(crate) fn of(run: &Run, index: u32, item: &str) -> Vec<String> {
    let Some((program, own)) = item.split_once(' ') else { return Vec::new() };
    let programs = run.options().runner.iter().flat_map(|runner| &runner.programs);
    if !programs.into_iter().any(|one| one.together && (one.name == program || one.name.is_empty())) {
        return Vec::new();
    }
    let mut bytes = 0;
    let mut name = |index: u32| {
        let item = run.task(index)?.spec().item;
        let (_, name) = item.split_once(' ').filter(|(of, _)| *of == program)?;
        bytes += name.len();
        (bytes <= COMPANY_BYTES_MAX).then(|| name.to_owned())
    };
    let mut names: Vec<String> = (0..index).rev().map_while(&mut name).collect();
    names.reverse();
    names.push(own.to_owned());
    names.extend((index + 1..u32::MAX).map_while(&mut name));
    if names.len() > 1 { names } else { Vec::new() }
}
