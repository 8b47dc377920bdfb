//! Decides whether the coverage of programs that LLVM has built can come back from the workers.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use muster_proto::raw_profiles::{self, EXTENSION, VARIABLE};
use muster_proto::v1::RunOptions;

use crate::out;
use crate::report::sanitise;
use crate::workspace::without_dots;

/// Asks the workers for the profiles that the variable names, or warns that they stay there.
/// Call it before the run's environment is encrypted.
pub(in super::super) fn ask_for(options: &mut RunOptions, root: &Path) {
    let RunOptions { runner: Some(runner), env, cwd, .. } = options else { return };
    // cargo's `[env]` can set it, too.
    let of_cargo = runner.programs.iter().flat_map(|program| &program.env).find(|own| own.key == VARIABLE);
    let of_run = || env.iter().find(|own| own.key == VARIABLE).map(|own| String::from_utf8_lossy(&own.value));
    let pattern = of_cargo.map(|own| own.value.as_str().into()).or_else(of_run).unwrap_or_default();
    if ["", "/dev/null"].contains(&&*pattern) {
        return;
    }
    if can_come_back(&Path::new(OsStr::from_bytes(cwd)).join(&*pattern), root) {
        runner.writes.push(VARIABLE.to_owned());
    } else {
        out::complain(&format!(
            "the coverage in {VARIABLE}={} stays on the workers; to get it, choose a path in the project, \
             such as {}/target/%p-%m.{EXTENSION}",
            sanitise::line(&pattern),
            sanitise::line(&root.to_string_lossy()),
        ));
    }
}

/// Fetched profiles get new names. A script would miss them if it reads one fixed name.
fn can_come_back(pattern: &Path, root: &Path) -> bool {
    let varies = pattern.file_name().is_some_and(|name| name.to_string_lossy().contains('%'));
    varies && raw_profiles::is_one(pattern) && without_dots(pattern).starts_with(root)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_varying_profiles_in_the_project_come_back() {
        let can = |pattern: &str| can_come_back(Path::new(pattern), Path::new("/p"));
        assert!(can("/p/target/p-%p-%2m.profraw") && can("/p/a/../%m.profraw"));
        assert_eq!(["/p/all.profraw", "/p/%p.raw", "/p/../%p.profraw", "/p/%p/a.profraw"].map(can), [false; 4]);
    }
}
