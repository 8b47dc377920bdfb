//! Loads the credentials that this process presents to coordinators, from the files and variables behind `--tls-ca` and
//! related options.

use std::path::Path;
use std::sync::Arc;

use muster_client::Access;
use muster_identity::{SecretsKey, Tls, TlsFiles};
use muster_input::text;

use crate::args::identity::AccessArgs;
use crate::exit_code::Failure;
use crate::limits::TOKEN_TEXT_BYTES_MAX;

/// Environment variable that can hold the token, as an alternative to `--token-file`.
const TOKEN_VARIABLE: &str = "MUSTER_TOKEN";

/// Returns the TLS settings, if the user named files for them.
///
/// # Errors
/// When a file is missing or cannot be used.
pub(crate) fn tls(args: &AccessArgs) -> Result<Option<Arc<Tls>>, Failure> {
    let own = match (&args.tls_cert, &args.tls_key) {
        (Some(certificate), Some(key)) => Some((certificate.clone(), key.clone())),
        (None, None) => None,
        (Some(_), None) => return Err(Failure::usage("--tls-cert needs --tls-key FILE, the key of the certificate")),
        (None, Some(_)) => return Err(Failure::usage("--tls-key needs --tls-cert FILE, the certificate of the key")),
    };
    let Some(ca) = args.tls_ca.clone() else {
        return match own {
            None => Ok(None),
            Some(_) => {
                Err(Failure::usage("--tls-cert needs --tls-ca FILE, the authority that certified the other side"))
            }
        };
    };
    let tls = Tls::load(TlsFiles { ca, own }).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(Some(Arc::new(tls)))
}

/// Returns the credentials that a client or a worker presents.
///
/// # Errors
/// When a file cannot be used, or a token would be sent without encryption.
pub(crate) fn access(args: &AccessArgs) -> Result<Access, Failure> {
    let token = match &args.token_file {
        Some(path) => Some(read_token(path).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?),
        None => {
            std::env::var(TOKEN_VARIABLE).ok().map(|token| token.trim().to_owned()).filter(|token| !token.is_empty())
        }
    };
    match (tls(args)?, token) {
        (Some(tls), token) => {
            Access::over_tls(tls, token.as_deref()).map_err(|error| Failure::usage(error.to_string()))
        }
        (None, None) => Ok(Access::default()),
        (None, Some(_)) => Err(Failure::usage(
            "tokens are sent over TLS only: add --tls-ca FILE, the authority of the coordinators' certificates, or unset MUSTER_TOKEN",
        )),
    }
}

/// Reads the file of `--secrets-key`.
///
/// # Errors
/// When the file cannot be used.
pub(crate) fn secrets_key(path: &Path) -> Result<Arc<SecretsKey>, Failure> {
    SecretsKey::load(path)
        .map(Arc::new)
        .map_err(|error| Failure::usage(format!("--secrets-key {}: {error}", path.display())))
}

fn read_token(path: &Path) -> Result<String, String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if !muster_identity::is_private(&metadata) {
        return Err(format!("other users can read it: chmod 600 {}", path.display()));
    }
    let no_token = || "it does not contain a token".to_owned();
    if metadata.len() > TOKEN_TEXT_BYTES_MAX {
        return Err(no_token());
    }
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let token = text::of(bytes).map_err(|_| no_token())?.trim().to_owned();
    match token.split_whitespace().count() {
        0 => Err("it is empty: muster token create prints a token".into()),
        1 => Ok(token),
        _ => Err("it contains more than one word; a token is one word".into()),
    }
}
