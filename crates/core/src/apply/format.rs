//! Reduces a command to the format in which its entry was written. While a member reads only an older format, entries
//! are written in that format. Fields that the format does not have are left out here, so that all states stay the
//! same.

use muster_proto::v1::Command;
use muster_proto::v1::command::Kind;
use muster_proto::version::first_format;

/// Removes fields that the format does not have, and fields that no command may set.
pub(super) fn as_written(format: u32, command: &mut Command) {
    if let Some(Kind::FinishAttempts(command)) = &mut command.kind {
        command.reports.iter_mut().for_each(|report| report.cause = None);
    }
    // Only entries that were never written have no format.
    command.kind.take_if(|kind| format > 0 && first_format(kind) > format);
    if let Some(Kind::OpenRun(command)) = command.kind.as_mut().filter(|_| (1..5).contains(&format)) {
        for runner in command.options.iter_mut().flat_map(|options| &mut options.runner) {
            (runner.writes, runner.writes_in_copy) = (Vec::new(), false);
            runner.programs.iter_mut().for_each(|program| program.twins.clear());
        }
    }
    if let Some(Kind::RegisterWorker(command)) = command.kind.as_mut().filter(|_| (1..8).contains(&format)) {
        command.serial_groups = false;
    }
    if let Some(Kind::RegisterWorker(command)) = command.kind.as_mut().filter(|_| (1..9).contains(&format)) {
        (command.program_leases_max, command.one_at_a_time) = (0, false);
    }
    if format != 1 {
        return;
    }
    match &mut command.kind {
        Some(Kind::FinishAttempts(command)) => {
            command.reports.iter_mut().for_each(|report| report.ends_run = false);
        }
        Some(Kind::RegisterWorker(command)) => command.certified = false,
        Some(Kind::OpenRun(command)) => {
            let runner = command.options.as_mut().and_then(|options| options.runner.as_mut());
            if let Some(runner) = runner {
                runner.one_at_a_time = false;
                for program in &mut runner.programs {
                    program.args.clear();
                    program.tests = 0;
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_of_format_five_are_left_out_before() {
        use muster_proto::v1::{OpenRun, RunOptions, RunnerSpec, TestProgram};
        let open = |runner| {
            let options = Some(RunOptions { runner: Some(runner), ..RunOptions::default() });
            Command { kind: Some(Kind::OpenRun(Box::new(OpenRun { options, ..OpenRun::default() }))) }
        };
        let programs = vec![TestProgram { twins: vec!["a".into()], ..TestProgram::default() }];
        let new =
            open(RunnerSpec { programs, writes: vec!["--html".into()], writes_in_copy: true, ..RunnerSpec::default() });
        let old = open(RunnerSpec { programs: vec![TestProgram::default()], ..RunnerSpec::default() });
        for (format, wanted) in [(4, &old), (5, &new)] {
            let mut command = new.clone();
            as_written(format, &mut command);
            assert_eq!(command, *wanted, "{format}");
        }
    }
}
