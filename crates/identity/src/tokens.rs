//! Bearer tokens: `muster token` writes a file of their hashes, and coordinators look up the token of every call there.
//!
//! A token is 256 random bits, so its SHA-256 reveals nothing and needs no salt: it cannot be guessed, and no two
//! tokens are equal. Write access to the file is enough to create administrators. Read access reveals only names.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_input::text;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom, SystemRandom};
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

use crate::limits::{LINKS_MAX, TOKEN_BYTES, TOKEN_FILE_BYTES_MAX, TOKENS_MAX};
use crate::role::{Role, check_name};
use crate::stamp::{self, Stamp};

/// Prefix of every token, by which scanners of source code recognise it.
const PREFIX: &str = "muster_";
const VERSION: u32 = 1;

/// Reason why a token is refused, or why the token file cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The token is not in the file: it never existed or was revoked.
    #[error("the token is unknown: it was revoked, or never created on this coordinator")]
    Unknown,
    /// The token has expired.
    #[error("the token {0:?} has expired")]
    Expired(String),
    /// The file cannot be used. Until it can, every token is refused.
    #[error("cannot use the tokens in {}: {why}", path.display())]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// The request makes no sense.
    #[error("{0}")]
    Senseless(String),
}

/// Lifetime of a token.
#[derive(Clone, Copy, Debug)]
pub enum Expiry {
    /// The token is valid until it is revoked.
    Never,
    /// The token is valid for this time after its creation.
    After(Duration),
}

/// A token's entry in the file. The token itself is not stored anywhere.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenRow {
    /// Name of the token for people; unique.
    pub name: String,
    /// Role of the token's holder.
    pub role: Role,
    /// Owner that shares the workers with other owners. If absent, the token's own name is the owner, and no other
    /// token has that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// SHA-256 of the token, in hexadecimal digits.
    pub sha256: String,
    /// Creation time, in seconds since 1970.
    pub created: u64,
    /// Expiry time, in seconds since 1970; absent if the token never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
}

impl TokenRow {
    /// Returns the owner that shares the workers with other owners.
    pub fn owner(&self) -> &str {
        self.owner.as_deref().unwrap_or(&self.name)
    }

    /// Creates a token. Returns the token, which cannot be recovered later, and the entry to store.
    ///
    /// # Errors
    /// When the name or the owner is not a valid name.
    pub fn mint(
        name: Option<&str>,
        owner: Option<&str>,
        role: Role,
        expiry: Expiry,
    ) -> Result<(String, Self), TokenError> {
        owner.map_or(Ok(()), check_name).map_err(TokenError::Senseless)?;
        let mut random = [0; TOKEN_BYTES];
        let filled = SystemRandom::new().fill(&mut random);
        filled.map_err(|_| TokenError::Senseless("cannot get random numbers from the system".to_owned()))?;
        let token = format!("{PREFIX}{}", hex(&random));
        let sha256 = hash(&token);
        let name = name.map_or_else(|| format!("token-{}", &sha256[..8]), str::to_owned);
        check_name(&name).map_err(TokenError::Senseless)?;
        let created = unix_seconds();
        let expires = match expiry {
            Expiry::Never => None,
            Expiry::After(time) => Some(created.saturating_add(time.as_secs())),
        };
        Ok((token, Self { name, role, owner: owner.map(str::to_owned), sha256, created, expires }))
    }

    /// Checks whether the token is expired.
    ///
    /// # Errors
    /// When it is.
    pub fn check(self) -> Result<Self, TokenError> {
        match self.expires {
            Some(until) if until <= unix_seconds() => Err(TokenError::Expired(self.name)),
            _ => Ok(self),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    version: u32,
    tokens: Vec<TokenRow>,
}

type ByHash = Arc<BTreeMap<String, TokenRow>>;

/// A file of tokens.
pub struct TokenFile {
    path: PathBuf,
    /// The last usable content, and the stamp of the file while it still has that content.
    read: Mutex<Option<(Option<Stamp>, ByHash)>>,
}

impl std::fmt::Debug for TokenFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenFile").field("path", &self.path).finish_non_exhaustive()
    }
}

