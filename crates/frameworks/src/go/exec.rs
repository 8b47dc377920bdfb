//! Finds the command with which Go would start the test programs, as in `-exec sudo`. muster takes its place while Go
//! builds, and later starts the programs with it.

use std::env;

use super::settings;

/// Returns the words before a program's path, or none if Go starts it directly. `given` is the value of `-exec`.
///
/// # Errors
/// Returns a message if a quote is not closed.
pub(super) fn wrapper(given: Option<&str>) -> Result<Vec<String>, String> {
    let in_flags = settings::flag_value("exec");
    match given.or(in_flags.as_deref()).filter(|command| !command.is_empty()) {
        Some(command) => shlex::split(command).ok_or_else(|| format!("-exec {command}: a quote is not closed")),
        None => Ok(Vec::from_iter(of_platform())),
    }
}

/// Returns the program that Go looks for if it builds for another platform, such as `go_js_wasm_exec`.
fn of_platform() -> Option<String> {
    let name = format!("go_{}_{}_exec", settings::get("GOOS").as_deref().unwrap_or("linux"), settings::get("GOARCH")?);
    env::split_paths(&env::var_os("PATH")?).any(|dir| dir.join(&name).is_file()).then_some(name)
}
