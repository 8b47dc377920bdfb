//! Finds pytest-xdist's `-n` before pytest starts, because the slots must exist by then.
//!
//! The plugin keeps the exact limit. Mistakes in options or files are left for pytest to report.

use std::path::Path;

use muster_input::text;
use toml::Value;

use super::detect::config_file;
use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Returns the number that `-n` gives in the arguments, in `PYTEST_ADDOPTS` (`added`), or in `addopts`.
pub fn processes_wanted(arguments: &[String], added: &str, cwd: &Path) -> Option<u32> {
    let given = [&split(added), arguments].concat();
    let words = [addopts(&given, cwd).unwrap_or_default(), given].concat();
    values(&words, "-n", "--numprocesses").last()?.parse().ok()
}

fn split(text: &str) -> Vec<String> {
    shlex::split(text).unwrap_or_default()
}

fn values<'a>(words: &'a [String], short: &'a str, long: &'a str) -> impl Iterator<Item = &'a str> {
    words.iter().enumerate().filter_map(move |(at, word)| {
        match word.strip_prefix(long).or_else(|| word.strip_prefix(short))? {
            "" => words.get(at + 1).map(String::as_str),
            rest => Some(rest.strip_prefix('=').unwrap_or(rest)),
        }
    })
}

fn addopts(given: &[String], cwd: &Path) -> Option<Vec<String>> {
    if let Some(own) = values(given, "-o", "--override-ini").filter_map(|value| value.strip_prefix("addopts=")).last() {
        return Some(split(own));
    }
    let named = values(given, "-c", "--config-file").last().map(|name| cwd.join(name));
    let first = given.first().map(|word| cwd.join(word)).filter(|path| path.exists());
    let path = named.or_else(|| first.as_deref().unwrap_or(cwd).ancestors().find_map(config_file))?;
    // Reading a pipe would leave nothing for pytest.
    let text = path.is_file().then(|| text::read(&path, CONFIG_FILE_BYTES_MAX).ok())???;
    if path.extension().is_some_and(|extension| extension == "toml") { in_toml(&text) } else { in_ini(&text) }
}

fn in_toml(text: &str) -> Option<Vec<String>> {
    let document = Value::Table(text.parse().ok()?);
    let pytest = document.get("tool").unwrap_or(&document).get("pytest")?;
    match pytest.get("ini_options").unwrap_or(pytest).get("addopts")? {
        // `["-n 4"]` is common, and works.
        Value::Array(words) => Some(words.iter().filter_map(Value::as_str).flat_map(split).collect()),
        value => value.as_str().map(split),
    }
}

fn in_ini(text: &str) -> Option<Vec<String>> {
    let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with(['#', ';']));
    let section = lines.skip_while(|line| !line.starts_with("[pytest]") && !line.starts_with("[tool:pytest]")).skip(1);
    let mut section = section.take_while(|line| !line.starts_with('['));
    let first = section.find_map(|line| line.strip_prefix("addopts")?.trim_start().strip_prefix(['=', ':']))?;
    let rest = section.take_while(|line| line.starts_with([' ', '\t']));
    Some(split(&std::iter::once(first).chain(rest).collect::<Vec<_>>().join("\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted(file: &str, text: &str, added: &str, arguments: &str) -> Option<u32> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        std::fs::create_dir(dir.path().join("api")).expect("made");
        std::fs::write(dir.path().join(file), text).expect("written");
        processes_wanted(&split(arguments), added, dir.path())
    }

    #[test]
    fn each_kind_of_file_gives_the_number() {
        for (file, text, arguments) in [
            ("pytest.ini", "[pytest]\r\naddopts = -q\r\n\r\n  # -n 3\r\n\t-n 8\r\nother = -n 5\r\n", ""),
            ("setup.cfg", "[other]\naddopts = -n3\n[tool:pytest]\naddopts: --numprocesses=8", "api"),
            ("pyproject.toml", "[tool.pytest.ini_options]\naddopts = '-n8 -m \"not -n3\"'", ""),
            ("pyproject.toml", "[tool.pytest]\naddopts = ['-n', '8']", ""),
            ("api/pytest.toml", "[pytest]\naddopts = ['-n 8']", "api"),
            ("ci.ini", "[pytest]\naddopts = -n=8", "-c ci.ini"),
        ] {
            assert_eq!(wanted(file, text, "", arguments), Some(8), "{text}");
        }
        assert_eq!(wanted("tox.ini", "[pytest]\n[other]\naddopts = -n3", "", ""), None);
    }

    #[test]
    fn last_option_counts() {
        let wanted = |added, arguments| wanted("pytest.ini", "[pytest]\naddopts = -n 8", added, arguments);
        assert_eq!([wanted("-n 6", ""), wanted("-n 6", "-n 4")], [Some(6), Some(4)]);
        assert_eq!([wanted("", "-n auto"), wanted("", "-o addopts="), wanted("", "-c /dev/null")], [None; 3]);
    }
}