/// Returns the names of the tokens that `other` lacks, or has with other rights.
fn only_in<'a>(one: &'a ByHash, other: &ByHash) -> Vec<&'a str> {
    one.iter().filter(|(hash, row)| other.get(*hash) != Some(row)).map(|(_, row)| row.name.as_str()).collect()
}

impl TokenFile {
    /// Creates a handle for the file at `path`. The file is read when a token is looked up.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), read: Mutex::new(None) }
    }

    /// Returns all tokens, oldest first.
    ///
    /// # Errors
    /// When the file cannot be used.
    pub fn rows(&self) -> Result<Vec<TokenRow>, TokenError> {
        Ok(self.contents()?.0.tokens)
    }

    /// Returns the row of `token` in the current file, with the role of its holder.
    ///
    /// # Errors
    /// When the token is unknown or has expired. Also when the file cannot be used: then every token is refused.
    pub fn check(&self, token: &str) -> Result<TokenRow, TokenError> {
        let known = self.by_hash()?;
        known.get(&hash(token)).ok_or(TokenError::Unknown)?.clone().check()
    }

    /// Returns the row whose hash begins with `prefix`, whether or not it has expired.
    ///
    /// # Errors
    /// When the file cannot be used.
    pub fn by_hash_prefix(&self, prefix: &str) -> Result<Option<TokenRow>, TokenError> {
        Ok(self.by_hash()?.values().find(|row| row.sha256.starts_with(prefix)).cloned())
    }

    /// Creates a token and adds it to the file, which is created if necessary. Returns the token, which cannot be
    /// recovered later.
    ///
    /// # Errors
    /// When the name is already used or not valid, or the file cannot be written.
    pub fn create(&self, name: Option<&str>, role: Role, expiry: Expiry) -> Result<(String, TokenRow), TokenError> {
        self.create_for(name, None, role, expiry)
    }

    /// Does the same as [`Self::create`], for an owner who may have several tokens.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::create`], and when the owner's name is not valid.
    pub fn create_for(
        &self,
        name: Option<&str>,
        owner: Option<&str>,
        role: Role,
        expiry: Expiry,
    ) -> Result<(String, TokenRow), TokenError> {
        let (token, row) = TokenRow::mint(name, owner, role, expiry)?;
        self.put(&row)?;
        Ok((token, row))
    }

    /// Adds a created token to the file, which is created if necessary.
    ///
    /// # Errors
    /// When the name is already used, or the file cannot be written.
    pub fn put(&self, row: &TokenRow) -> Result<(), TokenError> {
        self.change(|tokens| {
            if tokens.iter().any(|other| other.name == row.name) {
                return Err(format!("token {:?} already exists: choose another --name, or revoke it", row.name));
            }
            if tokens.len() >= TOKENS_MAX {
                return Err(format!("there are {TOKENS_MAX} tokens already: revoke some"));
            }
            tokens.push(row.clone());
            Ok(())
        })
    }

    /// Removes a token from the file.
    ///
    /// # Errors
    /// When no token has that name, or the file cannot be written.
    pub fn revoke(&self, name: &str) -> Result<TokenRow, TokenError> {
        let mut revoked = None;
        self.change(|tokens| {
            let at =
                tokens.iter().position(|row| row.name == name).ok_or_else(|| format!("there is no token {name:?}"))?;
            revoked = Some(tokens.remove(at));
            Ok(())
        })?;
        revoked.ok_or_else(|| TokenError::Senseless(format!("there is no token {name:?}")))
    }

    fn by_hash(&self) -> Result<ByHash, TokenError> {
        let mut read = self.read.lock();
        if let Some((Some(stamp), known)) = &*read
            && stamp.still_holds(&self.path)
        {
            return Ok(Arc::clone(known));
        }
        read.iter_mut().for_each(|(stamp, _)| *stamp = None);
        let (contents, stamp) = self.contents()?;
        let known: ByHash = Arc::new(contents.tokens.into_iter().map(|row| (row.sha256.clone(), row)).collect());
        if let Some((_, before)) = read.replace((Some(stamp), Arc::clone(&known)))
            && before != known
        {
            let (added, removed) = (only_in(&known, &before), only_in(&before, &known));
            tracing::warn!(?added, ?removed, "the tokens in {} have changed", self.path.display());
        }
        Ok(known)
    }

    fn contents(&self) -> Result<(Contents, Stamp), TokenError> {
        let read = stamp::read(&self.path, TOKEN_FILE_BYTES_MAX);
        let (bytes, metadata, stamp) = read.map_err(|error| self.file_error(&error))?;
        stamp::check_private(&self.path, &metadata).map_err(|error| self.file_error(&error))?;
        let wrong = |line: usize, why: &str| self.file_error(&io::Error::other(format!("line {line} {why}")));
        let text = text::of(bytes).map_err(|(line, why)| wrong(line, &why))?;
        // Leaves out the parser's message, because it quotes the text at that place, which could be a token.
        let contents: Contents = serde_json::from_str(&text).map_err(|error| {
            let message = error.to_string();
            match message.strip_prefix("missing field `").and_then(|rest| rest.split_once('`')) {
                Some((key, _)) => wrong(error.line(), &format!("ends an entry without the key \"{key}\"")),
                None => {
                    wrong(error.line(), &format!("is not in the format of muster token, at column {}", error.column()))
                }
            }
        })?;
        if contents.version != VERSION {
            let why = format!("version {} is unknown to this muster", contents.version);
            return Err(self.file_error(&io::Error::other(why)));
        }
        Ok((contents, stamp))
    }

    /// Applies one change at a time. The file is complete at every moment.
    fn change(&self, change: impl FnOnce(&mut Vec<TokenRow>) -> Result<(), String>) -> Result<(), TokenError> {
        let fail = |error: io::Error| self.file_error(&error);
        let real = behind_links(&self.path).map_err(fail)?;
        let beside = |suffix: &str| {
            let mut name = real.clone().into_os_string();
            name.push(suffix);
            PathBuf::from(name)
        };
        let open = |path: &Path| OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(path);
        let lock = open(&beside(".lock")).map_err(fail)?;
        flock(&lock, FlockOperation::LockExclusive).map_err(|error| fail(error.into()))?;
        let mut contents = match self.contents() {
            Ok((contents, _)) => contents,
            Err(_) if !self.path.exists() => Contents { version: VERSION, tokens: Vec::new() },
            Err(error) => return Err(error),
        };
        change(&mut contents.tokens).map_err(TokenError::Senseless)?;
        let mut bytes = serde_json::to_vec_pretty(&contents).map_err(|error| fail(error.into()))?;
        bytes.push(b'\n');
        let new = beside(".new");
        let written = open(&new).and_then(|mut file| {
            file.set_len(0)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            std::fs::rename(&new, &real)?;
            let dir = real.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."));
            File::open(dir)?.sync_all()
        });
        written.map_err(fail)
    }

    fn file_error(&self, error: &io::Error) -> TokenError {
        TokenError::File { path: self.path.clone(), why: error.to_string() }
    }
}

