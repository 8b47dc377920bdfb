//! Reads Go's settings, such as `GOFLAGS`: from the environment, or from the file that `go env -w` writes.

use std::path::PathBuf;
use std::{env, fs};

/// Returns the value of a setting. Asking `go env` would delay every run.
pub(super) fn get(name: &str) -> Option<String> {
    variable(name).or_else(|| {
        // Go, too, ignores a file that it cannot read.
        let text = fs::read(file()?).ok()?;
        let value = |line: &str| Some(line.strip_prefix(name)?.strip_prefix('=')?.to_owned());
        String::from_utf8_lossy(&text).lines().rev().find_map(value)
    })
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn file() -> Option<PathBuf> {
    if let Some(path) = variable("GOENV") {
        return (path != "off").then(|| path.into());
    }
    let dir = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")? + "/.config"))?;
    Some(PathBuf::from(dir).join("go/env"))
}

/// Returns the flags in `GOFLAGS`.
pub fn flags() -> Vec<String> {
    fields(&get("GOFLAGS").unwrap_or_default()).map(str::to_owned).collect()
}

/// Returns the last value of a flag in `GOFLAGS`.
pub(super) fn flag_value(name: &str) -> Option<String> {
    flags().iter().rev().find_map(|word| Some(flag_of(word)?.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
}

/// Returns a flag without its dashes, in the form of `go test`: without the prefix `test.` that test programs use.
pub(super) fn flag_of(word: &str) -> Option<&str> {
    let flag = word.strip_prefix('-')?;
    let flag = flag.strip_prefix('-').unwrap_or(flag);
    Some(flag.strip_prefix("test.").unwrap_or(flag)).filter(|flag| !flag.is_empty())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_leading_quotes_count() {
        let words: Vec<&str> = fields(" -run=it's\t'-exec=sudo -E' -skip=it's\\b ").collect();
        assert_eq!(words, ["-run=it's", "-exec=sudo -E", "-skip=it's\\b"]);
    }
}
