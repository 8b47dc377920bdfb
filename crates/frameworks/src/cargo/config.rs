//! Reads cargo's configuration: `--config`, variables, and files. Stable cargo has no command that prints it.
//!
//! Whatever cannot be read is left out, because cargo itself then reports it and builds nothing.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use muster_input::text;
use toml::{Table, Value};

use crate::limits::CONFIG_FILE_BYTES_MAX;

/// Names of a configuration file in a `.cargo` directory. Cargo prefers the old one.
const NAMES: [&str; 2] = ["config", "config.toml"];

/// Reads an environment variable.
pub(super) type Variables<'a> = &'a dyn Fn(&str) -> Option<String>;

/// All sources of settings. In each list, the first has the highest priority.
pub(super) struct Config<'a> {
    pub(super) cwd: &'a Path,
    pub(super) variable: Variables<'a>,
    options: Vec<Layer>,
    files: Vec<Layer>,
}

struct Layer {
    /// Directory to which its paths are relative.
    base: PathBuf,
    table: Value,
}

/// Value of one key in one source.
pub(super) struct Setting<'a> {
    pub(super) value: Value,
    base: &'a Path,
}

impl<'a> Config<'a> {
    pub(super) fn read(cwd: &'a Path, args: &[String], variable: Variables<'a>) -> Self {
        let (mut options, mut files) = (Vec::new(), Vec::new());
        for option in values_of("--config", args).into_iter().rev() {
            let path = cwd.join(option);
            match option.parse() {
                Ok(table) if !path.exists() => add(&mut options, table, (cwd, cwd), &mut BTreeSet::new()),
                _ => load(&mut options, &path, &mut BTreeSet::new()),
            }
        }
        let home = variable("CARGO_HOME").filter(|home| !home.is_empty());
        let home = home.or_else(|| Some(variable("HOME")? + "/.cargo")).map(|home| cwd.join(home));
        let mut seen = BTreeSet::new();
        for dir in cwd.ancestors().map(|dir| dir.join(".cargo")).chain(home) {
            if let Some(path) = NAMES.iter().map(|name| dir.join(name)).find(|path| path.is_file()) {
                load(&mut files, &path, &mut seen);
            }
        }
        Self { cwd, variable, options, files }
    }

    /// Returns the values of a key such as `build.target` in all sources, the one that counts first.
    pub(super) fn all(&self, key: &[&str]) -> Vec<Setting<'_>> {
        let above_files = self.options.iter().filter_map(|layer| layer.get(key));
        let above_files = above_files.chain(self.in_variable(&variable_for(key)));
        above_files.chain(self.files.iter().filter_map(|layer| layer.get(key))).collect()
    }

    pub(super) fn get(&self, key: &[&str]) -> Option<Setting<'_>> {
        self.all(key).into_iter().next()
    }

    /// Returns the value that `--config` gives to a key.
    pub(super) fn in_options(&self, key: &[&str]) -> Option<Setting<'_>> {
        self.options.iter().find_map(|layer| layer.get(key))
    }

    pub(super) fn in_variable(&self, name: &str) -> Option<Setting<'_>> {
        (self.variable)(name).map(|text| Setting { value: Value::String(text), base: self.cwd })
    }

    /// Returns the triples and conditions that have a table below `target`.
    pub(super) fn target_tables(&self) -> BTreeSet<&str> {
        let tables = self.options.iter().chain(&self.files).filter_map(|layer| layer.table.get("target")?.as_table());
        tables.flat_map(Table::keys).map(String::as_str).collect()
    }

    /// Returns the program that cargo starts as `rustc` or `rustdoc`.
    pub(super) fn tool(&self, name: &str) -> String {
        let setting = self.in_variable(&name.to_uppercase()).or_else(|| self.get(&["build", name]));
        setting.and_then(|setting| Some(setting.program(setting.value.as_str()?))).unwrap_or_else(|| name.to_owned())
    }
}

impl Layer {
    fn get(&self, key: &[&str]) -> Option<Setting<'_>> {
        let value = key.iter().try_fold(&self.table, |table, name| table.get(name))?;
        Some(Setting { value: value.clone(), base: &self.base })
    }
}

impl Setting<'_> {
    pub(super) fn words(&self) -> Vec<String> {
        match &self.value {
            Value::String(line) => line.split_whitespace().map(str::to_owned).collect(),
            Value::Array(all) => all.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the words as a command that can be started in any directory.
    pub(super) fn command(&self) -> Vec<String> {
        let mut words = self.words();
        if let Some(program) = words.first_mut() {
            *program = self.program(program);
        }
        words
    }

    fn program(&self, name: &str) -> String {
        if name.contains('/') { self.base.join(name).to_string_lossy().into_owned() } else { name.to_owned() }
    }
}

fn load(layers: &mut Vec<Layer>, path: &Path, seen: &mut BTreeSet<PathBuf>) {
    // Files may include each other.
    if !path.canonicalize().is_ok_and(|path| seen.insert(path)) {
        return;
    }
    let table = text::read(path, CONFIG_FILE_BYTES_MAX).ok().flatten().and_then(|text| text.parse().ok());
    if let Some((table, dir)) = table.zip(path.parent()) {
        add(layers, table, (dir, dir.parent().unwrap_or(dir)), seen);
    }
}

/// Adds a table, and after it the files that it includes from `dir`.
fn add(layers: &mut Vec<Layer>, mut table: Table, (dir, base): (&Path, &Path), seen: &mut BTreeSet<PathBuf>) {
    let included = table.remove("include");
    layers.push(Layer { base: base.to_owned(), table: Value::Table(table) });
    let included = included.iter().filter_map(Value::as_array).flatten().rev();
    for path in included.filter_map(|file| file.get("path").unwrap_or(file).as_str()) {
        load(layers, &dir.join(path), seen);
    }
}

/// Returns the name of the variable that sets a key.
pub(super) fn variable_for(key: &[&str]) -> String {
    format!("CARGO_{}", key.join("_").to_uppercase().replace(['-', '.'], "_"))
}

/// Returns the values of an option, given as `--name VALUE` or `--name=VALUE`.
pub(super) fn values_of<'a>(option: &str, args: &'a [String]) -> Vec<&'a str> {
    let (mut values, mut words) = (Vec::new(), args.iter().map(String::as_str));
    while let Some(word) = words.next() {
        match word.strip_prefix(option) {
            Some("") => values.extend(words.next()),
            Some(rest) => values.extend(rest.strip_prefix('=')),
            None => {}
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_have_the_priorities_of_cargo() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let cwd = dir.path().join("a");
        for (name, text) in [
            ("a/ci.toml", "k = '2'"),
            ("a/.cargo/config", "k = '4'\ninclude = ['x.toml', { path = 'y.toml' }, 'missing.toml']"),
            ("a/.cargo/config.toml", "k = 'not read'"),
            ("a/.cargo/y.toml", "k = '5'\ninclude = ['../.cargo/y.toml']"),
            ("a/.cargo/x.toml", "k = '6'"),
            (".cargo/config.toml", "k = '7'"),
        ] {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a directory")).expect("writable");
            std::fs::write(path, text).expect("writable");
        }
        let variable = |name: &str| (name == "CARGO_K").then(|| "3".to_owned());
        let config = Config::read(&cwd, &["--config", "ci.toml", "--config=k='1'"].map(str::to_owned), &variable);
        assert_eq!(config.all(&["k"]).iter().flat_map(Setting::words).collect::<String>(), "1234567");
    }
}
