//! Directories and profiles of coverage. From version 1.20 on, Go gives each process of a test program a directory,
//! in which the process and its children leave their counts.
//!
//! Go removes that directory with its build. So muster keeps a template of it, and fills a new one for each process.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::files::{room, second};
use crate::capture::Start;

/// Variable that names the directory. In the description of a program, it names the template.
pub const VARIABLE: &str = "GOCOVERDIR";
const FLAG: &str = "-test.gocoverdir=";
/// File in the directory that lists all packages of `-coverpkg`, also those that the program does not import.
const LIST: &str = "metafiles.txt";

/// Content of [`LIST`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct List {
    import_paths: Option<Vec<String>>,
    /// For each package, the file that describes its statements. In a template, the paths are relative.
    meta_file_fragments: Option<Vec<PathBuf>>,
}

impl List {
    fn in_dir(dir: &Path) -> io::Result<Option<Self>> {
        let text = read(&dir.join(LIST))?;
        Ok(text.map(|text| serde_json::from_slice(&text)).transpose()?)
    }

    fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        self.meta_file_fragments.iter_mut().flatten()
    }

    fn write_in(&self, dir: &Path) -> io::Result<()> {
        fs::write(dir.join(LIST), serde_json::to_vec(self)?)
    }
}

fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some),
    }
}

/// Returns the directory that Go has made for this start, or its template.
pub(super) fn dir_of(start: &Start) -> Option<&str> {
    start.added(&[]).find_map(|(key, value)| (key == VARIABLE).then_some(value))
}

/// Replaces Go's directory in the variable with a template in `home`. `own` is the directory of the kept program.
pub(super) fn keep(start: &mut Start, own: &Path, home: &Path) -> io::Result<()> {
    let is_gos = |dir: &str| start.args.iter().any(|word| word.strip_prefix(FLAG) == Some(dir));
    let Some((_, dir)) = start.env.iter_mut().find(|(key, dir)| key == VARIABLE && is_gos(dir)) else { return Ok(()) };
    let template = match List::in_dir(Path::new(dir))? {
        Some(list) => keep_list(list, home)?,
        None => own.to_owned(),
    };
    *dir = template.to_string_lossy().into_owned();
    Ok(())
}

/// Keeps a list with its files, and returns their directory. All programs of a build share it.
fn keep_list(mut list: List, home: &Path) -> io::Result<PathBuf> {
    let template = home.join(format!("cover-{:032x}", xxh3_128(&serde_json::to_vec(&list)?)));
    if template.is_dir() {
        return Ok(template);
    }
    let new = room(home, "cover")?;
    for (number, file) in list.files().enumerate() {
        let name = PathBuf::from(number.to_string());
        second(file, &new.join(&name))?;
        *file = name;
    }
    list.write_in(&new)?;
    match fs::rename(&new, &template) {
        // The process of another program was faster.
        Err(_) if template.is_dir() => fs::remove_dir_all(&new)?,
        renamed => renamed?,
    }
    Ok(template)
}

/// Returns the files of a template that a worker needs.
///
/// # Errors
/// When the template cannot be read.
pub fn files_of(template: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(mut list) = List::in_dir(template)? else { return Ok(Vec::new()) };
    Ok(list.files().map(|name| template.join(name)).chain([template.join(LIST)]).collect())
}

/// Directory of one process. Dropping this value removes it.
#[derive(Debug)]
pub struct CoverDir(PathBuf);

impl CoverDir {
    /// Creates a directory in `parent` from a template. A template that does not exist counts as empty.
    ///
    /// # Errors
    /// When the template cannot be read, or the directory cannot be written.
    pub fn create(parent: &Path, template: &Path) -> io::Result<Self> {
        let create = || -> io::Result<Self> {
            let dir = Self(room(parent, "gocoverdir")?);
            if let Some(mut list) = List::in_dir(template)? {
                list.files().for_each(|file| *file = template.join(&*file));
                list.write_in(&dir.0)?;
            }
            Ok(dir)
        };
        create().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot create {VARIABLE} in {}: {error}", parent.display()))
        })
    }

    /// Returns the argument for the program.
    pub fn flag(&self) -> String {
        format!("{FLAG}{}", self.0.display())
    }

    /// Returns the variable for the program and its children.
    pub fn variable(&self) -> (String, String) {
        (VARIABLE.to_owned(), self.0.to_string_lossy().into_owned())
    }
}

impl Drop for CoverDir {
    fn drop(&mut self) {
        // A child may still write here. What is left is removed with the parent directory.
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Adds the profile `own` of a process to that of the run, if it exists, and removes it. Skips its first line with the
/// mode, which is the same in both.
///
/// # Errors
/// When a profile cannot be read or written.
pub fn add_profile(own: &Path, all: &Path) -> io::Result<()> {
    let add = || -> io::Result<()> {
        let Some(text) = read(own)? else { return Ok(()) };
        fs::remove_file(own)?;
        let head = text.iter().position(|byte| *byte == b'\n').map_or(text.len(), |at| at + 1);
        let mut profile = File::options().append(true).open(all)?;
        // Other packages may end at the same time. Closing the file releases the lock.
        flock(&profile, FlockOperation::LockExclusive)?;
        profile.write_all(&text[head..])
    };
    add().map_err(|error| io::Error::other(format!("cannot add coverage to {}: {error}", all.display())))
}

/// Returns the percentage that a program prints at its end: `coverage: 66.7% of statements`.
pub fn told_in(text: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(text);
    let told = text.lines().find_map(|line| line.strip_prefix("coverage: "))?;
    Some(crate::printable(told.trim().as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_merge_without_first_lines() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (own, all) = (dir.path().join("own"), dir.path().join("all"));
        fs::write(&all, "mode: set\n").expect("writable");
        for line in ["m/a.go:1.2,3.4 1 1\n", "m/b.go:1.2,3.4 1 0\n"] {
            fs::write(&own, format!("mode: set\n{line}")).expect("writable");
            add_profile(&own, &all).expect("added");
        }
        add_profile(&own, &all).expect("a process that crashed has none");
        let text = fs::read_to_string(&all).expect("there");
        assert_eq!(text, "mode: set\nm/a.go:1.2,3.4 1 1\nm/b.go:1.2,3.4 1 0\n");
    }

    #[test]
    fn percentages_are_found() {
        assert_eq!(
            told_in(b"bye\ncoverage: 66.7% of statements in ./...\n").as_deref(),
            Some("66.7% of statements in ./...")
        );
        assert_eq!(told_in(b"my coverage: 1%\n"), None);
    }
}
