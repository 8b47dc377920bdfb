//! The key that encrypts the environment of runs.
//!
//! The cipher is ChaCha20-Poly1305. Its nonce is an HMAC of the run id and the text, so that a repeated request gives
//! the same bytes on every node. That reveals only which texts of one run are equal.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac::{self, HMAC_SHA256};
use ring::rand::{SecureRandom, SystemRandom};
use tempfile::NamedTempFile;

use crate::limits::PEM_FILE_BYTES_MAX;
use crate::stamp;
use crate::tokens::hex;

const KEY_BYTES: usize = 32;
/// Has no extension, because `NAME.key` belongs to the certificate of that name.
const FILE: &str = "secrets-key";

/// A key that all coordinators of a cluster share, or that of a user's local runs.
#[derive(Debug)]
pub struct SecretsKey {
    id: [u8; 8],
    cipher: LessSafeKey,
    nonces: hmac::Key,
}

impl SecretsKey {
    /// Writes a new key into a directory, unless it has one. Returns the path of the file.
    ///
    /// # Errors
    /// Fails if the disk does.
    pub fn create_in(dir: &Path) -> io::Result<PathBuf> {
        let (path, mut key) = (Self::path_in(dir), [0; KEY_BYTES]);
        if path.try_exists()? {
            // Stored runs may need it.
            return Ok(path);
        }
        SystemRandom::new().fill(&mut key).map_err(|_| io::Error::other("the system has no random numbers"))?;
        // Another process may create or read the key at this moment, so it appears whole or not at all.
        let mut file = NamedTempFile::new_in(dir)?;
        writeln!(file, "{}", hex(&key))?;
        file.as_file().sync_all()?;
        match file.persist_noclobber(&path) {
            Err(failed) if failed.error.kind() != io::ErrorKind::AlreadyExists => return Err(failed.error),
            _ => File::open(dir)?.sync_all()?,
        }
        Ok(path)
    }

    /// Returns the path of the key in a directory.
    pub fn path_in(dir: &Path) -> PathBuf {
        dir.join(FILE)
    }

    /// Reads a key.
    ///
    /// # Errors
    /// When the file is unreadable, holds no key, or is open to other users.
    pub fn load(path: &Path) -> io::Result<Self> {
        let (bytes, metadata, _) = stamp::read(path, PEM_FILE_BYTES_MAX)?;
        stamp::check_private(path, &metadata)?;
        let digits = bytes.trim_ascii().to_ascii_lowercase();
        if digits.len() != 2 * KEY_BYTES || !digits.iter().all(u8::is_ascii_hexdigit) {
            return Err(io::Error::other("it must hold 64 hexadecimal digits, as `muster certs init` writes them"));
        }
        Ok(Self::derive(&digits))
    }

    fn derive(digits: &[u8]) -> Self {
        let master = hmac::Key::new(HMAC_SHA256, digits);
        let [id, cipher, nonces] = ["id", "cipher", "nonces"].map(|purpose| hmac::sign(&master, purpose.as_bytes()));
        Self {
            id: *id.as_ref().first_chunk().expect("SHA-256 has 32 bytes"),
            cipher: LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, cipher.as_ref()).expect("32 bytes")),
            nonces: hmac::Key::new(HMAC_SHA256, nonces.as_ref()),
        }
    }

    /// Returns a value that tells keys apart, and is not secret.
    pub fn id(&self) -> &[u8; 8] {
        &self.id
    }

    /// Encrypts a text that belongs to a run.
    pub fn encrypt(&self, run_id: &str, mut text: Vec<u8>) -> Vec<u8> {
        let mut mac = hmac::Context::with_key(&self.nonces);
        mac.update(&(run_id.len() as u64).to_le_bytes());
        mac.update(run_id.as_bytes());
        mac.update(&text);
        let nonce: [u8; NONCE_LEN] = *mac.sign().as_ref().first_chunk().expect("SHA-256 has 32 bytes");
        let sealed =
            self.cipher.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(run_id), &mut text);
        sealed.expect("a request is far below the cipher's limit");
        [&nonce[..], &text].concat()
    }

    /// Returns the text; `None` if it was changed, or belongs to another key or run.
    pub fn decrypt(&self, run_id: &str, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = ciphertext.split_first_chunk()?;
        let mut text = rest.to_vec();
        let len =
            self.cipher.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(run_id), &mut text).ok()?.len();
        text.truncate(len);
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn text_needs_its_key_and_its_run() {
        let key = SecretsKey::derive(b"1");
        let mut stored = key.encrypt("a", b"text".into());
        assert_eq!(key.decrypt("a", &stored).unwrap(), b"text");
        assert_eq!([key.decrypt("b", &stored), SecretsKey::derive(b"2").decrypt("a", &stored)], [None, None]);
        for (run, text) in [("b", "text"), ("a", "next"), ("at", "ext")] {
            assert_ne!(key.encrypt(run, text.into())[..NONCE_LEN], stored[..NONCE_LEN]);
        }
        stored[NONCE_LEN] ^= 1;
        assert_eq!([key.decrypt("a", &stored), key.decrypt("a", b"")], [None, None]);
    }

    /// Stored runs depend on these bytes. They were computed with Python's `cryptography`.
    #[test]
    fn stored_form_stays_the_same() {
        let key = SecretsKey::derive(b"1");
        assert_eq!(hex(key.id()), "28ca8319c06bab7a");
        let stored = hex(&key.encrypt("a", b"text".into()));
        assert_eq!(stored, "686e5dc43271407d76621d88b398fa3e298582fd56422c4b892f9862b8fdda6d");
    }

    #[test]
    fn key_file_is_kept_and_checked() {
        let dir = tempfile::tempdir().unwrap();
        let id = || *SecretsKey::load(&SecretsKey::create_in(dir.path()).unwrap()).unwrap().id();
        assert_eq!(id(), id());
        let path = dir.path().join(FILE);
        std::fs::write(&path, "password").unwrap();
        assert!(SecretsKey::load(&path).unwrap_err().to_string().contains("64 hexadecimal"));
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
        assert!(SecretsKey::load(&path).unwrap_err().to_string().contains("chmod 600"));
    }
}
