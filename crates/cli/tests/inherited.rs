//! Tests get the settings of the process that has started muster, as with the plain tool.

use std::os::unix::process::CommandExt;

use rustix::thread::disable_transparent_huge_pages;

use crate::support::Sandbox;

#[test]
fn huge_pages_stay_as_the_caller_has_them() {
    for (is_disabled, shown) in [(false, "1"), (true, "0")] {
        let sandbox = Sandbox::new();
        sandbox.write("jobs.txt", "cp /proc/self/status status\n");
        let mut command = sandbox.muster(["run", "--cmds", "jobs.txt"]);
        #[expect(unsafe_code, reason = "the setting is for the whole process, so only the child may change it")]
        // SAFETY: the closure makes one system call.
        unsafe {
            command.pre_exec(move || Ok(disable_transparent_huge_pages(is_disabled)?));
        }
        sandbox.start_command("run", command).wait().exits(0);
        let status = sandbox.read("status");
        assert!(status.contains(&format!("THP_enabled:\t{shown}\n")), "{status}");
    }
}
