//! The table `[workspace]` in `muster.toml`, about the files of a project on other machines.

use std::path::{Component, Path};

use muster_input::{Document, FileError};

use crate::config;
use crate::limits::WORKSPACE_KEY_FILES_MAX;

/// Settings of a project for its files on other machines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// Command for `sh -c` that runs in the copied files before the first test.
    pub prepare: Option<String>,
    /// Files that determine the result of the command. It runs again only if one of them changes. If the list is empty,
    /// all files count.
    pub key: Vec<String>,
    /// Files, directories and globs that are sent even if git ignores them.
    pub include: Vec<String>,
    /// Files, directories and globs that come back if tests write them.
    pub fetch: Vec<String>,
}

/// Reads the settings from a `muster.toml`; there are none if it does not exist.
///
/// # Errors
/// Fails if the file cannot be used. The error says where and why.
pub fn read(path: &Path) -> Result<Config, FileError> {
    config::read(path)?.map_or_else(|| Ok(Config::default()), |file| of(&file))
}

fn of(file: &Document) -> Result<Config, FileError> {
    let Some(section) = file.section()?.table("workspace")? else { return Ok(Config::default()) };
    section.only(&["fetch", "include", "key", "prepare"])?;
    let prepare = section.text("prepare")?.map(|command| command.into_owned());
    if prepare.as_ref().is_some_and(|command| command.trim().is_empty() || command.contains('\0')) {
        return Err(section.wrong("prepare", "is not a command"));
    }
    let key = section.texts("key")?.unwrap_or_default();
    if key.len() > WORKSPACE_KEY_FILES_MAX {
        return Err(section.wrong_key("key", &format!("names more than {WORKSPACE_KEY_FILES_MAX} files")));
    }
    if !key.is_empty() && prepare.is_none() {
        return Err(section.wrong_key("key", "requires `prepare`"));
    }
    let patterns = |name| {
        let patterns = section.texts(name)?.unwrap_or_default();
        let is_inside = |part: Component<'_>| matches!(part, Component::Normal(_) | Component::CurDir);
        if patterns.iter().any(|pattern| pattern.is_empty() || !Path::new(pattern).components().all(is_inside)) {
            return Err(section.wrong(name, "must name files below the project's root"));
        }
        Ok(patterns)
    };
    Ok(Config { prepare, key, include: patterns("include")?, fetch: patterns("fetch")? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_workspace_section_refused() {
        let path = Path::new("/p/muster.toml");
        let read = |text: &str| config::parse(path, text).and_then(|file| of(&file)).map_err(|error| error.to_string());
        assert_eq!(read("[adapters.x]\n"), Ok(Config::default()));
        let config = Config { prepare: Some("pip install".into()), key: vec!["a.txt".into()], ..Config::default() };
        assert_eq!(read("[workspace]\nprepare = \"pip install\"\nkey = [\"a.txt\"]\n"), Ok(config));
        for wrong in [
            "workspace = 1",
            "[workspace]\nprepare = \" \"",
            "[workspace]\nkey = [\"a\"]",
            "[workspace]\nprepare = \"x\"\nkey = [{}]",
            "[workspace]\nfetch = [\"../a\"]",
            "[workspace]\nprepared = \"x\"",
        ] {
            let error = read(wrong).expect_err(wrong);
            assert!(error.starts_with("/p/muster.toml:") && error.contains("`workspace"), "{error}");
        }
    }
}
