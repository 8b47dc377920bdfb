//! Places that keep backups: a folder, or a prefix in an S3 bucket. In both, a backup is complete or absent.

mod folder;
mod location;
mod s3;
mod s3_settings;
mod s3_upload;

use std::io::{self, Read, Write};

pub use location::Location;

use crate::error::cannot;
use crate::limits::BACKUPS_MAX;
use crate::name::Name;

/// A backup in a store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// Its name.
    pub name: Name,
    /// Its size.
    pub bytes: u64,
}

/// An opened store.
pub struct Store {
    location: Location,
    backend: Backend,
}

enum Backend {
    Folder(folder::Folder),
    S3(Box<s3::S3>),
}

impl Store {
    /// Reads the settings of a store. Does not access the store.
    ///
    /// # Errors
    /// Fails if a variable for S3 is missing or invalid.
    pub fn open(location: &Location) -> io::Result<Self> {
        let backend = match location {
            Location::Folder(dir) => Backend::Folder(folder::Folder(dir.clone())),
            Location::S3 { bucket, prefix } => {
                Backend::S3(Box::new(s3::S3::new(bucket, prefix).map_err(cannot("use", location))?))
            }
        };
        Ok(Self { location: location.clone(), backend })
    }

    /// Returns the path or `s3://` address of a backup.
    pub fn address(&self, name: &str) -> String {
        format!("{}/{name}", self.location.to_string().trim_end_matches('/'))
    }

    /// Returns the backups by cluster, oldest first. Ignores other files.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn list(&self) -> io::Result<Vec<Entry>> {
        let mut entries = Vec::new();
        let each = |name: &str, bytes: u64| {
            entries.extend(Name::parse(name).map(|name| Entry { name, bytes }));
            if entries.len() > BACKUPS_MAX {
                return Err(io::Error::other(format!("it has more than {BACKUPS_MAX} backups: remove some")));
            }
            Ok(())
        };
        let listed = match &self.backend {
            Backend::Folder(folder) => folder.list(each),
            Backend::S3(s3) => s3.list(each),
        };
        listed.map_err(cannot("list", &self.location))?;
        entries.sort();
        Ok(entries)
    }

    /// Opens a backup.
    ///
    /// # Errors
    /// Fails if it does not exist or cannot be read.
    pub fn get(&self, name: &str) -> io::Result<Box<dyn Read>> {
        let opened = match &self.backend {
            Backend::Folder(folder) => folder.get(name),
            Backend::S3(s3) => s3.get(name),
        };
        opened.map_err(cannot("read", self.address(name)))
    }

    /// Stores what `fill` writes, and returns its size.
    pub(crate) fn put(&self, name: &str, fill: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<u64> {
        let stored = match &self.backend {
            Backend::Folder(folder) => folder.put(name, fill),
            Backend::S3(s3) => s3_upload::put(s3, name, fill),
        };
        stored.map_err(cannot("write a backup to", &self.location))
    }

    pub(crate) fn remove(&self, name: &str) -> io::Result<()> {
        let removed = match &self.backend {
            Backend::Folder(folder) => folder.remove(name),
            Backend::S3(s3) => s3.remove(name),
        };
        removed.map_err(cannot("remove", self.address(name)))
    }
}
