//! Writes the profile that `-coverprofile` requests. The programs append to it when they end. `go test` itself only
//! provides the first line and, in newer versions, the data for packages without tests.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::go::request::Request;

/// Coverage profile of a run.
pub(super) struct Profile {
    /// Path that the user has requested.
    path: String,
    /// File to which Go writes.
    gos: PathBuf,
    /// True if the file has its first line.
    begun: Mutex<bool>,
}

impl Profile {
    /// Returns the profile of a request, if it asks for one. `work` is a directory that exists while Go builds.
    pub(super) fn of(request: &Request<'_>, work: &Path) -> Option<Self> {
        let path = request.arguments.profile_in(request.cwd)?.to_string_lossy().into_owned();
        let begun = request.goes_on && Path::new(&path).exists();
        Some(Self { path, gos: work.join("coverage"), begun: Mutex::new(begun) })
    }

    /// Returns the option for Go.
    pub(super) fn flag(&self) -> String {
        format!("-coverprofile={}", self.gos.display())
    }

    pub(super) fn path(&self) -> &str {
        &self.path
    }

    /// Starts a new file before the first program appends to it.
    pub(super) fn begin(&self) -> io::Result<()> {
        let mut begun = self.begun.lock().unwrap_or_else(PoisonError::into_inner);
        if !*begun {
            // Go writes this line before it builds anything.
            let (first, _) = self.gos()?;
            let written = fs::write(&self.path, first);
            written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", self.path)))?;
            *begun = true;
        }
        Ok(())
    }

    /// Appends the data that Go has written. Called after Go has finished building.
    pub(super) fn end(&self) -> io::Result<()> {
        if !self.gos.exists() {
            // Go failed before it built anything, and has printed the reason.
            return Ok(());
        }
        self.begin()?;
        File::options().append(true).open(&self.path)?.write_all(self.gos()?.1.as_bytes())
    }

    /// Returns the profile that Go has written: the first line, and the others.
    fn gos(&self) -> io::Result<(String, String)> {
        let text = fs::read_to_string(&self.gos)?;
        let at = text.find('\n').map_or(text.len(), |at| at + 1);
        Ok((text[..at].to_owned(), text[at..].to_owned()))
    }
}
