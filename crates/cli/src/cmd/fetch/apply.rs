//! Writes and deletes the files of the project, as the merge has decided.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use super::download::Contents;
use super::merge::{Merged, Version};
use super::{local, profile};
use crate::report::sanitise;
use crate::workspace::shown;

/// Returns the paths that were written or deleted, and a reason for each of the others.
pub(super) async fn all<'a>(
    merged: &Merged<'a>,
    mut contents: Contents<'a>,
    root: &Path,
) -> (Vec<PathBuf>, Vec<String>) {
    let (mut done, mut failed) = (Vec::new(), Vec::new());
    let mut note = |below: &Path, result: io::Result<()>| match result {
        Ok(()) => done.push(below.to_owned()),
        Err(error) => failed.push(format!("{} ({})", shown(below), sanitise::line(&error.to_string()))),
    };
    for (below, version) in &merged.steps {
        note(below, one(version, &mut contents, root, below).await);
    }
    if let Some((below, versions)) = &merged.profile {
        note(below, joined(versions, &mut contents, root, below).await);
    }
    (done, failed)
}

async fn one<'a>(version: &Version<'a>, contents: &mut Contents<'a>, root: &Path, below: &Path) -> io::Result<()> {
    let Some(file) = version.file else { return local::delete(root, below) };
    let mut content = contents.of(version).await?;
    local::write(root, below, file.executable, |to| io::copy(&mut content, to).map(drop))
}

async fn joined<'a>(
    versions: &[Version<'a>],
    contents: &mut Contents<'a>,
    root: &Path,
    below: &Path,
) -> io::Result<()> {
    let mut texts = vec![Vec::new(); versions.len()];
    for (version, text) in versions.iter().zip(&mut texts) {
        contents.of(version).await?.read_to_end(text)?;
    }
    local::write(root, below, false, |to| to.write_all(&profile::join(&texts)))
}
