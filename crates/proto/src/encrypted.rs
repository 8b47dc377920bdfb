//! The stored form of an encrypted environment: a single variable, whose value begins with the id of the key.

use crate::Bytes;
use crate::v1::EnvVar;

/// First format of log entries with encrypted environments.
pub const FIRST_FORMAT: u32 = 4;
/// Name of the variable. The NUL byte keeps any worker from starting a process with it.
pub const VARIABLE: &[u8] = b"\0encrypted";
/// Length of a key's id.
pub const KEY_ID_BYTES: usize = 8;

/// Returns the environment that stands for an encrypted one.
pub fn wrap(key_id: &[u8; KEY_ID_BYTES], ciphertext: &[u8]) -> Vec<EnvVar> {
    vec![EnvVar { key: Bytes::from_static(VARIABLE), value: [&key_id[..], ciphertext].concat().into() }]
}

/// Returns the id of the key and the ciphertext; `None` if the environment is not encrypted.
pub fn parts(env: &[EnvVar]) -> Option<(&[u8], &[u8])> {
    match env {
        [only] if only.key == VARIABLE => only.value.split_at_checked(KEY_ID_BYTES),
        _ => None,
    }
}