/// Returns the file that a path refers to, even if the file does not exist yet. Changes go to the target of a link, and
/// the link stays.
fn behind_links(path: &Path) -> io::Result<PathBuf> {
    let mut real = path.to_owned();
    for _ in 0..LINKS_MAX {
        match std::fs::read_link(&real) {
            Ok(target) => real = real.parent().unwrap_or_else(|| Path::new("")).join(target),
            Err(_) => return Ok(real),
        }
    }
    Err(io::Error::other(format!("more than {LINKS_MAX} symbolic links lead to it")))
}

/// Returns the hash that identifies a token.
pub fn hash(token: &str) -> String {
    hex(digest(&SHA256, token.as_bytes()).as_ref())
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn file() -> (tempfile::TempDir, TokenFile) {
        let dir = tempfile::tempdir().unwrap();
        let file = TokenFile::at(dir.path().join("tokens.json"));
        (dir, file)
    }

    #[test]
    fn hashed_token_works_until_revoked() {
        let (dir, file) = file();
        let (token, row) = file.create(Some("ci"), Role::Submit, Expiry::Never).unwrap();
        let written = std::fs::read_to_string(dir.path().join("tokens.json")).unwrap();
        assert!(!written.contains(&token) && !written.contains(&token[PREFIX.len()..]), "{written}");
        assert_eq!(file.check(&token), Ok(row.clone()));
        assert_eq!(file.check(&format!("{token}0")), Err(TokenError::Unknown));
        assert_eq!(file.check(&row.sha256), Err(TokenError::Unknown), "the hash opens nothing");
        // Another process revokes the token.
        TokenFile::at(dir.path().join("tokens.json")).revoke("ci").unwrap();
        assert_eq!(file.check(&token), Err(TokenError::Unknown));
    }

    #[test]
    fn a_token_ends_when_it_was_said_to() {
        let (_dir, file) = file();
        let (token, _) = file.create(Some("short"), Role::Read, Expiry::After(Duration::ZERO)).unwrap();
        assert_eq!(file.check(&token), Err(TokenError::Expired("short".into())));
        let (token, _) = file.create(Some("long"), Role::Read, Expiry::After(Duration::from_hours(1))).unwrap();
        assert!(file.check(&token).is_ok());
    }

    #[test]
    fn taken_or_unknown_token_name_fails() {
        let (_dir, file) = file();
        file.create(Some("a"), Role::Read, Expiry::Never).unwrap();
        let again = file.create(Some("a"), Role::Admin, Expiry::Never).unwrap_err();
        assert!(again.to_string().contains("revoke"), "{again}");
        assert!(file.create(Some("a b"), Role::Read, Expiry::Never).is_err());
        assert!(file.revoke("b").is_err());
        assert_eq!(file.rows().unwrap().len(), 1);
    }

    #[test]
    fn symlinked_token_file_is_updated() {
        let (dir, _) = file();
        let (link, real) = (dir.path().join("link.json"), dir.path().join("etc/real.json"));
        std::fs::create_dir(dir.path().join("etc")).unwrap();
        std::os::unix::fs::symlink("etc/real.json", &link).unwrap();
        let (token, _) = TokenFile::at(&link).create(Some("ci"), Role::Submit, Expiry::Never).unwrap();
        assert!(TokenFile::at(&real).check(&token).is_ok());
        TokenFile::at(&link).revoke("ci").unwrap();
        assert_eq!(TokenFile::at(&real).check(&token), Err(TokenError::Unknown));
        assert!(link.is_symlink());
    }

    #[test]
    fn untrusted_token_file_admits_no_one() {
        let (dir, file) = file();
        let path = dir.path().join("tokens.json");
        let (token, _) = file.create(None, Role::Admin, Expiry::Never).unwrap();
        assert!(file.check(&token).is_ok());
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o666)).unwrap();
        let open_to_all = file.check(&token).unwrap_err();
        assert!(open_to_all.to_string().contains("chmod 600"), "{open_to_all}");
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        assert!(file.check(&token).is_ok());
        std::fs::write(&path, "{\"version\":1,\"tokens\":[").unwrap();
        assert!(matches!(file.check(&token), Err(TokenError::File { .. })), "half a file");
        std::fs::remove_file(&path).unwrap();
        assert!(matches!(file.check(&token), Err(TokenError::File { .. })), "no file");
    }

    #[test]
    fn token_owner_defaults_to_its_name() {
        let (_dir, file) = file();
        let (token, _) = file.create_for(Some("ci-1"), Some("ci"), Role::Submit, Expiry::Never).unwrap();
        assert_eq!(file.check(&token).unwrap().owner(), "ci");
        let (token, _) = file.create(Some("ada"), Role::Submit, Expiry::Never).unwrap();
        assert_eq!(file.check(&token).unwrap().owner(), "ada");
        assert!(file.create_for(None, Some(""), Role::Submit, Expiry::Never).is_err());
    }
}
