//! Reads the server, the credentials and the certificates for S3 from the usual variables. There is no default server
//! and no search for credentials, so requests go only to the address that the user wrote.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use rusty_s3::{Bucket, Credentials, UrlStyle};
use ureq::Agent;
use ureq::tls::{PemItem, RootCerts, TlsConfig, parse_pem};

use crate::limits::{S3_CONNECT_MAX, S3_SETTINGS_BYTES_MAX, S3_STALL_MAX};

/// Files in which Linux distributions keep the trusted authorities.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

/// Returns the first of these variables that is set and not empty.
fn variable(names: &[&str]) -> Option<String> {
    let values = names.iter().filter_map(std::env::var_os).map(|value| value.to_string_lossy().trim().to_owned());
    values.into_iter().find(|value| !value.is_empty())
}

fn read(path: &str) -> io::Result<String> {
    let text = muster_input::text::read(Path::new(path), S3_SETTINGS_BYTES_MAX).map_err(io::Error::other)?;
    text.ok_or_else(|| io::Error::other(format!("{path} does not exist")))
}

pub(super) fn bucket(name: &str) -> io::Result<Bucket> {
    let wrong = |why: &str| io::Error::other(format!("AWS_ENDPOINT_URL {why}: set it to https://HOST of the server"));
    let endpoint = variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]).ok_or_else(|| wrong("is not set"))?;
    let endpoint = endpoint.parse().map_err(|_| wrong("is not a URL"))?;
    let region = variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]).unwrap_or_else(|| "us-east-1".into());
    let bucket = Bucket::new(endpoint, UrlStyle::Path, name.to_owned(), region).map_err(|_| wrong("is not a URL"))?;
    if is_exposed(&bucket) && variable(&["AWS_ALLOW_HTTP"]).as_deref() != Some("true") {
        return Err(io::Error::other(
            "AWS_ENDPOINT_URL is not encrypted, and backups hold secrets: use https, or set AWS_ALLOW_HTTP=true",
        ));
    }
    Ok(bucket)
}

/// Returns true if requests leave this machine without encryption.
fn is_exposed(bucket: &Bucket) -> bool {
    let host = bucket.base_url().host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    bucket.base_url().scheme() != "https" && !is_local
}

pub(super) fn credentials() -> io::Result<Credentials> {
    let from = |value: &dyn Fn(&str) -> Option<String>| {
        let (key, secret) = (value("AWS_ACCESS_KEY_ID")?, value("AWS_SECRET_ACCESS_KEY")?);
        Some(match value("AWS_SESSION_TOKEN") {
            Some(token) => Credentials::new_with_token(key, secret, token),
            None => Credentials::new(key, secret),
        })
    };
    if let Some(credentials) = from(&|name| variable(&[name])) {
        return Ok(credentials);
    }
    let none = "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SHARED_CREDENTIALS_FILE";
    let path = variable(&["AWS_SHARED_CREDENTIALS_FILE"]).ok_or_else(|| io::Error::other(none))?;
    let (text, profile) = (read(&path)?, variable(&["AWS_PROFILE"]).unwrap_or_else(|| "default".into()));
    from(&|name| in_profile(&text, &profile, name)).ok_or_else(|| {
        io::Error::other(format!("{path} needs aws_access_key_id and aws_secret_access_key under [{profile}]"))
    })
}

fn in_profile(text: &str, profile: &str, name: &str) -> Option<String> {
    let heading = format!("[{profile}]");
    let lines = text.lines().map(str::trim).skip_while(|line| *line != heading).skip(1);
    let mut pairs = lines.take_while(|line| !line.starts_with('[')).filter_map(|line| line.split_once('='));
    pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim().to_owned())
}

pub(super) fn agent(bucket: &Bucket) -> io::Result<Agent> {
    let mut config = Agent::config_builder()
        .http_status_as_error(false)
        .proxy(None)
        .max_redirects(0)
        .timeout_resolve(Some(S3_CONNECT_MAX))
        .timeout_connect(Some(S3_CONNECT_MAX))
        .timeout_per_read(Some(S3_STALL_MAX))
        .timeout_per_write(Some(S3_STALL_MAX));
    if bucket.base_url().scheme() == "https" {
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, but builds with a C compiler alone")]
        let ring = Arc::new(rustls::crypto::ring::default_provider());
        let tls = TlsConfig::builder().unversioned_rustls_crypto_provider(ring).root_certs(authorities()?);
        config = config.tls_config(tls.build());
    }
    Ok(config.build().new_agent())
}

fn authorities() -> io::Result<RootCerts> {
    let system = || SYSTEM_BUNDLES.into_iter().find(|path| Path::new(path).exists()).map(str::to_owned);
    let none = || io::Error::other("this machine has no trusted certificates: set AWS_CA_BUNDLE to a PEM file");
    let path = variable(&["AWS_CA_BUNDLE", "SSL_CERT_FILE"]).or_else(system).ok_or_else(none)?;
    let mut certificates = Vec::new();
    for item in parse_pem(read(&path)?.as_bytes()) {
        if let PemItem::Certificate(one) = item.map_err(|error| io::Error::other(format!("{path}: {error}")))? {
            certificates.push(one);
        }
    }
    if certificates.is_empty() {
        return Err(io::Error::other(format!("{path} has no certificate: set AWS_CA_BUNDLE to a PEM file")));
    }
    Ok(RootCerts::new_with_certs(&certificates))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_is_only_for_this_machine() {
        let exposed = |url: &str| is_exposed(&Bucket::new(url.parse().unwrap(), UrlStyle::Path, "b", "r").unwrap());
        assert_eq!(["http://127.0.0.1:9", "http://[::1]:9", "https://s3.invalid"].map(exposed), [false; 3]);
        assert_eq!(["http://s3.invalid", "http://localhost.invalid"].map(exposed), [true; 2]);
    }

    #[test]
    fn profiles_do_not_mix() {
        let text = "[default]\r\nkey = a=\r\n[other]\nkey=b\nsecret=c\n";
        assert_eq!(in_profile(text, "default", "KEY").as_deref(), Some("a="));
        assert_eq!(in_profile(text, "other", "KEY").as_deref(), Some("b"));
        assert_eq!([in_profile(text, "default", "SECRET"), in_profile(text, "third", "KEY")], [None, None]);
    }
}
