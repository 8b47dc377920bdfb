//! Limits the size of the worker's git repositories. They gain objects with every revision.

use std::path::Path;
use std::{fs, io};

/// Removes the repositories that were used least recently, until the rest has at most `bytes_max`.
pub(super) fn shrink(dir: &Path, bytes_max: u64) -> io::Result<()> {
    let mut repositories = Vec::new();
    for entry in fs::read_dir(dir)? {
        // Each checkout writes an index into its repository.
        let entry = entry?;
        repositories.push((entry.metadata()?.modified()?, entry.path()));
    }
    repositories.sort();
    let mut kept = 0;
    for (_, path) in repositories.into_iter().rev() {
        let bytes = size(&path)?;
        if kept + bytes <= bytes_max {
            kept += bytes;
            continue;
        }
        if bytes > bytes_max {
            tracing::warn!(bytes, "a git repository is larger than --cache-bytes: the next run fetches it again");
        }
        // The rest of an interrupted removal must not be taken for a repository.
        let removed = path.with_extension("removed");
        fs::rename(&path, &removed)?;
        fs::remove_dir_all(removed)?;
    }
    Ok(())
}

fn size(path: &Path) -> io::Result<u64> {
    let metadata = path.symlink_metadata()?;
    if metadata.is_dir() { fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum() } else { Ok(metadata.len()) }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn oldest_repository_is_removed() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [old, new] = ["old", "new"].map(|name| dir.path().join(name));
        for repository in [&old, &new] {
            fs::create_dir_all(repository.join("objects"))?;
            fs::write(repository.join("objects/a"), [0; 100])?;
        }
        fs::File::open(&old)?.set_modified(SystemTime::UNIX_EPOCH)?;
        shrink(dir.path(), 150)?;
        assert!(new.exists() && fs::read_dir(&dir)?.count() == 1);
        Ok(())
    }
}
