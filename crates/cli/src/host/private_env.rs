//! Encrypts the environment of a local run. The key belongs to the user and lies outside of the data directory, because
//! CI jobs cache and upload that directory.
//!
//! Names stay readable, so that a run can go on with today's values where the key is missing. An encrypted value begins
//! with a NUL byte, which no real one contains. The variable [`KEY_VARIABLE`] holds the id and the path of the key.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Once;

use bytes::Bytes;
use muster_identity::SecretsKey;
use muster_proto::v1::EnvVar;

use super::private_dir::private_dir;
use super::state_dir;
use crate::{environment, out};

const KEY_VARIABLE: &[u8] = b"\0key";
const MARK: &[u8] = b"\0";

/// Encrypts inherited values, those that look like secrets, and the variables in `named`. Other values were typed
/// with `--env NAME=VALUE`, and could not be found again without the key.
pub(crate) fn conceal(env: &mut Vec<EnvVar>, named: &BTreeSet<Bytes>) {
    let (path, key) = match own_key() {
        Ok(found) => found,
        Err(error) => return out::complain(&format!("the run's environment is stored as plain text: {error}")),
    };
    for variable in env.iter_mut() {
        let name = OsStr::from_bytes(&variable.key);
        let is_inherited = value_here(&variable.key).is_some_and(|value| value == variable.value);
        if is_inherited || environment::looks_secret(name) || named.contains(&variable.key) {
            let ciphertext = key.encrypt(&name.to_string_lossy(), variable.value.to_vec());
            variable.value = [MARK, &ciphertext].concat().into();
        }
    }
    let value = [&key.id()[..], path.as_os_str().as_bytes()].concat().into();
    env.push(EnvVar { key: Bytes::from_static(KEY_VARIABLE), value });
}

/// Decrypts the values, and returns their names. Without the key, it takes the values of this process, and says so.
pub(crate) fn reveal(env: &mut Vec<EnvVar>) -> BTreeSet<Bytes> {
    static SAID: Once = Once::new();
    let Some(about) = env.pop_if(|last| last.key == KEY_VARIABLE) else { return BTreeSet::new() };
    let key = find_key(&about.value);
    let (mut names, mut is_lost, mut unset) = (BTreeSet::new(), false, Vec::new());
    env.retain_mut(|variable| {
        let Some(ciphertext) = variable.value.strip_prefix(MARK) else { return true };
        let name = String::from_utf8_lossy(&variable.key).into_owned();
        let stored = key.as_ref().and_then(|key| key.decrypt(&name, ciphertext)).map(Bytes::from);
        is_lost |= stored.is_none();
        let Some(value) = stored.or_else(|| value_here(&variable.key)) else {
            unset.push(name);
            return false;
        };
        names.insert(variable.key.clone());
        variable.value = value;
        true
    });
    if is_lost {
        let unset = if unset.is_empty() { String::new() } else { format!("; not set here: {}", unset.join(", ")) };
        let why = "the key of the run's environment is not on this machine, so its variables get their current values";
        SAID.call_once(|| out::complain(&format!("{why}{unset}")));
    }
    names
}

fn value_here(name: &[u8]) -> Option<Bytes> {
    std::env::var_os(OsStr::from_bytes(name)).map(|value| value.into_vec().into())
}

/// Returns the key with this id, from its path or from this user's directories. The process that hosts may have another
/// home directory than the one that has submitted the run.
fn find_key(about: &[u8]) -> Option<SecretsKey> {
    let (id, path) = about.split_first_chunk()?;
    let own = state_dir::candidates().into_iter().map(|dir| SecretsKey::path_in(&dir));
    let paths = std::iter::once(PathBuf::from(OsStr::from_bytes(path))).chain(own);
    paths.filter_map(|path| SecretsKey::load(&path).ok()).find(|key| key.id() == id)
}

/// Returns the key in the first directory that has one or can get one.
fn own_key() -> Result<(PathBuf, SecretsKey), String> {
    let mut first_error = None;
    for dir in state_dir::candidates() {
        match key_in(&dir) {
            Ok(found) => return Ok(found),
            Err(error) => drop(first_error.get_or_insert_with(|| format!("no key in {}: {error}", dir.display()))),
        }
    }
    Err(first_error.unwrap_or_else(|| "this user has no directory for a key".to_owned()))
}

fn key_in(dir: &Path) -> io::Result<(PathBuf, SecretsKey)> {
    if state_dir::temporary().iter().any(|open| open == dir) {
        private_dir(dir)?;
    } else {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    }
    let path = SecretsKey::create_in(dir)?;
    SecretsKey::load(&path).map(|key| (path, key))
}
