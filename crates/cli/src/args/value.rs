//! Parsers for option values, as users type them and scripts write them. Each kind has one parser, here or in
//! `muster-input`.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;

use bytesize::ByteSize;
use clap::builder::{OsStringValueParser, TypedValueParser};
use muster_input::{duration, setting, size};

use crate::limits::{MEMORY_LIMIT_MIN, SITE_CHARS_MAX};
use crate::report::duration::millis;

/// Returns a parser for the path of a file or directory; `~/` is the home directory.
pub(crate) fn path() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().try_map(|raw| setting::path(&raw, std::env::home_dir().as_deref()))
}

/// Parses the memory that a coordinator may use.
pub(crate) fn memory(text: &str) -> Result<ByteSize, String> {
    size::parse_from(text, MEMORY_LIMIT_MIN)
}

/// Parses a number of bytes.
pub(crate) fn bytes(text: &str) -> Result<u64, String> {
    size::parse(text).map(|size| size.as_u64())
}

/// Parses milliseconds, or a time with its unit.
pub(crate) fn milliseconds(text: &str) -> Result<u64, String> {
    match text.trim().parse() {
        Ok(ms) => Ok(ms),
        Err(_) => duration::parse(text).map(millis),
    }
}

/// Parses the name of a site. Case does not matter.
pub(crate) fn site(text: &str) -> Result<String, String> {
    let name = text.trim().to_ascii_lowercase();
    let is_plain = name.chars().all(|char| char.is_ascii_alphanumeric() || "-_.".contains(char));
    if !is_plain || !(1..=SITE_CHARS_MAX).contains(&name.len()) {
        return Err(format!("use one name of up to {SITE_CHARS_MAX} characters: a to z, digits, '-', '_' or '.'"));
    }
    Ok(name)
}

/// Parses the address that a coordinator listens on. The host is required, because some tools read `:8080` as this
/// machine, others as every network.
pub(crate) fn listen(text: &str) -> Result<SocketAddr, String> {
    let text = setting::text(text)?;
    if let Ok(address) = text.parse() {
        return Ok(address);
    }
    let form = "write HOST:PORT, such as 127.0.0.1:8080, or 0.0.0.0:8080 for every network";
    let (host, port) = text.rsplit_once(':').filter(|(host, _)| !host.is_empty()).ok_or(form)?;
    let port: u16 = port.parse().map_err(|_| form)?;
    if host.eq_ignore_ascii_case("localhost") {
        return Ok(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port));
    }
    let found = (host, port).to_socket_addrs().map_err(|error| format!("{host} has no address: {error}; {form}"))?;
    let mut found: Vec<SocketAddr> = found.collect();
    found.sort_by_key(SocketAddr::is_ipv6);
    found.first().copied().ok_or_else(|| format!("{host} has no address; {form}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_address_needs_host_and_port() {
        for (text, address) in
            [("127.0.0.1:0", "127.0.0.1:0"), (" localhost:81\r", "127.0.0.1:81"), ("[::1]:5", "[::1]:5")]
        {
            assert_eq!(listen(text), Ok(address.parse().expect("an address")), "{text}");
        }
        for wrong in ["8080", ":8080", "127.0.0.1", "localhost:", "localhost:99999", ""] {
            assert!(listen(wrong).is_err_and(|why| why.contains("HOST:PORT")), "{wrong}");
        }
    }

    #[test]
    fn a_coordinator_needs_some_memory() {
        assert_eq!(memory("2GiB"), Ok(ByteSize::gib(2)));
        assert!(memory("2048").is_err_and(|why| why.contains("2048MiB")));
        assert_eq!((bytes("1073741824"), bytes("1 GiB")), (Ok(1 << 30), Ok(1 << 30)));
        assert_eq!(["25", "25ms", "0.025s"].map(milliseconds), [const { Ok(25) }; 3]);
    }
}
