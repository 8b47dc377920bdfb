//! Finds the command with which Go would start the test programs, as in `-exec sudo`. muster takes its place while Go
//! builds, and later starts the programs with it.

use std::env;

/// Returns the words before a program's path, or none if Go starts it directly. `given` is the value of `-exec`.
///
/// # Errors
/// Returns a message if a quote is not closed.
pub(super) fn wrapper(given: Option<&str>) -> Result<Vec<String>, String> {
    let in_flags = value_in(&env::var("GOFLAGS").unwrap_or_default(), "exec");
    match given.or(in_flags.as_deref()).filter(|command| !command.is_empty()) {
        Some(command) => shlex::split(command).ok_or_else(|| format!("-exec {command}: a quote is not closed")),
        None => Ok(Vec::from_iter(of_platform())),
    }
}

/// Returns the last value of a flag in the text of `GOFLAGS`.
pub(super) fn value_in(flags: &str, name: &str) -> Option<String> {
    let values = fields(flags).filter_map(|flag| flag.trim_start_matches('-').strip_prefix(name)?.strip_prefix('='));
    values.last().map(str::to_owned)
}

/// Splits as Go does: a quote counts only at the start of a word, and nothing is escaped.
pub(super) fn fields(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        text = text.trim_ascii_start();
        let parts = match text.chars().next()? {
            quote @ ('\'' | '"') => text[1..].split_once(quote),
            _ => text.split_once(|char: char| char.is_ascii_whitespace()),
        };
        let word;
        (word, text) = parts.unwrap_or((text, ""));
        Some(word)
    })
}

/// Returns the program that Go looks for if it builds for another platform, such as `go_js_wasm_exec`.
fn of_platform() -> Option<String> {
    let name = format!("go_{}_{}_exec", env::var("GOOS").as_deref().unwrap_or("linux"), env::var("GOARCH").ok()?);
    env::split_paths(&env::var_os("PATH")?).any(|dir| dir.join(&name).is_file()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exec_is_found_beside_quotes() {
        let exec_in = |flags| value_in(flags, "exec");
        assert_eq!(exec_in("-run=it's -exec=sudo -skip=it's -toolexec=x").as_deref(), Some("sudo"));
        assert_eq!(exec_in("-exec=a '-exec=sudo -E'").as_deref(), Some("sudo -E"));
        assert_eq!(exec_in("-run=it's -exec=sudo").as_deref(), Some("sudo"));
    }
}
