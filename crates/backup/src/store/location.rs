//! The address of a store, as users write it.

use std::fmt;
use std::path::{Path, PathBuf};

use muster_input::setting;

/// Address of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// An absolute path.
    Folder(PathBuf),
    /// `s3://BUCKET/PREFIX`.
    S3 {
        /// Name of the bucket.
        bucket: String,
        /// Empty, or ends with a slash.
        prefix: String,
    },
}

impl Location {
    /// Parses a path, which is relative to `base`, or `s3://BUCKET[/PREFIX]`.
    ///
    /// # Errors
    /// Says what is wrong with the text.
    pub fn parse(text: &str, base: &Path) -> Result<Self, String> {
        let text = setting::text(text)?;
        let form = "write a path, or s3://BUCKET/PREFIX with the server in AWS_ENDPOINT_URL";
        let Some(rest) = text.strip_prefix("s3://") else {
            if text.is_empty() || text.contains("://") || text.starts_with("s3:") {
                return Err(form.into());
            }
            let path = base.join(setting::path(text.as_ref(), std::env::home_dir().as_deref())?);
            return std::path::absolute(path).map(Self::Folder).map_err(|error| error.to_string());
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let is_name = bucket.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
        if bucket.is_empty() || !is_name || rest.split('/').any(|part| matches!(part, "." | "..")) {
            return Err(form.into());
        }
        let prefix = prefix.split('/').filter(|part| !part.is_empty()).flat_map(|part| [part, "/"]).collect();
        Ok(Self::S3 { bucket: bucket.into(), prefix })
    }

    /// Returns the store and the name, if this is the address of one backup.
    pub fn split_file(&self) -> Option<(Self, String)> {
        match self {
            Self::Folder(path) => {
                let (dir, name) = (path.parent()?, path.file_name()?.to_str()?);
                let is_file = !path.is_dir() && (path.exists() || name.ends_with(".backup"));
                is_file.then(|| (Self::Folder(dir.into()), name.into()))
            }
            Self::S3 { bucket, prefix } => {
                let key = prefix.strip_suffix('/').filter(|key| key.ends_with(".backup"))?;
                let (prefix, name) = key.split_at(key.rfind('/').map_or(0, |slash| slash + 1));
                Some((Self::S3 { bucket: bucket.clone(), prefix: prefix.into() }, name.into()))
            }
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(dir) => dir.display().fmt(out),
            Self::S3 { bucket, prefix } => write!(out, "s3://{bucket}/{prefix}"),
        }
    }
}
